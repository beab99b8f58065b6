//! The least that a request can say, in drawn plans: in some seeds a client asks for the newest revision by its number, reads exactly
//! where history was cut off, compares a key that is not there with nothing, asks for a range that ends before it begins, or for what
//! everybody may know of himself. Off by one, each gets another answer.

use crate::chance::Rng;
use crate::fuzz::cast::login_as;
use crate::plan::{Client, MemberName, Members, Span, Step, When};
use gatehouse_judge::record::{Compare, Op, Operand};

/// Share of the seeds with such a client.
const SEEDS: f64 = 0.3;

/// Behind all keys of a plan.
const LAST: &str = "z";

/// How long a watch listens, milliseconds: what it must tell is there when it begins.
const WATCH_MS: u64 = 40;

/// Adds the client, or leaves everything as it is. It comes last, so that the others stay who they are.
pub(in crate::fuzz) fn add(setup: &[Step], clients: &mut Vec<Client>, rng: &mut Rng) {
    if !rng.chance(SEEDS) {
        return;
    }
    let writes = setup
        .iter()
        .filter(|step| matches!(step.op, Op::Put { .. }));
    // An empty store has revision 1.
    let newest = 1 + i64::try_from(writes.count()).expect("a set-up is short");
    let (user, pause, ops) = match rng.between(1, 5) {
        1 => ("root", 0, watches(newest)),
        2 => ("root", 300, around_a_compaction(newest, rng)),
        3 => ("root", 300, comparisons(rng)),
        4 => ("dave", 300, backwards()),
        _ => ("alice", 600, of_oneself("alice")),
    };
    let mut steps = vec![Step::plain(login_as(user))];
    steps.extend(ops.into_iter().map(|op| Step {
        op,
        when: When {
            after_ms: (pause > 0).then_some(Span {
                low: 0,
                high: pause,
            }),
            ..When::default()
        },
    }));
    clients.push(Client {
        name: "surveyor".to_owned(),
        member: Members::Named(MemberName::Any),
        retry: false,
        copies: None,
        certificate: None,
        steps,
    });
}

/// One of them begins at the revision that is the newest just then.
fn watches(newest: i64) -> Vec<Op> {
    let watch = |start_revision| Op::Watch {
        key: "a".into(),
        range_end: LAST.into(),
        start_revision,
        for_ms: WATCH_MS,
    };
    (newest..newest + 12).map(watch).collect()
}

/// What was replaced right behind the compacted revision can still be read there.
fn around_a_compaction(newest: i64, rng: &mut Rng) -> Vec<Op> {
    let mut ops = Vec::new();
    let mut revision = newest;
    for _ in 0..4 {
        revision += i64::try_from(rng.between(1, 4)).expect("small");
        ops.push(Op::Compact { revision });
        ops.extend((-1..=1).map(|beside| get("a", LAST, revision + beside)));
    }
    ops
}

fn comparisons(rng: &mut Rng) -> Vec<Op> {
    let one = |nothing: Operand| Op::Txn {
        compare: vec![Compare {
            key: "nobody".into(),
            equals: nothing,
        }],
        success: vec![get("a", "", 0)],
        failure: vec![get("b", "", 0)],
    };
    let nothing = [
        Operand::Value("".into()),
        Operand::Version(0),
        Operand::ModRevision(0),
    ];
    (0..rng.between(3, 6))
        .map(|_| one(rng.pick(&nothing).expect("not empty").clone()))
        .collect()
}

/// Whoever asks may not read all of what the ends seem to hold between them.
fn backwards() -> Vec<Op> {
    let ranges = [("c", "a"), ("a", "a"), ("d", "b"), ("b", "a")];
    ranges.map(|(key, end)| get(key, end, 0)).into()
}

fn of_oneself(user: &str) -> Vec<Op> {
    vec![Op::UserGet { user: user.into() }; 5]
}

fn get(key: &str, range_end: &str, revision: i64) -> Op {
    Op::Get {
        key: key.into(),
        range_end: range_end.into(),
        serializable: false,
        limit: 0,
        revision,
        count_only: false,
        in_parts: false,
    }
}
