//! Runs etcd and Gatehouse in turn, with the same flags and the same data directory.

use crate::etcd::wait_until_serving;
use crate::harness::{GatehouseCluster, GatehouseMember, etcd};
use std::path::Path;
use std::process::Command;

/// Configures `size` members that elect a leader quickly.
pub(super) fn prepare(size: usize, flags: &[&str]) -> GatehouseCluster {
    let quick = [
        "--bcrypt-cost=4",
        "--heartbeat-interval=20",
        "--election-timeout=200",
    ];
    GatehouseCluster::prepare(size, &[&quick, flags].concat())
}

/// Returns the command that runs etcd with the flags of `member`.
pub(super) fn etcd_command(member: &GatehouseMember) -> Command {
    let mut etcd = etcd();
    etcd.args(member.command().get_args());
    etcd
}

/// Starts etcd in place of the Gatehouse `member`, with the member's flags plus those in `extra`. Waits until etcd
/// serves requests.
pub(super) fn start_etcd(member: &mut GatehouseMember, extra: &[&str]) {
    let mut etcd = etcd_command(member);
    etcd.args(extra);
    member.start_with(etcd);
    wait_until_serving(member);
}

/// Starts Gatehouse and waits until it serves.
pub(super) fn start_gatehouse(member: &mut GatehouseMember) {
    member.start();
    wait_until_serving(member);
}

/// Copies a directory, and keeps its files sparse. The space that etcd preallocates for its write-ahead log therefore
/// takes no room in the copy.
pub(super) fn copy_directory(from: &Path, to: &Path) {
    let mut copy = Command::new("cp");
    copy.args(["--archive", "--sparse=always"]).args([from, to]);
    assert!(copy.status().unwrap().success());
}
