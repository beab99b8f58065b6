//! An etcd-compatible cluster for simulations under [madsim](https://github.com/madsim-rs/madsim). It runs the complete
//! Gatehouse server, with raft, users and passwords, on simulated machines whose power, network, disks and clocks a
//! test can make fail.
//!
//! ```no_run
//! use gatehouse_madsim::{Access, Cluster, simulate};
//!
//! simulate(100, async || {
//!     let cluster = Cluster::new(3).auth("secret").role("app", Access::ReadWrite, "/app/");
//!     let etcd = cluster.user("app", "password", &["app"]).start(&madsim::runtime::Handle::current()).await;
//!     let channel = etcd.channel(); // For any client of etcd's protocol that takes a tower service.
//!     etcd.inject_faults(std::time::Duration::from_secs(60)).await;
//! });
//! ```
//!
//! `docs/your-service.md` in Gatehouse's repository shows how to set up a project and test a service.
//!
//! [`simulate`] runs a test with many seeds, [`Cluster`] configures a cluster, and [`Members`] controls the running one.
//! With the feature `etcd-client`, `client::connect` replaces that crate's `Client::connect`, which panics in a
//! simulation with "there is no reactor running". Gatehouse's own simulator builds its members on [`Machine`].
//!
//! The build of `etcd-client` needs `protoc` (Debian: `protobuf-compiler` and `libprotobuf-dev`). Put it in `PATH`,
//! because raft-rs does not build in your crate if `PROTOC` names a release after 3.
//!
//! A cluster also runs under `#[madsim::test]` or a madsim `Runtime`. Those run all seeds in one process, where a seed
//! of a batch may not replay alone, and they print no report.
//!
//! # What a test can do to the cluster
//!
//! Call these methods on the started cluster (`etcd` in the test above). Members are numbered from 1.
//!
//! | method | effect |
//! |---|---|
//! | `inject_faults` | injects seeded faults into the members and into the calls of clients for a while, and then heals them |
//! | `grant_role`, `revoke_role`, `change_password` | change a user's access |
//! | `expire_tokens` | invalidates all simple tokens |
//! | `kill`, `restart` | `kill` cuts a member's power, so unsynced writes may be lost, wholly or in part. `restart` boots the member again from the data on its disk |
//! | `pause`, `resume` | `pause` freezes a member's machine while simulated time goes on |
//! | `isolate`, `rejoin` | `isolate` disconnects a member from the network |
//! | `cut`, `join` | `cut` interrupts the connection between two members |
//! | `machine_of(1).disk()` | returns the disk of member 1. On it, `set_failing(DiskOperation::Sync, None)` makes all further syncs fail, `set_room` limits the free space, `set_latency` slows syncs down, and `heal` ends these three faults. A member that cannot write or sync its data stops, and stays down until you call `heal` and then `restart` |
//! | `machine_of(1).disk().rot` | `rot(n)` corrupts up to `n` random bytes of the data on that disk. `heal` does not repair them |
//! | `machine_of(1).clock()` | returns the clock of member 1. On it, `set_offset_ms` shifts the wall clock from the true time; `set_drift_ppm` makes the clock run fast by the given parts per million, or slow if the value is negative |
//! | `leader` | returns the leader's member number, or `None` if there is no leader. If the leader is paused, or stopped by a disk error, the method may still return its number until another member is elected |
//! | `endpoints` | returns the members' client URLs |
//! | `channel`, `channel_to` | each returns a connection (a `tower` service) for client libraries other than `etcd-client`: `channel` fails over between members, and `channel_to` uses one member |
//! | `tonic_channel_to` | returns a connection to one member, for gRPC clients that tonic generated, such as those in `gatehouse_madsim::pb` |
//!
//! These methods use madsim's own network, so they combine with your calls of `NetSim`. Unlike with the faults of a
//! plan, peers see the connections of a killed member close at once, a connect across a cut is refused, and traffic
//! resumes after madsim's backoff.
//!
//! # Clients
//!
//! Clients must run on a madsim node that has an IP address. The test of [`simulate`] does, but a `#[madsim::test]`
//! function does not, so its calls fail with "connection refused". Create a separate client on each node, because a
//! client's connections belong to the node that first uses it. The members have the addresses `10.79.0.1` and so on;
//! `Cluster::network` sets the first three octets.
//!
//! `client::connect` and `channel` use one member at a time, whereas the real `etcd-client` spreads its calls over the
//! members. The simulated client switches members when the connection breaks, or when a call times out, is dropped, or
//! fails with `Unavailable` or `Unknown`. It prefers members that have a leader. The failed call is not resent. A
//! failed write may or may not have been applied. Your program must itself reopen any watch or lease keep-alive stream
//! that has failed. As in etcd, a loss of quorum ends a watch only if the client set `with_require_leader`.
//!
//! `channel` detects an unresponsive member within two seconds. `client::connect` does so only if its options set a
//! keepalive. It rejects `https` endpoints, because the members have no TLS.
//!
//! # Example
//!
//! `sim/madsim/examples/unfenced_worker.rs` is a complete program for both production and simulation; only `main` and
//! `connect` differ between the two. Two workers increment a shared counter for each finished job, under a lock that
//! expires with its lease. The first command below finds a seed on which a paused worker loses the lock, resumes, and
//! overwrites the counter with a stale value. With the argument `fenced`, each write checks that the worker still has
//! the lock, and no seed loses a job:
//!
//! ```console
//! $ cargo run -p gatehouse-madsim --features etcd-client --example unfenced_worker
//! $ cargo run -p gatehouse-madsim --features etcd-client --example unfenced_worker -- fenced
//! ```

extern crate simulated_tokio as tokio;

mod admin;
mod call_faults;
mod call_log;
#[cfg(feature = "etcd-client")]
pub mod client;
mod cluster;
mod failover;
mod fault_selection;
mod flags;
#[doc(hidden)]
pub mod logging;
mod machine;
mod members;
mod needed_faults;
mod nemesis;
mod progress;
mod repeat_command;
mod seed_process;
mod seeds;
mod settings;
pub mod syscall_shim;
mod timeline;

pub use cluster::{Access, Cluster};
/// Generated gRPC clients and messages of etcd's services, for tests that have no etcd client library.
pub use gatehouse::pb;
pub use gatehouse::platform::Channel;
/// A disk operation that can be made to fail with [`SimDisk::set_failing`].
pub use gatehouse::platform::DiskOperation;
pub use gatehouse::platform::{SimClock, SimDisk};
pub use machine::{Machine, MachineRunState};
pub use members::{AnyChannel, Members};
pub use seeds::simulate;
pub use settings::{CLIENT_PORT, KEEPALIVE, PEER_PORT, connect, settings};
