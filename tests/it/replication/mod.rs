//! Tests of clusters: durability, membership, maintenance, slow links and upgrades.

/// Tests of durability and consistency on a three-member cluster.
pub(crate) mod cluster;

/// Tests of listing, adding, promoting and removing members.
pub(crate) mod members;

/// Tests of leader transfer, downgrade, defragmentation and alarms.
mod maintenance;

/// Tests of common `etcdctl` operator commands on clusters that use JWTs or TLS.
mod operator_commands;

/// Tests that members detect corruption by comparing their data with each other.
mod corruption;

/// Stress test that repeatedly kills members.
mod kills;

/// Tests of clusters with high latency or low bandwidth between members.
pub(crate) mod slow_links;

/// Tests of rolling upgrades and mixed-version clusters.
mod upgrades;
