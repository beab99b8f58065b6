//! Compares the put and get performance of Gatehouse with that of the `etcd` in `PATH`. Both run on a real disk, with
//! auth enabled and their default sync behaviour.
//!
//! Usage: `cargo bench-real --bench beside_etcd -- [members]… [put|get|stale|json]… [--clients=N]…`. By default,
//! all types of calls are measured with 1, 16 and 128 clients, on clusters of one and of three members. If the
//! environment variable `GATEHOUSE_EARLIER` names an earlier build of Gatehouse, that build is measured instead of etcd.
//! The argument `auth-changes` runs the comparison of `auth_changes.rs` instead.
//!
//! The same clients alternate between the two servers and an empty gRPC server (`floor.rs`), so that changes in the
//! machine's speed affect all of them. Compare the ratios, not the absolute numbers.
//!
//! Clients use simple tokens and values of 256 bytes. Each has its own connection, and waits for a response before it
//! sends the next call. Each server gets forty turns of 100 ms. The main figure is the server's CPU time for each call.
//! Throughput says less, because the clients can use half of a small machine's CPU time.

#![cfg_attr(
    not(simulated),
    expect(
        clippy::print_stdout,
        clippy::unwrap_used,
        reason = "the benchmark prints its results, and cannot continue if a server fails"
    )
)]

#[cfg(not(simulated))]
mod auth_changes;
#[cfg(not(simulated))]
#[path = "../../tests/it/support/client.rs"]
#[expect(
    dead_code,
    reason = "only the integration tests use all of this module"
)]
mod client;
#[cfg(not(simulated))]
mod cpu;
#[cfg(not(simulated))]
#[path = "../../tests/it/support/etcd.rs"]
#[expect(
    dead_code,
    reason = "only the integration tests use all of this module"
)]
mod etcd;
#[cfg(not(simulated))]
mod floor;
#[cfg(not(simulated))]
#[path = "../../tests/it/support/harness.rs"]
#[expect(
    dead_code,
    reason = "only the integration tests use all of this module"
)]
mod harness;
#[cfg(not(simulated))]
mod json;
#[cfg(not(simulated))]
mod load;

#[cfg(not(simulated))]
fn main() {
    use etcd::{EtcdCluster, EtcdVersion};
    use harness::GatehouseCluster;
    use load::{BenchmarkedCallKind, MeasuredCluster, print_comparison};

    const FLAGS: &[&str] = &["--bcrypt-cost=4"];

    floor::serve_if_requested();
    let earlier = std::env::var_os("GATEHOUSE_EARLIER");
    if earlier.is_none() && EtcdVersion::installed().is_none() {
        return;
    }
    let args: Vec<String> = std::env::args().skip(1).collect();
    let start_etcd = |members| {
        let etcd = EtcdCluster::start_in(tempfile::TempDir::new().unwrap(), members, &[]);
        let measured = MeasuredCluster {
            addresses: etcd.addresses(),
            processes: etcd.pids(),
        };
        (etcd, measured)
    };
    if args.iter().any(|arg| arg == "auth-changes") {
        let start = || {
            let cluster = GatehouseCluster::start(1, FLAGS);
            let measured = MeasuredCluster::of(&cluster);
            (cluster, measured)
        };
        let ours = auth_changes::SIZES.map(|size| auth_changes::measure(size, start));
        let etcd = auth_changes::SIZES.map(|size| auth_changes::measure(size, || start_etcd(1)));
        return auth_changes::print(&ours, &etcd);
    }
    let sizes: Vec<usize> = args.iter().filter_map(|arg| arg.parse().ok()).collect();
    let count = |arg: &String| arg.strip_prefix("--clients=")?.parse().ok();
    let mut clients: Vec<usize> = args.iter().filter_map(count).collect();
    if clients.is_empty() {
        clients = vec![1, 16, 128];
    }
    let mut calls = BenchmarkedCallKind::ALL.to_vec();
    if calls.iter().any(|call| args.contains(&call.to_string())) {
        calls.retain(|call| args.contains(&call.to_string()));
    }
    for members in if sizes.is_empty() { vec![1, 3] } else { sizes } {
        let ours = GatehouseCluster::start(members, FLAGS);
        if let Some(program) = &earlier {
            let mut theirs = GatehouseCluster::prepare(members, FLAGS);
            for member in &mut theirs.members {
                let mut command = std::process::Command::new(program);
                command.args(member.command().get_args());
                member.start_with(command);
            }
            for member in &mut theirs.members {
                member.wait_until_ready(1);
            }
            let both = [MeasuredCluster::of(&ours), MeasuredCluster::of(&theirs)];
            print_comparison(&calls, &clients, &both, "the earlier build");
        } else {
            let (_etcd, theirs) = start_etcd(members);
            print_comparison(
                &calls,
                &clients,
                &[MeasuredCluster::of(&ours), theirs],
                "etcd",
            );
        }
    }
}

#[cfg(simulated)]
fn main() {}
