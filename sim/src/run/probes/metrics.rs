//! Compares a member's `/metrics` with the list of metrics, the history and the member's state (P27).
//!
//! The check runs when all clients have left, so gauges of open watches and pending calls must return to zero. That
//! also detects leaks.

use super::liveness::LivenessCheckTimeouts;
use crate::run::context::RunContext;
use gatehouse::config::Version;
use gatehouse::state::v2::PersistedV2StateRecords;
use gatehouse_judge::record::{Event, HealthProbe, HistoryEventKind, Op, Outcome, Reply};
use gatehouse_plans::calls::fetch_metrics;
use gatehouse_plans::environment::ClientEnvironment as _;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const NAMES: &str = include_str!("../../../../src/api/service/metrics/names.txt");

/// Prefixes of the documented metrics that a simulated member need not have. They depend on the real process, on a
/// flag, on an earlier request, or on having peers.
const OPTIONAL: [&str; 6] = [
    "process_",
    "os_fd_",
    "grpc_server_handling_seconds",
    "etcd_server_healthcheck",
    "etcd_network_peer_",
    "etcd_network_active_peers",
];

/// Gauges that are zero in a cluster without clients.
const IDLE_GAUGES: [&str; 7] = [
    "etcd_server_is_learner",
    "etcd_server_proposals_pending",
    "etcd_disk_defrag_inflight",
    "etcd_debugging_mvcc_watch_stream_total",
    "etcd_debugging_mvcc_watcher_total",
    "etcd_debugging_mvcc_slow_watcher_total",
    "etcd_debugging_mvcc_pending_events_total",
];

/// Upper bound for the bytes that a version of a key occupies in addition to its key and value.
const VERSION_OVERHEAD_BYTES_MAX: usize = 48;

const POLL_INTERVAL: Duration = Duration::from_millis(400);

/// The allowed values of metrics, by name. The value of a metric with labels is the sum of its samples.
type ExpectedValues = Vec<(&'static str, RangeInclusive<f64>)>;

/// Reads the metrics of `member` until they have the expected values.
///
/// # Errors
/// Returns a description of a metric that is still wrong at the time limit.
pub(super) async fn check(context: &RunContext, member: u64) -> Result<(), String> {
    let (start, limits) = (Instant::now(), LivenessCheckTimeouts::of(&context.plan));
    let counts = context
        .recorder
        .with_events(|events| minimum_counts(events, member));
    while context.cluster.must_serve(member) {
        let page = timeout(limits.call, fetch_metrics(context.connect(member, None))).await;
        let mut expected = expected_gauges(context, member);
        expected.extend(counts.iter().map(|(name, count)| (*name, at_least(*count))));
        let problem = match page {
            Ok(Some(page)) => first_problem(&page, &expected),
            _ => Some("did not return its metrics".to_owned()),
        };
        match problem {
            Some(problem) if start.elapsed() >= limits.same_index => {
                return Err(format!("n{member} {problem}"));
            }
            Some(_) => sleep(POLL_INTERVAL).await,
            None => break,
        }
    }
    Ok(())
}

fn first_problem(page: &str, expected: &ExpectedValues) -> Option<String> {
    let is_missing = |name: &&str| !page.contains(&format!("# TYPE {name} "));
    if let Some(name) = documented_names().find(is_missing) {
        return Some(format!("does not report the documented metric {name}"));
    }
    let mut sums: BTreeMap<&str, f64> = BTreeMap::new();
    for (series, value) in page
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.rsplit_once(' '))
    {
        let name = series.split('{').next().unwrap_or(series);
        *sums.entry(name).or_default() += value.parse().unwrap_or(f64::NAN);
    }
    let value_of = |name: &str| sums.get(name).copied().unwrap_or_default();
    let started = value_of("grpc_server_started_total");
    let all_ended = ("grpc_server_handled_total", started..=started);
    let (name, allowed) = expected
        .iter()
        .chain([&all_ended])
        .find(|(name, allowed)| !allowed.contains(&value_of(name)))?;
    let wanted = match (*allowed.start(), *allowed.end()) {
        (low, high) if high.is_infinite() => format!("at least {low}"),
        (low, high) if low < high => format!("{low} to {high}"),
        (value, _) => value.to_string(),
    };
    Some(format!(
        "reports {name} {}, but the value must be {wanted}",
        value_of(name)
    ))
}

