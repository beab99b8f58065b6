//! Measures large stores in Gatehouse and in Debian's `etcd` (package `etcd-server`): `cargo bench-real --bench scale
//! -- [keys] [values] [watches] [upgrade]`. Prints the time, memory and disk space that each server needs. The results
//! are in `docs/performance.md`.
//!
//! `keys` writes keys of 64 bytes with values of 8 bytes, and `values` writes values of 2 KiB, a hundred per
//! transaction. A *page* is a read of the first 500 keys. Times are medians of 31 calls. In `watches`, one client puts
//! a key that 1,000 streams watch. Then sixteen clients put 10,000 keys, each of which has its own watch, with a
//! hundred watches per stream. Latency counts from the start of a put to the delivery of its event.

#![cfg_attr(
    not(simulated),
    expect(
        clippy::print_stdout,
        clippy::unwrap_used,
        reason = "the benchmark prints its results, and cannot continue if a server fails"
    )
)]

#[cfg(not(simulated))]
#[path = "../../tests/it/support/client.rs"]
#[expect(
    dead_code,
    reason = "only the integration tests use all of this module"
)]
mod client;
#[cfg(not(simulated))]
#[path = "../../tests/it/support/etcd.rs"]
#[expect(
    dead_code,
    reason = "only the integration tests use all of this module"
)]
mod etcd;
#[cfg(not(simulated))]
#[path = "../../tests/it/support/harness.rs"]
#[expect(
    dead_code,
    reason = "only the integration tests use all of this module"
)]
mod harness;
/// Benchmark of paginated reads, key counts and memory use in a store with many keys.
#[cfg(not(simulated))]
mod keys;
/// Helper that gives the benchmarks one interface to both Gatehouse and etcd.
#[cfg(not(simulated))]
mod server;
/// Benchmark of the start-up time on a store that an earlier build of Gatehouse wrote.
#[cfg(not(simulated))]
mod upgrade;
/// Benchmark of write rate, disk use and restart time with large values.
#[cfg(not(simulated))]
mod values;
/// Benchmark of event throughput and event delay with a large number of watches.
#[cfg(not(simulated))]
mod watches;

#[cfg(not(simulated))]
fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let benchmarks: [(&str, fn()); 4] = [
        ("keys", keys::measure),
        ("values", values::measure),
        ("watches", watches::measure),
        ("upgrade", upgrade::measure),
    ];
    let is_named = |name: &str| args.iter().any(|arg| arg == name);
    let all = !benchmarks.iter().any(|(name, _)| is_named(name));
    for (name, measure) in benchmarks {
        if all || is_named(name) {
            measure();
        }
    }
}

#[cfg(simulated)]
fn main() {}
