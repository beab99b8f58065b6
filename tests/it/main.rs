//! Integration tests that run the server binary on real sockets and drive it as users do.
//!
//! The simulation build has no sockets, so it contains only the `tidy` checks. Run the other tests with `cargo
//! test-real`.

#![cfg_attr(
    not(simulated),
    expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")
)]

/// Tests that search the source text for violations of the rules in ARCHITECTURE.md.
mod tidy;

/// Harness that starts, kills and restarts members.
#[cfg(not(simulated))]
mod harness;

/// Wrapper around Debian's `etcdctl`.
#[cfg(not(simulated))]
mod etcdctl;

/// Wrapper that runs Debian's `etcd` as a child process.
#[cfg(not(simulated))]
#[expect(dead_code, reason = "the benchmarks use the rest of this module")]
mod etcd;

/// Seeded random number generator.
#[cfg(not(simulated))]
mod rng;

/// Raw gRPC client for requests that `etcdctl` cannot send.
#[cfg(not(simulated))]
mod client;

/// Tests of command-line validation, startup errors and exit codes.
#[cfg(not(simulated))]
mod command_line;

/// Tests that start members with flags, environment variables and configuration files written for etcd.
#[cfg(not(simulated))]
mod etcd_configuration;

/// Tests of listen URLs: Unix sockets, shared ports, wildcard addresses and socket options.
#[cfg(not(simulated))]
mod listeners;

/// Tests of users, roles, logins and permission errors through `etcdctl`.
#[cfg(not(simulated))]
mod permissions;

/// Tests that every RPC enforces its access rule for every kind of caller.
#[cfg(not(simulated))]
mod access_table;

/// Tests of the audit log.
#[cfg(not(simulated))]
mod audit;

/// Tests of the destinations of the audit log, and of the size of its records.
#[cfg(not(simulated))]
mod audit_output;

/// Audit records about TLS handshakes and certificates.
#[cfg(not(simulated))]
mod audit_tls;

/// Tests of JWT authentication.
#[cfg(not(simulated))]
mod jwt;

/// Tests of JWT key rotation and of tokens from an identity provider.
#[cfg(not(simulated))]
mod jwt_rotation;

/// Tests of the forms of the keys and tokens of identity providers.
#[cfg(not(simulated))]
mod provider_formats;

/// Tests of TLS and of client certificate authentication.
#[cfg(not(simulated))]
mod certificates;

/// Helper that creates a CA and certificates for a test, using `openssl`.
#[cfg(not(simulated))]
mod pki;

/// Tests that each supported kind of certificate is accepted, and rejected when it is invalid.
#[cfg(not(simulated))]
mod certificate_kinds;

/// Differential test: Gatehouse and Go must give the same verdict on generated certificate chains.
#[cfg(not(simulated))]
mod certificate_chains;

/// Tests of the flags that restrict which certificate names and peer addresses a member accepts, and of the warnings
/// that it logs about certificates.
#[cfg(not(simulated))]
mod certificate_policy;

/// Tests of `--max-staleness` at a member that misses a revocation.
#[cfg(not(simulated))]
mod max_staleness;

/// Tests of listing, adding, promoting and removing members.
#[cfg(not(simulated))]
mod members;

/// Tests of leader transfer, downgrade, defragmentation and alarms.
#[cfg(not(simulated))]
mod maintenance;

/// Tests of the maintenance roles, such as `gatehouse:compact`. These roles let a user who is not an administrator make
/// maintenance calls.
#[cfg(not(simulated))]
mod maintenance_roles;

/// Tests of common `etcdctl` operator commands on clusters that use JWTs or TLS.
#[cfg(not(simulated))]
mod operator_commands;

/// Tests of leases and watches through `etcdctl`.
#[cfg(not(simulated))]
mod leases_and_watches;

/// Tests of the HTTP endpoints: JSON gateway, WebSockets, health checks and metrics.
#[cfg(not(simulated))]
mod http;

/// Tests of unusual and malformed HTTP/2 requests.
#[cfg(not(simulated))]
mod http2;

/// Tests of etcd's v2 API.
#[cfg(not(simulated))]
mod v2;

