//! The signature of a failure: the features by which `shrink` and `why` recognise it in another run. Comparing only the
//! violated property is not enough, because another run may violate the same property through a different bug.

use crate::run::FinishedRun;
use gatehouse_clients::findings::Severity;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::Outcome;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::{calls, words};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FailureSignature {
    kind: VerdictKind,
    property: Option<String>,
    subject: Subject,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Subject {
    /// A finding on etcd, with its signature.
    Finding(String, Severity),
    /// The operation of the call that reveals the failure, and its error. A verdict about the log or the state of a member
    /// holds whatever the call returned, so it has no error.
    Call(&'static str, Option<String>),
    /// The kind of a sequence's step.
    Step(String),
    /// The state of members. The fields say whether the finding names keys, log entries and a revision.
    State(bool, bool, bool),
    /// The run as a whole, as in a panic. Only the start of the message, without its digits, tells such failures apart.
    Run(String),
}

impl FailureSignature {
    pub(crate) fn of(run: &FinishedRun) -> FailureSignature {
        let (verdict, subjects) = (&run.verdict, run.finding().subjects.unwrap_or_default());
        let subject = match run.notes.failures.first() {
            Some(failure) if verdict.kind == VerdictKind::Violation => {
                Subject::Finding(failure.signature.clone(), failure.severity)
            }
            _ if let Some(call) = call_subject(run) => call,
            _ if let Some(step) = subjects.step => Subject::Step(step.source),
            _ if !subjects.members.is_empty() => Subject::State(
                !subjects.keys.is_empty(),
                !subjects.indexes.is_empty(),
                subjects.revision.is_some(),
            ),
            _ => {
                let start = verdict.sentence.split([':', ';']).next();
                Subject::Run(start.unwrap_or_default().replace(char::is_numeric, ""))
            }
        };
        FailureSignature {
            kind: verdict.kind,
            property: verdict.property.clone(),
            subject,
        }
    }
}

fn call_subject(run: &FinishedRun) -> Option<Subject> {
    let number = run.verdict.calls.first()?;
    let call = calls::read(&run.history).remove(number)?;
    let error = match (call.outcome, run.finding().property()) {
        (_, Some(Property::P8 | Property::P9 | Property::P10)) => None,
        (Some(Outcome::Refused { message, .. }), _) => Some(message.to_string()),
        _ => None,
    };
    Some(Subject::Call(words::op_name(call.op), error))
}
