//! The signature of a failure: the features that must stay the same while a plan is minimised. Comparing only the
//! violated property is not enough, because a smaller plan may violate the same property through a different bug.

use crate::run::FinishedRun;
use gatehouse_clients::findings::Severity;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{HistoryEventKind, Outcome};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::words;

/// The features by which the minimiser recognises a failure: the kind of verdict, the violated property, and the call
/// or message that the verdict concerns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FailureSignature {
    kind: VerdictKind,
    property: Option<String>,
    subject: FailingCallOrVerdictText,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum FailingCallOrVerdictText {
    /// The failure concerns a call, namely the first call that the verdict names. The fields are the name of the call's
    /// operation and, if the call was rejected, its error message. A verdict about the log or the state of a member holds
    /// whatever the call returned, so it has no message.
    Call(&'static str, Option<String>),
    /// The failure concerns no particular call. It is identified by the start of the verdict's message, with all digits
    /// removed.
    Message(String),
    /// The failure is a finding on etcd, with this signature and severity.
    Finding(String, Severity),
}

impl FailureSignature {
    pub(super) fn of(run: &FinishedRun) -> FailureSignature {
        let verdict = &run.verdict;
        let subject = match run.notes.failures.first() {
            Some(failure) if verdict.kind == VerdictKind::Violation => Some(
                FailingCallOrVerdictText::Finding(failure.signature.clone(), failure.severity),
            ),
            _ => verdict
                .calls
                .first()
                .and_then(|call| call_subject(run, *call)),
        };
        FailureSignature {
            kind: verdict.kind,
            property: verdict.property.clone(),
            subject: subject.unwrap_or_else(|| {
                FailingCallOrVerdictText::Message(message_prefix(&verdict.sentence))
            }),
        }
    }
}

/// Returns the operation name and error message of the call with this number, or `None` if the history has no such
/// call.
fn call_subject(run: &FinishedRun, number: u64) -> Option<FailingCallOrVerdictText> {
    let (mut kind, mut error) = (None, None);
    for event in &run.history.events {
        match &event.what {
            HistoryEventKind::Invoke { call, op, .. } if *call == number => {
                kind = Some(words::op_name(op))
            }
            HistoryEventKind::Return {
                call,
                outcome: Outcome::Refused { message, .. },
            } if *call == number => error = Some(message.to_string()),
            _ => {}
        }
    }
    let property = run.verdict.property.as_deref().and_then(Property::from_id);
    let is_about_response = !matches!(property, Some(Property::P8 | Property::P9 | Property::P10));
    let error = error.filter(|_| is_about_response);
    Some(FailingCallOrVerdictText::Call(kind?, error))
}

/// Returns the text before the first colon or semicolon of `sentence`, with all digits removed.
fn message_prefix(sentence: &str) -> String {
    let words = sentence.split([':', ';']).next().unwrap_or_default();
    words.chars().filter(|c| !c.is_ascii_digit()).collect()
}
