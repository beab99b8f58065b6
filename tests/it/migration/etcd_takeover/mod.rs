//! Tests that start Gatehouse on the data directory of the `etcd` in `PATH`, or restore from that directory.
//!
//! `GATEHOUSE_ETCD_KILLS` sets the number of generated directories, and `GATEHOUSE_ETCD_SEED` the seed of the first.

mod conversion;
mod directory;
mod dump;
mod load;
mod members;
mod node;
mod replay;
mod workload;
