//! Tests of calls that get no answer after a fault (P22).

use super::script::*;
use super::{assert_passes, assert_violates};
use crate::record::{History, HistoryEventKind, Op, TimeLimits};

/// Builds a history in which member 2 has the `faults` during `op`, and the client gives up `ms` after them. The member
/// recovers at once. It has 2 s to answer, and its request timeout is 9 s.
fn unanswered(op: Op, is_applied: bool, faults: &[&str], ms: u64) -> History {
    let mut script = TestHistoryBuilder::new();
    script.push(HistoryEventKind::Role {
        member: 1,
        term: 1,
        leader: true,
    });
    script.execute("other", 1, None, put("x", "1"));
    script.wait_ms(5_000);
    let call = script.invoke("alice", 2, None, op.clone());
    let request = (!op.is_get()).then(|| script.propose(call));
    for what in faults {
        script.push(HistoryEventKind::Fault {
            what: (*what).into(),
        });
        script.wait_ms(100);
    }
    if let Some(request) = request.filter(|_| is_applied) {
        _ = script.commit(request);
    }
    script.execute("other", 1, None, put("x", "2"));
    script.wait_ms(ms);
    script.time_out(call);
    let mut history = script.history();
    history.header.limits = Some(TimeLimits::default());
    history
}

#[test]
fn deadline_applies_again_after_a_fault() {
    // The last column is the time after the fault at which the answer is due.
    for (op, is_applied, due_ms) in [
        (get("k"), false, 4_000),
        (put("k", "1"), true, 4_000),
        (put("k", "1"), false, 13_000),
    ] {
        let history = |ms| unanswered(op.clone(), is_applied, &["pause n2", "resume n2"], ms);
        assert_passes(&history(due_ms - 500));
        assert_violates(&history(due_ms + 500), "P22", &[2], &["DeadlineExceeded"]);
    }
}

#[test]
fn fault_that_never_ends_suspends_the_deadline_for_good() {
    assert_passes(&unanswered(get("k"), false, &["pause n2"], 30_000));
}
