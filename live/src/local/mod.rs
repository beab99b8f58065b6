//! A cluster that `gatehouse-live` runs itself (`--server`): server processes on loopback, with temporary directories
//! and a relay for the traffic between them.

pub(crate) mod cleaner;
mod cluster;
mod process;
mod relay;
mod socket_owner;

pub(crate) use cluster::{LocalCluster, MemberExit, RESERVED_FLAGS, ServerConfig};
pub(crate) use relay::{LinkFault, LinkFaultEffect};
