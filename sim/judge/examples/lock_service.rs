//! Example of a custom model: a lock service in which one client at a time holds each lock. Two clients acquire the
//! same lock, and the checker reports the responses that conflict.

use gatehouse_judge::linearizability::{History, Model, check};
use gatehouse_judge::verdict::Verdict;

/// A service with any number of locks.
struct LockService;

#[derive(PartialEq)]
enum LockCall {
    Lock { name: &'static str, client: u32 },
    Unlock { name: &'static str, client: u32 },
}

impl Model for LockService {
    type Call = LockCall;
    /// Whether the call succeeded.
    type Answer = bool;
    /// The client that holds the lock, if any.
    type State = Option<u32>;

    fn begin(&self) -> Option<u32> {
        None
    }

    fn step(
        &self,
        holder: &Option<u32>,
        call: &LockCall,
        done: Option<&bool>,
    ) -> Option<Option<u32>> {
        let (is_allowed, after) = match call {
            LockCall::Lock { client, .. } => (holder.is_none(), Some(*client)),
            LockCall::Unlock { client, .. } => (*holder == Some(*client), None),
        };
        let is_consistent = done.is_none_or(|done| *done == is_allowed);
        is_consistent.then_some(if is_allowed { after } else { *holder })
    }

    fn part<'c>(&self, call: &'c LockCall) -> &'c str {
        match call {
            LockCall::Lock { name, .. } | LockCall::Unlock { name, .. } => name,
        }
    }

    fn tell(&self, call: &LockCall, done: Option<&bool>) -> String {
        let what = match call {
            LockCall::Lock { .. } => "lock",
            LockCall::Unlock { .. } => "unlock",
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
    let mut history = History::<LockService>::new();
    let name = "door";
    for (client, call) in [
        ("client 1", LockCall::Lock { name, client: 1 }),
        ("client 2", LockCall::Lock { name, client: 2 }),
        ("client 1", LockCall::Unlock { name, client: 1 }),
    ] {
        let call = history.invoke(client, call);
        history.answer(call, true);
    }
    check(&LockService, &history)
}

#[expect(clippy::print_stdout, reason = "the example prints its result")]
fn main() {
    let verdict = two_holders();
    println!("{}", verdict.sentence);
    for line in &verdict.explanation {
        println!("  {line}");
    }
}

#[test]
fn violation_names_the_calls_of_both_clients_that_hold_the_lock() {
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
