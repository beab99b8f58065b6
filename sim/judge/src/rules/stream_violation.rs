//! A mistake of a watch or an observer that was rightly opened.

use crate::facts::gatehouse::ClientCall;
use crate::facts::gatehouse::describe::{self, ViolationKind};
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::reason::AuthChanges;
use crate::model::Refusal;
use crate::property::Property;
use crate::report::findings::{CheckFindings, PropertyViolation};
use crate::subjects::Subjects;

pub(crate) struct StreamViolation {
    pub(crate) property: Property,
    pub(crate) kind: ViolationKind,
    /// The words that follow the name of the call.
    pub(crate) sentence: String,
    /// The revision of the event that is wrong or missing.
    pub(crate) revision: Option<i64>,
    /// The description of that event, if it was delivered.
    pub(crate) delivered: Option<String>,
    /// The log index at which the stream lost its access, and the error that the model has for it there.
    pub(crate) loss: Option<(u64, Refusal)>,
}

impl StreamViolation {
    pub(crate) fn new(property: Property, kind: ViolationKind, sentence: String) -> Self {
        StreamViolation {
            property,
            kind,
            sentence,
            revision: None,
            delivered: None,
            loss: None,
        }
    }

    pub(crate) fn after_loss(kind: ViolationKind, sentence: String, loss: (u64, Refusal)) -> Self {
        StreamViolation {
            loss: Some(loss),
            ..StreamViolation::new(Property::P13, kind, sentence)
        }
    }

    pub(crate) fn with_event(self, revision: i64, description: String) -> Self {
        StreamViolation {
            revision: Some(revision),
            delivered: Some(description),
            ..self
        }
    }

    pub(crate) fn report(
        self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
        findings: &mut CheckFindings,
    ) {
        let mut subjects = Subjects::from(vec![call.number]);
        let event = self.revision.zip(self.delivered);
        subjects.revision = self.revision;
        subjects.delivery =
            event.map(|(revision, event)| pass.evidence.delivery(call, revision, event));
        let mut sentence = format!("{call} {}", self.sentence);
        if let Some((index, refusal)) = self.loss {
            let mut explanation = AuthChanges::until(pass, index).why_refused(call, refusal);
            if let Some(delivery) = &subjects.delivery {
                explanation = explanation.with_use(pass, delivery.at_us, delivery.at_us);
            }
            sentence += &format!(", but {}", explanation.add_to(&mut subjects));
        }
        let violation = PropertyViolation::new(call.ended, self.property, sentence, subjects);
        findings.record(violation.with_headline(describe::headline(
            pass.evidence.run,
            call,
            self.kind,
        )));
    }
}
