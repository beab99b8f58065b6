//! Tests that Gatehouse gets the same data out of etcd's write-ahead log as etcd itself.

use super::dump::ServerDataDump;
use super::node::{copy_directory, prepare, start_etcd, start_gatehouse};
use super::workload::{EtcdWorkloadGenerator, PASSWORDS, change_password, enable_auth, user_add};
use crate::client::{GrpcTestClient, block_on};
use crate::etcd::EtcdVersion;
use crate::harness::GatehouseMember;
use gatehouse::pb::etcdserverpb as pb;
use pb::alarm_request::AlarmAction;
use std::cell::{Cell, RefCell};
use std::fs;

/// Returns the random seeds for a test that runs once per seed. `default` is the number of seeds, unless the
/// environment variable `GATEHOUSE_ETCD_KILLS` sets another number. The range is empty if etcd is not installed.
fn seeds(default: u64) -> std::ops::Range<u64> {
    let count =
        std::env::var("GATEHOUSE_ETCD_KILLS").map_or(default, |count| count.parse().unwrap());
    0..EtcdVersion::installed().map_or(0, |_| count)
}

/// Writes keys and changes users from several concurrent clients, and kills `etcd` while they are running. Returns one
/// line for each write and user change that etcd acknowledged. A later [`ServerDataDump`] must contain all these lines.
async fn write_until_killed(etcd: &mut GatehouseMember, seed: u64) -> Vec<String> {
    let root = enable_auth(&etcd.address()).await;
    let (expected, is_killed) = (RefCell::new(Vec::new()), Cell::new(false));
    let writer = async |name: &str| {
        for number in (0..).take_while(|_| !is_killed.get()) {
            let key = format!("{name}{number}");
            // etcd rejects a put that races with an auth change.
            if let Ok(put) = root.set(&key, "v").await {
                expected
                    .borrow_mut()
                    .push(format!("key {key} at {}", put.header.unwrap().revision));
            }
        }
    };
    let administrator = async {
        let mut workload = EtcdWorkloadGenerator::new(seed, root.clone());
        for number in (0..).take_while(|_| !is_killed.get()) {
            for _ in 0..5 {
                workload.step().await;
            }
            let name = format!("user{number}");
            if root.user_add(user_add(&name, PASSWORDS[1])).await.is_ok() {
                expected
                    .borrow_mut()
                    .push(format!("user {name} has roles []"));
                if root
                    .user_change_password(change_password(&name, PASSWORDS[2]))
                    .await
                    .is_ok()
                {
                    expected
                        .borrow_mut()
                        .push(format!("user {name} has password {}", PASSWORDS[2]));
                }
            }
        }
    };
    let killer = async {
        let enough = 80 + usize::try_from(seed * 37 % 300).unwrap();
        while expected.borrow().len() < enough {
            root.get("any").await.ok();
        }
        etcd.kill();
        is_killed.set(true);
    };
    tokio::join!(writer("a"), writer("b"), writer("c"), administrator, killer);
    expected.take()
}

#[test]
fn migration_from_a_killed_etcd_keeps_all_acknowledged_changes() {
    for seed in seeds(2) {
        let mut cluster = prepare(1, &[]);
        let copy = cluster.directory().join("copy");
        let member = &mut cluster.members[0];
        // A raft snapshot makes etcd commit its database, which leaves less to replay. Only every second seed therefore
        // uses snapshots.
        start_etcd(
            member,
            &[["--backend-batch-interval=10s"], ["--snapshot-count=70"]]
                [usize::from(seed % 2 == 1)],
        );
        let expected = block_on(write_until_killed(member, seed));
        copy_directory(&member.data_dir, &copy);

        start_gatehouse(member);
        let ours = ServerDataDump::read(&member.address());
        member.kill();
        let lost: Vec<_> = expected
            .iter()
            .filter(|line| !ours.lines.contains(*line))
            .collect();
        assert!(lost.is_empty(), "seed {seed}: {lost:?}");
        let log = member.log();
        let notes = log.lines().filter_map(|line| {
            line.split_once("etcd_conversion: ")?
                .1
                .split([',', '.'])
                .next()
        });
        let notes: Vec<_> = notes.filter(|note| note.contains("entr")).collect();
        eprintln!(
            "kill {seed}: {} acknowledged changes; {notes:?}",
            expected.len()
        );

        member.data_dir = copy;
        start_etcd(member, &[]);
        ours.assert_same_as(&ServerDataDump::read(&member.address()));
    }
}

