//! Tests that a member notifies systemd when it is ready to serve clients and when it starts to shut down.

use crate::harness::{GatehouseCluster, WAIT_TIMEOUT};
use std::os::unix::net::UnixDatagram;

#[test]
fn member_notifies_systemd_when_ready_and_when_stopping() {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let receive = || {
        let mut bytes = [0; 64];
        let length = socket.recv(&mut bytes).unwrap();
        String::from_utf8(bytes[..length].to_vec()).unwrap()
    };
    let member = &mut cluster.members[0];
    let mut command = member.command();
    command.env("NOTIFY_SOCKET", &path);
    member.start_with(command);
    assert_eq!(receive().trim(), "READY=1");
    member.wait_until_ready(1);
    assert!(member.terminate().success());
    assert_eq!(receive().trim(), "STOPPING=1");
}
