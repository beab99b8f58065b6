//! The services that differ between the real build and the simulation build: byte streams, listener, executor,
//! timer, clock, disk, blocking work and randomness.
//!
//! All other modules get these services from here, and this module knows nothing of keys, users, raft or etcd's
//! messages. Both builds use the same source: `tokio` is the simulated runtime under `cfg(simulated)`, and hyper and h2
//! are real in both. tonic's `Channel` and `transport::Server` are deliberately not used, because their timers need a
//! real reactor.

mod address;
mod blocking;
mod byte_chain;
mod cost;
mod dedicated_thread;
mod disk;
mod hangup;
mod key_file;
#[cfg(simulated)]
pub mod links;
mod memory;
mod net;
mod p521_key;
#[cfg(not(simulated))]
mod process;
mod random;
#[cfg(simulated)]
mod random_streams;
mod read_ahead;
mod resolvers;
#[cfg(simulated)]
mod seeded_rng;
mod shared_limit;
#[cfg(not(simulated))]
mod thread_priority;
mod time;
mod traffic;
mod watched_value;
mod workers;

#[cfg(test)]
mod tests;

pub use disk::Disk;
#[cfg(simulated)]
pub use disk::{DiskCounters, DiskOperation, SimDisk};
pub use net::{
    Channel, ChannelOptions, ClientTls, Keepalive, ServerTls, TlsError, TlsFiles,
    TlsVersionsAndCipherSuites,
};
pub use time::Clock;
#[cfg(simulated)]
pub use time::SimClock;

// `bin/lib.rs` does not export the following items, which are for the other crates of this repository.
#[cfg(simulated)]
pub use self::{
    cost::{
        limit_bandwidth, observe_apply_costs, scale_limits, set_read_cost, set_row_costs,
        speed_up_passwords,
    },
    disk::{DiskActivity, SimDataFile},
    net::TlsPemData,
    seeded_rng::rekey_generators,
};
pub use address::{address_in, addresses_in, unix_socket_host, unix_socket_path};
pub use blocking::blocking;
pub use dedicated_thread::spawn_on_own_thread;
pub use disk::{
    CommitRegisterSlot, DatabaseCommitCounterFileHandle, DiskFile, REGISTER_BYTES, REPLACE,
};
pub use disk::{STORE_FILE, is_store_file};
pub use key_file::read_file_or_pipe;
pub use memory::set_allocator_release;
pub use net::{CertificatePolicy, ClientAddressCheck, TlsSide};
pub use net::{
    CommonName, HyperExecutor, HyperTimer, Listener, MAX_CONCURRENT_STREAMS,
    RedundantFlushSkippingStream, RequestRouter, ResponseBody, SHUTDOWN_GRACE, ServeOptions,
    UNSENT, bind, grpc_timeout, is_unsent, protocol_error_layer, serve, serve_for_now,
    with_deadline,
};
#[cfg(not(simulated))]
pub use process::ProcessUsage;
pub use random::{random_bytes, random_u64, timing_bytes};
pub use read_ahead::read_ahead;
pub use resolvers::use_built_in_resolvers;
pub use time::rfc3339;
pub use traffic::TrafficCounters;
pub use watched_value::{WatchChannelReceiver, WatchChannelSender, watched};
pub use workers::{BackgroundPool, WorkerPool, WorkerPoolError};

pub(crate) use byte_chain::ByteChain;
pub(crate) use cost::{charge_apply, charge_reads, charge_rows, scaled, wait_for_reads};
pub(crate) use disk::{AppendFile, DataFile, OverlayFile, ReplacedFileSpace};
pub(crate) use hangup::HangupSignal;
pub(crate) use memory::{drop_in_background, memory_limit, release_memory};
pub use net::Readiness;
pub(crate) use net::{
    CallTimeout, ClientAddress, ConnectionId, ConnectionLimit, Delivery, ExtraCall, FRAME_BYTES,
    NamelessCertificate,
};
pub(crate) use net::{Redirectable, WarningRateLimiter, bind_unix, has_failed_after_connecting};
pub(crate) use p521_key::parse_p521_key;
#[cfg(simulated)]
pub(crate) use random_streams::{election_timeout, simulate_wake_up};
pub(crate) use shared_limit::{OwnerSemaphores, Share, SharedLimit};
#[cfg(all(test, simulated))]
pub(crate) use tests::simulate;
pub(crate) use time::SingleTimerSleep;
