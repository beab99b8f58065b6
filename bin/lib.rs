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

pub use ::server::{config, observer, pb, server};

/// Token formats.
pub mod credential {
    /// JSON Web Tokens (JWTs): those that logins return, in etcd's format, and those of an identity provider.
    ///
    /// Creating a `Jwt` installs a crypto provider for the crate `jsonwebtoken` in the process, unless there is one
    /// already. It signs and verifies, but has no JWK utilities. A program that needs those installs its own provider
    /// first.
    pub mod jwt {
        pub use ::server::credential::jwt::{Jwt, JwtError};
    }
}

/// The disk, clock and connections of a member, which are real or simulated.
pub mod platform {
    pub use ::server::platform::{
        Channel, ChannelOptions, ClientTls, Clock, Disk, Keepalive, ServerTls, TlsError, TlsFiles,
        TlsVersionsAndCipherSuites,
    };
    #[cfg(simulated)]
    pub use ::server::platform::{DiskCounters, DiskOperation, SimClock, SimDisk};
}

/// The whole implementation, for the program, its tests and its benchmarks. It can change in any release.
#[doc(hidden)]
pub use ::server as internal;
