//! Tests of the node. Most run a simulated cluster and drive it through [`super::Node`], without the client API.

#[cfg(not(simulated))]
mod rot;

#[cfg(simulated)]
mod cluster;
#[cfg(simulated)]
mod compaction;
#[cfg(simulated)]
mod comparison;
#[cfg(simulated)]
mod defragment;
#[cfg(simulated)]
mod leadership;
#[cfg(simulated)]
mod members;
#[cfg(simulated)]
mod peers;
#[cfg(simulated)]
mod snapshots;
#[cfg(simulated)]
mod stories;
#[cfg(simulated)]
mod tokens;
#[cfg(simulated)]
mod torture;
mod transfer;
#[cfg(simulated)]
mod versions;
