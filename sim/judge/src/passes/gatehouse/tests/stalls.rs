//! Tests of members that stall although all faults are healed (P17).

use super::script::*;
use super::{assert_passes, assert_violates};
use crate::record::{HistoryEventKind, Op};
use crate::verdict::VerdictKind;

/// Builds a history in which member 3 lags although no fault is active. The member applies no log entries for `ms`
/// milliseconds. The function calls `prepare` at the start of this period, so that a test can add its own events.
fn script_with_lagging_member(
    ms: u64,
    prepare: impl Fn(&mut TestHistoryBuilder),
) -> TestHistoryBuilder {
    let mut script = TestHistoryBuilder::new();
    script.push(HistoryEventKind::Healed);
    script.lagging.insert(3);
    prepare(&mut script);
    script.execute("a", 1, None, put("x", "1"));
    script.wait_ms(ms);
    script.execute("a", 2, None, put("x", "2"));
    script
}

fn fault(what: &str) -> impl Fn(&mut TestHistoryBuilder) {
    move |script| script.push(HistoryEventKind::Fault { what: what.into() })
}

#[test]
fn running_member_that_stops_applying_log_entries_is_a_violation() {
    let words = ["n3 is stalled", "index 1 ", "reached index 3"];
    assert_violates(
        &script_with_lagging_member(7_000, |_| {}).history(),
        "P17",
        &[],
        &words,
    );
    assert_violates(
        &script_with_lagging_member(7_000, fault("kill n1")).history(),
        "P17",
        &[],
        &words,
    );
    assert_passes(&script_with_lagging_member(6_000, |_| {}).history());
    let mut late = script_with_lagging_member(7_000, |_| {});
    late.catch_up(3);
    assert_passes(&late.history());
}

#[test]
fn stopped_or_removed_member_is_not_reported_as_stalled() {
    for end in [
        "kill n3",
        "crash n3",
        "n3 stopped for its disk: it is full",
        "n3 has left the cluster",
        "n3 is lost, its store has rotted: a row",
    ] {
        assert_passes(&script_with_lagging_member(9_000, fault(end)).history());
    }
    let removed = script_with_lagging_member(9_000, |script| {
        script.execute("a", 1, None, Op::MemberRemove { old: 3 });
    });
    assert_passes(&removed.history());
}

#[test]
fn unknown_fault_leaves_the_run_undecided_but_hides_no_violation() {
    for (ms, kind) in [(0, VerdictKind::Undecided), (7_000, VerdictKind::Violation)] {
        let mut script = script_with_lagging_member(ms, fault("n3 is on fire"));
        script.push(HistoryEventKind::Role {
            member: 1,
            term: 1,
            leader: true,
        });
        assert_eq!(crate::verdict_of(&script.history()).kind, kind);
    }
}
