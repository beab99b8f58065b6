//! The signature of a failure, which a plan must preserve while it is minimised. Comparing only the property is not
//! enough: a shorter failure of the same property is often a different bug.

use crate::run::Run;
use gatehouse_judge::record::{Outcome, What};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::words;

/// Identifies a failure by its verdict kind, its property and the call or message that the verdict is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Way {
    kind: VerdictKind,
    property: Option<String>,
    blamed: Blamed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Blamed {
    /// The operation name of the first call in the verdict, and the call's error message if it was rejected.
    Call(&'static str, Option<String>),
    /// The start of the verdict's message, without digits. Used when the verdict names no call.
    Nobody(String),
}

impl Way {
    pub(super) fn of(run: &Run) -> Way {
        let verdict = &run.verdict;
        let blamed = verdict.calls.first().and_then(|call| blamed(run, *call));
        Way {
            kind: verdict.kind,
            property: verdict.property.clone(),
            blamed: blamed.unwrap_or_else(|| Blamed::Nobody(beginning(&verdict.sentence))),
        }
    }
}

/// Returns the operation name and error message of the call with this number, or `None` if the history has no such
/// call.
fn blamed(run: &Run, number: u64) -> Option<Blamed> {
    let (mut kind, mut refusal) = (None, None);
    for event in &run.history.events {
        match &event.what {
            What::Invoke { call, op, .. } if *call == number => kind = Some(words::op_name(op)),
            What::Return {
                call,
                outcome: Outcome::Refused { message, .. },
            } if *call == number => refusal = Some(message.to_string()),
            _ => {}
        }
    }
    Some(Blamed::Call(kind?, refusal))
}

/// Returns the text before the first colon or semicolon of `sentence`, with all digits removed.
fn beginning(sentence: &str) -> String {
    let words = sentence.split([':', ';']).next().unwrap_or_default();
    words.chars().filter(|c| !c.is_ascii_digit()).collect()
}
