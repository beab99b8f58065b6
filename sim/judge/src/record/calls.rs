//! Pairs the requests of a history with their responses. Events that members recorded are not read.

use crate::record::words;
use crate::record::{History, HistoryEventKind, Op, Outcome};
use crate::support::dense_map::DenseMap;
use std::collections::BTreeMap;
use std::fmt;

/// Event index that stands for "after the end of the history".
pub(crate) const NEVER: usize = usize::MAX;

/// A call as its client observed it. `Display` gives `call 41 (alice put k on n2 at 6.120 s)`.
#[derive(Clone, Copy, Debug)]
pub struct Call<'h> {
    pub number: u64,
    pub client: &'h str,
    pub member: u64,
    /// Call number of the login whose token this call presents.
    pub token: Option<u64>,
    pub op: &'h Op,
    /// Index of the call's invoke event.
    pub sent: usize,
    pub sent_us: u64,
    /// Index of the call's return event, or `usize::MAX`.
    pub ended: usize,
    /// Time of the response, or `u64::MAX`.
    pub ended_us: u64,
    /// The outcome, or `None` if the call never returned.
    pub outcome: Option<&'h Outcome>,
}

/// Returns the calls of a well-formed history, by call number.
pub fn read(history: &History) -> BTreeMap<u64, Call<'_>> {
    in_order(history).map(|call| (call.number, call)).collect()
}

/// Returns one call for each request, in the order in which they were sent. If several requests have the same number,
/// the response belongs to the last of them.
pub fn in_order(history: &History) -> impl Iterator<Item = Call<'_>> {
    let mut calls = Vec::new();
    let mut positions = DenseMap::default();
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
                positions.insert(*call, calls.len());
                calls.push(observed);
            }
            HistoryEventKind::Return { call, outcome } => {
                if let Some(call) = positions.get(call).map(|at| &mut calls[*at]) {
                    (call.ended, call.ended_us, call.outcome) = (index, event.at_us, Some(outcome));
                }
            }
            _ => {}
        }
    }
    calls.into_iter()
}

impl Call<'_> {
    /// Whether the call belongs to the plan's set-up.
    pub fn is_setup(&self) -> bool {
        planned_name(self.client) == "setup"
    }

    /// Whether this is a Watch or Observe call whose stream was opened.
    pub fn has_opened_stream(&self) -> bool {
        matches!(self.op, Op::Watch(_) | Op::Observe { .. })
            && matches!(self.outcome, Some(Outcome::Ok(_)))
    }

    /// Whether this is a Watch or Observe stream that was still open when its client stopped listening.
    pub fn has_left_stream(&self) -> bool {
        let Some(Outcome::Ok(reply)) = self.outcome else {
            return false;
        };
        match self.op {
            Op::Observe { for_ms, .. } => {
                reply.stream_error.is_none()
                    && self.ended_us.saturating_sub(self.sent_us) / 1_000 >= *for_ms
            }
            _ => reply.watched.as_ref().is_some_and(|it| it.left),
        }
    }

    /// Describes the request, such as `alice put k on n2 at 6.120 s`.
    pub(crate) fn request(&self) -> String {
        let (op, at) = (words::describe_op(self.op), words::seconds(self.sent_us));
        format!("{} {op} on n{} at {at}", self.client, self.member)
    }

    /// Describes the end of the call, such as `, acknowledged at 5.310 s`.
    pub(crate) fn ending(&self) -> String {
        let word = match self.outcome {
            Some(Outcome::Ok(_)) => "acknowledged",
            Some(Outcome::Refused { .. }) => "refused",
            Some(Outcome::Unknown { .. }) => "outcome unknown",
            None => return ", never answered".to_owned(),
        };
        format!(", {word} at {}", words::seconds(self.ended_us))
    }
}

impl fmt::Display for Call<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "call {} ({})", self.number, self.request())
    }
}

/// Whether `client` is one that a plan defines. That is not so for the simulator's own clients, which set up the cluster
/// and check its liveness, nor for a member that makes requests on behalf of a lock call.
pub fn is_plan_client(client: &str) -> bool {
    planned_name(client) != "setup" && !client.starts_with("liveness") && !client.contains(" by n")
}

/// Returns the name of a client without the number that tells its concurrent calls apart, as in `alice#2`.
pub fn planned_name(client: &str) -> &str {
    client.split_once('#').map_or(client, |(name, _)| name)
}

/// Messages with which a client records an answer that a history cannot express.
pub mod notes {
    pub const V2_DELETION: &str = "the watch reports a deletion";
    pub const V2_NO_VALUE: &str = "the response contains no value";
    /// The JSON gateway begins its response to Observe only when the election has a leader.
    pub const NO_LEADER_OBSERVED: &str = "the JSON gateway reported no leader in time";
    /// An error ends a stream, and so answers all renewals that wait on it. It is recorded with the first of them.
    pub const EARLIER_RENEWAL_FAILED: &str =
        "the keep-alive stream ended before this lease renewal got a response";
}