/// Tests of the Lock and Election services.
#[cfg(not(simulated))]
mod locks_and_elections;

/// Tests of the gRPC status codes and messages for bad tokens, bad passwords and malformed requests.
#[cfg(not(simulated))]
mod protocol;

/// Fuzz tests that send malformed gRPC messages and tokens.
#[cfg(not(simulated))]
mod hostile;

/// Tests that changes to users and roles cause no errors or long delays for unrelated users.
#[cfg(not(simulated))]
mod auth_churn;

/// Tests that auth tokens of etcd's `simple` type expire.
#[cfg(not(simulated))]
mod token_expiry;

/// Tests of durability and consistency on a three-member cluster.
#[cfg(not(simulated))]
mod cluster;

/// Tests of the hashes that HashKV returns.
#[cfg(not(simulated))]
mod hashes;

/// Tests of the storage quota, the `NOSPACE` alarm and full disks.
#[cfg(not(simulated))]
mod space;

/// Test of automatic compaction.
#[cfg(not(simulated))]
mod compaction;

/// Tests of the limits on one client.
#[cfg(not(simulated))]
mod client_limits;
/// Tests of damage in values that no client reads.
#[cfg(not(simulated))]
mod damaged_values;
/// Tests of watches that read past events from the store.
#[cfg(not(simulated))]
mod lagging_watches;
/// Tests of compactions that remove many key versions.
#[cfg(not(simulated))]
mod large_compaction;

/// Tests of clusters with high latency or low bandwidth between members.
#[cfg(not(simulated))]
mod slow_links;

/// Test of the readiness and shutdown notifications to systemd.
#[cfg(not(simulated))]
mod systemd;

/// Tests of members that start with a missing or inconsistent data directory.
#[cfg(not(simulated))]
mod first_start;

/// Tests of requests that arrive while a member restarts or joins.
#[cfg(not(simulated))]
mod startup;

/// Tests of gRPC streams that carry several watches or leases. They cover watch progress notifications and lease
/// keep-alives.
#[cfg(not(simulated))]
mod streams;

/// Tests that reading or checking many keys does not stop a member's other work.
#[cfg(not(simulated))]
mod long_reads;

/// Tests of requests to cancel a watch.
#[cfg(not(simulated))]
mod watch_cancellation;

/// Test that stores written by earlier versions can be opened.
#[cfg(not(simulated))]
mod legacy_stores;

/// Tests of rolling upgrades and mixed-version clusters.
#[cfg(not(simulated))]
mod upgrades;

/// Tests of backup and restore.
#[cfg(not(simulated))]
mod backup;

/// Tests of migrating data from and to etcd through snapshots.
#[cfg(not(simulated))]
mod etcd_migration;

/// Tests that start Gatehouse on a data directory that etcd wrote, including etcd's write-ahead log.
#[cfg(not(simulated))]
mod etcd_takeover;

/// Tests of the flags of `gatehouse restore`.
#[cfg(not(simulated))]
mod restore_flags;

/// Test that validates snapshots with `bbolt check`.
#[cfg(not(simulated))]
mod bbolt_check;

/// Tests of `gatehouse mirror`, which copies keys from one cluster to another.
#[cfg(not(simulated))]
mod mirror;

/// Tests that members detect corruption by comparing their data with each other.
#[cfg(not(simulated))]
mod corruption;

/// Tests of `gatehouse check`, which checks the data directory of a stopped member.
#[cfg(not(simulated))]
mod data_dir_check;

/// Tests of disaster recovery: `--force-new-cluster`, and resetting the root password.
#[cfg(not(simulated))]
mod recovery;

/// Stress test that repeatedly kills members.
#[cfg(not(simulated))]
mod kills;

/// Test that no password or token is written to logs or to disk.
#[cfg(not(simulated))]
mod secrets;

/// Tests that Gatehouse behaves as each row of `docs/differences.md` says. If etcd is installed, its behaviour is
/// tested too.
#[cfg(not(simulated))]
mod differences;

/// Differential test: Gatehouse and etcd must give the same responses to random calls, except for the differences
/// listed in `docs/differences.md`.
#[cfg(not(simulated))]
mod differential;
