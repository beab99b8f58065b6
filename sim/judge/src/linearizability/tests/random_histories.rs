//! Compares the search with brute force on thousands of small random histories, both valid and invalid.

use super::super::beam::BeamSearch;
use super::super::history::{CallOutcome, History, PendingCallHandle};
use super::super::partition::{HistoryPartition, group_by_part};
use super::super::search::{HistoryPartitionSearch, HistoryPartitionSearchResult};
use super::super::{BUDGET, Budget, check, model::Model};
use super::brute_force::has_order;
use crate::objects::{
    AppendableString, KeyValue, KeyValueCall, KeyValueOperation, KeyValueResponse, MultiRegister,
    MultiRegisterCall, Mutex, MutexCall, Register, RegisterAccess, RegisterCall, RegisterOperation,
    RegisterResponse,
};
use crate::support::random::{Rng, thorough};
use crate::text::Text;
use crate::verdict::{Verdict, VerdictKind};

/// A linearizability model that can generate random calls, and a plausible random response for each call.
trait RandomCallGenerator: Model {
    fn call(rng: &mut Rng) -> Self::Call;
    fn answer(call: &Self::Call, rng: &mut Rng) -> Self::Answer;
}

fn value(rng: &mut Rng) -> Text {
    Text::from(rng.pick(&["1", "2", "nil"]))
}

impl RandomCallGenerator for Register {
    fn call(rng: &mut Rng) -> RegisterCall {
        let act = match rng.below(3) {
            0 => RegisterOperation::Read,
            1 => RegisterOperation::Write(value(rng)),
            _ => RegisterOperation::Cas {
                from: value(rng),
                to: value(rng),
            },
        };
        let key = Text::from(rng.pick(&["a", "a", "b"]));
        RegisterCall { key, act }
    }

    fn answer(call: &RegisterCall, rng: &mut Rng) -> RegisterResponse {
        match call.act {
            RegisterOperation::Read => RegisterResponse::Value(value(rng)),
            RegisterOperation::Cas { .. } if rng.chance(50) => RegisterResponse::Other,
            _ => RegisterResponse::Done,
        }
    }
}

impl RandomCallGenerator for KeyValue {
    fn call(rng: &mut Rng) -> KeyValueCall {
        let letter =
            |rng: &mut Rng| AppendableString::from(rng.pick(&["x", "y", "x", "y", "xy", ""]));
        let act = match rng.below(5) {
            0 | 1 => KeyValueOperation::Get,
            2 => KeyValueOperation::Put(letter(rng)),
            _ => KeyValueOperation::Append(letter(rng)),
        };
        let key = Text::default();
        KeyValueCall { key, act }
    }

    fn answer(call: &KeyValueCall, rng: &mut Rng) -> KeyValueResponse {
        match call.act {
            KeyValueOperation::Get => {
                let values = ["", "x", "y", "xy", "yx", "xx", "xyx"];
                KeyValueResponse::Value(AppendableString::from(rng.pick(&values)))
            }
            _ => KeyValueResponse::Done,
        }
    }
}

/// A [`KeyValue`] that rejects an append to a value that starts with `y`, so that not only reads depend on the state.
struct ConditionalAppend;

impl Model for ConditionalAppend {
    type Call = KeyValueCall;
    type Answer = KeyValueResponse;
    type State = AppendableString;

    fn begin(&self) -> Self::State {
        KeyValue.begin()
    }

    fn step(
        &self,
        state: &Self::State,
        call: &Self::Call,
        answer: Option<&Self::Answer>,
    ) -> Option<Self::State> {
        let is_append = matches!(call.act, KeyValueOperation::Append(_));
        let is_rejected = is_append && AppendableString::from("y").begins(state);
        KeyValue.step(state, call, answer).filter(|_| !is_rejected)
    }

    fn is_read(&self, call: &Self::Call, answer: Option<&Self::Answer>) -> bool {
        KeyValue.is_read(call, answer)
    }

    fn is_write(&self, call: &Self::Call) -> bool {
        KeyValue.is_write(call)
    }

    fn can_reach(&self, state: &Self::State, read: &Self::Call, answer: &Self::Answer) -> bool {
        KeyValue.can_reach(state, read, answer)
    }

    fn tell(&self, call: &Self::Call, answer: Option<&Self::Answer>) -> String {
        KeyValue.tell(call, answer)
    }

    fn tell_state(&self, state: &Self::State) -> String {
        KeyValue.tell_state(state)
    }
}

impl RandomCallGenerator for ConditionalAppend {
    fn call(rng: &mut Rng) -> KeyValueCall {
        KeyValue::call(rng)
    }

    fn answer(call: &KeyValueCall, rng: &mut Rng) -> KeyValueResponse {
        KeyValue::answer(call, rng)
    }
}

