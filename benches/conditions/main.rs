//! Measures Gatehouse and the `etcd` in `PATH` on slow networks and during maintenance: `cargo bench-real --bench
//! conditions -- [leases] [large-put] [forming] [throughput] [compaction] [defragment] [delete] [delete-3] [revoke]`.
//! `greedy` selects the rows with a greedy client, which can also be named one by one. The results are in `docs/performance.md`.
//!
//! A loopback relay in front of each peer port delays and throttles the traffic between members. Clients reach the
//! members directly. Maintenance and greedy clients are measured while another client sends puts.
//!
//! During a deletion of 500,000 keys, three clients of the leader send puts, linearizable gets and lease renewals. They
//! go on until Gatehouse has synced its database file, because that sync writes the deletion's tombstones.

#![cfg_attr(
    not(simulated),
    expect(
        clippy::print_stdout,
        clippy::unwrap_used,
        reason = "the benchmark prints its results, and cannot continue if a server fails"
    )
)]

#[cfg(not(simulated))]
mod bulk_load;
#[cfg(not(simulated))]
#[path = "../../tests/it/support/client.rs"]
#[expect(
    dead_code,
    reason = "only the integration tests use all of this module"
)]
mod client;
#[cfg(not(simulated))]
mod compaction;
#[cfg(not(simulated))]
#[path = "../beside_etcd/cpu.rs"]
mod cpu;
#[cfg(not(simulated))]
mod defragmentation;
#[cfg(not(simulated))]
mod deletion;
#[cfg(not(simulated))]
mod greedy;
#[cfg(not(simulated))]
#[path = "../../tests/it/support/harness.rs"]
#[expect(
    dead_code,
    reason = "only the integration tests use all of this module"
)]
mod harness;
#[cfg(not(simulated))]
mod leases;
#[cfg(not(simulated))]
mod links;
#[cfg(not(simulated))]
mod longest_call;
#[cfg(not(simulated))]
#[path = "../../tests/it/replication/slow_links/relay.rs"]
mod relay;
#[cfg(not(simulated))]
#[path = "../../tests/it/replication/slow_links/relayed_cluster.rs"]
mod relayed_cluster;

#[cfg(not(simulated))]
fn main() {
    use deletion::Deletion::{DeleteRange, LeaseRevoke};
    use std::process::Command;
    type Program = fn() -> Command;

    let mut servers: Vec<(&str, Program)> = vec![("gatehouse", harness::gatehouse)];
    match harness::etcd().arg("--version").output() {
        Ok(_) => servers.push(("etcd", harness::etcd)),
        Err(_) => println!("no etcd is installed (Debian: etcd-server)"),
    }
    let rows = [
        "leases",
        "large-put",
        "forming",
        "throughput",
        "compaction",
        "defragment",
        "delete",
        "delete-3",
        "revoke",
    ];
    let args: Vec<String> = std::env::args().skip(1).collect();
    let rows = [&rows[..], &greedy::ROWS].concat();
    let is_named = |row: &&str| {
        args.iter()
            .any(|arg| arg == row || arg == "greedy" && greedy::ROWS.contains(row))
    };
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    let all = !rows.iter().any(is_named);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    for row in rows.into_iter().filter(|row| all || is_named(row)) {
        for &(server, program) in &servers {
            let result = match row {
                "leases" => runtime.block_on(leases::measure(program)),
                "large-put" => runtime.block_on(links::large_put(program)),
                "forming" => runtime.block_on(links::forming(program)),
                "throughput" => runtime.block_on(links::throughput(program)),
                "compaction" => runtime.block_on(compaction::measure(program)),
                "defragment" => runtime.block_on(defragmentation::measure(program)),
                "delete" => runtime.block_on(deletion::measure(program, DeleteRange, 1)),
                "delete-3" => runtime.block_on(deletion::measure(program, DeleteRange, 3)),
                "revoke" => runtime.block_on(deletion::measure(program, LeaseRevoke, 1)),
                _ => runtime.block_on(greedy::measure(program, row)),
            };
            let result = result.unwrap_or_else(|| "the cluster does not form".to_owned());
            println!("{row:<11} {server:<10} {result}");
        }
    }
}

#[cfg(simulated)]
fn main() {}
