//! Applies etcd's log to the model, and finds the call of each entry.
//!
//! An entry does not name its call. It belongs to a call in flight that sent the same request to the same member, for the
//! same user. Such calls have the same effect, so their responses decide between them.

use super::state::ClusterState;
use crate::facts::timeline::{Timeline, events};
use crate::model::Refusal;
use crate::model::reply_comparison::{replies_match, replies_match_despite_ties};
use crate::record::calls::Call;
use crate::record::operations::is_membership_change;
use crate::record::{CommittedEntry, GetOptions, HistoryEventKind, Op, Reply};
use std::collections::{BTreeMap, BTreeSet};

/// A committed entry, with the result of applying it.
pub(crate) struct ReplayedEntry<'h> {
    pub(crate) committed: &'h CommittedEntry,
    /// Position of the history event at which the entry was committed.
    pub(crate) event: usize,
    pub(crate) at_us: u64,
    /// Number of the call that the entry belongs to.
    pub(crate) call: Option<u64>,
    /// The request, as that call wrote it.
    pub(crate) op: Option<&'h Op>,
    /// etcd's rules' reason to reject the entry.
    pub(crate) refusal: Option<Refusal>,
    /// Whether the entry took effect. The response to its call overrides `refusal`, so that one wrong decision does not
    /// make all later responses look wrong.
    pub(crate) is_executed: bool,
}

/// A call that can have an entry.
struct Proposal<'h> {
    call: Call<'h>,
    user: &'h str,
    /// The request in the form that its entry has.
    logged: Op,
}

/// Returns the entries of a history, and the states before and after each.
pub(super) fn replay<'h>(timeline: &Timeline<'h>) -> (Vec<ReplayedEntry<'h>>, Vec<ClusterState>) {
    let entries = events(timeline.history).filter_map(|(at, what)| match what {
        HistoryEventKind::Committed { entry } => Some(ReplayedEntry {
            committed: entry,
            event: at.event,
            at_us: at.at_us,
            call: None,
            op: entry.op.as_ref(),
            refusal: None,
            is_executed: false,
        }),
        _ => None,
    });
    let mut entries: Vec<ReplayedEntry<'h>> = entries.collect();
    let mut waiting = proposals(timeline);
    let (mut state, mut states) = (ClusterState::default(), Vec::new());
    let (mut forced, mut added) = (timeline.new_cluster(), BTreeSet::new());
    for position in 0..entries.len() {
        states.push(state.clone());
        let (entry, later) = entries[position..]
            .split_first_mut()
            .expect("the position is within the entries");
        // The removals that follow in the log are etcd's claim, so they must not decide who remains.
        if let Some((_, survivor)) = forced.take_if(|(event, _)| *event < entry.event) {
            state.members.retain(|member, _| *member == survivor);
        }
        let Some(logged) = entry.op else { continue };
        entry.refusal = state.decide(entry.committed, logged).err();
        entry.is_executed = entry.refusal.is_none();
        added.extend(state.members.keys());
        if let Some(chosen) = choose(&waiting, entry, later, &state, &added) {
            let call = waiting.remove(chosen).call;
            entry.call = Some(call.number);
            entry.op = Some(call.op.place().map_or(call.op, |_| logged));
            // etcd compares a write with its quota once more when it applies it, and then only reports the excess.
            let may_have_effect = call.error().is_none_or(|it| it == Refusal::NoSpace);
            entry.is_executed = call.reply().is_some() || entry.is_executed && may_have_effect;
        }
        if let Some(op) = entry.op.filter(|_| entry.is_executed) {
            state.perform(op);
        }
    }
    states.push(state);
    (entries, states)
}

fn proposals<'h>(timeline: &Timeline<'h>) -> Vec<Proposal<'h>> {
    let calls = &timeline.calls;
    let jwts = timeline
        .jwts
        .values()
        .map(|jwt| (jwt.call, jwt.user.as_str()));
    let logins = calls.values().filter_map(|call| match call.op {
        Op::Login { user, .. } => Some((call.number, user.as_str())),
        _ => None,
    });
    let users: BTreeMap<u64, &str> = logins.chain(jwts).collect();
    let may_have_entry = |call: &&Call<'h>| {
        let has_steps = matches!(
            call.op,
            Op::Login { .. } | Op::Lock { .. } | Op::Campaign { .. }
        );
        // A member rejects a token and a malformed request before it proposes anything.
        let is_rejected_early = call.error() == Some(Refusal::InvalidToken)
            || call.is_refused() && call.error().is_none();
        !has_steps && !is_rejected_early && !call.op.is_get()
    };
    let proposals = calls.values().filter(may_have_entry).map(|call| Proposal {
        call: *call,
        user: (call.token.and_then(|token| users.get(&token))).map_or("", |user| user),
        logged: as_logged(call.op.place().unwrap_or_else(|| call.op.clone())),
    });
    proposals.collect()
}

