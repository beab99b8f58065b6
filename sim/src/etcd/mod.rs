//! Unmodified etcd as the server of a simulation (`docs/testing-etcd.md`).
//!
//! `build` compiles etcd with an `overlay` of Go's library, so that it has one thread, a virtual clock, seeded
//! randomness and no sockets. Each member is a `process` of that program, which runs only when it is given a step. `wal`
//! reads its log meanwhile. This module knows nothing of the simulated network; `run::cluster` connects the processes to it.

mod build;
mod error;
mod log;
mod overlay;
pub(crate) mod process;
mod program;
pub(crate) mod wal;

pub use error::EtcdBuildError;
pub(crate) use program::RunDirectory;
pub use program::{Etcd, EtcdSettings};
