//! The calls of a history as clients saw them: sent, ended, told. Nothing that members recorded is read here.

use crate::model::Refusal;
use crate::noncommittal::tells_nothing;
use crate::record::{History, Op, Outcome, Reply, TokenRules, What};
use crate::words;
use std::collections::{BTreeMap, BTreeSet};

/// The end of a call that never ended: later than every event.
pub(super) const NEVER: usize = usize::MAX;

/// What the client was told.
#[derive(Clone, Copy, Debug)]
pub(super) enum Told<'h> {
    /// It was done.
    Done(&'h Reply),
    /// It was refused, and had no effect.
    Refused(Refusal),
    /// Nothing, or nothing that says anything about the call's effect.
    Unknown,
    /// It was refused for its form, or because the cluster could not: no effect, and no word about any state.
    Nothing,
}

/// One call.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call<'h> {
    pub(super) number: u64,
    pub(super) client: &'h str,
    pub(super) member: u64,
    /// The login whose token was presented.
    pub(super) token: Option<u64>,
    /// Whom that login named.
    pub(super) user: &'h str,
    pub(super) op: &'h Op,
    /// Number of the event that sent it, and its time in microseconds.
    pub(super) sent: usize,
    pub(super) sent_us: u64,
    /// The same of the event that ended it; [`NEVER`] without one.
    pub(super) ended: usize,
    pub(super) ended_us: u64,
    pub(super) told: Told<'h>,
    /// Whether the rules allow that its token had died of age, or had made room for others.
    pub(super) may_have_died: bool,
    /// For a login: whether any call presents its token.
    pub(super) token_is_used: bool,
    /// Whether it is to have a place in the order although a member answers it from its own state.
    pub(super) takes_place: bool,
}

/// Why calls could not be read.
#[derive(Debug)]
pub(super) struct Unreadable {
    pub(super) sentence: String,
    pub(super) call: u64,
}

/// Collects the calls, in the order in which they were sent.
///
/// # Errors
/// A refusal that no rule knows; or a call about leases: when one ends of itself, and takes its keys with it, no client is
/// told; or about old revisions, where the cluster forgets them by itself; or a watch, whose answer is that of many moments; or a signed token, which says of itself until when it is good.
pub(super) fn read(history: &History) -> Result<Vec<Call<'_>>, Unreadable> {
    let mut calls: Vec<Call<'_>> = Vec::new();
    let mut places = BTreeMap::new();
    let mut certified = BTreeSet::new();
    let mut users: BTreeMap<u64, &str> = BTreeMap::new();
    for (event, at) in history.events.iter().enumerate() {
        match &at.what {
            What::Invoke {
                call: number,
                client,
                member,
                token,
                op,
            } => {
                if let Op::Login { user, .. } = &**op {
                    users.insert(*number, user);
                }
                check(*number, client, op, history.header.retention.is_some())?;
                if token.is_none() && certified.contains(client) {
                    return Err(Unreadable {
                        sentence: format!("call {number} comes from whom a certificate names"),
                        call: *number,
                    });
                }
                places.insert(*number, calls.len());
                calls.push(Call {
                    number: *number,
                    client,
                    member: *member,
                    token: *token,
                    user: "",
                    op,
                    sent: event,
                    sent_us: at.at_us,
                    ended: NEVER,
                    ended_us: u64::MAX,
                    told: Told::Unknown,
                    may_have_died: false,
                    token_is_used: false,
                    takes_place: false,
                });
            }
            What::Certified { client, .. } => {
                certified.insert(client);
            }
            What::Signed(signed) => {
                return Err(Unreadable {
                    sentence: format!(
                        "call {} gave a signed token, and whether one is good hangs on revisions and clocks that no client sees",
                        signed.call
                    ),
                    call: signed.call,
                });
            }
            What::Return { call, outcome } => {
                let Some(place) = places.get(call) else {
                    continue; // Cannot be: the judge has seen to it that answers have questions.
                };
                let call = &mut calls[*place];
                (call.ended, call.ended_us) = (event, at.at_us);
                call.told = told(call, outcome)?;
            }
            _ => {}
        }
    }
    note_tokens(&mut calls, &users);
    note_deaths(&mut calls, history.header.tokens);
    Ok(calls)
}

/// Refuses a call whose answer hangs on more than the order of calls. `forgets` says that the cluster compacts by itself.
fn check(number: u64, client: &str, op: &Op, forgets: bool) -> Result<(), Unreadable> {
    let why = if op.is_about_leases() {
        "is about leases, and what clients saw does not tell when those end"
    } else if let Op::Watch { .. } = op {
        "is answered from many states, one after the other"
    } else if op.is_maintenance() && op.is_local() {
        "reports the state of one member, which the search does not follow"
    } else if op.has_options() {
        "has options that the search does not know"
    } else if forgets && asks_for_the_past(op) {
        "asks for the past, and what clients saw does not tell when the cluster forgets it"
    } else {
        return Ok(());
    };
    Err(Unreadable {
        sentence: format!("call {number} ({client} {}) {why}", words::describe_op(op)),
        call: number,
    })
}

