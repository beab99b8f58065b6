//! Tests that a member notifies systemd when it is ready to serve clients and when it starts to shut down.

use crate::harness::{Cluster, PATIENCE};
use std::os::unix::net::UnixDatagram;

#[test]
fn systemd_hears_when_clients_can_be_served_and_when_the_member_stops() {
    let mut cluster = Cluster::prepare(1, &[]);
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("notify");
    let socket = UnixDatagram::bind(&path).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    let hear = || {
        let mut bytes = [0; 64];
        let length = socket.recv(&mut bytes).unwrap();
        String::from_utf8(bytes[..length].to_vec()).unwrap()
    };
    let member = &mut cluster.members[0];
    let mut command = member.command();
    command.env("NOTIFY_SOCKET", &path);
    member.start_as(command);
    assert_eq!(hear().trim(), "READY=1");
    member.serves(1);
    assert!(member.terminate().success());
    assert_eq!(hear().trim(), "STOPPING=1");
}
