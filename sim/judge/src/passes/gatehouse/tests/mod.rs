//! Tests of the checker. They use hand-written histories for each property, generated correct histories, and generated
//! histories that were mutated to be incorrect.

mod answers;
mod audit_logs;
mod client_only;
mod decisions;
mod defects;
mod generated;
mod leases;
mod logins;
mod mutations;
mod passwords;
mod properties;
mod range_streams;
mod reads;
mod retention;
mod script;
mod serializable_reads;
mod snapshots;
mod stalls;
mod startup;
mod tokens;
mod watches;

use crate::judgement::verdict_of;
use crate::record::History;
use crate::verdict::{Verdict, VerdictKind};

#[track_caller]
fn assert_passes(history: &History) {
    assert_eq!(verdict_of(history), Verdict::ok());
}

/// Asserts that the checker finds a violation of `property` in `history`. The verdict must list exactly the call
/// numbers `calls`, and its message must contain every string in `words`.
#[track_caller]
fn assert_violates(history: &History, property: &str, calls: &[u64], words: &[&str]) {
    let verdict = verdict_of(history);
    assert_eq!(verdict.kind, VerdictKind::Violation, "{verdict:?}");
    assert_eq!(verdict.property.as_deref(), Some(property), "{verdict:?}");
    assert_eq!(verdict.calls, calls, "{verdict:?}");
    for word in words {
        assert!(
            verdict.sentence.contains(word),
            "`{word}` is not in: {}",
            verdict.sentence
        );
    }
    assert_eq!(
        verdict_of(history),
        verdict,
        "the verdict must be deterministic"
    );
}

/// Asserts that the verdict is `Undecided` and that its message contains `words`.
#[track_caller]
fn assert_undecided(history: &History, words: &str) {
    let verdict = verdict_of(history);
    assert_eq!(verdict.kind, VerdictKind::Undecided, "{verdict:?}");
    assert!(verdict.sentence.contains(words), "{verdict:?}");
}
