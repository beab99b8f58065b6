//! Finds the process that opened a TCP connection on loopback, by reading Linux's `/proc`. The relay uses this to learn
//! which member is calling, without parsing the peer protocol of etcd or Gatehouse.

use procfs::process::all_processes;
use rustix::process::Pid;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::path::Path;

/// The kernel's table of IPv4 TCP sockets.
pub(super) const SOCKET_TABLE: &str = "/proc/net/tcp";

/// Returns the index in `groups` of the process group that has a connection from `source_port` to `target_port`. An
/// element of `groups` is the id of a group's leader, or `None` for a member that is not running.
pub(super) fn find_owner(
    groups: &[Option<Pid>],
    source_port: u16,
    target_port: u16,
) -> Option<usize> {
    let socket = format!("socket:[{}]", socket_inode(source_port, target_port)?);
    let has_socket = |process: &Pid| has_open_file(*process, Path::new(&socket));
    let index_of = |group: Pid| groups.iter().position(|each| *each == Some(group));
    if let Some(leader) = groups.iter().flatten().copied().find(has_socket) {
        return index_of(leader);
    }
    // The leader may be a wrapper script, so search the other processes of the groups.
    all_processes().ok()?.flatten().find_map(|process| {
        let member = index_of(Pid::from_raw(process.stat().ok()?.pgrp.max(0))?)?;
        has_socket(&Pid::from_raw(process.pid)?).then_some(member)
    })
}

/// Returns the inode number of the open socket that is connected from `source_port` to `target_port`.
///
/// The kernel's socket table can have thousands of rows for closed connections. To save time, the function stops at the
/// first match, and parses the other rows only as far as their ports.
fn socket_inode(source_port: u16, target_port: u16) -> Option<String> {
    let (source, target) = (format!(":{source_port:04X}"), format!(":{target_port:04X}"));
    let table = BufReader::new(File::open(SOCKET_TABLE).ok()?);
    table.lines().map_while(Result::ok).find_map(|row| {
        let mut columns = row.split_ascii_whitespace().skip(1);
        let is_match = columns.next()?.ends_with(&source) && columns.next()?.ends_with(&target);
        let inode = is_match.then(|| columns.nth(6))??;
        (inode != "0").then(|| inode.to_owned())
    })
}

fn has_open_file(process: Pid, file: &Path) -> bool {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", process.as_raw_nonzero()));
    let mut descriptors = descriptors.into_iter().flatten().flatten();
    descriptors.any(|entry| fs::read_link(entry.path()).is_ok_and(|target| target == file))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::{getpgrp, getpid};
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn connection_is_attributed_to_the_process_group_that_opened_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let target = listener.local_addr().unwrap();
        let connection = TcpStream::connect(target).unwrap();
        let source = connection.local_addr().unwrap();
        let owner = |groups: &[Option<Pid>]| find_owner(groups, source.port(), target.port());
        assert_eq!(owner(&[None, Some(getpid())]), Some(1));
        assert_eq!(owner(&[Some(getpgrp()), None]), Some(0));
        assert_eq!(owner(&[None, None]), None);
    }
}