/// Sends random requests, some of them while an alarm is active or authentication is off.
async fn send_random_requests(address: &str, seed: u64) {
    let login = async || {
        GrpcTestClient::anonymous(address)
            .logged_in("root", PASSWORDS[0])
            .await
    };
    let mut workload = EtcdWorkloadGenerator::new(seed, login().await);
    let mut succeeded = 0;
    for step in 0..400 {
        let alarm = |action: AlarmAction, alarm| pb::AlarmRequest {
            action: action.into(),
            member_id: 1,
            alarm,
        };
        // Send only root's requests in two periods. During the alarm, etcd's patch releases differ in how they treat
        // other users. While auth is off, a random request could delete `root`.
        workload.only_root = (150..165).contains(&step) || (200..230).contains(&step);
        match step {
            // Only puts are sent under NOSPACE, because patch releases differ in how they count nested transactions.
            100 => {
                workload
                    .root
                    .alarm(alarm(AlarmAction::Activate, 1))
                    .await
                    .unwrap();
                workload.root.set("ra", "no space").await.unwrap_err();
                workload
                    .root
                    .alarm(alarm(AlarmAction::Deactivate, 1))
                    .await
                    .unwrap();
            }
            150 => drop(
                workload
                    .root
                    .alarm(alarm(AlarmAction::Activate, 2))
                    .await
                    .unwrap(),
            ),
            165 => drop(
                workload
                    .root
                    .alarm(alarm(AlarmAction::Deactivate, 2))
                    .await
                    .unwrap(),
            ),
            200 => {
                workload
                    .root
                    .auth_disable(pb::AuthDisableRequest {})
                    .await
                    .unwrap();
                workload.root = GrpcTestClient::anonymous(address);
            }
            230 => {
                workload
                    .root
                    .auth_enable(pb::AuthEnableRequest {})
                    .await
                    .unwrap();
                workload.root.set("rb", "anonymous").await.unwrap_err();
                workload.root = login().await;
            }
            _ => succeeded += usize::from(workload.step().await),
        }
    }
    assert!(
        (100..350).contains(&succeeded),
        "{succeeded} requests succeeded"
    );
}

/// Gatehouse must rebuild etcd's data by replaying etcd's write-ahead log. The test replaces etcd's database file with
/// an older copy, so that hundreds of log entries have to be replayed.
#[test]
fn replaying_etcd_wal_produces_the_same_data_as_in_etcd() {
    for seed in seeds(1) {
        let mut cluster = prepare(1, &[]);
        let member = &mut cluster.members[0];
        start_etcd(member, &[]);
        block_on(async {
            let mut workload =
                EtcdWorkloadGenerator::new(seed + 1000, enable_auth(&member.address()).await);
            for _ in 0..100 {
                workload.step().await;
            }
            // etcd 3.4 stores its applied index in the database only together with a write.
            workload.root.set("last", "v").await.unwrap();
        });
        member.terminate();
        let database = member.data_dir.join("member/snap/db");
        let early = fs::read(&database).unwrap();
        start_etcd(member, &[]);
        block_on(send_random_requests(&member.address(), seed));
        let etcd = ServerDataDump::read(&member.address());
        member.kill();
        fs::write(&database, early).unwrap();

        start_gatehouse(member);
        ServerDataDump::read(&member.address()).assert_same_as(&etcd);
        assert!(
            !member.log().contains("it is unknown whether"),
            "seed {seed}"
        );
    }
}
