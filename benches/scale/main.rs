//! Large stores in this server and in Debian's `etcd` (package `etcd-server`): `cargo bench-real --bench scale -- [keys] [values]
//! [watches] [upgrade]`.
//! Prints what each takes; `docs/performance.md` has the figures.

#![cfg_attr(
    not(simulated),
    expect(
        clippy::print_stdout,
        clippy::unwrap_used,
        reason = "the figures are what this program is for, and without its servers it has none"
    )
)]

#[cfg(not(simulated))]
#[path = "../../tests/it/client.rs"]
#[expect(dead_code, reason = "the stories need more of it")]
mod client;
#[cfg(not(simulated))]
#[path = "../../tests/it/etcd.rs"]
#[expect(dead_code, reason = "the stories need more of it")]
mod etcd;
#[cfg(not(simulated))]
#[path = "../../tests/it/harness.rs"]
#[expect(dead_code, reason = "the stories need more of it")]
mod harness;
/// Very many keys: pages, counts, memory.
#[cfg(not(simulated))]
mod keys;
/// The two servers, as this program needs them.
#[cfg(not(simulated))]
mod server;
/// Stores of an earlier build.
#[cfg(not(simulated))]
mod upgrade;
/// Large values: speed, disk, restarts.
#[cfg(not(simulated))]
mod values;
/// Very many watches.
#[cfg(not(simulated))]
mod watches;

#[cfg(not(simulated))]
fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let parts: [(&str, fn()); 4] = [
        ("keys", keys::measure),
        ("values", values::measure),
        ("watches", watches::measure),
        ("upgrade", upgrade::measure),
    ];
    let is_named = |name: &str| words.iter().any(|word| word == name);
    let all = !parts.iter().any(|(name, _)| is_named(name));
    for (name, measure) in parts {
        if all || is_named(name) {
            measure();
        }
    }
}

#[cfg(simulated)]
fn main() {}