/// Whether the answer hangs on what has been compacted.
fn asks_for_the_past(op: &Op) -> bool {
    match op {
        Op::Compact { .. } => true,
        Op::Get { revision, .. } => *revision > 0,
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).any(asks_for_the_past),
        _ => false,
    }
}

/// The calls as they would have been read from the same history without the answers of those that are not in the set: one
/// whose answer is lost may have had any, and may have taken effect at any later time, or never.
pub(super) fn with_answers_of<'h>(
    calls: &[Call<'h>],
    set: &BTreeSet<usize>,
    rules: TokenRules,
) -> Vec<Call<'h>> {
    let mut left: Vec<Call<'h>> = calls.to_vec();
    for (id, call) in left.iter_mut().enumerate() {
        if !set.contains(&id) {
            (call.ended, call.ended_us) = (NEVER, u64::MAX);
            call.told = Told::Unknown;
        }
    }
    // A login that was refused may now have given a token, which may have died or have made others die.
    note_deaths(&mut left, rules);
    left
}

fn note_tokens<'h>(calls: &mut [Call<'h>], users: &BTreeMap<u64, &'h str>) {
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

fn told<'h>(call: &Call<'_>, outcome: &'h Outcome) -> Result<Told<'h>, Unreadable> {
    Ok(match outcome {
        Outcome::Ok(reply) => Told::Done(reply),
        Outcome::Unknown { .. } => Told::Unknown,
        Outcome::Refused { code, message } if tells_nothing(call.op, code, message) => {
            Told::Nothing
        }
        Outcome::Refused { message, .. } => match Refusal::from_message(message) {
            Some(refusal) => Told::Refused(refusal),
            None => {
                let sentence = format!(
                    "call {} ({} {}) was refused with `{}`, which the model does not know",
                    call.number,
                    call.client,
                    words::describe_op(call.op),
                    message.escape_debug()
                );
                let call = call.number;
                return Err(Unreadable { sentence, call });
            }
        },
    })
}

/// Notes whose token may have died without an auth change. A use renews a token only once its member has reported it, and
/// clients cannot see whether that happened; so age counts from the login, and a crowd from all logins of the user. That
/// lets some false refusals pass, and accuses nobody of a right one.
fn note_deaths(calls: &mut [Call<'_>], rules: TokenRules) {
    let slack = rules.ttl_ms.saturating_mul(rules.drift_ppm) / 1000; // Microseconds.
    let lifetime_us = rules.ttl_ms.saturating_mul(1000).saturating_sub(slack);
    let mut born: BTreeMap<u64, u64> = BTreeMap::new();
    let mut logins: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for call in calls.iter() {
        if let Op::Login { user, .. } = call.op
            && matches!(call.told, Told::Done(_) | Told::Unknown)
        {
            born.insert(call.number, call.sent_us);
            logins.entry(user).or_default().push(call.sent);
        }
    }
    for call in calls.iter_mut() {
        let Some(born) = call.token.and_then(|login| born.get(&login)) else {
            continue;
        };
        let is_old = call.ended_us.saturating_sub(*born) >= lifetime_us;
        let sent = logins.get(call.user).map_or(&[][..], Vec::as_slice);
        let crowd = sent.partition_point(|sent| *sent < call.ended) as u64;
        call.may_have_died = is_old || crowd > rules.per_user_max;
    }
}

impl Call<'_> {
    /// Whether a member answers it from its own state, which may be old, so that it needs no place in the order.
    pub(super) fn is_local(&self) -> bool {
        self.op.is_local() && !self.takes_place
    }

    /// Whether its client was told something about the state.
    pub(super) fn is_answered(&self) -> bool {
        matches!(self.told, Told::Done(_) | Told::Refused(_))
    }

    /// Event after which it may stand in the order. What a member's own state shows may be as old as the run.
    pub(super) fn earliest(&self) -> usize {
        if self.takes_place { 0 } else { self.sent }
    }

    /// Whether its member had answered the other call before this one was sent, and so had applied what that shows.
    pub(super) fn comes_after(&self, other: &Call<'_>) -> bool {
        other.member == self.member && other.is_answered() && other.ended < self.sent
    }

    /// Whether it can change nothing, whatever the state.
    pub(super) fn only_reads(&self) -> bool {
        only_reads(self.op)
    }
}

fn only_reads(op: &Op) -> bool {
    match op {
        Op::Get { .. }
        | Op::AuthStatus {}
        | Op::UserGet { .. }
        | Op::UserList {}
        | Op::RoleGet { .. }
        | Op::RoleList {}
        | Op::LeaseTimeToLive { .. }
        | Op::Leases {}
        | Op::Watch { .. } => true,
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).all(only_reads),
        // Who leads, and how large a store is, no answer of another call tells.
        op => op.is_maintenance(),
    }
}
