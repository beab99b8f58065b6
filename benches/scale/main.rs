//! Measures large stores in Gatehouse and in Debian's `etcd` (package `etcd-server`): `cargo bench-real --bench scale
//! -- [keys] [values] [watches] [upgrade]`. Prints the time, memory and disk space that each server needs. The results
//! are in `docs/performance.md`.

#![cfg_attr(
    not(simulated),
    expect(
        clippy::print_stdout,
        clippy::unwrap_used,
        reason = "the benchmark prints its results, and cannot continue if a server fails"
    )
)]

#[cfg(not(simulated))]
#[path = "../../tests/it/client.rs"]
#[expect(
    dead_code,
    reason = "only the integration tests use all of this module"
)]
mod client;
#[cfg(not(simulated))]
#[path = "../../tests/it/etcd.rs"]
#[expect(
    dead_code,
    reason = "only the integration tests use all of this module"
)]
mod etcd;
#[cfg(not(simulated))]
#[path = "../../tests/it/harness.rs"]
#[expect(
    dead_code,
    reason = "only the integration tests use all of this module"
)]
mod harness;
/// Paged reads, counts and memory use with many keys.
#[cfg(not(simulated))]
mod keys;
/// A common interface to Gatehouse and etcd.
#[cfg(not(simulated))]
mod server;
/// Start-up time on a store written by an earlier build.
#[cfg(not(simulated))]
mod upgrade;
/// Write rate, disk use and restart time with large values.
#[cfg(not(simulated))]
mod values;
/// Cost of a large number of watches.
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
