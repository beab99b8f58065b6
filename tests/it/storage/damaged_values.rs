//! Tests that a member finds damage in data that no client reads.

use crate::client::{GrpcTestClient, block_on};
use crate::harness::{GatehouseCluster, GatehouseMember};
use std::fs;
use std::os::unix::fs::FileExt as _;

/// Puts a value of `bytes` bytes, makes the log drop its entry, and stops the member. Returns a function that
/// flips a bit in every copy of the value in `file`.
fn put_value(member: &mut GatehouseMember, bytes: usize, file: &str) -> impl Fn() + use<> {
    const MARKER: &str = "damage here";
    let client = GrpcTestClient::anonymous(&member.address());
    block_on(async {
        client
            .set("cold", &format!("{MARKER:bytes$}"))
            .await
            .unwrap();
        // A start verifies the newest large value in any case.
        client.set("newest", &"v".repeat(bytes)).await.unwrap();
        for _ in 0..30 {
            client.set("other", "v").await.unwrap();
        }
    });
    member.terminate();
    let path = member.data_dir.join(file);
    move || {
        let contents = fs::read(&path).unwrap();
        let file = fs::OpenOptions::new().write(true).open(&path).unwrap();
        let windows = (0..).zip(contents.windows(MARKER.len()));
        let copies: Vec<_> = windows
            .filter(|(_, bytes)| *bytes == MARKER.as_bytes())
            .collect();
        assert!(!copies.is_empty());
        for (offset, bytes) in copies {
            file.write_all_at(&[bytes[0] ^ 1], offset).unwrap();
        }
    }
}

fn assert_stops_for_damage(member: &mut GatehouseMember) {
    assert!(!member.wait_for_exit().success());
    assert!(
        member.log().contains("the store is corrupt"),
        "{}",
        member.log()
    );
}

#[test]
fn periodic_corruption_check_finds_a_damaged_large_value() {
    let flags = ["--snapshot-count=10", "--corrupt-check-time=200ms"];
    let member = &mut GatehouseCluster::start_in_memory(&flags).members[0];
    let damage = put_value(member, 5_000, "member.blobs");
    member.start();
    member.wait_until_ready(2);
    damage();
    assert_stops_for_damage(member);
}

#[test]
fn initial_corruption_check_finds_a_damaged_large_value() {
    let flags = ["--snapshot-count=10", "--initial-corrupt-check"];
    let member = &mut GatehouseCluster::start_in_memory(&flags).members[0];
    put_value(member, 5_000, "member.blobs")();
    member.start();
    assert_stops_for_damage(member);
}
