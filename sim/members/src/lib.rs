//! An etcd-compatible cluster for simulations under madsim. It runs the complete Gatehouse server, with raft, users and
//! passwords, on simulated machines whose power, network, disks and clocks a test can make fail.
//!
//! ```no_run
//! # async fn test() -> Result<(), tonic::Status> {
//! let handle = madsim::runtime::Handle::current();
//! let etcd = gatehouse_madsim::Cluster::new(3).auth("secret").start(&handle).await;
//! let channel = etcd.channel(); // For any client of etcd's protocol that takes a tower service.
//! etcd.kill(1);
//! # Ok(())
//! # }
//! ```
//!
//! [`Cluster`] configures a cluster, and [`Members`] controls the running one. With the feature `etcd-client`,
//! `client::connect` replaces that crate's `Client::connect`. Gatehouse's own simulator builds its members on
//! [`Machine`].

extern crate simulated_tokio as tokio;

#[cfg(feature = "etcd-client")]
pub mod client;
mod cluster;
mod deprecated;
mod failover;
#[doc(hidden)]
pub mod logging;
mod machine;
mod members;
mod settings;
pub mod syscall_shim;

pub use cluster::Cluster;
pub use deprecated::*;
/// Generated gRPC clients and messages of etcd's services, for tests that have no etcd client library.
pub use gatehouse::pb;
pub use gatehouse::platform::Channel;
/// A disk operation that can be made to fail with [`SimDisk::set_failing`](gatehouse::platform::SimDisk::set_failing).
pub use gatehouse::platform::DiskOperation;
pub use machine::{Machine, MachineRunState};
pub use members::{AnyChannel, Members};
pub use settings::{CLIENT_PORT, KEEPALIVE, PEER_PORT, connect, settings};
