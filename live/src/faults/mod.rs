//! Generates and injects faults: with the user's shell commands (`--on`), or directly into a cluster that this program
//! runs itself (`--server`).

mod commands;
mod injector;
mod local;

pub(crate) use commands::{FAULT_KINDS, FaultCommands};
pub(crate) use injector::{FaultInjector, inject};
pub(crate) use local::LocalClusterFaultKind;
