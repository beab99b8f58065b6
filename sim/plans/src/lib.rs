//! Test plans for an etcd cluster, and the clients that execute them. The programs `gatehouse-sim` and `gatehouse-live`
//! share this crate. Its interface for users is the plan file, which `docs/plans.md` describes:
//!
//! ```toml
//! version = 1
//! name = "one-put"
//! why = "A put succeeds while auth is disabled."
//! seeds = [1]
//!
//! [[client]]
//! name = "alice"
//! steps = [{ do = "put", key = "a", value = "1", expect = "ok" }]
//! ```
//!
//! The Rust items are internal (see `CONTRIBUTING.md`). The modules are:
//!
//! - `plan`: the plan format;
//! - `fuzz`: generates random plans;
//! - `reduce`: derives smaller plans from a failing plan;
//! - `findings`: groups the failures of many plans by their cause;
//! - `client`: runs a client's steps in order;
//! - `calls`: sends each step to a member through the real gRPC client and records the call;
//! - `environment`: the clients' interface to the cluster and the history, which both programs implement.

#[cfg(feature = "simulation")]
extern crate simulated_tokio as tokio;

// Modules are listed in dependency order: each uses only those above it.
#[doc(hidden)]
pub mod plan;
#[doc(hidden)]
pub mod plural;
#[doc(hidden)]
pub mod rng;

#[doc(hidden)]
pub mod findings;

#[doc(hidden)]
pub mod fuzz;
#[doc(hidden)]
pub mod matrix;
#[doc(hidden)]
pub mod reduce;
#[doc(hidden)]
pub mod token;

#[doc(hidden)]
pub mod environment;
#[doc(hidden)]
pub mod labels;

#[doc(hidden)]
pub mod calls;
#[doc(hidden)]
pub mod client;
