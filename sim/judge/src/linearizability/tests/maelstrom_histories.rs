//! Tests with generated histories in the shape of Maelstrom's `lin-kv` workload: half of the clients read, the others
//! write or compare-and-set, and there are only five values.

use super::super::beam::BeamSearch;
use super::super::history::CallOutcome;
use super::super::partition::{HistoryPartition, group_by_part};
use super::super::search::{HistoryPartitionSearch, HistoryPartitionSearchResult};
use super::super::{BUDGET, Budget, History, PendingCallHandle, check, check_within};
use crate::objects::{Register, RegisterCall, RegisterOperation, RegisterResponse};
use crate::support::random::{Rng, thorough};
use crate::text::Text;
use crate::verdict::VerdictKind;

const VALUES: [&str; 5] = ["0", "1", "2", "3", "4"];

/// Parameters of a generated history of one register.
#[derive(Clone, Copy, Debug)]
struct Workload {
    calls: usize,
    clients: u64,
    /// Number of calls, from the start of the history, that are made during a network partition.
    partitioned_calls: usize,
    /// Percentage of the calls that time out during the network partition.
    timeouts: u64,
    /// Average delay before the next timed-out call takes effect, in simulation steps. Each step advances one client.
    delay: u64,
    /// Factor by which the clients that write are slower than those that read.
    write_slowdown: u64,
}

/// A run on five nodes in which a network partition makes most of the first calls time out.
const PARTITIONED: Workload = Workload {
    calls: 2_000,
    clients: 10,
    partitioned_calls: 500,
    timeouts: 90,
    delay: 40,
    write_slowdown: 2,
};

/// Progress of a simulated client's current call.
enum ClientPhase {
    Idle,
    Sent(PendingCallHandle, RegisterOperation),
    Executed(PendingCallHandle, RegisterResponse),
}

/// Generates a linearizable history of `keys` registers, which are tested one after the other.
fn generate(workload: Workload, keys: u64, seed: u64) -> History<Register> {
    let mut history = History::new();
    for key in 0..keys {
        record_register(
            workload,
            &key.to_string().into(),
            Rng(seed + key),
            &mut history,
        );
    }
    history
}

/// Simulates clients of the correct register `key`, and adds their calls to `history`. A call that times out takes
/// effect later. As in Maelstrom, a compare-and-set that finds an unexpected value is recorded as failed.
fn record_register(workload: Workload, key: &Text, mut rng: Rng, history: &mut History<Register>) {
    let start = history.len();
    let mut clients = Vec::from_iter((0..workload.clients).map(|_| ClientPhase::Idle));
    let (mut held, mut delayed) = (Text::from("nil"), Vec::new());
    while history.len() < start + workload.calls {
        if !delayed.is_empty() && rng.below(workload.delay) == 0 {
            let index = usize::try_from(rng.below(delayed.len() as u64)).unwrap();
            execute(&delayed.swap_remove(index), &mut held);
        }
        let client = usize::try_from(rng.below(workload.clients)).unwrap();
        if client % 2 == 1 && rng.below(workload.write_slowdown) != 0 {
            continue;
        }
        let is_partitioned = history.len() < start + workload.partitioned_calls;
        clients[client] = match std::mem::replace(&mut clients[client], ClientPhase::Idle) {
            ClientPhase::Idle => {
                let (key, act) = (key.clone(), operation(client, &mut rng));
                let pending = history.invoke(
                    "client",
                    RegisterCall {
                        key,
                        act: act.clone(),
                    },
                );
                ClientPhase::Sent(pending, act)
            }
            ClientPhase::Sent(_, act) if is_partitioned && rng.chance(workload.timeouts) => {
                delayed.extend((act != RegisterOperation::Read).then_some(act));
                ClientPhase::Idle
            }
            ClientPhase::Sent(pending, act) => {
                ClientPhase::Executed(pending, execute(&act, &mut held))
            }
            ClientPhase::Executed(pending, answer) => {
                match answer {
                    RegisterResponse::Other => history.withdraw(pending),
                    answer => history.answer(pending, answer),
                }
                ClientPhase::Idle
            }
        };
    }
}

