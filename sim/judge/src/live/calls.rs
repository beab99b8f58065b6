//! The calls of a history, each with its request, its outcome and the interval between them.

use crate::model::Refusal;
use crate::record::{History, HistoryEventKind, Op, Outcome, Reply};
use crate::words;
use std::collections::BTreeMap;
use std::fmt;

/// Event index that stands for "after the end of the history".
pub(super) const NEVER: usize = usize::MAX;

/// etcd's error for a peer URL that is added twice within one second, because it derives the ID from the URL and the time.
const MEMBER_ID_EXISTS: &str = "etcdserver: member ID already exist";

/// An interval between two events of a history. `from` and `to` are positions in the history's list of events, not raft
/// log indices. The interval excludes both of these events.
#[derive(Clone, Copy, Debug)]
pub(super) struct HistoryEventInterval {
    pub(super) from: usize,
    pub(super) to: usize,
}

/// A call as its client observed it. `Display` gives `call 41 (alice put k on n2 at 6.120 s)`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call<'h> {
    pub(super) number: u64,
    client: &'h str,
    pub(super) member: u64,
    /// Call number of the login whose token this call presents.
    pub(super) token: Option<u64>,
    pub(super) op: &'h Op,
    /// Index of the call's invoke event.
    pub(super) sent: usize,
    pub(super) sent_us: u64,
    /// Index of the call's return event, or [`NEVER`].
    pub(super) ended: usize,
    pub(super) ended_us: u64,
    pub(super) outcome: Option<&'h Outcome>,
}

/// Returns the calls of a well-formed history, by call number.
pub(super) fn read(history: &History) -> BTreeMap<u64, Call<'_>> {
    let mut calls = BTreeMap::new();
    for (index, event) in history.events.iter().enumerate() {
        match &event.what {
            HistoryEventKind::Invoke {
                call,
                client,
                member,
                token,
                op,
            } => {
                let observed = Call {
                    number: *call,
                    client,
                    member: *member,
                    token: *token,
                    op,
                    sent: index,
                    sent_us: event.at_us,
                    ended: NEVER,
                    ended_us: u64::MAX,
                    outcome: None,
                };
                calls.insert(*call, observed);
            }
            HistoryEventKind::Return { call, outcome } => {
                if let Some(call) = calls.get_mut(call) {
                    (call.ended, call.ended_us, call.outcome) = (index, event.at_us, Some(outcome));
                }
            }
            _ => {}
        }
    }
    calls
}

impl<'h> Call<'h> {
    /// Returns the response, if the call succeeded.
    pub(super) fn reply(&self) -> Option<&'h Reply> {
        match self.outcome? {
            Outcome::Ok(reply) => Some(reply),
            _ => None,
        }
    }

    /// Returns whether the call was rejected with an error that rules out any effect.
    pub(super) fn is_refused(&self) -> bool {
        matches!(self.outcome, Some(Outcome::Refused { .. }))
    }

    /// Returns the error that the call got, or `None` if it got no error that the checker's model knows.
    ///
    /// An error with the gRPC code `Unknown` is recorded as an unknown outcome. Its message is still used here, because
    /// etcd sends all errors of its Lock, Election and Maintenance services with that code.
    pub(super) fn error(&self) -> Option<Refusal> {
        match self.outcome? {
            Outcome::Refused { message, .. } if message == MEMBER_ID_EXISTS => {
                Some(Refusal::MemberKnown)
            }
            Outcome::Refused { message, .. } => Refusal::from_message(message),
            Outcome::Unknown { code, message } if code == "Unknown" => {
                Refusal::from_message(message)
            }
            _ => None,
        }
    }

    /// Returns the interval of the history in which the call was authorised or denied, and in which it took effect. If
    /// the outcome is unknown, the interval never ends, because the call can take effect after its client has given up.
    pub(super) fn interval(&self) -> HistoryEventInterval {
        let is_definite = self.reply().is_some() || self.is_refused() || self.error().is_some();
        HistoryEventInterval {
            from: self.sent,
            to: if is_definite { self.ended } else { NEVER },
        }
    }

    /// Names the kind of the call and the member that received it, such as `put on n2`.
    pub(super) fn kind_and_member(&self) -> String {
        let kind = words::op_name(self.op).trim_end_matches("-with");
        format!("{kind} on n{}", self.member)
    }

    /// Describes the call with its response, such as ``call 41 (…) returned `permission denied` ``.
    pub(super) fn with_response(&self) -> String {
        match (self.reply(), self.error()) {
            (Some(_), _) => format!("{self} succeeded"),
            (_, Some(error)) => format!("{self} returned `{}`", error.text()),
            _ => format!("{self} has an unknown outcome"),
        }
    }
}

impl fmt::Display for Call<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (op, at) = (words::describe_op(self.op), words::seconds(self.sent_us));
        write!(
            f,
            "call {} ({} {op} on n{} at {at})",
            self.number, self.client, self.member
        )
    }
}
