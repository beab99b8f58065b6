//! Compares measured delays with those of a simulated cache, and of recorded systems.

use crate::command_line::assert_output;
use crate::{Level, report, thorough};
use fastrand::Rng;
use gatehouse_check::delays::{ChangeKind, DelayRange};
use gatehouse_judge::verdict::VerdictKind;
use std::time::Duration;

const PERMISSION: &str = ":user a :action read :resource k";

/// The calls that end access.
const REMOVALS: [(ChangeKind, &str, &str); 2] = [
    (ChangeKind::Revocation, "revoke", PERMISSION),
    (ChangeKind::InvalidatedToken, "logout", ":token t"),
];

/// Time between two changes in nanoseconds. It is longer than any lifetime.
const ROUND: u64 = 1_000;

/// Maximum duration of a call. A pause between two calls takes at most half of it.
const STEP: u64 = 100;

struct Change {
    kind: ChangeKind,
    applied: u64,
    returned: u64,
}

/// Adds the reads at a node that caches each decision, and returns the true delay of each change.
fn read_through_cache(
    node: usize,
    lifetime: u64,
    changes: &[Change],
    text: &mut String,
    rng: &mut Rng,
) -> Vec<u64> {
    let (mut now, mut expires, mut seen, mut delays) = (ROUND / 2, 0, 0, Vec::new());
    while now < (changes.len() as u64 + 1) * ROUND {
        let [start, decided, end] = [(); 3].map(|()| {
            now += rng.u64(1..STEP / 2);
            now
        });
        if decided >= expires {
            while let Some(change) = changes.get(seen).filter(|it| it.applied < decided) {
                delays.push(expires.saturating_sub(change.returned));
                seen += 1;
            }
            expires = decided + lifetime;
        }
        let is_allowed = seen % 2 == 1;
        *text += &format!(
            "{{:f read :token t :resource k :node {node} :start {start} :end {end} :allowed {is_allowed}}}\n"
        );
    }
    delays
}

#[test]
fn reported_range_contains_the_true_delay_of_a_cache() {
    for seed in 0..thorough(200, 1_000) {
        let rng = &mut Rng::with_seed(seed);
        let mut text = "{:f login :user a :token t :start 0 :end 1}\n".to_owned();
        let grant = (ChangeKind::Grant, "grant", PERMISSION);
        let calls = [grant, REMOVALS[0], grant, REMOVALS[rng.usize(..2)]];
        let changes = Vec::from_iter((1..).zip(calls).map(|(round, (kind, f, arguments))| {
            let start = round * ROUND;
            let applied = start + rng.u64(1..STEP / 2);
            let returned = applied + rng.u64(1..STEP / 2);
            text += &format!("{{:f {f} {arguments} :start {start} :end {returned}}}\n");
            Change {
                kind,
                applied,
                returned,
            }
        }));
        let lifetimes = [rng.u64(..100), rng.u64(100..600)];
        let truth =
            [0, 1].map(|node| read_through_cache(node, lifetimes[node], &changes, &mut text, rng));
        let report = report(&text, Level::Cached(Duration::from_nanos(lifetimes[1])));
        assert_eq!(report.verdict.kind, VerdictKind::Ok, "seed {seed}");
        let assert_contains = |range: DelayRange, delay: u64| {
            let (lower, upper) = (range.at_least.unwrap_or_default(), range.at_most.unwrap());
            let is_narrow = upper - lower < Duration::from_nanos(3 * STEP);
            assert!(
                is_narrow && (lower..=upper).contains(&Duration::from_nanos(delay)),
                "seed {seed}: {delay} ns, {range:?}"
            );
        };
        let delays = report.delays.unwrap();
        assert_eq!(delays.changes.len(), 2 * changes.len(), "seed {seed}");
        let measured = Vec::from_iter(delays.changes.iter().enumerate().map(|(at, change)| {
            assert_eq!(
                (change.kind, &change.came_back),
                (changes[at / 2].kind, &None)
            );
            assert_contains(change.delay, truth[at % 2][at / 2]);
            (change, truth[at % 2][at / 2])
        }));
        for summary in delays.summaries.iter().filter(|it| it.node.is_some()) {
            let own = measured
                .iter()
                .filter(|(it, _)| (it.kind, &it.node) == (summary.kind, &summary.node));
            let counted = own.filter(|(it, _)| summary.late == 0 || it.delay.at_least.is_some());
            let mut truth = Vec::from_iter(counted.map(|(_, delay)| *delay));
            truth.sort_unstable();
            assert_contains(summary.median, truth[(truth.len() - 1) / 2]);
            assert_contains(summary.longest, truth[truth.len() - 1]);
        }
    }
}

#[test]
fn recordings_of_real_systems_get_their_known_results() {
    let folder = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../tests/auth-histories/recordings"
    );
    for (arguments, code, expected) in [
        ("k8s-calm", 0, "revocations: 2 tested, 0 late"),
        ("--allow-stale k8s-calm", 0, ": ok"),
        ("--max-staleness=0s k8s-calm", 5, "ended within 0.25 s"),
        ("--max-staleness=1s k8s-calm", 0, ": ok"),
        ("zk-race_sync", 0, "revocations: 128 tested, 0 late"),
        ("--allow-stale zk-race_sync", 0, ": ok"),
        ("--max-staleness=0s zk-race_sync", 0, ": ok"),
        ("k8s-can_i", 0, "2 allowed, 2 denied"),
        ("k8s-race", 1, "calls: violation P3"),
        ("--allow-stale=10ms k8s-race", 1, "calls: violation P3"),
        ("--allow-stale=20ms k8s-race", 0, ": ok"),
        ("--max-staleness=10ms k8s-race", 1, "calls: violation P3"),
        ("--max-staleness=20ms k8s-race", 0, ": ok"),
        ("k8s-token_cache", 1, "calls: violation P6"),
        (
            "k8s-token_cache",
            1,
            "still allowed after 9.0 s, denied after 10.1 s",
        ),
        (
            "--allow-stale=11s k8s-token_cache_writes",
            1,
            "calls: violation P12",
        ),
        ("--max-staleness=11s k8s-token_cache_writes", 0, ": ok"),
        ("rabbit-ttl_reconnect", 1, "calls: violation P2"),
        (
            "--max-staleness=1s rabbit-ttl_reconnect",
            1,
            "calls: violation P2",
        ),
        ("--max-staleness=4s rabbit-ttl_reconnect", 0, ": ok"),
    ] {
        assert_output(
            folder.as_ref(),
            &format!("check {arguments}.jsonl.gz"),
            code,
            expected,
        );
    }
}
