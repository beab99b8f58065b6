//! Clients log in as fast as they can while one other client sends puts. Checking a password with bcrypt occupies a CPU
//! core for a while. The benchmark therefore has two targets: logins must use all cores, and put latency must barely
//! rise.

use crate::client::GrpcTestClient;
use crate::harness::GatehouseCluster;
use crate::{block_on, check_at_least};
use std::time::{Duration, Instant};

const CLIENTS: usize = 16;

/// The bcrypt cost, equal to etcd's default.
const BCRYPT_COST: u32 = 10;

/// Duration of each measurement of put latency or login rate. The duration is long because a reliable p99 latency needs
/// many samples.
const PHASE_DURATION: Duration = Duration::from_secs(30);

/// Pause between two puts of the client that measures put latency. Without a pause, that client would occupy a CPU core
/// that the logins need.
const PAUSE: Duration = Duration::from_millis(10);

/// Minimum login rate, as a fraction of the highest possible rate. Logins would reach that rate if every CPU core did
/// nothing but verify bcrypt passwords.
const SHARE_MIN: f64 = 0.9;

/// Maximum p99 put latency during the logins, as a multiple of the p99 without logins.
const P99_RATIO_MAX: f64 = 3.0;

pub(crate) fn run() -> bool {
    let cluster = GatehouseCluster::start(1, &[&format!("--bcrypt-cost={BCRYPT_COST}")]);
    let address = cluster.addresses();
    let before = seconds_per_bcrypt_verify();
    let (idle, busy, rate) = block_on(async {
        crate::grants::enable_auth(&address).await;
        let token = GrpcTestClient::anonymous(&address)
            .login("root", "rootpw")
            .await;
        let token = token.unwrap();
        let idle = p99_of_puts(&address, &token);
        let logins =
            (0..CLIENTS).map(|_| tokio::spawn(log_in(GrpcTestClient::anonymous(&address))));
        let logins: Vec<_> = logins.collect();
        let busy = p99_of_puts(&address, &token);
        let mut rate = 0.0;
        for client in logins {
            rate += client.await.unwrap();
        }
        (idle, busy, rate)
    });
    // Measure again and average, because the machine's speed may have changed in the meantime.
    let verify_seconds = f64::midpoint(before, seconds_per_bcrypt_verify());
    let cores = std::thread::available_parallelism().unwrap().get();
    #[expect(
        clippy::cast_precision_loss,
        reason = "the core count is small enough for an f64"
    )]
    let max_rate = cores as f64 / verify_seconds;
    println!(
        "logins per second with {CLIENTS} clients at bcrypt cost {BCRYPT_COST}: {rate:.1}; limit of {cores} cores: \
         {max_rate:.1}"
    );
    let ms = |time: Duration| time.as_secs_f64() * 1_000.0;
    println!(
        "p99 put latency of one client: {:.2} ms without logins, {:.2} ms during logins",
        ms(idle),
        ms(busy)
    );
    let rate_ok = check_at_least(
        "share of the cores that logins use",
        rate / max_rate,
        SHARE_MIN,
    );
    let ratio = busy.as_secs_f64() / idle.as_secs_f64();
    let verdict = if ratio > P99_RATIO_MAX {
        ": TOO SLOW"
    } else {
        ""
    };
    println!(
        "ratio of p99 put latency, with to without logins: {ratio:.1} (at most {P99_RATIO_MAX}){verdict}"
    );
    rate_ok && ratio <= P99_RATIO_MAX
}

/// Returns the median time to verify one password with bcrypt on an idle core, in seconds.
fn seconds_per_bcrypt_verify() -> f64 {
    let hash = bcrypt::hash("rootpw", BCRYPT_COST).unwrap();
    let mut times: Vec<Duration> = (0..20)
        .map(|_| {
            let start = Instant::now();
            assert!(bcrypt::verify("rootpw", &hash).unwrap());
            start.elapsed()
        })
        .collect();
    times.sort_unstable();
    times[times.len() / 2].as_secs_f64()
}

/// Logs in repeatedly for `PHASE_DURATION`. Returns the logins per second.
async fn log_in(client: GrpcTestClient) -> f64 {
    let (start, mut logins) = (Instant::now(), 0.0);
    while start.elapsed() < PHASE_DURATION {
        client.login("alice", "alicepw").await.unwrap();
        logins += 1.0;
    }
    logins / start.elapsed().as_secs_f64()
}

/// Sends puts for `PHASE_DURATION`, with a pause after each, and returns their p99 latency. The puts run on their own
/// thread, so that the scheduling of the login clients does not distort the result.
fn p99_of_puts(address: &str, token: &str) -> Duration {
    let puts = async || {
        let client = GrpcTestClient::anonymous(address).with_token("token", token);
        let (start, mut times) = (Instant::now(), Vec::new());
        while start.elapsed() < PHASE_DURATION {
            let sent = Instant::now();
            client.set("key", "value").await.unwrap();
            times.push(sent.elapsed());
            tokio::time::sleep(PAUSE).await;
        }
        times.sort_unstable();
        times[times.len() * 99 / 100]
    };
    std::thread::scope(|threads| {
        let puts = threads.spawn(|| crate::client::block_on(puts()));
        puts.join().unwrap()
    })
}