/// Returns the names in the server's list of metrics.
fn documented_names() -> impl Iterator<Item = &'static str> {
    let lines = NAMES.lines().filter(|line| !line.starts_with('#'));
    let names = lines.filter_map(|line| line.split_whitespace().next());
    names.filter(|name| !OPTIONAL.iter().any(|prefix| name.starts_with(prefix)))
}

/// `docs/running.md`: a key, directory, user or role counts 128 bytes beside its text, and an item in its lists 32.
fn v2_quota_bytes(v2: &PersistedV2StateRecords) -> usize {
    let nodes = v2.nodes.iter();
    let nodes = nodes.map(|(path, node)| path.as_bytes().len() + node.value().len());
    let users = v2.users.iter().map(|(name, user)| {
        let roles = user.roles.iter().flatten();
        name.as_str().len() + roles.map(|it| 32 + it.as_str().len()).sum::<usize>()
    });
    let roles = v2.roles.iter().map(|(name, role)| {
        let patterns = role.read.iter().chain(&role.write).flatten();
        name.as_str().len() + patterns.map(|it| 32 + it.len()).sum::<usize>()
    });
    nodes.chain(users).chain(roles).map(|it| 128 + it).sum()
}

/// Returns the values that follow from the current state of `member`.
fn expected_gauges(context: &RunContext, member: u64) -> ExpectedValues {
    let is_leader = context.recorder.leader() == Some(member);
    let mut expected: ExpectedValues = IDLE_GAUGES.map(|name| (name, exactly(0))).into();
    expected.extend([
        ("etcd_server_has_leader", exactly(1)),
        ("etcd_server_is_leader", exactly(is_leader)),
        ("etcd_server_leader_changes_seen_total", at_least(1)),
        ("etcd_mvcc_db_total_size_in_bytes", at_least(1)),
        ("etcd_mvcc_db_total_size_in_use_in_bytes", at_least(1)),
        (
            "gatehouse_audit_records_total",
            at_least(context.plan.cluster.audit.is_some()),
        ),
    ]);
    let latest = context.recorder.with_states(|states| {
        let state = states.of_member(member)?;
        Some((state.clone(), states.records_of(state)))
    });
    let Some((state, records)) = latest else {
        return expected;
    };
    let (meta, versions) = (records.meta, records.history.values());
    let bytes: usize = versions
        .map(|record| record.key.len() + record.value.len())
        .sum();
    let others = 128 * records.leases.len() + v2_quota_bytes(&records.v2);
    let bytes = bytes
        + if state.version() >= Version::V0_6 {
            others
        } else {
            0
        };
    let bytes_max = bytes + VERSION_OVERHEAD_BYTES_MAX * records.history.len();
    let peers = (1..=context.cluster.size())
        .filter(|peer| *peer != member && context.cluster.must_serve(*peer));
    let peers = peers.count();
    expected.extend([
        (
            "etcd_server_proposals_applied_total",
            exactly(meta.applied_index),
        ),
        (
            "etcd_server_proposals_committed_total",
            exactly(meta.applied_index),
        ),
        (
            "etcd_debugging_mvcc_current_revision",
            exactly(meta.kv_revision),
        ),
        (
            "etcd_debugging_mvcc_compact_revision",
            exactly(meta.compact_revision),
        ),
        ("etcd_debugging_mvcc_keys_total", exactly(state.key_count())),
        ("etcd_debugging_auth_revision", exactly(meta.auth_revision)),
        (
            "gatehouse_quota_used_bytes",
            number(bytes)..=number(bytes_max),
        ),
        ("etcd_network_known_peers", exactly(state.members().count())),
        (
            "etcd_network_active_peers",
            number(peers.min(1))..=number(state.members().count() - 1),
        ),
        ("etcd_network_peer_sent_bytes_total", at_least(peers > 0)),
        (
            "etcd_network_peer_received_bytes_total",
            at_least(peers > 0),
        ),
        (
            "etcd_network_peer_round_trip_time_seconds_count",
            at_least(peers > 0 && is_leader),
        ),
    ]);
    expected
}

