//! Tests that start Gatehouse on the data directory of the `etcd` in `PATH`, or restore from that directory.
//!
//! `GATEHOUSE_ETCD_KILLS` sets how often etcd is killed, and how many random logs are replayed.

mod conversion;
mod dump;
mod node;
mod replay;
mod workload;
