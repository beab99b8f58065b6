//! A member of a Gatehouse cluster: the code that both the program and the simulator run.
//!
//! This crate is internal, and `ARCHITECTURE.md` describes its modules. `bin/lib.rs` selects the public interface.

// The simulated tokio replaces the real one in this crate. Dependencies that are the same in both builds keep the real
// tokio.
#[cfg(simulated)]
extern crate simulated_tokio as tokio;

mod api;
mod audit;
pub mod bolt;
pub mod config;
pub mod credential;
mod hooks;
mod metrics;
pub mod mirror;
pub mod node;
pub mod pb;
pub mod platform;
pub mod server;
pub mod state;
pub mod storage;
pub mod tuning;
mod wire;

pub use api::gateway_route;
#[cfg(simulated)]
pub use hooks::hold;
#[cfg(any(simulated, feature = "real"))]
pub use hooks::mutant;
pub use hooks::{message_hooks, observer, planted, preemption, window};
pub use wire::entry::{decode as decode_entry, encode as encode_entry};

#[cfg(test)]
#[path = "../sim/tests/size/mod.rs"]
mod test_size;
