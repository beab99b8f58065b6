//! Tests that a member notifies systemd when it is ready to serve clients and when it starts to shut down.

use crate::harness::{GatehouseCluster, WAIT_TIMEOUT};
use std::ffi::OsStr;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

#[test]
fn member_notifies_systemd_when_ready_and_when_stopping() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    assert_notifications(&socket, path.as_os_str());
}

#[test]
fn notify_socket_may_be_in_the_abstract_namespace() {
    let name = format!("gatehouse-test-{}", std::process::id());
    let address = SocketAddr::from_abstract_name(&name).unwrap();
    let socket = UnixDatagram::bind_addr(&address).unwrap();
    assert_notifications(&socket, OsStr::new(&format!("@{name}")));
}

/// Starts and stops a member whose `NOTIFY_SOCKET` is `variable`, and checks the messages that arrive at `socket`.
fn assert_notifications(socket: &UnixDatagram, variable: &OsStr) {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let receive = || {
        let mut bytes = [0; 64];
        let length = socket.recv(&mut bytes).unwrap();
        String::from_utf8(bytes[..length].to_vec()).unwrap()
    };
    let member = &mut cluster.members[0];
    let mut command = member.command();
    command.env("NOTIFY_SOCKET", variable);
    member.start_with(command);
    assert_eq!(receive().trim(), "READY=1");
    member.wait_until_ready(1);
    assert!(member.terminate().success());
    assert_eq!(receive().trim(), "STOPPING=1");
}