/// Counts what `member` has certainly done since it last started, by the name of the metric that must include it.
fn minimum_counts(events: &[Event], member: u64) -> BTreeMap<&'static str, usize> {
    let is_start = |event: &Event| matches!(event.what, HistoryEventKind::Started { member: it, .. } if it == member);
    let (mut counts, mut calls) = (BTreeMap::new(), BTreeMap::new());
    for event in &events[events.iter().rposition(is_start).unwrap_or(0)..] {
        let increments = match &event.what {
            HistoryEventKind::Invoke {
                call,
                member: to,
                op,
                ..
            } if *to == member => {
                calls.insert(*call, &**op);
                continue;
            }
            HistoryEventKind::Return {
                call,
                outcome: Outcome::Ok(reply),
            } => calls
                .get(call)
                .map(|op| counted_for_call(op, reply))
                .unwrap_or_default(),
            HistoryEventKind::Applied(entry)
                if entry.member == member && entry.decision == "ok" =>
            {
                vec![(
                    match entry.kind.as_str() {
                        "put" => "etcd_mvcc_put_total",
                        "delete" => "etcd_mvcc_delete_total",
                        "lease-grant" => "etcd_debugging_lease_granted_total",
                        "lease-revoke" => "etcd_debugging_lease_revoked_total",
                        _ => continue,
                    },
                    1,
                )]
            }
            HistoryEventKind::Truncated { member: it, .. } if *it == member => {
                vec![("etcd_disk_backend_commit_duration_seconds_count", 1)]
            }
            HistoryEventKind::Installed(snapshot) if snapshot.member == member => {
                vec![("etcd_snap_db_save_total_duration_seconds_count", 1)]
            }
            _ => continue,
        };
        for (name, increment) in increments {
            *counts.entry(name).or_default() += increment;
        }
    }
    counts
}

/// Returns the metrics that a successful call increases, each with the smallest possible increment.
fn counted_for_call(op: &Op, reply: &Reply) -> Vec<(&'static str, usize)> {
    let own = match op {
        Op::Health {
            probe: HealthProbe::Health,
        } => return vec![("etcd_server_health_success", usize::from(reply.healthy))],
        Op::Health {
            probe: HealthProbe::Readyz | HealthProbe::Livez,
        } => return vec![("etcd_server_healthchecks_total", 1)],
        Op::Health { .. } | Op::V2 { .. } => return Vec::new(),
        Op::Get {
            in_parts: false, ..
        } => {
            vec![
                ("etcd_mvcc_range_total", 1),
                ("etcd_server_range_duration_seconds_count", 1),
            ]
        }
        Op::LeaseKeepAlive { .. } => {
            // Several renewals can share one call.
            let renewed = usize::from(reply.ttl > Some(0));
            return vec![
                ("etcd_debugging_lease_renewed_total", renewed),
                ("grpc_server_msg_received_total", 1),
            ];
        }
        _ if op.is_watch() => {
            let events = reply
                .watched
                .as_ref()
                .map_or(0, |watched| watched.changes.len());
            vec![("etcd_debugging_mvcc_events_total", events)]
        }
        Op::Observe { .. } => return vec![("grpc_server_started_total", 1)],
        _ => Vec::new(),
    };
    let common = [
        "grpc_server_started_total",
        "grpc_server_msg_received_total",
        "grpc_server_msg_sent_total",
        "etcd_network_client_grpc_received_bytes_total",
        "etcd_network_client_grpc_sent_bytes_total",
    ];
    own.into_iter()
        .chain(common.map(|name| (name, 1)))
        .collect()
}

#[expect(
    clippy::cast_precision_loss,
    reason = "the numbers of a run are far below 2^53"
)]
fn number(value: impl TryInto<i64>) -> f64 {
    value.try_into().map_or(f64::NAN, |value| value as f64)
}

fn exactly(value: impl TryInto<i64>) -> RangeInclusive<f64> {
    let value = number(value);
    value..=value
}

fn at_least(value: impl TryInto<i64>) -> RangeInclusive<f64> {
    number(value)..=f64::INFINITY
}
