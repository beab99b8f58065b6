//! Kills etcd while several clients write. Writes then race with auth changes, and the log ends in entries that are not
//! marked as committed.

use super::workload::{EtcdWorkloadGenerator, PASSWORDS, change_password, user_add};
use crate::harness::{GatehouseMember, WAIT_TIMEOUT};
use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

/// Writes keys and changes users from several concurrent clients, and kills `etcd` after it has acknowledged `enough`
/// changes. Returns one line for each of them. A later dump must contain all these lines.
pub(super) async fn write_until_killed(
    etcd: &mut GatehouseMember,
    workload: &mut EtcdWorkloadGenerator,
    enough: usize,
) -> Vec<String> {
    workload.clear_alarms().await;
    let root = workload.root.clone();
    let (expected, is_killed) = (RefCell::new(Vec::new()), Cell::new(false));
    let expect = |line: String| expected.borrow_mut().push(line);
    let writer = async |name: &str| {
        for number in (0..).take_while(|_| !is_killed.get()) {
            let key = format!("{name}{number}");
            // etcd rejects a put that races with an auth change.
            if let Ok(put) = root.set(&key, "v").await {
                expect(format!("key {key} at {}", put.header.unwrap().revision));
            }
        }
    };
    let administrator = async {
        for number in (0..).take_while(|_| !is_killed.get()) {
            for _ in 0..5 {
                workload.step().await;
            }
            let name = format!("user{number}");
            if root.user_add(user_add(&name, PASSWORDS[1])).await.is_ok() {
                expect(format!("user {name} has roles []"));
                let change = change_password(&name, PASSWORDS[2]);
                if root.user_change_password(change).await.is_ok() {
                    expect(format!("user {name} has password {}", PASSWORDS[2]));
                }
            }
        }
    };
    let killer = async {
        let start = Instant::now();
        while expected.borrow().len() < enough {
            assert!(
                start.elapsed() < WAIT_TIMEOUT,
                "etcd acknowledges no writes"
            );
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        etcd.kill();
        is_killed.set(true);
    };
    tokio::join!(writer("a"), writer("b"), writer("c"), administrator, killer);
    expected.take()
}