/// Returns the position in `waiting` of the call that `entry` belongs to. `state` is the state before the entry, and
/// `added` are the machines that have ever been members.
fn choose(
    waiting: &[Proposal<'_>],
    entry: &ReplayedEntry<'_>,
    later: &[ReplayedEntry<'_>],
    state: &ClusterState,
    added: &BTreeSet<u64>,
) -> Option<usize> {
    let logged = entry.op?;
    let sent = waiting.iter().enumerate();
    let sent = sent.take_while(|(_, proposal)| proposal.call.sent < entry.event);
    let ranked = sent.filter(|(_, proposal)| proposal.fits(entry));
    let ranked = ranked.filter_map(|(position, proposal)| {
        let call = &proposal.call;
        let op = call.op.place().map_or(call.op, |_| logged);
        let expected = entry.refusal.map_or_else(|| state.result_of(op), Err);
        let mut later = later.iter().take_while(|later| later.event < call.ended);
        let rank = if call.reply().is_none() && call.error().is_none() {
            2
        } else if is_same_result(call, &expected) {
            0
        } else if later.any(|later| proposal.fits(later)) {
            return None;
        } else if call.reply().is_some() {
            1
        } else if may_precede_log(call) {
            // The entry can be an expiry or another member's.
            return None;
        } else {
            3
        };
        // A call for such a machine has an entry without it only if its client did not know the ID yet.
        let names_other = proposal.logged != *logged
            && matches!(call.op, Op::AlarmRaise { of } | Op::AlarmDisarm { of } if added.contains(of));
        Some((names_other, rank, call.ended, position))
    });
    ranked.min().map(|(.., position)| position)
}

/// Whether `call` can have got its error without an entry, although an entry that fits it needs no call.
fn may_precede_log(call: &Call<'_>) -> bool {
    use Refusal::{MemberKnown, MemberNotFound, TooManyLearners};
    match call.op {
        Op::LeaseRevoke { .. } | Op::MemberPromote { .. } => true,
        op => {
            is_membership_change(op)
                && !matches!(
                    call.error(),
                    Some(MemberKnown | MemberNotFound | TooManyLearners)
                )
        }
    }
}

impl Proposal<'_> {
    fn fits(&self, entry: &ReplayedEntry<'_>) -> bool {
        let CommittedEntry { member, user, .. } = entry.committed;
        let Some(op) = &entry.committed.op else {
            return false;
        };
        // A follower forwards a promotion to the leader.
        let is_from_caller = is_membership_change(op)
            || *member == Some(self.call.member) && (user.is_empty() || user == self.user);
        is_from_caller && is_same_request(&self.logged, op) && entry.event < self.call.interval().to
    }
}

fn is_same_request(sent: &Op, logged: &Op) -> bool {
    match (sent, logged) {
        (
            Op::UserAdd { user, .. },
            Op::UserAdd {
                user: named,
                password,
            },
        )
        | (
            Op::ChangePassword { user, .. },
            Op::ChangePassword {
                user: named,
                password,
            },
        ) if password.is_empty() => user == named,
        // A machine that has never been a member has no ID by which an entry could name it.
        (Op::AlarmRaise { .. }, Op::AlarmRaise { of: 0 })
        | (Op::AlarmDisarm { .. }, Op::AlarmDisarm { of: 0 }) => true,
        _ => sent == logged,
    }
}

/// Whether the outcome of `call` is `expected`. Only a key-value call must report the revision of the state that
/// decided it; a member may fill in the header of another response earlier or later.
pub(crate) fn is_same_result(call: &Call<'_>, expected: &Result<Reply, Refusal>) -> bool {
    let (actual, expected) = match (call.reply(), expected) {
        (Some(actual), Ok(expected)) => (actual, expected),
        (_, expected) => return expected.as_ref().is_err_and(|it| call.error() == Some(*it)),
    };
    match call.op {
        op if op.is_data() => replies_match_despite_ties(op, actual, expected),
        Op::Proclaim { .. } if expected.succeeded == Some(false) => false,
        op if op.place().is_some() => actual.revision == expected.revision,
        op => {
            let actual = Reply {
                revision: 0,
                ..actual.clone()
            };
            replies_match(op, &actual, expected)
        }
    }
}

/// Removes empty options from reads, because a log entry does not show them.
fn as_logged(mut op: Op) -> Op {
    match &mut op {
        Op::Get { options, .. } => drop(options.take_if(|it| **it == GetOptions::default())),
        Op::Txn {
            success, failure, ..
        } => {
            for inner in success.iter_mut().chain(failure) {
                *inner = as_logged(inner.clone());
            }
        }
        _ => {}
    }
    op
}
