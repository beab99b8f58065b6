//! The only module that differs between the real build and the simulation build: byte streams, listener, executor,
//! timer, clock, disk, blocking work and randomness.
//!
//! All other modules get these services from here, and this module knows nothing of keys, users, raft or etcd's
//! messages. Both builds use the same source: `tokio` is the simulated runtime under `cfg(simulated)`, and hyper and h2
//! are real in both. tonic's `Channel` and `transport::Server` are deliberately not used, because their timers need a
//! real reactor.

mod address;
mod blocking;
mod cost;
mod dedicated_thread;
mod disk;
mod memory;
mod net;
#[cfg(not(simulated))]
mod process;
mod random;
mod read_ahead;
#[cfg(simulated)]
mod seeded_rng;
#[cfg(not(simulated))]
mod thread_priority;
mod time;
mod traffic;
mod watched_value;
mod workers;

#[cfg(test)]
mod tests;

pub use address::{address_in, addresses_in};
pub use blocking::blocking;
pub(crate) use cost::charge_rows;
#[cfg(simulated)]
pub use cost::{limit_bandwidth, set_connect_time, set_row_costs};
pub use dedicated_thread::spawn_on_own_thread;
pub use disk::{Backend, Disk, REGISTER_BYTES, REPLACE, Register, Slot};
#[cfg(simulated)]
pub use disk::{DiskCounters, DiskOperation, SimDisk};
pub(crate) use memory::release_memory;
#[cfg(simulated)]
pub use net::TlsPemData;
pub use net::{
    Channel, ChannelOptions, ClientTls, CommonName, Executor, Io, Keepalive, Listener,
    MAX_CONCURRENT_STREAMS, ResponseBody, SHUTDOWN_GRACE, ServeOptions, ServerTls, Timer, TlsError,
    TlsFiles, TlsRules, UNSENT, bind, deadline, grpc_timeout, is_unsent, serve, serve_for_now,
    with_deadline,
};
#[cfg(not(simulated))]
pub use process::ProcessUsage;
pub use random::{random_bytes, random_u64};
pub use read_ahead::read_ahead;
#[cfg(all(test, simulated))]
pub(crate) use tests::simulate;
#[cfg(simulated)]
pub use time::SimClock;
pub(crate) use time::Sleep;
pub use time::{Clock, rfc3339};
pub use traffic::Traffic;
pub use watched_value::{ValueSetter, WatchedValue, watched};
pub use workers::{BackgroundPool, WorkError, Workers};

pub use crate::deprecated::platform::*;
