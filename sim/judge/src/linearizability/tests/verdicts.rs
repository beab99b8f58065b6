//! Tests of the content of verdicts.

use super::super::{BUDGET, Budget, History, check, check_briefly, check_within};
use crate::objects::{Register, RegisterCall, RegisterResponse};
use crate::support::random::thorough;
use crate::verdict::VerdictKind;

/// Returns a history in which each of 200 values is written and then read back. The history ends with a stale read,
/// which returns the first value.
fn long_history_with_stale_read() -> History<Register> {
    let mut history = History::new();
    for value in 0..200 {
        let value = value.to_string();
        let call = history.invoke("writer", RegisterCall::write("", value.as_str()));
        history.answer(call, RegisterResponse::Done);
        let call = history.invoke("reader", RegisterCall::read(""));
        history.answer(call, RegisterResponse::Value(value.as_str().into()));
    }
    let call = history.invoke("late", RegisterCall::read(""));
    history.answer(call, RegisterResponse::Value("0".into()));
    history
}

#[test]
fn explanation_lists_a_minimal_counterexample() {
    let verdict = check(&Register::default(), &long_history_with_stale_read());
    assert_eq!(verdict.kind, VerdictKind::Violation);
    assert_eq!(verdict.property.as_deref(), Some("LIN"));
    let suffix = "late: read 0 (events 801 to 802) has no place in the order: the state was 199 at that time";
    assert!(verdict.sentence.ends_with(suffix), "{}", verdict.sentence);
    let expected = [
        "no order explains the answers of these 3 calls; without any one of them, there is one:",
        "  writer: write 0 (events 1 to 2)",
        "  writer: write 199 (events 797 to 798)",
        "  late: read 0 (events 801 to 802)",
    ];
    assert_eq!(verdict.explanation, expected);
    assert_eq!(verdict.calls, [1, 797, 801]);
}

#[test]
fn verdict_is_undecided_if_no_call_returned_or_the_budget_runs_out() {
    let mut history = History::new();
    let none = check(&Register::default(), &history);
    assert_eq!(none.kind, VerdictKind::Undecided);
    let lost = history.invoke("client", RegisterCall::write("", "1"));
    drop(lost);
    let unanswered = check(&Register::default(), &history);
    assert_eq!(unanswered.kind, VerdictKind::Undecided);
    let budget = Budget {
        steps: 100,
        states: 100,
    };
    let verdict = check_within(
        &Register::default(),
        &long_history_with_stale_read(),
        budget,
    );
    assert_eq!(verdict.kind, VerdictKind::Undecided);
    assert_eq!(
        verdict.sentence,
        "the search ran out of budget: 401 calls have too many possible orders"
    );
}

#[test]
fn reading_a_never_written_value_is_detected_with_a_tiny_search_budget() {
    let mut history = long_history_with_stale_read();
    let call = history.invoke("late", RegisterCall::read(""));
    history.answer(call, RegisterResponse::Value("never written".into()));
    let budget = Budget {
        steps: 100,
        states: 100,
    };
    let verdict = check_within(&Register::default(), &history, budget);
    assert_eq!(verdict.kind, VerdictKind::Violation, "{verdict:?}");
    let expected = [
        "1 call has an impossible response:",
        "  late: read never written (events 803 to 804)",
    ];
    assert_eq!(verdict.explanation, expected);
}

#[test]
fn violation_after_many_concurrent_writes_is_found_within_the_default_budget() {
    let mut history = History::new();
    let write = |value: u8| history.invoke("writer", RegisterCall::write("", value.to_string()));
    for call in Vec::from_iter((0..20).map(write)) {
        history.answer(call, RegisterResponse::Done);
    }
    // All writes have returned, so the value cannot change between the two reads.
    for value in ["1", "2"] {
        let call = history.invoke("reader", RegisterCall::read(""));
        history.answer(call, RegisterResponse::Value(value.into()));
    }
    let kind = check_briefly(&Register::default(), &history, BUDGET);
    assert_eq!(kind, VerdictKind::Violation);
    // The minimiser uses up its budget on this history.
    if thorough(false, true) {
        let verdict = check(&Register::default(), &history);
        assert_eq!(verdict.kind, VerdictKind::Violation, "{verdict}");
        let suffix = "reader: read 2 (events 43 to 44) has no place in the order";
        assert!(verdict.sentence.ends_with(suffix), "{verdict}");
    }
}
