//! Tests of `gatehouse check` on real files.

use crate::client::{GrpcTestClient, block_on};
use crate::harness::{GatehouseCluster, gatehouse, run_to_exit, scratch_dir};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const FILES: [&str; 4] = [
    "member.redb",
    "member.journal",
    "member.blobs",
    "member.commits",
];

/// Text at the start of one large value.
const SECRET: &str = "secret value";

fn contents(data_dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(data_dir).into_iter().flatten();
    let paths = paths.map(|entry| entry.unwrap().path());
    let files = paths.filter_map(|path| Some((path.clone(), fs::read(path).ok()?)));
    files.collect()
}

/// Runs the command, and returns its exit code and its output.
fn run(data_dir: &Path) -> (i32, String) {
    let mut command = gatehouse();
    command.arg("check").arg(data_dir);
    let output = run_to_exit(command);
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(text.lines().count(), 1, "{text}");
    assert!(!text.contains(SECRET), "{text}");
    (output.status.code().unwrap(), text)
}

#[track_caller]
fn assert_check(data_dir: &Path, code: i32, words: &str) {
    let before = contents(data_dir);
    let (actual, text) = run(data_dir);
    assert!(actual == code && text.contains(words), "{actual}: {text}");
    assert!(contents(data_dir) == before, "the check changed a file");
}

/// Starts a member, and writes small and large values.
fn member_with_data() -> GatehouseCluster {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let client = GrpcTestClient::anonymous(&cluster.members[0].address());
    block_on(async {
        client.set("cold", &format!("{SECRET:5000}")).await.unwrap();
        for key in 0..20 {
            let value = "v".repeat(100 * key);
            client.set(&key.to_string(), &value).await.unwrap();
        }
    });
    cluster
}

#[test]
fn member_is_checked_only_while_it_is_stopped() {
    let mut cluster = member_with_data();
    let member = &mut cluster.members[0];
    let (code, text) = run(&member.data_dir);
    assert!(code == 2 && text.contains("stop the member"), "{text}");
    member.kill();
    assert_check(&member.data_dir, 0, "no damage found");
    member.start();
    member.wait_until_ready(2);
    member.terminate();
    assert_check(&member.data_dir, 0, "revision 22");
}

#[test]
fn directory_without_a_store_is_not_checked() {
    let directory = scratch_dir();
    let path = directory.path();
    assert_check(path, 2, "it contains no member's store");
    assert_check(&path.join("absent"), 2, "No such file or directory");
    fs::create_dir(path.join("member.redb")).unwrap();
    assert_check(path, 2, "member.redb: not a regular file");
}

#[test]
fn stores_of_earlier_versions_pass_the_check() {
    for archive in ["store-6.tar.gz", "store-7.tar.gz"] {
        let directory = scratch_dir();
        let archive = format!("{}/tests/it/testdata/{archive}", env!("CARGO_MANIFEST_DIR"));
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf", &archive, "-C"]);
        assert!(tar.arg(directory.path()).status().unwrap().success());
        assert_check(directory.path(), 0, "no damage found");
    }
}

#[test]
fn missing_or_truncated_file_is_reported() {
    let mut cluster = member_with_data();
    let member = &mut cluster.members[0];
    member.terminate();
    for file in FILES {
        let path = member.data_dir.join(file);
        let intact = fs::read(&path).unwrap();
        fs::remove_file(&path).unwrap();
        assert_check(&member.data_dir, 1, file);
        for len in [0, 20] {
            fs::write(&path, &intact[..len]).unwrap();
            assert_check(&member.data_dir, 1, file);
        }
        fs::write(&path, intact).unwrap();
    }
}

#[test]
fn check_and_start_name_a_damaged_store_file() {
    let mut cluster = member_with_data();
    let member = &mut cluster.members[0];
    member.terminate();
    let path = member.data_dir.join("member.redb");
    let intact = fs::read(&path).unwrap();
    let overwritten = |from: usize| [&intact[..from], &vec![0x41; intact.len() - from]].concat();
    for damaged in [
        overwritten(0),
        overwritten(100),
        overwritten(4096),
        intact[..8192].to_vec(),
    ] {
        fs::write(&path, damaged).unwrap();
        assert_check(&member.data_dir, 1, "the store is corrupt: member.redb ");
        let log = String::from_utf8(run_to_exit(member.command()).stderr).unwrap();
        assert!(
            log.contains("the store is corrupt: member.redb ") && !log.contains("panicked"),
            "{log}"
        );
    }
}

#[test]
fn damaged_large_value_is_reported_with_its_row() {
    let mut cluster = member_with_data();
    let member = &mut cluster.members[0];
    member.terminate();
    let path = member.data_dir.join("member.blobs");
    let mut bytes = fs::read(&path).unwrap();
    let mut windows = bytes.windows(SECRET.len());
    let at = windows.position(|it| it == SECRET.as_bytes()).unwrap();
    bytes[at + 100] ^= 1;
    fs::write(&path, bytes).unwrap();
    assert_check(&member.data_dir, 1, "checksum (member.blobs, row ");
}

#[test]
fn flipped_byte_is_reported_or_changes_nothing() {
    let mut cluster = member_with_data();
    let member = &mut cluster.members[0];
    // After the restart, all three files with data are needed: the journal holds the last writes.
    member.terminate();
    member.start();
    member.wait_until_ready(2);
    let client = GrpcTestClient::anonymous(&member.address());
    for _ in 0..10 {
        block_on(client.set("last", "value")).unwrap();
    }
    member.kill();
    let sound = run(&member.data_dir);
    let last_index = |text: &str| text.split(", ").nth(1).map(str::to_owned);
    for file in FILES {
        let path = member.data_dir.join(file);
        let intact = fs::read(&path).unwrap();
        let used: Vec<_> = (0..intact.len()).filter(|at| intact[*at] != 0).collect();
        let mut reported = 0;
        for at in used.iter().step_by(used.len() / 30 + 1) {
            let mut damaged = intact.clone();
            damaged[*at] ^= 0x41;
            fs::write(&path, damaged).unwrap();
            match run(&member.data_dir) {
                (1, text) => {
                    assert!(text.contains("member."), "byte {at} of {file}: {text}");
                    reported += 1;
                }
                // The commit counter may lag behind the journal's last record, which then counts as torn.
                (0, _) if file == "member.journal" => {}
                (0, text) => assert_eq!(last_index(&text), last_index(&sound.1)),
                other => panic!("byte {at} of {file}: {other:?}"),
            }
        }
        // The commit counter has two copies.
        assert!(reported > 0 || file == "member.commits", "{file}");
        fs::write(&path, intact).unwrap();
    }
}
