//! The extent of a call, for diagrams.

use super::explain::describe_call;
use super::history::{CallOutcome, History, RecordedCall};
use super::model::Model;
use std::time::Duration;

/// A call and its extent in a history.
#[derive(Clone, Debug)]

pub struct CallSpan {
    /// The client, the request and the response, as a verdict lists them.
    pub description: String,
    /// Line of the request, or its event number if events share lines.
    pub sent: u64,
    /// Line or event number of the response, if there is one.
    pub returned: Option<u64>,
    /// Time of the request since the first event, if the model reads times.
    pub start: Option<Duration>,
    /// Time of the response since the first event.
    pub end: Option<Duration>,
    /// Whether a violation of the model `auth` names this call as the wrong one.
    pub is_wrong: bool,
}

impl CallSpan {
    #[doc(hidden)]
    pub fn of<M: Model>(model: &M, history: &History<M>, call: &RecordedCall<M>) -> Self {
        CallSpan {
            description: describe_call(model, history, call),
            sent: call.sent_position,
            returned: match call.end {
                CallOutcome::Answered { position, .. } => Some(position),
                CallOutcome::Unknown | CallOutcome::Withdrawn => None,
            },
            start: None,
            end: None,
            is_wrong: false,
        }
    }
}
