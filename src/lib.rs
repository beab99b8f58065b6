//! Gatehouse: an etcd-v3-compatible key-value server with etcd's authentication and authorisation, built so that the
//! complete server also runs inside a deterministic simulator.
//!
//! A request passes through the modules in this order: `api` → `credential` → `node` → `state` → `storage`. All of them
//! run on `platform`. See `ARCHITECTURE.md` for an overview.

// The simulated tokio replaces the real one in this crate. Dependencies that are the same in both builds keep the real
// tokio.
#[cfg(simulated)]
extern crate simulated_tokio as tokio;

mod api;
pub mod bolt;
pub mod config;
pub mod credential;
#[cfg(feature = "manual")]
pub mod manual;
pub mod message_hooks;
mod metrics;
pub mod node;
pub mod observer;
pub mod pb;
pub mod planted;
pub mod platform;
pub mod server;
pub mod state;
pub mod storage;
pub mod window;
mod wire;

// Former names of public items.
mod deprecated;
#[doc(hidden)]
#[expect(deprecated, reason = "earlier releases had these paths")]
pub use deprecated::mail;
