//! Stories over real sockets: the server's program, driven as users drive it. Simulation builds have no sockets, so
//! theirs holds the rules of tidiness only; the stories run with `cargo test-real`.

#![cfg_attr(
    not(simulated),
    expect(clippy::unwrap_used, reason = "a story that cannot go on fails")
)]

/// The rules of ARCHITECTURE.md that a text search can check.
mod tidy;

/// Starts, kills and restarts members.
#[cfg(not(simulated))]
mod harness;

/// Runs Debian's `etcdctl`.
#[cfg(not(simulated))]
mod etcdctl;

/// Runs Debian's `etcd`.
#[cfg(not(simulated))]
#[expect(dead_code, reason = "the comparison of speeds needs more of it")]
mod etcd;

/// Chance that is the same every time.
#[cfg(not(simulated))]
mod rng;

/// Calls a member over gRPC, for what `etcdctl` cannot say.
#[cfg(not(simulated))]
mod client;

/// What the program accepts and refuses to start with.
#[cfg(not(simulated))]
mod command_line;

/// Members started as etcd is: by flags, variables and files that others have written for it.
#[cfg(not(simulated))]
mod starts;

/// Users, roles, logins and refusals, as an operator sees them.
#[cfg(not(simulated))]
mod permissions;

/// Who may make which call.
#[cfg(not(simulated))]
mod gates;

/// Signed tokens.
#[cfg(not(simulated))]
mod signed_tokens;

/// TLS.
#[cfg(not(simulated))]
mod certificates;

/// Who the members are.
#[cfg(not(simulated))]
mod members;

/// What operators do with a cluster that runs.
#[cfg(not(simulated))]
mod maintenance;

/// What operators type, at members of every kind.
#[cfg(not(simulated))]
mod operators;

/// Leases and watches.
#[cfg(not(simulated))]
mod data_plane;

/// What is asked without gRPC.
#[cfg(not(simulated))]
mod http;

/// Etcd's v2 API.
#[cfg(not(simulated))]
mod v2;

/// Locks and elections.
#[cfg(not(simulated))]
mod queues;

/// Codes and texts that only a raw client sees: tokens, passwords, malformed requests.
#[cfg(not(simulated))]
mod protocol;

/// Messages that nobody with good intentions sends.
#[cfg(not(simulated))]
mod hostile;

/// Work goes on while admins change what does not concern it.
#[cfg(not(simulated))]
mod strangers;

/// How long tokens live.
#[cfg(not(simulated))]
mod lifetimes;

/// Three members: crashes lose nothing, and members agree.
#[cfg(not(simulated))]
mod cluster;

/// Quotas, alarms and full disks.
#[cfg(not(simulated))]
mod space;

/// What is forgotten without anybody asking for it.
#[cfg(not(simulated))]
mod compaction;

/// Compactions of many versions.
#[cfg(not(simulated))]
mod large_compaction;

/// Members that are far apart or have little bandwidth.
#[cfg(not(simulated))]
mod slow_links;

/// What systemd hears of a member.
#[cfg(not(simulated))]
mod service;

/// Members that have no data, or not all of it.
#[cfg(not(simulated))]
mod first_start;

/// Members that are called while they restart or join.
#[cfg(not(simulated))]
mod startup;

/// Progress notifications and keep-alives on shared streams.
#[cfg(not(simulated))]
mod streams;

/// Stores that earlier versions wrote.
#[cfg(not(simulated))]
mod earlier_stores;

/// Members of different age in one cluster.
#[cfg(not(simulated))]
mod upgrades;

/// Backups, and new clusters made from them.
#[cfg(not(simulated))]
mod backup;

/// Data that comes from etcd.
#[cfg(not(simulated))]
mod moving;

/// What bbolt says of snapshots.
#[cfg(not(simulated))]
mod soundness;

/// Keys copied from one cluster to another.
#[cfg(not(simulated))]
mod mirror;

/// Members whose data differs.
#[cfg(not(simulated))]
mod corruption;

/// Members are killed again and again.
#[cfg(not(simulated))]
mod kills;

/// No password and no token in logs or on disk.
#[cfg(not(simulated))]
mod secrets;

/// Every row of `docs/differences.md`, asked of the server, and of etcd where it is installed.
#[cfg(not(simulated))]
mod differences;

/// Random calls to the server and to etcd: no difference but those of `docs/differences.md`.
#[cfg(not(simulated))]
mod differential;
