//! Gatehouse: an etcd-v3-compatible key-value server with etcd's authentication and authorisation, built so that the
//! complete server also runs inside a deterministic simulator.
//!
//! Most users run the program `gatehouse`, or start simulated clusters with the crate `gatehouse-madsim`. This library
//! embeds one member in another program:
//!
//! ```no_run
//! use gatehouse::config::Config;
//! use gatehouse::observer::NoopObserver;
//! use gatehouse::platform::{Clock, Disk};
//! use gatehouse::server::{MemberDependencies, ServerError, MemberTlsConfig, run};
//! use std::sync::Arc;
//! use tokio::sync::watch;
//!
//! /// Serves until `stop` becomes true.
//! async fn serve(config: Config, stop: watch::Receiver<bool>) -> Result<(), ServerError> {
//!     let parts = MemberDependencies {
//!         disk: Disk::file("data/member.redb".into()),
//!         clock: Clock::system(),
//!         observer: Arc::new(NoopObserver),
//!         jwt: None,
//!         tls: MemberTlsConfig::default(),
//!     };
//!     run(config, parts, stop).await
//! }
//! ```
//!
//! [`pb`] has gRPC clients for etcd's services. `CONTRIBUTING.md` states what stays compatible, and `ARCHITECTURE.md`
//! describes the internal modules.

// The simulated tokio replaces the real one in this crate. Dependencies that are the same in both builds keep the real
// tokio.
#[cfg(simulated)]
extern crate simulated_tokio as tokio;

// `args` belongs to the binary, and so calls this library by its name.
#[cfg(simulated)]
extern crate self as gatehouse;

mod api;
#[cfg(simulated)]
#[allow(
    dead_code,
    unused_imports,
    clippy::field_reassign_with_default,
    reason = "the module is written for the binary, and a simulation uses only the flags of a member"
)]
mod args;
mod audit;
#[doc(hidden)]
pub mod bolt;
pub mod config;
pub mod credential;
mod hooks;
#[cfg(feature = "manual")]
#[doc(hidden)]
pub mod manual;
mod metrics;
#[doc(hidden)]
pub mod mirror;
#[doc(hidden)]
pub mod node;
pub mod pb;
pub mod platform;
pub mod server;
#[doc(hidden)]
pub mod state;
#[doc(hidden)]
pub mod storage;
#[doc(hidden)]
pub mod tuning;
mod wire;

#[doc(hidden)]
pub use api::gateway_route;
#[cfg(simulated)]
#[doc(hidden)]
pub use args::simulation::MemberFlags;
#[cfg(simulated)]
#[doc(hidden)]
pub use hooks::hold;
#[cfg(any(simulated, feature = "real"))]
#[doc(hidden)]
pub use hooks::mutant;
pub use hooks::observer;
#[doc(hidden)]
pub use hooks::{message_hooks, planted, preemption, window};
#[doc(hidden)]
pub use wire::entry::{decode as decode_entry, encode as encode_entry};

#[cfg(test)]
#[path = "../sim/tests/size/mod.rs"]
mod test_size;
