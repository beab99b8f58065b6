//! Extracts the calls of a history as the clients saw them: send time, end time and response. Events that members
//! recorded are not read.

use crate::model::inconclusive_errors::is_inconclusive;
use crate::model::{Refusal, why_unexplained};
use crate::record::calls::{Call, NEVER, in_order};
use crate::record::operations::{is_read, leaf_ops};
use crate::record::words;
use crate::record::{History, HistoryEventKind, Op, Outcome, Reply, SimpleTokenSettings};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

/// Outcome of a call, classified by what it tells the linearization search.
#[derive(Clone, Copy, Debug)]
pub(super) enum CallOutcomeForLinearization<'h> {
    Done(&'h Reply),
    /// The call was rejected and had no effect. The model can check whether this error was the correct response.
    Refused(Refusal),
    /// The outcome is indeterminate: the call may or may not have taken effect.
    Unknown,
    /// The call was rejected as malformed, or the cluster could not serve it. It had no effect and reveals nothing
    /// about the state.
    NoEffect,
}

/// A call as its client observed it, with what the search assumes about it.
#[derive(Clone, Copy, Debug)]
pub(super) struct ObservedCall<'h> {
    pub(super) call: Call<'h>,
    /// Name of the user to whom the call's token was issued. It is empty if the call has no token.
    pub(super) user: &'h str,
    pub(super) result: CallOutcomeForLinearization<'h>,
    /// Whether the call's token may have expired or been evicted by the time that the call returned. This is estimated
    /// from the configured token lifetime and the limit on tokens per user.
    pub(super) token_may_have_expired: bool,
    /// Whether this call is a login whose token is later presented by some call in the history.
    pub(super) token_is_used: bool,
    /// Whether this call is a serializable read that has been added to the linearization search. By default the search
    /// leaves serializable reads out, and they are checked afterwards against the linearization that the search found.
    pub(super) is_read_in_search: bool,
    /// Whether the search assumes that the caller was authorised, and so checks neither its token nor its permissions.
    pub(super) is_assumed_authorised: bool,
    /// Highest key-value revision that the call can have created. It is `i64::MAX` if no limit is known.
    pub(super) revision_max: i64,
}

impl<'h> Deref for ObservedCall<'h> {
    type Target = Call<'h>;

    fn deref(&self) -> &Call<'h> {
        &self.call
    }
}

/// A call that the linearization search cannot check, together with a sentence that says why.
#[derive(Debug)]
pub(super) struct UnsupportedCall {
    pub(super) sentence: String,
    pub(super) call: u64,
}

/// Extracts the calls from `history`, in the order in which they were sent. Unlike [`crate::record::calls::read`], this
/// keeps every request of a call number: the check of a real cluster replaces one call with several writes.
///
/// # Errors
/// Returns an error for the first call that cannot be checked using only what the clients observed. These calls are:
/// - a call that was rejected with an error that the model does not know;
/// - a call that involves a lease, because clients do not see when a lease expires and its keys are deleted;
/// - a call that depends on past revisions, if automatic compaction is enabled;
/// - a watch, because its events come from many revisions;
/// - a call that reports the state of one member;
/// - a call that uses less common options, such as sorting;
/// - a call that is authenticated by a client certificate;
/// - a call that obtains a JWT, because a JWT carries its own expiry time.
pub(super) fn read(history: &History) -> Result<Vec<ObservedCall<'_>>, UnsupportedCall> {
    let mut calls: Vec<ObservedCall<'_>> = Vec::new();
    let mut requests = in_order(history).peekable();
    let mut indices = BTreeMap::new();
    let mut certified = BTreeSet::new();
    let mut users: BTreeMap<u64, &str> = BTreeMap::new();
    for (event, at) in history.events.iter().enumerate() {
        match &at.what {
            _ if let Some(call) = requests.next_if(|call| call.sent == event) => {
                let (number, client, op) = (call.number, call.client, call.op);
                if let Op::Login { user, .. } = op {
                    users.insert(number, user);
                }
                ensure_supported(number, client, op, history.header.retention.is_some())?;
                if call.token.is_none() && certified.contains(client) {
                    return Err(UnsupportedCall {
                        sentence: format!(
                            "call {number} is authenticated by a client certificate, which the search does not support"
                        ),
                        call: number,
                    });
                }
                indices.insert(number, calls.len());
                calls.push(ObservedCall {
                    call,
                    user: "",
                    result: CallOutcomeForLinearization::Unknown,
                    token_may_have_expired: false,
                    token_is_used: false,
                    is_read_in_search: false,
                    is_assumed_authorised: false,
                    revision_max: i64::MAX,
                });
            }
            HistoryEventKind::Certified { client, .. } => {
                certified.insert(client.as_str());
            }
            HistoryEventKind::Signed(signed) => {
                return Err(UnsupportedCall {
                    sentence: format!(
                        "call {} obtained a JWT, which the search does not support: the validity of a JWT depends \
                         on revisions and clocks that clients cannot see",
                        signed.call
                    ),
                    call: signed.call,
                });
            }
            HistoryEventKind::Return { call, outcome } => {
                let Some(index) = indices.get(call) else {
                    continue; // Unreachable: validation ensures that every return has an invoke.
                };
                let call = &mut calls[*index];
                call.result = classify_outcome(call, outcome)?;
                if history.header.retention.is_some() {
                    ensure_not_ended_by_compaction(call)?;
                }
            }
            _ => {}
        }
    }
    resolve_tokens(&mut calls, &users);
    mark_expirable_tokens(&mut calls, history.header.tokens);
    Ok(calls)
}

