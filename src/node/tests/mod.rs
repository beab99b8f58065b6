//! Tests of the node. Most run a simulated cluster and drive it through [`super::Node`], without the client API.

#[cfg(not(simulated))]
mod damaged_files;

#[cfg(simulated)]
mod cluster;
#[cfg(simulated)]
mod compaction;
#[cfg(simulated)]
mod corruption_check;
#[cfg(simulated)]
mod defragment;
#[cfg(simulated)]
mod large_deletion;
#[cfg(simulated)]
mod leadership;
#[cfg(simulated)]
mod leases;
#[cfg(simulated)]
mod members;
#[cfg(simulated)]
mod peers;
#[cfg(simulated)]
mod replication;
#[cfg(simulated)]
mod snapshots;
#[cfg(simulated)]
mod stress;
#[cfg(simulated)]
mod tokens;
mod transfer;
#[cfg(simulated)]
mod versions;
