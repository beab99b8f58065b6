//! Stress test that repeatedly kills members with `SIGKILL`, sometimes all at once, while clients write keys and add
//! roles. Every acknowledged change must survive, and all members must agree at the end.
//!
//! `GATEHOUSE_KILLS_SECONDS=60 cargo test-real --test it kills -- --nocapture` runs for longer and prints a summary.

use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::set_up_auth;
use crate::harness::GatehouseCluster;
use crate::replication::cluster::{assert_has_writes, assert_members_agree, retry, write_until};
use gatehouse::pb::etcdserverpb as pb;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Number of seconds for which the test keeps killing and restarting members. The environment variable
/// `GATEHOUSE_KILLS_SECONDS` overrides it.
const DEFAULT_SECONDS: u64 = 5;

/// Time that a killed member stays down.
const DOWNTIME: Duration = Duration::from_millis(100);
/// Time for which the test leaves all members running before it kills the next one.
const UPTIME: Duration = Duration::from_millis(600);

/// Adds roles until `stop` is set, and returns the roles whose creation was acknowledged.
async fn add_roles(
    client: GrpcTestClient,
    name: &'static str,
    stop: Arc<AtomicBool>,
) -> BTreeSet<String> {
    let mut added = BTreeSet::new();
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let role = format!("{name}-{number}");
        let request = pb::AuthRoleAddRequest { name: role.clone() };
        match client.role_add(request).await {
            Ok(_) => drop(added.insert(role)),
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
    added
}

#[test]
fn acknowledged_changes_survive_repeated_kills() {
    let seconds = std::env::var("GATEHOUSE_KILLS_SECONDS").map_or(DEFAULT_SECONDS, |text| {
        text.parse().expect("GATEHOUSE_KILLS_SECONDS is a number")
    });
    let mut cluster = GatehouseCluster::start(3, &["--bcrypt-cost=4", "--snapshot-count=500"]);
    set_up_auth(&cluster.addresses());
    block_on(async {
        let member = |at: usize| GrpcTestClient::anonymous(&cluster.members[at].address());
        let anonymous = [0, 1, 2].map(member);
        let token = retry("a login", async || {
            anonymous[0].login("root", "rootpw").await
        });
        let token = token.await;
        let clients = anonymous.map(|client| client.with_token("token", &token));
        let stop = Arc::new(AtomicBool::new(false));
        let acknowledged = Arc::new(Mutex::new(BTreeMap::new()));
        let mut writers = Vec::new();
        for at in 0..9 {
            let (client, name) = (clients[at % 3].clone(), format!("w{at}"));
            let (stop, acknowledged) = (Arc::clone(&stop), Arc::clone(&acknowledged));
            writers.push(tokio::spawn(write_until(client, name, stop, acknowledged)));
        }
        let admins = ["a", "b"].map(|name| {
            let at = usize::from(name == "b");
            tokio::spawn(add_roles(clients[at].clone(), name, Arc::clone(&stop)))
        });

        let (mut kills, start) = (0, Instant::now());
        while start.elapsed().as_secs() < seconds {
            tokio::time::sleep(UPTIME).await;
            // Kill one member at a time in rotation, and all three in every fourth round.
            let victims = if kills % 4 == 3 {
                0..3
            } else {
                kills % 3..kills % 3 + 1
            };
            victims.clone().for_each(|at| cluster.members[at].kill());
            tokio::time::sleep(DOWNTIME).await;
            victims.for_each(|at| cluster.members[at].start());
            kills += 1;
        }
        // The cluster must accept writes again; restarting is not enough.
        let before = acknowledged.lock().unwrap().len();
        retry("a write after the last kill", async || {
            let more = acknowledged.lock().unwrap().len() > before;
            more.then_some(())
                .ok_or("no new write has been acknowledged")
        })
        .await;
        stop.store(true, Ordering::Relaxed);
        for writer in writers {
            writer.await.unwrap();
        }
        let mut added = BTreeSet::new();
        for admin in admins {
            added.extend(admin.await.unwrap());
        }

        let acknowledged = acknowledged.lock().unwrap().clone();
        eprintln!(
            "{kills} kills in {seconds} s, {} writes and {} roles acknowledged",
            acknowledged.len(),
            added.len()
        );
        assert!(!added.is_empty(), "no role creation was acknowledged");
        for client in &clients {
            assert_has_writes(client, &acknowledged).await;
            let listed = client.role_list(pb::AuthRoleListRequest {}).await.unwrap();
            let listed = BTreeSet::from_iter(listed.roles);
            let lost: Vec<_> = added.difference(&listed).collect();
            assert!(lost.is_empty(), "lost roles: {lost:?}");
        }
        assert_members_agree(&clients).await;
    });
}
