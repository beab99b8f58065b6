//! Example of a custom model: a lock service in which one client at a time holds each lock. Two clients acquire the
//! same lock, and the checker reports the responses that conflict.

use gatehouse_judge::linearizability::{History, Model, check};
use gatehouse_judge::verdict::Verdict;

/// A service with any number of locks.
struct Locks;

#[derive(PartialEq)]
enum Call {
    Lock { name: &'static str, client: u32 },
    Unlock { name: &'static str, client: u32 },
}

impl Model for Locks {
    type Call = Call;
    /// Whether the call succeeded.
    type Answer = bool;
    /// The client that holds the lock, if any.
    type State = Option<u32>;

    fn begin(&self) -> Option<u32> {
        None
    }

    fn step(&self, holder: &Option<u32>, call: &Call, done: Option<&bool>) -> Option<Option<u32>> {
        let (can, after) = match call {
            Call::Lock { client, .. } => (holder.is_none(), Some(*client)),
            Call::Unlock { client, .. } => (*holder == Some(*client), None),
        };
        let is_right = done.is_none_or(|done| *done == can);
        is_right.then_some(if can { after } else { *holder })
    }

    fn part<'c>(&self, call: &'c Call) -> &'c str {
        match call {
            Call::Lock { name, .. } | Call::Unlock { name, .. } => name,
        }
    }

    fn tell(&self, call: &Call, done: Option<&bool>) -> String {
        let what = match call {
            Call::Lock { .. } => "lock",
            Call::Unlock { .. } => "unlock",
        };
        let end = done.map_or(
            "never answered",
            |done| if *done { "done" } else { "refused" },
        );
        format!("{what}, {end}")
    }

    fn tell_state(&self, holder: &Option<u32>) -> String {
        holder.map_or("a free lock".to_owned(), |client| {
            format!("a lock of client {client}")
        })
    }
}

/// Checks a history in which client 2 acquires the lock before client 1 releases it.
fn two_holders() -> Verdict {
    let mut history = History::<Locks>::new();
    let name = "door";
    for (client, call) in [
        ("client 1", Call::Lock { name, client: 1 }),
        ("client 2", Call::Lock { name, client: 2 }),
        ("client 1", Call::Unlock { name, client: 1 }),
    ] {
        let call = history.invoke(client, call);
        history.answer(call, true);
    }
    check(&Locks, &history)
}

#[expect(clippy::print_stdout, reason = "an example shows what comes out")]
fn main() {
    let verdict = two_holders();
    println!("{}", verdict.sentence);
    for line in &verdict.explanation {
        println!("  {line}");
    }
}

#[test]
fn both_clients_are_named() {
    let verdict = two_holders();
    assert_eq!(verdict.calls, [1, 3]);
    assert!(
        verdict
            .sentence
            .contains("client 2: lock, done (events 3 to 4) has no place in the order"),
        "{}",
        verdict.sentence
    );
}
