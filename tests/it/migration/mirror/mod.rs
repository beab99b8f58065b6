//! Tests of `gatehouse mirror`, which copies keys from one cluster to another. Some tests kill one of the clusters or
//! the mirror process.

mod access;
mod leases;
mod process;

use crate::client::{GrpcTestClient, block_on};
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, etcd, eventually, memory_bytes, run_to_exit};
use crate::storage::backup::restore_command;
use gatehouse::pb::{etcdserverpb as pb, mvccpb};
use process::MirrorProcess;
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const ROOT: &str = "--user=root:rootpw";

/// Returns the key, value, version and lease of every key, except for the keys in which the mirror stores its progress.
async fn all_keys(root: &GrpcTestClient) -> Option<Vec<(String, String, i64, i64)>> {
    let all = pb::RangeRequest {
        key: vec![0].into(),
        range_end: vec![0].into(),
        ..Default::default()
    };
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let row = |kv: mvccpb::KeyValue| (text(&kv.key), text(&kv.value), kv.version, kv.lease);
    let rows = root.range(all).await.ok()?.kvs.into_iter().map(row);
    let rows = rows.filter(|(key, ..)| !key.starts_with("gatehouse-mirror/"));
    Some(rows.collect())
}

async fn as_root(address: &str) -> GrpcTestClient {
    let client = GrpcTestClient::anonymous(address);
    client.logged_in("root", "rootpw").await
}