/// Facts about calls that the search takes as given, because another check has established them.
#[derive(Clone, Debug, Default)]
pub(crate) struct CallFactsFromOtherCheckers {
    /// Numbers of the calls whose tokens and permissions the search does not check.
    pub(crate) authorised: BTreeSet<u64>,
    /// Maps the call number of a write with an unknown outcome to the highest key-value revision that the write can
    /// have created.
    pub(crate) revision_max: BTreeMap<u64, i64>,
}

impl CallFactsFromOtherCheckers {
    pub(super) fn apply_to(&self, calls: &mut [ObservedCall<'_>]) {
        for call in calls {
            call.is_assumed_authorised = self.authorised.contains(&call.number);
            call.revision_max = self
                .revision_max
                .get(&call.number)
                .copied()
                .unwrap_or(i64::MAX);
        }
    }
}

/// Returns an error if the linearization search cannot check the call. That is the case if the call's response depends
/// on more than the order of the calls. For example, the response to a lease call depends on when the lease expires.
///
/// `auto_compacts` is true if automatic compaction is enabled.
fn ensure_supported(
    number: u64,
    client: &str,
    op: &Op,
    auto_compacts: bool,
) -> Result<(), UnsupportedCall> {
    let reason = if op.is_about_leases() {
        "involves a lease, and clients cannot see when a lease expires"
    } else if let Op::Watch { .. } = op {
        "is a watch, which the linearization search does not support"
    } else if op.is_maintenance() && op.is_local() {
        "reports the state of one member, which the search does not track"
    } else if op.has_options() {
        "has options that the search does not support"
    } else if auto_compacts && depends_on_compaction(op) {
        "depends on automatic compaction, which clients cannot see"
    } else {
        return Ok(());
    };
    Err(UnsupportedCall {
        sentence: format!(
            "call {number} ({client} {}) {reason}",
            words::describe_op(op)
        ),
        call: number,
    })
}

/// Rejects a RangeStream that an automatic compaction may have ended.
fn ensure_not_ended_by_compaction(call: &ObservedCall<'_>) -> Result<(), UnsupportedCall> {
    match call.result {
        CallOutcomeForLinearization::Refused(Refusal::Compacted) if call.may_have_chunks() => {
            Err(UnsupportedCall {
                sentence: format!(
                    "call {} may have been ended by automatic compaction, which clients cannot see",
                    call.number
                ),
                call: call.number,
            })
        }
        _ => Ok(()),
    }
}

/// Returns whether the response depends on which revisions have been compacted.
fn depends_on_compaction(op: &Op) -> bool {
    leaf_ops(op).any(|op| matches!(op, Op::Compact { .. } | Op::Get { revision: ..=-1 | 1.., .. }))
}

/// Returns a copy of `calls` in which only the calls whose indices are in `set` keep their responses. The outcome of
/// every other call becomes unknown. Such a call may have taken effect at any time after it was sent, or not at all.
pub(super) fn with_answers_of<'h>(
    calls: &[ObservedCall<'h>],
    set: &BTreeSet<usize>,
    rules: SimpleTokenSettings,
) -> Vec<ObservedCall<'h>> {
    let mut copy: Vec<ObservedCall<'h>> = calls.to_vec();
    for (id, ObservedCall { call, result, .. }) in copy.iter_mut().enumerate() {
        if !set.contains(&id) {
            (call.ended, call.ended_us, call.outcome) = (NEVER, u64::MAX, None);
            *result = CallOutcomeForLinearization::Unknown;
        }
    }
    // A rejected login whose response is dropped may have issued a token, which may have expired or evicted other
    // tokens.
    mark_expirable_tokens(&mut copy, rules);
    copy
}

fn resolve_tokens<'h>(calls: &mut [ObservedCall<'h>], users: &BTreeMap<u64, &'h str>) {
    let mut used = BTreeSet::new();
    for call in calls.iter_mut() {
        let Some(login) = call.token else { continue };
        call.user = users.get(&login).copied().unwrap_or_default();
        used.insert(login);
    }
    for call in calls.iter_mut() {
        call.token_is_used = used.contains(&call.number);
    }
}

