//! Checks that ordinary tokio code gives each seed the same run in a batch as alone.

use etcd_client::{Client, ConnectOptions};
use gatehouse_madsim::{Cluster, client::connect, simulate};
use std::process::Command;
use std::time::Duration;

const SEEDS: u64 = 30;

fn with_client(test: impl AsyncFnOnce(Client) + Send + 'static) {
    simulate(SEEDS, async || {
        let handle = madsim::runtime::Handle::current();
        let etcd = Cluster::new(1).auth("secret").start(&handle).await;
        let options = ConnectOptions::new().with_user("root", "secret");
        test(connect(etcd.endpoints(), Some(options)).await.unwrap()).await;
        // Every poll of a task advances madsim's generator.
        println!("fingerprint {}", madsim::rand::random::<u64>());
    });
}

#[test]
fn plain_select() {
    with_client(async |mut a| {
        let mut b = a.clone();
        for _ in 0..20 {
            tokio::select! { _ = a.put("a", "1", None) => {}, _ = b.get("a", None) => {} }
        }
    });
}

#[test]
fn biased_select() {
    with_client(async |mut a| {
        let mut b = a.clone();
        for _ in 0..20 {
            tokio::select! { biased; _ = a.put("a", "1", None) => {}, _ = b.get("a", None) => {} }
        }
    });
}

#[test]
fn watch_channel() {
    with_client(async |client| {
        let (send, receive) = tokio::sync::watch::channel(0);
        for n in 0..4 {
            let (mut client, mut receive) = (client.clone(), receive.clone());
            tokio::spawn(async move {
                while receive.changed().await.is_ok() {
                    for _ in 0..n {
                        client.get("a", None).await.unwrap();
                    }
                }
            });
        }
        for n in 0..10 {
            send.send(n).unwrap();
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    });
}

#[test]
fn hashbrown_map() {
    with_client(async |mut client| {
        for key in hashbrown::HashSet::<u64>::from_iter(0..20) {
            client.put(key.to_string(), "", None).await.unwrap();
            for _ in 0..key % 3 {
                client.get("a", None).await.unwrap();
            }
        }
    });
}

fn fingerprints(test: &str, seed: Option<u64>) -> Vec<String> {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([test, "--exact", "--nocapture", "--quiet"]);
    command.envs(seed.map(|seed| ("MADSIM_TEST_SEED", seed.to_string())));
    let output = String::from_utf8(command.output().unwrap().stdout).unwrap();
    let lines = output
        .lines()
        .filter(|line| line.starts_with("fingerprint"));
    lines.map(ToOwned::to_owned).collect()
}

#[test]
fn each_seed_gives_the_same_run_in_a_batch_and_alone() {
    for test in [
        "plain_select",
        "biased_select",
        "watch_channel",
        "hashbrown_map",
    ] {
        let alone = Vec::from_iter((1..=SEEDS).flat_map(|seed| fingerprints(test, Some(seed))));
        assert_eq!(alone.len() as u64, SEEDS, "{test}");
        assert_eq!(fingerprints(test, None), alone, "{test}");
    }
}
