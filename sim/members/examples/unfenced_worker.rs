//! Shows how a lock without fencing loses an update. Two workers count finished jobs in etcd. The worker that holds the
//! lock reads the counter and writes the next value.
//!
//! The lock is tied to a lease, which expires if its holder is paused for long enough. The other worker then takes the
//! lock and increments the counter. When the first worker resumes, it writes the stale value that it computed before
//! the pause, and a job is lost. The first command below searches for a seed on which that happens:
//!
//! ```text
//! cargo run -p gatehouse-madsim --features etcd-client --example unfenced_worker
//! cargo run -p gatehouse-madsim --features etcd-client --example unfenced_worker -- fenced
//! ```
//!
//! The second command finds no such seed, because each worker writes in a transaction that checks that its lock key
//! still exists.

extern crate simulated_tokio as tokio;

use etcd_client::{
    Channel, Client, Compare, CompareOp, ConnectOptions, Error, LockOptions, Txn, TxnOp,
};
use gatehouse_madsim::{AnyChannel, Cluster};
use madsim::rand::Rng as _;
use madsim::runtime::{Handle, Runtime};
use std::time::Duration;
use tokio::time::sleep;

const SEEDS: std::ops::RangeInclusive<u64> = 1..=50;
const LEASE_S: i64 = 2;
const JOBS_EACH: u32 = 5;

#[expect(clippy::print_stdout, reason = "the example prints its result")]
fn main() {
    let is_fenced = std::env::args().nth(1).as_deref() == Some("fenced");
    match lost_job(is_fenced) {
        Some((seed, finished, counted)) => {
            println!(
                "seed {seed}: the workers finished {finished} jobs, but the counter in etcd is {counted}"
            );
        }
        None => println!("no counter update was lost in {} seeds", SEEDS.count()),
    }
}

/// Searches for a seed on which an update of the counter is lost. Returns the first such seed, the number of jobs that
/// the workers finished, and the counter's final value.
fn lost_job(is_fenced: bool) -> Option<(u64, u32, u32)> {
    for seed in SEEDS {
        // Run each seed on its own thread, so that no thread-local state carries over.
        let run = std::thread::spawn(move || {
            Runtime::with_seed_and_config(seed, madsim::Config::default()).block_on(run(is_fenced))
        });
        let (finished, counted) = run.join().expect("the simulation must not panic");
        // Only a counter that is too low shows a lost job. It can also be too high, because a job whose response was
        // lost is counted twice.
        if counted < finished {
            return Some((seed, finished, counted));
        }
    }
    None
}

/// Runs one simulation. Returns the number of jobs that the workers report as finished, and the counter's final value.
async fn run(is_fenced: bool) -> (u32, u32) {
    let handle = Handle::current();
    let etcd = Cluster::new(3).auth("secret").start(&handle).await;
    let mut workers = Vec::new();
    for number in 1..=2 {
        let node = handle.create_node().name(format!("worker-{number}"));
        let node = node.ip([10, 1, 0, number].into()).build();
        let work = node.spawn(work(etcd.channel(), is_fenced));
        workers.push((node.id(), work));
    }
    // Pause one worker's machine, at a random time, for longer than its lease.
    sleep(Duration::from_millis(
        madsim::rand::thread_rng().gen_range(100..3_000),
    ))
    .await;
    let (paused, _) = workers[0];
    handle.pause(paused);
    sleep(Duration::from_secs(6)).await;
    handle.resume(paused);
    let mut finished = 0;
    for (_, work) in workers {
        finished += work.await.expect("a worker must not panic");
    }
    let reader = handle.create_node().ip([10, 1, 0, 9].into()).build();
    let channel = etcd.channel();
    let counted = reader.spawn(async move {
        let mut client = client(channel).await?;
        count(&mut client).await
    });
    let counted = counted
        .await
        .expect("the task that reads the final counter must not panic")
        .expect("etcd is available");
    (finished, counted)
}

async fn client(channel: AnyChannel) -> Result<Client, Error> {
    let options = ConnectOptions::new().with_user("root", "secret");
    Client::from_channel(Channel::Custom(channel), Some(options)).await
}

async fn count(client: &mut Client) -> Result<u32, Error> {
    let response = client.get("count", None).await?;
    let value = response
        .kvs()
        .first()
        .and_then(|pair| pair.value_str().ok()?.parse().ok());
    Ok(value.unwrap_or(0))
}

/// Runs one worker, which increments the counter in etcd once for each job. Returns the number of increments that etcd
/// acknowledged to this worker.
async fn work(channel: AnyChannel, is_fenced: bool) -> u32 {
    let mut client = client(channel).await.expect("etcd is available");
    let mut finished = 0;
    while finished < JOBS_EACH {
        // Retry the job after any failure.
        finished += u32::from(job(&mut client, is_fenced).await.unwrap_or(false));
    }
    finished
}

async fn job(client: &mut Client, is_fenced: bool) -> Result<bool, Error> {
    let lease = client.lease_grant(LEASE_S, None).await?.id();
    let options = LockOptions::new().with_lease(lease);
    let lock = client.lock("jobs", Some(options)).await?;
    let before = count(client).await?;
    sleep(Duration::from_millis(300)).await;
    let write = TxnOp::put("count", (before + 1).to_string(), None);
    let still_holds_lock = Compare::create_revision(lock.key(), CompareOp::Greater, 0);
    let fence: Vec<Compare> = is_fenced.then_some(still_holds_lock).into_iter().collect();
    let transaction = Txn::new().when(fence).and_then([write]);
    let is_counted = client.txn(transaction).await?.succeeded();
    // If the revoke fails, the lease expires on its own.
    let _ = client.lease_revoke(lease).await;
    Ok(is_counted)
}

#[test]
fn paused_worker_causes_a_lost_update_unless_writes_are_fenced() {
    assert!(lost_job(false).is_some());
    assert_eq!(lost_job(true), None);
}