impl RandomCallGenerator for MultiRegister {
    fn call(rng: &mut Rng) -> MultiRegisterCall {
        let accesses = (0..rng.between(1, 3)).map(|_| RegisterAccess {
            register: rng.pick(&["x", "y"]).into(),
            written: rng.chance(65).then(|| value(rng)),
        });
        let (group, accesses) = (Text::default(), accesses.collect());
        MultiRegisterCall { group, accesses }
    }

    fn answer(call: &MultiRegisterCall, rng: &mut Rng) -> Vec<Text> {
        call.accesses.iter().map(|_| value(rng)).collect()
    }
}

impl RandomCallGenerator for Mutex {
    fn call(rng: &mut Rng) -> MutexCall {
        let (key, acquires) = (Text::default(), rng.chance(55));
        MutexCall { key, acquires }
    }

    fn answer(_: &MutexCall, _: &mut Rng) {}
}

/// Generates a history of up to seven calls from three clients.
fn history<M: RandomCallGenerator>(rng: &mut Rng) -> History<M> {
    let (mut history, timeouts) = (History::new(), rng.between(0, 50));
    let mut waiting: [Option<(PendingCallHandle, M::Answer)>; 3] = [None, None, None];
    for _ in 0..14 {
        let client = usize::try_from(rng.below(3)).unwrap();
        match waiting[client].take() {
            None if history.len() < 7 => {
                let call = M::call(rng);
                let answer = M::answer(&call, rng);
                let pending = history.invoke(format!("client {client}"), call);
                waiting[client] = Some((pending, answer));
            }
            Some((pending, _)) if rng.chance(10) => history.withdraw(pending),
            // The response is lost, and the client continues.
            Some(_) if rng.chance(timeouts) => {}
            Some((pending, answer)) => history.answer(pending, answer),
            None => {}
        }
    }
    history
}

/// Returns whether the beam search finds the history linearizable. The test runs the beam search directly, because
/// `check` decides small histories with the depth-first search alone.
fn beam_search_accepts<M: Model>(model: &M, history: &History<M>) -> bool {
    group_by_part(model, history).iter().all(|ids| {
        let part = HistoryPartition::new(model, history, ids, |_| true);
        let result = BeamSearch::new(model, &part).unwrap().run(BUDGET);
        assert_ne!(result, HistoryPartitionSearchResult::OverBudget);
        result == HistoryPartitionSearchResult::Linearizable
    })
}

fn compare_with_brute_force<M: RandomCallGenerator>(
    model: M,
    check: fn(&M, &History<M>) -> Verdict,
) {
    let (mut right, mut wrong) = (0, 0);
    for seed in 0..thorough(4_000, 400_000) {
        let history = history::<M>(&mut Rng(seed));
        let kind = check(&model, &history).kind;
        if kind == VerdictKind::Undecided {
            continue; // No call has a response.
        }
        let expected = has_order(&model, &history);
        assert_eq!(kind == VerdictKind::Ok, expected, "seed {seed}");
        assert_eq!(
            beam_search_accepts(&model, &history),
            expected,
            "seed {seed}"
        );
        for ids in group_by_part(&model, &history).iter().filter(|_| expected) {
            let mut part = HistoryPartition::new(&model, &history, ids, |id| seed >> id & 1 == 0);
            part.relax(&history, seed % 3 > 0);
            let result = HistoryPartitionSearch::new(
                &model,
                &part,
                Budget {
                    steps: 300,
                    ..BUDGET
                },
            )
            .run();
            let is_refuted = matches!(result, HistoryPartitionSearchResult::NotLinearizable { .. });
            assert!(!is_refuted, "seed {seed}: relaxing lost the valid order");
        }
        if expected { right += 1 } else { wrong += 1 }
    }
    assert!(right > 300 && wrong > 300, "{right} right, {wrong} wrong");
}

#[test]
fn search_agrees_with_brute_force_on_register_histories() {
    compare_with_brute_force(Register::default(), check);
}

#[test]
fn search_agrees_with_brute_force_on_key_value_histories() {
    compare_with_brute_force(KeyValue, check);
}

#[test]
fn search_agrees_with_brute_force_if_an_append_can_be_rejected() {
    compare_with_brute_force(ConditionalAppend, check);
}

/// Generates a valid history of five clients, in which each call takes effect at a random time while it is in progress.
fn valid_history<M>(model: &M, rng: &mut Rng) -> History<M>
where
    M: Model<Call = KeyValueCall, Answer = KeyValueResponse, State = AppendableString>,
{
    let (mut history, mut state) = (History::new(), model.begin());
    let mut clients = [const { None }; 5];
    for _ in 0..50 {
        let client = &mut clients[usize::try_from(rng.below(5)).unwrap()];
        match client.take() {
            None => {
                let call = KeyValue::call(rng);
                *client = Some((history.invoke("client", call.clone()), call, None));
            }
            Some((pending, call, None)) => {
                let Some(after) = model.step(&state, &call, None) else {
                    history.withdraw(pending);
                    continue;
                };
                state = after;
                let answer = match call.act {
                    KeyValueOperation::Get => KeyValueResponse::Value(state.clone()),
                    _ => KeyValueResponse::Done,
                };
                *client = Some((pending, call, Some(answer)));
            }
            Some(_) if rng.chance(10) => {}
            Some((pending, _, Some(answer))) => history.answer(pending, answer),
        }
    }
    history
}