/// Waits until the target cluster at `to` has the same keys as the source cluster at `from`. Returns the number of
/// keys. If `compare_versions` is true, the `version` field of each key must match too.
fn wait_until_equal(from: &str, to: &str, compare_versions: bool) -> usize {
    block_on(async {
        let (from, to) = (as_root(from).await, as_root(to).await);
        let expected = all_keys(&from).await.unwrap();
        let mut found = Vec::new();
        for _ in 0..200 {
            found = all_keys(&to).await.unwrap();
            let mut wanted = expected.clone();
            if !compare_versions {
                for (wanted, found) in wanted.iter_mut().zip(&found) {
                    wanted.2 = found.2;
                }
            }
            if wanted == found {
                return found.len();
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("expected {expected:?}\nfound {found:?}");
    })
}

/// Sends puts, deletes and transactions on a small set of keys until `stop` is set, and returns the number that
/// succeeded. Failed requests are not retried.
async fn write_until_stopped(address: String, stop: Arc<AtomicBool>) -> u32 {
    let root = as_root(&address).await;
    let mut written = 0;
    for number in 0_u32.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let key = |step: u32| format!("k{:02}", number.wrapping_mul(step) % 40);
        let put = |key: String| {
            let put = pb::PutRequest {
                key: key.into(),
                value: number.to_string().into(),
                ..Default::default()
            };
            pb::RequestOp {
                request: Some(pb::request_op::Request::RequestPut(put)),
            }
        };
        let result = match number % 5 {
            0 => {
                let range = pb::DeleteRangeRequest {
                    key: key(7).into(),
                    range_end: "k30".into(),
                    ..Default::default()
                };
                root.delete_range(range).await.map(drop)
            }
            1 => {
                let txn = pb::TxnRequest {
                    success: vec![put(key(3)), put(format!("x{number}"))],
                    ..Default::default()
                };
                root.txn(txn).await.map(drop)
            }
            _ => root.set(&key(11), &number.to_string()).await.map(drop),
        };
        match result {
            Ok(()) => written += 1,
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
    written
}

#[test]
fn mirror_copies_each_change_exactly_once_even_when_processes_are_killed() {
    let flags = ["--bcrypt-cost=4"];
    let mut clusters = [
        GatehouseCluster::start(1, &flags),
        GatehouseCluster::start(1, &flags),
    ];
    let [from, to] = [0, 1].map(|at: usize| clusters[at].addresses());
    set_up_auth(&from);
    set_up_auth(&to);
    let mut mirror = MirrorProcess::start(&from, &to, &[ROOT]);
    mirror.wait_until_following();
    let stop = Arc::new(AtomicBool::new(false));
    let writer = {
        let (address, stop) = (from.clone(), Arc::clone(&stop));
        std::thread::spawn(move || block_on(write_until_stopped(address, stop)))
    };
    for round in 0..9 {
        std::thread::sleep(Duration::from_millis(400));
        match round % 3 {
            0 | 1 => {
                let member = &mut clusters[round % 3].members[0];
                member.kill();
                member.start();
                member.wait_until_ready(round / 3 + 2);
            }
            _ => {
                mirror.kill();
                mirror = MirrorProcess::start(&from, &to, &[ROOT]);
            }
        }
    }
    stop.store(true, Ordering::Relaxed);
    let written = writer.join().unwrap();
    assert!(written > 100, "{written} writes");
    let keys = wait_until_equal(&from, &to, true);
    assert!(keys > 20, "{keys} keys");
    eventually("the mirror to record its position in the target", || {
        let position = EtcdctlRunner::user(&to, "root:rootpw").run("get gatehouse-mirror/");
        position.stdout.contains("revision").then_some(())
    });
    let output = mirror.stop();
    assert!(output.starts_with("stopped; following: "), "{output}");
}

/// Puts `value` at the key `/app/NNN` for each number in `numbers`.
async fn fill(root: &GrpcTestClient, numbers: std::ops::Range<u32>, value: &str) {
    for number in numbers {
        let key = format!("/app/{number:03}");
        root.set(&key, value).await.unwrap();
    }
}

/// The test mirrors keys from Debian's etcd to Gatehouse, and then from Gatehouse to etcd. In each direction, the test
/// stops the mirror and changes keys in the source cluster. It then compacts the source, so that the restarted mirror
/// cannot get those changes from a watch.
#[test]
fn mirror_copies_all_keys_again_after_falling_behind_a_compaction() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let (etcd, new) = (
        EtcdCluster::start(),
        GatehouseCluster::start(1, &["--bcrypt-cost=4"]),
    );
    let (etcd, new) = (etcd.address(), new.addresses());
    set_up_auth(&etcd);
    set_up_auth(&new);
    for (from, to) in [(&etcd, &new), (&new, &etcd)] {
        let flags = [ROOT, "--prefix=/app/", "--overwrite"];
        if to == &etcd {
            let without_overwrite = MirrorProcess::start(from, to, &flags[..2]);
            without_overwrite.assert_fails_with(
                "keys with this prefix already exist; use --overwrite to replace them",
            );
        }
        let root = block_on(as_root(from));
        block_on(fill(&root, 0..300, "1"));
        let mirror = MirrorProcess::start(from, to, &flags);
        mirror.wait_until_following();
        assert_eq!(wait_until_equal(from, to, false), 300);
        mirror.kill();
        block_on(async {
            fill(&root, 200..400, "2").await;
            let deleted = pb::DeleteRangeRequest {
                key: "/app/1".into(),
                range_end: "/app/2".into(),
                ..Default::default()
            };
            root.delete_range(deleted).await.unwrap();
            let revision = root.set("/app/300", "3").await.unwrap();
            let compaction = pb::CompactionRequest {
                revision: revision.header.unwrap().revision,
                physical: true,
            };
            root.compact(compaction).await.unwrap();
        });
        let _mirror = MirrorProcess::start(from, to, &flags);
        assert_eq!(wait_until_equal(from, to, false), 300);
        // This deletes more keys than fit in one transaction on the target.
        let everything = pb::DeleteRangeRequest {
            key: "/app/".into(),
            range_end: "/app0".into(),
            ..Default::default()
        };
        block_on(root.delete_range(everything)).unwrap();
        assert_eq!(wait_until_equal(from, to, false), 0);
        block_on(fill(&root, 0..5, "4"));
    }
}

#[test]
fn mirror_command_exits_on_errors_that_a_retry_cannot_fix() {
    let clusters = [(); 2].map(|()| GatehouseCluster::start(1, &["--bcrypt-cost=4"]));
    let [from, to] = clusters.each_ref().map(GatehouseCluster::addresses);
    set_up_auth(&from);
    let (root, _) = set_up_auth(&to);
    let copy = |to: &str, flags: &[&str]| MirrorProcess::start(&from, to, flags);
    copy(&from, &[ROOT]).assert_fails_with("--from and --to lead to the same cluster");
    let left = block_on(async { as_root(&from).await.get("gatehouse-mirror/").await });
    assert_eq!(
        left.unwrap(),
        None,
        "a mirror that fails to start must not write a position key"
    );
    copy(&to, &[]).assert_fails_with("etcdserver: user name is empty");
    copy(&to, &["--user=alice:alicepw", "--prefix=foo"])
        .assert_fails_with("etcdserver: permission denied");
    let mirror = copy(&to, &[ROOT]);
    mirror.wait_until_following();
    root.run_with_input("user passwd root --interactive=false", "new\n")
        .assert_stdout("Password updated\n");
    block_on(async { as_root(&from).await.set("foo", "1").await }).unwrap();
    mirror.assert_fails_with("authentication failed, invalid user ID or password");
    // The position key holds a value that this mirror did not write.
    root.with_user("root:new")
        .run("put gatehouse-mirror/ mine")
        .assert_stdout("OK\n");
    copy(&to, &["--from-user=root:rootpw", "--to-user=root:new"]).assert_fails_with(
        "the key gatehouse-mirror/ does not hold a valid position for this mirror",
    );
}

/// Each attempt compares the keys again, which must not count as progress.
#[test]
fn mirror_reports_a_lasting_write_error_and_exits_on_a_huge_value() {
    let from = GatehouseCluster::start(1, &["--max-request-bytes=4000000"]);
    let to = GatehouseCluster::start(1, &["--quota-backend-bytes=8000000"]);
    let [source, target] = [&from, &to].map(GatehouseCluster::addresses);
    let set = |address: &str, key: &str, bytes| {
        block_on(async {
            GrpcTestClient::anonymous(address)
                .set(key, &"v".repeat(bytes))
                .await
        })
    };
    block_on(async { fill(&GrpcTestClient::anonymous(&source), 0..1_100, "1").await });
    let mirror = MirrorProcess::start(&source, &target, &[]);
    mirror.wait_for_zero_lag();
    while set(&target, "filler", 1 << 20).is_ok() {}
    set(&source, "small", 1).unwrap();
    eventually("the error", || {
        mirror
            .log()
            .contains("database space exceeded")
            .then_some(())
    });
    let other = GatehouseCluster::start(1, &[]);
    set(&source, "huge", 3_000_000).unwrap();
    MirrorProcess::start(&source, &other.addresses(), &[]).assert_fails_with("too large");
}

/// Keys are first mirrored from cluster A to cluster B, and later from B back to A. The test then resumes the first
/// mirror, from A to B. That mirror must not replace the newer writes in B with older data, unless `--overwrite` is
/// given.
#[test]
fn resuming_a_mirror_after_mirroring_in_the_opposite_direction_requires_the_overwrite_flag() {
    let clusters = [(); 2].map(|()| GatehouseCluster::start(1, &[]));
    let [one, other] = clusters.each_ref().map(GatehouseCluster::addresses);
    let set = |address: &str, value: &str| {
        block_on(async { GrpcTestClient::anonymous(address).set("price", value).await }).unwrap();
    };
    let copy = |from: &str, to: &str, flags: &[&str]| {
        let mirror = MirrorProcess::start(from, to, flags);
        mirror.wait_until_following();
        mirror.stop();
    };
    set(&one, "1");
    copy(&one, &other, &[]);
    copy(&one, &other, &[]);
    set(&other, "2");
    copy(&other, &one, &["--overwrite"]);
    set(&other, "3");
    MirrorProcess::start(&one, &other, &[])
        .assert_fails_with("a mirror has run in the opposite direction");
    let price = block_on(async { GrpcTestClient::anonymous(&other).get("price").await }).unwrap();
    assert_eq!(price.as_deref(), Some("3"));
    copy(&one, &other, &["--overwrite"]);
    let price = block_on(async { GrpcTestClient::anonymous(&other).get("price").await }).unwrap();
    assert_eq!(price.as_deref(), Some("2"));
    copy(&one, &other, &[]);
}

/// Restoring the source cluster from a backup lowers its revision. New writes can then raise the revision back to the
/// last revision that the mirror copied. The mirror must notice that the history has changed, although the revision
/// number is the same.
#[test]
fn mirror_detects_a_restore_of_the_source_cluster() {
    check_restore_is_detected(&["put lost 1"], &["--bump-revision=0"]);
    check_restore_is_detected(&["put lost 1", "del kept"], &["--bump-revision=0"]);
}

#[test]
fn mirror_detects_that_the_source_has_skipped_its_position() {
    check_restore_is_detected(&["put lost 1"], &[]);
}

fn check_restore_is_detected(lost_commands: &[&str], restore_flags: &[&str]) {
    let mut from = GatehouseCluster::start(1, &[]);
    let to = GatehouseCluster::start(1, &[]);
    let [source, target] = [&from, &to].map(GatehouseCluster::addresses);
    let set = |key: &str| {
        block_on(async { GrpcTestClient::anonymous(&source).set(key, "1").await }).unwrap();
    };
    let backup = from.directory().join("backup.db");
    set("kept");
    let save = format!("snapshot save {}", backup.display());
    assert_eq!(EtcdctlRunner::anonymous(&source).run(&save).code, 0);
    let mirror = MirrorProcess::start(&source, &target, &[]);
    mirror.wait_until_following();
    run_commands(&source, lost_commands);
    eventually("the changes to be mirrored", || {
        let [from, to] = [&source, &target].map(|at| run_commands(at, &["get k m"]));
        (from == to).then_some(())
    });
    mirror.stop();
    let again = MirrorProcess::start(&source, &target, &[]);
    again.wait_until_following();
    again.stop();
    let member = &mut from.members[0];
    assert!(member.terminate().success());
    fs::remove_dir_all(&member.data_dir).unwrap();
    let mut restore = restore_command(member, &backup);
    restore.args(restore_flags);
    let restored = run_to_exit(restore);
    assert!(restored.status.success(), "{restored:?}");
    member.start();
    member.wait_until_ready(2);
    set("new");
    set("newer");
    MirrorProcess::start(&source, &target, &[])
        .assert_fails_with("or of a different history of the source");
    let mut compactions = vec![2];
    if restore_flags.is_empty() {
        let written = block_on(async { GrpcTestClient::anonymous(&source).set("k", "1").await });
        compactions.push(written.unwrap().header.unwrap().revision);
    }
    for revision in compactions {
        run_commands(&source, &[&format!("compact {revision}")]);
        MirrorProcess::start(&source, &target, &[])
            .assert_fails_with("or of a different history of the source");
    }
}

/// Runs `etcdctl` commands without a user, and returns the output of the last one as words.
fn run_commands(address: &str, commands: &[&str]) -> String {
    let mut words = String::new();
    for command in commands {
        let output = EtcdctlRunner::anonymous(address).run(command);
        assert_eq!(output.code, 0, "{command}");
        words = output
            .stdout
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
    }
    words
}

/// Compacts a cluster at the revision of a put outside the mirrored prefix.
fn compact(address: &str) {
    block_on(async {
        GrpcTestClient::anonymous(address)
            .set_and_compact("other")
            .await
    });
}

/// While the mirror is stopped, clients change keys in etcd and then in the destination. The position is of this or of
/// an earlier release, and the mirror resumes with a watch or, after a compaction, with a comparison.
#[test]
fn mirror_keeps_what_moved_clients_have_written_and_deleted() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let (etcd, new) = (EtcdCluster::start(), GatehouseCluster::start(1, &[]));
    let (from, to) = (etcd.address(), new.addresses());
    for (p, is_compacted, is_earlier_release) in [
        ("a/", false, false),
        ("b/", true, false),
        ("c/", false, true),
        ("d/", true, true),
    ] {
        let run = |address: &str, commands: &str| {
            let commands = commands.replace('@', p);
            run_commands(address, &commands.split("; ").collect::<Vec<_>>())
        };
        let flags = [&format!("--prefix={p}"), "--overwrite"];
        run(
            &from,
            "put @changed 1; put @deleted 1; put @gone 1; put @same 1",
        );
        let mirror = MirrorProcess::start(&from, &to, &flags);
        mirror.wait_for_zero_lag();
        run(&to, "put @created moved; put @same 1");
        run(&from, "put @copied 1; put other 1");
        assert!(mirror.stop().starts_with("stopped; following: 0 rev"));
        if is_earlier_release {
            let position = run(&to, "get gatehouse-mirror/@ --print-value-only");
            let mut position: serde_json::Value = serde_json::from_str(&position).unwrap();
            let earlier = ["from", "prefix", "revision", "unfinished", "marks"];
            let fields = position.as_object_mut().unwrap();
            fields.retain(|name, _| earlier.contains(&name.as_str()));
            run(&to, &format!("put gatehouse-mirror/@ {position}"));
        }
        run(
            &from,
            "put @changed 2; put @deleted 2; put @same 2; put @brief 2",
        );
        run(&from, "put @copied 2; del @gone; put @new 2");
        run(
            &to,
            "put @changed moved; del @deleted; put @brief moved; del @brief",
        );
        if is_compacted {
            compact(&from);
        }
        let mirror = MirrorProcess::start(&from, &to, &flags);
        assert!(mirror.wait_for_zero_lag().ends_with(", 4 conflicts"));
        assert!(
            mirror
                .log()
                .contains(&format!("conflict: a change of \"{p}brief\""))
        );
        let expected = "@changed moved @copied 2 @created moved @new 2 @same 1";
        assert_eq!(run(&to, "get --prefix @"), expected.replace('@', p));
    }
}

#[test]
fn mirror_reports_zero_lag_while_clients_keep_writing() {
    let clusters = [(); 2].map(|()| GatehouseCluster::start(1, &[]));
    let [from, to] = clusters.each_ref().map(GatehouseCluster::addresses);
    let is_done = Arc::new(AtomicBool::new(false));
    let writers = ["a", "b", "c", "d"].map(|key| {
        let (from, is_done) = (from.clone(), is_done.clone());
        std::thread::spawn(move || {
            block_on(async {
                let client = GrpcTestClient::anonymous(&from);
                while !is_done.load(Ordering::Relaxed) && client.set(key, "v").await.is_ok() {}
            })
        })
    });
    MirrorProcess::start(&from, &to, &[]).wait_for_zero_lag();
    assert!(writers.iter().all(|writer| !writer.is_finished()));
    is_done.store(true, Ordering::Relaxed);
}

/// Debian's etcd is too old for the mirror to trust its progress notifications.
#[test]
fn writes_outside_the_prefix_cause_no_lag_and_no_scan_of_a_recent_source() {
    let old = EtcdVersion::installed().map(|_| EtcdCluster::start());
    let recent = GatehouseCluster::start(1, &[]);
    for from in old
        .iter()
        .map(EtcdCluster::address)
        .chain([recent.addresses()])
    {
        let new = GatehouseCluster::start(1, &[]);
        let source = GrpcTestClient::anonymous(&from);
        block_on(source.set("app/key", "v")).unwrap();
        let mirror = MirrorProcess::start(&from, &new.addresses(), &["--prefix=app/"]);
        mirror.wait_for_zero_lag();
        let ranges = || {
            let page =
                crate::transport::http::client::http_request(&from, "GET /metrics", &[], "").body;
            let is_ranges =
                |line: &&str| line.starts_with("grpc_server_started_total{grpc_method=\"Range\"");
            let line = page.lines().find(is_ranges).unwrap();
            line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()
        };
        let (start, before) = (std::time::Instant::now(), ranges());
        while start.elapsed().as_secs() < 4 {
            block_on(GrpcTestClient::anonymous(&from).set("outside", "v")).unwrap();
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
        // Each poll reads the source's revision.
        let reads = ranges() - before;
        assert!(
            from != recent.addresses() || reads <= start.elapsed().as_secs() + 2,
            "{reads}"
        );
        std::thread::sleep(std::time::Duration::from_secs(2));
        mirror.wait_for_zero_lag();
    }
}

#[test]
fn mirror_catches_up_through_a_proxy_that_ignores_progress_requests() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let [old, new] = [(); 2].map(|()| GatehouseCluster::start(1, &[]));
    let (mut proxy, mut command) = (GatehouseCluster::prepare(1, &[]), etcd());
    let address = proxy.addresses();
    command.args(["grpc-proxy", "start", "--endpoints", &old.addresses()]);
    command.args([
        "--listen-addr",
        &address,
        "--advertise-client-url",
        &address,
    ]);
    proxy.members[0].start_with(command);
    eventually("the proxy to listen", || {
        std::net::TcpStream::connect(&address).ok()
    });
    let mirror = MirrorProcess::start(&address, &new.addresses(), &["--prefix=app/"]);
    mirror.wait_for_zero_lag();
    run_commands(&old.addresses(), &["put outside v"]);
    eventually("the mirror to lag", || {
        mirror.log().contains("following: 1 ").then_some(())
    });
    mirror.wait_for_zero_lag();
}

#[test]
fn large_values_after_small_ones_do_not_fill_the_memory_of_the_mirror() {
    let clusters = [(); 2].map(|()| GatehouseCluster::start_in_memory(&[]));
    let [from, to] = clusters.each_ref().map(GatehouseCluster::addresses);
    block_on(async {
        let source = GrpcTestClient::anonymous(&from);
        fill(&source, 0..20, "small").await;
        fill(&source, 20..140, &"v".repeat(1_000_000)).await;
    });
    let mirror = MirrorProcess::start(&from, &to, &[]);
    // On a busy machine, the whole copy takes longer than one wait.
    for key in ["/app/020", "/app/050", "/app/080", "/app/110"] {
        eventually(key, || {
            block_on(GrpcTestClient::anonymous(&to).get(key)).unwrap()
        });
    }
    let line = mirror.wait_for_zero_lag();
    assert!(line.contains(" 140 changes copied"), "{line}");
    let peak = memory_bytes(mirror.child.id(), "VmHWM");
    assert!(peak < 100 << 20, "{peak}");
}
