//! In which way a run fails, which is what its plan must keep while it gets smaller. Another failure of the same property may be
//! shown by fewer calls, and is another bug as often as not.

use crate::run::Run;
use gatehouse_judge::record::{Outcome, What};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::words;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Way {
    kind: VerdictKind,
    property: Option<String>,
    blamed: Blamed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Blamed {
    /// A call of this kind, and the text with which it was refused, if it was.
    Call(&'static str, Option<String>),
    /// None: the beginning of the sentence, without its numbers.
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

/// What became of a call.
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

/// What a sentence says before it goes into details.
fn beginning(sentence: &str) -> String {
    let words = sentence.split([':', ';']).next().unwrap_or_default();
    words.chars().filter(|c| !c.is_ascii_digit()).collect()
}