fn classify_outcome<'h>(
    call: &ObservedCall<'_>,
    outcome: &'h Outcome,
) -> Result<CallOutcomeForLinearization<'h>, UnsupportedCall> {
    Ok(match outcome {
        Outcome::Ok(reply) => CallOutcomeForLinearization::Done(reply),
        Outcome::Unknown { .. } => CallOutcomeForLinearization::Unknown,
        Outcome::Refused { code, message } if is_inconclusive(call.op, code, message) => {
            CallOutcomeForLinearization::NoEffect
        }
        Outcome::Refused { message, .. } => match Refusal::from_message(message) {
            Some(refusal) => CallOutcomeForLinearization::Refused(refusal),
            None => {
                let sentence = format!(
                    "call {} ({} {}) was refused with `{}`, {}",
                    call.number,
                    call.client,
                    words::describe_op(call.op),
                    message.escape_debug(),
                    why_unexplained(call.op, message)
                );
                let call = call.number;
                return Err(UnsupportedCall { sentence, call });
            }
        },
    })
}

/// Sets `token_may_have_expired` on each call whose token may have expired or been evicted.
///
/// Using a token refreshes it, but clients cannot see when a refresh takes effect. This function therefore assumes the
/// worst case. It counts a token's age from its login, and it counts every login of a user towards the limit on tokens
/// per user.
///
/// As a result, the search may fail to notice that a member wrongly rejected a token. However, the search never reports
/// a correct rejection as a violation.
fn mark_expirable_tokens(calls: &mut [ObservedCall<'_>], rules: SimpleTokenSettings) {
    let slack = rules.ttl_ms.saturating_mul(rules.drift_ppm) / 1000; // Microseconds.
    let lifetime_us = rules.ttl_ms.saturating_mul(1000).saturating_sub(slack);
    let mut issued_us: BTreeMap<u64, u64> = BTreeMap::new();
    let mut logins: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for call in calls.iter() {
        if let Op::Login { user, .. } = call.op
            && matches!(
                call.result,
                CallOutcomeForLinearization::Done(_) | CallOutcomeForLinearization::Unknown
            )
        {
            issued_us.insert(call.number, call.sent_us);
            logins.entry(user).or_default().push(call.sent);
        }
    }
    for call in calls.iter_mut() {
        let Some(issued_us) = call.token.and_then(|login| issued_us.get(&login)) else {
            continue;
        };
        let is_old = call.ended_us.saturating_sub(*issued_us) >= lifetime_us;
        let sent = logins.get(call.user).map_or(&[][..], Vec::as_slice);
        let login_count = sent.partition_point(|sent| *sent < call.ended) as u64;
        call.token_may_have_expired = is_old || login_count > rules.per_user_max;
    }
}

impl ObservedCall<'_> {
    /// Whether the call is a RangeStream that may return several keys, so that a change can end it between two chunks.
    pub(super) fn may_have_chunks(&self) -> bool {
        matches!(self.op, Op::Get { in_parts: true, count_only: false, range_end, limit, .. }
            if !range_end.is_empty() && *limit != 1)
    }

    /// Returns whether the call is a local read that the linearization search leaves out. A local read, such as a
    /// serializable get, is answered from one member's own state and may be stale. The search leaves out all local
    /// reads except those for which `is_read_in_search` is set.
    pub(super) fn is_local(&self) -> bool {
        self.may_be_stale() && !self.is_read_in_search
    }

    /// Whether a lagging member may give this response. It must not reject a valid token (P7).
    pub(super) fn may_be_stale(&self) -> bool {
        self.op.is_local()
            && !matches!(
                self.result,
                CallOutcomeForLinearization::Refused(Refusal::InvalidToken)
            )
    }

    /// Returns whether the call has a response that the model can check. This is true for a success, and for an error
    /// that depends on the state. It is false for an unknown outcome, and for an error that says nothing about the
    /// state.
    pub(super) fn is_answered(&self) -> bool {
        matches!(
            self.result,
            CallOutcomeForLinearization::Done(_) | CallOutcomeForLinearization::Refused(_)
        )
    }

    /// Returns the earliest point at which the call can take effect, as the index of a history event. Normally this is
    /// the call's invoke event.
    ///
    /// The result is 0 for a serializable read that has been added to the search. Such a read may be stale, so it may
    /// return any state since the start of the run.
    pub(super) fn earliest(&self) -> usize {
        if self.is_read_in_search { 0 } else { self.sent }
    }

    /// Returns whether this call must come after `other`, because both went to the same member and the member answered
    /// `other` before this call was sent. This call must then see a state that is at least as new as the state that
    /// `other` saw.
    pub(super) fn comes_after(&self, other: &ObservedCall<'_>) -> bool {
        other.member == self.member && other.is_answered() && other.ended < self.sent
    }

    pub(super) fn only_reads(&self) -> bool {
        // No other response reveals the leader or the size of a store, so maintenance calls count as reads.
        leaf_ops(self.op).all(is_read)
    }
}