fn operation(client: usize, rng: &mut Rng) -> RegisterOperation {
    let [from, to] = [(); 2].map(|()| Text::from(rng.pick(&VALUES)));
    match (client % 2, rng.below(3)) {
        (0, _) => RegisterOperation::Read,
        (_, 0) => RegisterOperation::Write(to),
        _ => RegisterOperation::Cas { from, to },
    }
}

fn execute(act: &RegisterOperation, held: &mut Text) -> RegisterResponse {
    match act {
        RegisterOperation::Read => return RegisterResponse::Value(held.clone()),
        RegisterOperation::Cas { from, .. } if from != held => return RegisterResponse::Other,
        RegisterOperation::Write(to) | RegisterOperation::Cas { to, .. } => *held = to.clone(),
    }
    RegisterResponse::Done
}

/// Changes the value that one random read of `history` returned, which may or may not cause a violation.
fn corrupt_one_read(history: &mut History<Register>, rng: &mut Rng) {
    let mut values = Vec::from_iter(history.calls.iter_mut().filter_map(
        |call| match &mut call.end {
            CallOutcome::Answered {
                answer: RegisterResponse::Value(value),
                ..
            } => Some(value),
            _ => None,
        },
    ));
    if !values.is_empty() {
        let index = usize::try_from(rng.below(values.len() as u64)).unwrap();
        *values[index] = Text::from(rng.pick(&VALUES));
    }
}

#[test]
fn beam_search_agrees_with_depth_first_search_on_histories_with_a_corrupted_read() {
    let (model, mut violations) = (Register::default(), 0);
    let seeds = thorough(2_000, 200_000);
    for seed in 0..seeds {
        let mut rng = Rng(!seed);
        let workload = Workload {
            calls: 60,
            clients: rng.between(2, 10),
            timeouts: rng.between(0, 30),
            partitioned_calls: 60,
            delay: rng.between(1, 20),
            write_slowdown: rng.between(1, 3),
        };
        let mut history = generate(workload, 1, seed);
        corrupt_one_read(&mut history, &mut rng);
        let ids = group_by_part(&model, &history).concat();
        let part = HistoryPartition::new(&model, &history, &ids, |_| true);
        let expected = HistoryPartitionSearch::new(&model, &part, BUDGET).run();
        let result = BeamSearch::new(&model, &part).unwrap().run(BUDGET);
        assert_eq!(result, expected, "seed {seed}");
        violations += u64::from(result != HistoryPartitionSearchResult::Linearizable);
    }
    assert!(
        (seeds / 10..seeds * 9 / 10).contains(&violations),
        "{violations}"
    );
}

#[test]
fn valid_history_with_many_timed_out_writes_is_accepted_within_the_default_budget() {
    let history = generate(PARTITIONED, thorough(3, 30), 0);
    let verdict = check(&Register::default(), &history);
    assert_eq!(verdict.kind, VerdictKind::Ok, "{verdict}");
}

#[test]
fn verdict_names_the_unchecked_key_if_the_search_budget_runs_out() {
    let mut history = generate(PARTITIONED, 1, 0);
    let call = history.invoke("client", RegisterCall::write("easy", "1"));
    history.answer(call, RegisterResponse::Done);
    let budget = Budget {
        steps: 20_000,
        ..BUDGET
    };
    let verdict = check_within(&Register::default(), &history, budget);
    assert_eq!(
        verdict.to_string(),
        "undecided search: the search ran out of budget: 1737 calls to key 0 have too many possible orders"
    );
    let expected = [
        "152 of these calls have an unknown outcome and may have changed the state",
        "up to 10 of the calls with a response were in progress at once",
        "keys found to be linearizable: 1 of 2",
        "run the test again with fewer calls or fewer clients per key, or with a longer client timeout",
    ];
    assert_eq!(verdict.explanation, expected);
}
