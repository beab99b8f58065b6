//! Tests of what each event means for the stability of a cluster.

use super::*;
use crate::record::{Event, History, Op, Outcome, StallFault};

/// Builds a history from `events` and asserts when the cluster is unstable. `expected[i]` is `true` if the cluster
/// must be unstable just after `events[i]`, and `false` if it must be stable. The events are one second apart, and
/// member 1 is the leader from the start. Returns the absences.
fn check(events: &[HistoryEventKind], expected: &[bool]) -> Vec<Disturbance> {
    let leads = HistoryEventKind::Role {
        member: 1,
        term: 1,
        leader: true,
    };
    let events = std::iter::once(&leads).chain(events);
    let events = (0..).zip(events).map(|(second, what)| Event {
        at_us: second * 1_000_000,
        what: what.clone(),
    });
    let history = History {
        header: crate::record::Header::default(),
        events: events.collect(),
    };
    let all = Disturbances::of(&Timeline::of(&history)).all.into_iter();
    let (absences, others): (Vec<_>, Vec<_>) = all.partition(|it| it.reach == Reach::Absence);
    let unstable = Periods::from_iter(others.iter().map(|it| it.period));
    let actual: Vec<bool> = (1..)
        .zip(expected)
        .map(|(second, _)| {
            let just_after = second * 1_000_000 + 10_000;
            unstable.overlaps(just_after, just_after)
        })
        .collect();
    assert_eq!(actual, expected, "{:?}", history.events);
    absences
}

fn fault(what: &str) -> HistoryEventKind {
    HistoryEventKind::Fault { what: what.into() }
}

#[test]
fn cluster_is_unstable_from_the_start_of_a_fault_to_its_end() {
    for (begins, ends) in [
        ("kill n2", "restart n2"),
        ("pause n2", "resume n2"),
        ("disk of n2 stalls", "disk of n2 goes on"),
        ("disk of n2 fails: sync, all", "disk of n2 mended"),
        ("isolate n2", "rejoin n2"),
        ("cut n1 <-> n2+n3", "join n1 <-> n2+n3"),
        ("latency 5 to 9 ms", "latency as before"),
        ("lose 0.5 of all messages", "loss as before"),
        (
            "slow n1 -> n2, bursts of 5 to 9 ms",
            "as fast as before: n1 -> n2",
        ),
    ] {
        check(&[fault(begins), fault(ends)], &[true, false]);
    }
}

#[test]
fn fault_stays_active_until_a_matching_end_event_or_until_all_faults_are_healed() {
    check(&[fault("clock of n2 runs 50 ppm fast")], &[false]);
    let events = [
        fault("isolate n2"),
        fault("rejoin n3"),
        fault("heal"),
        fault("something new"),
        HistoryEventKind::Healed,
    ];
    check(&events, &[true, true, false, true, false]);
    let slow = "slow n1 -> n2, bursts of 5 to 9 ms";
    check(
        &[fault(slow), fault("heal"), HistoryEventKind::Healed],
        &[true, true, false],
    );
}

#[test]
fn faults_suspend_time_limits_only_while_they_have_an_effect() {
    // The cluster is stable after the last event of each row, and no earlier.
    for row in [
        "power cut scheduled on n2 after 3 more disk operations",
        "power of n2 failed inside a commit",
        "bit rot corrupts 7 bytes on the disk of n2",
        "pause n2; crash n2; kill n2; restart n2",
        "pause n2; restart n2",
        "kill n2; restart n3; heal; restart n2",
        "disk of n2 fails: syncs, the next 1; n2 stopped for its disk: error; restart n2",
        "disk of n2 fails: syncs, all; n2 stopped for its disk: error; restart n2; disk of n2 mended",
        "disk of n2 stalls; disk of n2 stalls; disk of n2 goes on",
        "isolate n2; isolate n2; rejoin n2; rejoin n2",
        "kill n2; the disk of n2 is wiped",
        "disk of n2 stalls; n2 has left the cluster",
    ] {
        let events = Vec::from_iter(row.split("; ").map(fault));
        let expected = Vec::from_iter((1..=events.len()).map(|it| it < events.len()));
        check(&events, &expected);
    }
}

#[test]
fn time_limits_apply_to_the_remaining_members() {
    let leads = HistoryEventKind::Role {
        member: 3,
        term: 2,
        leader: true,
    };
    let remove = HistoryEventKind::Invoke {
        call: 1,
        client: "a".into(),
        member: 1,
        token: None,
        op: Box::new(Op::MemberRemove { old: 2 }),
    };
    let removed = HistoryEventKind::Return {
        call: 1,
        outcome: Outcome::Ok(Box::default()),
    };
    for events in [
        [fault("kill n2"), remove, removed],
        [
            fault("kill n2"),
            fault("force a new cluster from n3"),
            leads.clone(),
        ],
        [
            fault("n1 has left the cluster"),
            fault("n2 did not start: no peer"),
            leads,
        ],
    ] {
        let absences = check(&events, &[true, true, false]);
        let of = |member| {
            Periods::from_iter(
                absences
                    .iter()
                    .filter(|it| it.member == Some(member))
                    .map(|it| it.period),
            )
        };
        assert!(!of(3).overlaps(0, u64::MAX) && !of(2).overlaps(0, 1));
        assert!(of(2).overlaps(4_000_000, 5_000_000));
    }
}

#[test]
fn injected_delay_makes_the_cluster_unstable_for_its_duration() {
    let stall = StallFault::new(2, "mvcc.(*store).Write:78", 1_500, false).to_string();
    for delay in ["hold n2 in commit-to-publish for 1500 ms", &stall] {
        check(
            &[fault(delay), fault("heal"), fault("heal")],
            &[true, true, false],
        );
    }
}

#[test]
fn cluster_without_a_leader_is_not_stable() {
    let role = |member, leader| HistoryEventKind::Role {
        member,
        term: 2,
        leader,
    };
    let started = HistoryEventKind::Started {
        member: 2,
        index: 0,
    };
    check(
        &[role(1, false), role(2, true), started],
        &[true, false, true],
    );
}
