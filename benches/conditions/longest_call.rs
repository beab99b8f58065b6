//! Measures the highest latency of a series of calls while a long operation runs.

use crate::client::GrpcTestClient;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// Time for which the calls continue after the operation, because a server may postpone a part of its work.
const AFTERWARDS: Duration = Duration::from_secs(1);

/// Makes one call after another until a second after `operation` has finished. Returns the highest latency, in
/// milliseconds.
pub(crate) async fn longest_call_ms<T>(operation: &JoinHandle<T>, call: impl AsyncFn()) -> f64 {
    let (mut longest, mut last_running) = (Duration::ZERO, Instant::now());
    while last_running.elapsed() < AFTERWARDS {
        let sent = Instant::now();
        call().await;
        longest = longest.max(sent.elapsed());
        if !operation.is_finished() {
            last_running = Instant::now();
        }
    }
    longest.as_secs_f64() * 1e3
}

/// Runs `operation` in a task that returns its duration in seconds.
pub(crate) fn spawn_timed(operation: impl Future<Output = ()> + Send + 'static) -> JoinHandle<f64> {
    tokio::spawn(async move {
        let start = Instant::now();
        operation.await;
        start.elapsed().as_secs_f64()
    })
}

/// Sends one put after another while `operation` runs. Returns a description of the highest put latency and of the
/// operation's duration.
pub(crate) async fn longest_put_during(
    client: &GrpcTestClient,
    operation: impl Future<Output = ()> + Send + 'static,
) -> String {
    let operation = spawn_timed(operation);
    let put = async || drop(client.set("other", "v").await.unwrap());
    let ms = longest_call_ms(&operation, put).await;
    format!(
        "longest put {ms:.1} ms in {:.1} s",
        operation.await.unwrap()
    )
}
