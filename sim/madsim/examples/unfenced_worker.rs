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
//!
//! The same file is also the production program. Built without `--cfg madsim`, it runs one worker against a real
//! cluster: `unfenced_worker PASSWORD ENDPOINT...`. Only `main` and the function that connects differ.

// Another project has `tokio = { package = "madsim-tokio", ... }` in its `Cargo.toml` instead of this line.
extern crate simulated_tokio as tokio;

use etcd_client::{Client, Compare, CompareOp, ConnectOptions, Error, LockOptions, Txn, TxnOp};
use std::time::Duration;
use tokio::time::sleep;

const LEASE_S: i64 = 2;
const JOBS_EACH: u32 = 5;

#[cfg(not(madsim))]
#[tokio::main]
async fn main() -> Result<(), Error> {
    let mut arguments = std::env::args().skip(1);
    let password = arguments.next().unwrap_or_default();
    work(arguments.collect(), &password, true).await.map(drop)
}

#[cfg(madsim)]
fn main() {
    simulation::main();
}

async fn connect(endpoints: Vec<String>, password: &str) -> Result<Client, Error> {
    let options = Some(ConnectOptions::new().with_user("root", password));
    #[cfg(not(madsim))]
    let client = Client::connect(endpoints, options);
    #[cfg(madsim)]
    let client = gatehouse_madsim::client::connect(endpoints, options);
    client.await
}

/// Runs one worker, which increments the counter in etcd once for each job. Returns the number of increments that etcd
/// acknowledged to this worker.
async fn work(endpoints: Vec<String>, password: &str, is_fenced: bool) -> Result<u32, Error> {
    let client = connect(endpoints, password).await?;
    let mut finished = 0;
    while finished < JOBS_EACH {
        // Retry the job after any failure.
        match tokio::spawn(job(client.clone(), is_fenced)).await {
            Ok(Ok(true)) => finished += 1,
            _ => sleep(Duration::from_millis(100)).await,
        }
    }
    Ok(finished)
}

async fn job(mut client: Client, is_fenced: bool) -> Result<bool, Error> {
    let lease = client.lease_grant(LEASE_S, None).await?.id();
    let options = LockOptions::new().with_lease(lease);
    let lock = client.lock("jobs", Some(options)).await?;
    let before = count(&mut client).await?;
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

async fn count(client: &mut Client) -> Result<u32, Error> {
    let response = client.get("count", None).await?;
    let value = response
        .kvs()
        .first()
        .and_then(|pair| pair.value_str().ok()?.parse().ok());
    Ok(value.unwrap_or(0))
}

#[cfg(madsim)]
mod simulation {
    use super::{connect, count, work};
    use gatehouse_madsim::Cluster;
    use madsim::rand::Rng as _;
    use madsim::runtime::{Handle, Runtime};
    use std::time::Duration;
    use tokio::time::sleep;

    const SEEDS: std::ops::RangeInclusive<u64> = 1..=50;
    const PASSWORD: &str = "secret";

    #[expect(clippy::print_stdout, reason = "the example prints its result")]
    pub(super) fn main() {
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

    /// Searches for a seed on which an update of the counter is lost. Returns the first such seed, the number of jobs
    /// that the workers finished, and the counter's final value.
    fn lost_job(is_fenced: bool) -> Option<(u64, u32, u32)> {
        for seed in SEEDS {
            // Run each seed on its own thread, so that no thread-local state carries over.
            let run = std::thread::spawn(move || {
                Runtime::with_seed_and_config(seed, madsim::Config::default())
                    .block_on(run(is_fenced))
            });
            let (finished, counted) = run.join().expect("the simulation must not panic");
            // Only a counter that is too low shows a lost job. It can also be too high, because a job whose response
            // was lost is counted twice.
            if counted < finished {
                return Some((seed, finished, counted));
            }
        }
        None
    }

    /// Runs one simulation. Returns the number of jobs that the workers finished, and the counter's final value.
    async fn run(is_fenced: bool) -> (u32, u32) {
        let handle = Handle::current();
        let etcd = Cluster::new(3).auth(PASSWORD).start(&handle).await;
        let mut workers = Vec::new();
        for number in 1..=2 {
            let node = handle.create_node().name(format!("worker-{number}"));
            let node = node.ip([10, 1, 0, number].into()).build();
            let work = node.spawn(work(etcd.endpoints(), PASSWORD, is_fenced));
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
            finished += work
                .await
                .expect("a worker must not panic")
                .expect("etcd is available");
        }
        let reader = handle.create_node().ip([10, 1, 0, 9].into()).build();
        let counted = reader.spawn(async move {
            let mut client = connect(etcd.endpoints(), PASSWORD).await?;
            count(&mut client).await
        });
        let counted = counted
            .await
            .expect("the task that reads the final counter must not panic")
            .expect("etcd is available");
        (finished, counted)
    }

    #[test]
    fn paused_worker_causes_a_lost_update_unless_writes_are_fenced() {
        assert!(lost_job(false).is_some());
        assert_eq!(lost_job(true), None);
    }
}
