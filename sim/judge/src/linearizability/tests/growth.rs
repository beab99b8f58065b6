//! Tests that the number of search steps grows linearly with a history, and that a counterexample does not grow.

use super::super::partition::HistoryPartition;
use super::super::search::{HistoryPartitionSearch, HistoryPartitionSearchResult};
use super::super::{BUDGET, Budget, History, Model, check, check_briefly};
use crate::objects::{
    KeyValue, KeyValueCall, KeyValueOperation, KeyValueResponse, Register, RegisterCall,
    RegisterOperation, RegisterResponse,
};
use crate::support::random::Rng;
use crate::verdict::VerdictKind;

/// Returns the call with the given number, and its correct response in a state.
type Workload<M> =
    fn(&mut Rng, usize, &<M as Model>::State) -> (<M as Model>::Call, <M as Model>::Answer);

const UNIQUE_WRITES: Workload<Register> = |rng, number, held| match rng.chance(50) {
    true => (
        RegisterCall::read(""),
        RegisterResponse::Value(held.clone()),
    ),
    false => (
        RegisterCall::write("", number.to_string()),
        RegisterResponse::Done,
    ),
};

const FIVE_VALUES: Workload<Register> = |rng, _, held| {
    let (key, from, to) = ("".into(), held.clone(), rng.below(5).to_string().into());
    let (act, answer) = match rng.below(3) {
        0 => (RegisterOperation::Read, RegisterResponse::Value(from)),
        1 => (RegisterOperation::Write(to), RegisterResponse::Done),
        _ => (RegisterOperation::Cas { from, to }, RegisterResponse::Done),
    };
    (RegisterCall { key, act }, answer)
};

/// Many of the appended strings are prefixes of later ones.
const APPENDS: Workload<KeyValue> = |rng, number, held| {
    let piece = format!("a{number}").as_str().into();
    let (act, answer) = match rng.below(10) {
        0..4 => (
            KeyValueOperation::Get,
            KeyValueResponse::Value(held.clone()),
        ),
        4 => (KeyValueOperation::Put(piece), KeyValueResponse::Done),
        _ => (KeyValueOperation::Append(piece), KeyValueResponse::Done),
    };
    let key = "".into();
    (KeyValueCall { key, act }, answer)
};

/// Generates a valid history of five clients, in which `timeouts` percent of the calls time out after their effect.
fn generate<M: Model>(model: &M, workload: Workload<M>, calls: usize, timeouts: u64) -> History<M> {
    let (mut history, mut rng, mut state) = (History::new(), Rng(1), model.begin());
    let mut pending = Vec::new();
    while history.len() < calls || !pending.is_empty() {
        if pending.len() < 5 && history.len() < calls {
            let (call, answer) = workload(&mut rng, history.len(), &state);
            state = model.step(&state, &call, Some(&answer)).unwrap();
            pending.push((history.invoke("client", call), answer));
        } else {
            let index = usize::try_from(rng.below(pending.len() as u64)).unwrap();
            let (handle, answer) = pending.swap_remove(index);
            if !rng.chance(timeouts) {
                history.answer(handle, answer);
            }
        }
    }
    history
}

/// Adds the read that `workload` would make after `calls` calls, whose response is long out of date.
fn add_stale_read<M: Model>(
    model: &M,
    workload: Workload<M>,
    history: &mut History<M>,
    calls: usize,
) {
    let step = |state, id: usize| model.step(&state, &history.calls[id].call, None).unwrap();
    let state = (0..calls).fold(model.begin(), step);
    let mut candidates = (0..).map(|seed| workload(&mut Rng(seed), 0, &state));
    let (read, answer) = candidates.find(|it| model.is_read(&it.0, None)).unwrap();
    let handle = history.invoke("late", read);
    history.answer(handle, answer);
}

/// Asserts that ten times the calls take the depth-first search at most fifteen times the steps, and that the whole
/// check, with its restarts, needs at most `steps_per_call`.
fn assert_linear<M: Model>(
    model: &M,
    workload: Workload<M>,
    kind: VerdictKind,
    steps_per_call: u64,
) {
    let [short, long] = [1_000, 10_000].map(|calls| {
        let mut history = generate(model, workload, calls, 3);
        if kind == VerdictKind::Violation {
            add_stale_read(model, workload, &mut history, 100);
        }
        let steps = steps_per_call * calls as u64;
        let budget = Budget { steps, ..BUDGET };
        assert_eq!(
            check_briefly(model, &history, budget),
            kind,
            "{calls} calls"
        );
        let ids = Vec::from_iter(0..history.len());
        let part = HistoryPartition::new(model, &history, &ids, |_| true);
        let mut search = HistoryPartitionSearch::new(model, &part, budget);
        assert_ne!(search.run(), HistoryPartitionSearchResult::OverBudget);
        search.steps()
    });
    assert!(long <= 15 * short, "{short} and {long} steps");
}

#[test]
fn valid_history_with_timeouts_takes_linear_steps() {
    assert_linear(&Register::default(), UNIQUE_WRITES, VerdictKind::Ok, 8);
    assert_linear(&Register::default(), FIVE_VALUES, VerdictKind::Ok, 8);
    assert_linear(&KeyValue, APPENDS, VerdictKind::Ok, 8);
}

#[test]
fn late_violation_after_timeouts_takes_linear_steps() {
    assert_linear(
        &Register::default(),
        UNIQUE_WRITES,
        VerdictKind::Violation,
        100,
    );
    assert_linear(&KeyValue, APPENDS, VerdictKind::Violation, 100);
}

#[test]
fn counterexample_for_a_read_of_an_old_value_stays_small() {
    fn length<M: Model>(model: &M, workload: Workload<M>, calls: usize) -> usize {
        let mut history = generate(model, workload, calls, 0);
        add_stale_read(model, workload, &mut history, 100);
        check(model, &history).calls.len()
    }
    for calls in [300, 5_000] {
        assert_eq!(length(&Register::default(), UNIQUE_WRITES, calls), 3);
        assert_eq!(length(&KeyValue, APPENDS, calls), 3);
    }
}