fn search<M: Model>(model: &M, history: &History<M>) -> HistoryPartitionSearchResult {
    let ids = group_by_part(model, history).concat();
    let part = HistoryPartition::new(model, history, &ids, |_| true);
    HistoryPartitionSearch::new(model, &part, BUDGET).run()
}

/// Hidden states differ only after more concurrent calls than brute force can order.
#[test]
fn pruning_keeps_an_order_of_concurrent_appends() {
    for seed in 0..thorough(4_000, 400_000) {
        let rng = &mut Rng(seed);
        let results = [
            search(&KeyValue, &valid_history(&KeyValue, rng)),
            search(&ConditionalAppend, &valid_history(&ConditionalAppend, rng)),
        ];
        assert_eq!(
            results,
            [HistoryPartitionSearchResult::Linearizable; 2],
            "seed {seed}"
        );
    }
}

#[test]
fn impossible_append_is_reported_before_a_later_impossible_read() {
    let mut history = History::new();
    for (act, answer) in [
        (KeyValueOperation::Put("y".into()), KeyValueResponse::Done),
        (
            KeyValueOperation::Append("x".into()),
            KeyValueResponse::Done,
        ),
        (KeyValueOperation::Get, KeyValueResponse::Value("x".into())),
    ] {
        let key = Text::default();
        let pending = history.invoke("client", KeyValueCall { key, act });
        history.answer(pending, answer);
    }
    let expected = HistoryPartitionSearchResult::NotLinearizable { blocked: 1 };
    assert_eq!(search(&ConditionalAppend, &history), expected);
}

fn assert_counterexamples_are_minimal<M: RandomCallGenerator>(model: M) {
    for seed in 0..thorough(2_000, 100_000) {
        let listed = check(&model, &history::<M>(&mut Rng(seed))).calls;
        for ignored in listed.iter().map(Some).chain(listed.first().map(|_| None)) {
            let mut history = history::<M>(&mut Rng(seed));
            for call in history.calls.iter_mut().filter(|it| !it.is_withdrawn()) {
                if !listed.contains(&call.sent_position) || ignored == Some(&call.sent_position) {
                    call.end = CallOutcome::Unknown;
                }
            }
            assert_eq!(
                has_order(&model, &history),
                ignored.is_some(),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn brute_force_confirms_that_counterexamples_are_minimal() {
    assert_counterexamples_are_minimal(Register::default());
    assert_counterexamples_are_minimal(KeyValue);
}

#[test]
fn search_agrees_with_brute_force_on_transactions() {
    let initial = "1".into();
    compare_with_brute_force(MultiRegister { initial }, MultiRegister::check);
}

#[test]
fn counterexample_for_a_mutex_has_no_order_on_its_own() {
    compare_with_brute_force(Mutex, |model, history| {
        let verdict = model.check(history);
        let is_listed = |id: &usize| verdict.calls.contains(&history.calls[*id].sent_position);
        let listed = Vec::from_iter((0..history.len()).filter(is_listed));
        let part = HistoryPartition::new(model, history, &listed, |_| true);
        let result = BeamSearch::new(model, &part).unwrap().run(BUDGET);
        assert_eq!(
            result == HistoryPartitionSearchResult::Linearizable,
            listed.is_empty()
        );
        verdict
    });
}

#[test]
fn beam_search_can_order_a_timed_out_write_after_a_later_write() {
    // The only valid order is: write 1, write 2, the timed-out write 1, the compare-and-set, the read.
    let mut history = History::new();
    let first = history.invoke("a", RegisterCall::write("", "1"));
    history.answer(first, RegisterResponse::Done);
    let _timed_out = history.invoke("a", RegisterCall::write("", "1"));
    let second = history.invoke("b", RegisterCall::write("", "2"));
    let (key, from, to) = (Text::default(), "1".into(), "3".into());
    let act = RegisterOperation::Cas { from, to };
    let cas = history.invoke("c", RegisterCall { key, act });
    history.answer(cas, RegisterResponse::Done);
    history.answer(second, RegisterResponse::Done);
    let read = history.invoke("c", RegisterCall::read(""));
    history.answer(read, RegisterResponse::Value("3".into()));
    assert!(beam_search_accepts(&Register::default(), &history));
}
