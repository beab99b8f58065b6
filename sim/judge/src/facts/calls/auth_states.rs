//! Computes which states of the users and roles were possible at each moment of a history.
//!
//! An auth change takes effect at an unknown moment during its call, so concurrent changes give several possible
//! states. The computed sets contain every state that a correct cluster can have had, and may contain others. A
//! response that fits none of them is therefore certainly wrong.

use crate::facts::etcd::ReplayedLog;
use crate::model::AuthAccounts;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::record::calls::{Call, NEVER};
use crate::record::operations::is_auth_change;
use crate::record::{Grant, GrantKind, Op};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of possible auth states that are tracked for one moment of the history. Each auth change with an
/// unknown outcome can multiply the number of possible states.
const CANDIDATES_MAX: usize = 4_096;

/// The auth states (users, roles and permissions) that the cluster may have had at each moment of a history.
pub(crate) struct AuthStateTimeline {
    /// The possible auth states for each period of the history. The map's key is the index of the event at which the
    /// period begins. A period ends where the next one begins.
    periods: BTreeMap<usize, Vec<AuthAccounts>>,
    /// Index of the history event from which the possible auth states are no longer known, or [`NEVER`] if they are
    /// known to the end. Tracking stops if there are too many possible states. It also stops if an auth change
    /// succeeded although it is invalid in every possible state.
    known_until: usize,
}

/// One auth state that the cluster may have at some moment. `applied` holds the numbers of the calls that have already
/// taken effect in this state, but have not returned yet.
#[derive(Clone)]
struct PossibleAuthState {
    accounts: AuthAccounts,
    applied: BTreeSet<u64>,
}

impl AuthStateTimeline {
    /// Computes the auth states that `calls` may have produced.
    ///
    /// A GrantPermission call normally replaces the role's earlier permission for the same key range. `additive_grants`
    /// holds the numbers of the GrantPermission calls that may have left the earlier permission in place.
    pub(crate) fn of(
        calls: &BTreeMap<u64, Call<'_>>,
        additive_grants: &BTreeSet<u64>,
    ) -> AuthStateTimeline {
        let mut events = BTreeMap::new();
        for call in calls
            .values()
            .filter(|call| is_auth_change(call.op) && !call.is_refused())
        {
            events.insert(call.sent, call);
            if call.reply().is_some() {
                events.insert(call.ended, call);
            }
        }
        let mut candidates = vec![PossibleAuthState {
            accounts: AuthAccounts::default(),
            applied: BTreeSet::new(),
        }];
        let mut periods = BTreeMap::from([(0, distinct_states(&candidates))]);
        let mut unfinished = BTreeMap::new();
        for (index, call) in events {
            if index == call.sent {
                let is_additive = additive_grants.contains(&call.number);
                unfinished.insert(call.number, possible_effects(call.op, is_additive));
                add_successors(&mut candidates, &unfinished);
            } else {
                unfinished.remove(&call.number);
                candidates.retain_mut(|candidate| candidate.applied.remove(&call.number));
            }
            if !(1..=CANDIDATES_MAX).contains(&candidates.len()) {
                return AuthStateTimeline {
                    periods,
                    known_until: index,
                };
            }
            periods.insert(index, distinct_states(&candidates));
        }
        AuthStateTimeline {
            periods,
            known_until: NEVER,
        }
    }

    /// Returns the auth states that a committed log has produced.
    pub(super) fn of_log(log: &ReplayedLog<'_>) -> AuthStateTimeline {
        let changes = log.entries();
        let changes = changes.filter(|(_, it)| it.is_executed && it.op.is_some_and(is_auth_change));
        let changes = changes.map(|(index, entry)| (entry.event, index));
        let periods = [(0, 0)].into_iter().chain(changes);
        let accounts = |index: usize| vec![log.states[index].model.accounts().clone()];
        AuthStateTimeline {
            periods: periods
                .map(|(event, index)| (event, accounts(index)))
                .collect(),
            known_until: NEVER,
        }
    }

    /// Returns whether the possible states are known for the whole of `interval`.
    pub(crate) fn cover(&self, interval: HistoryEventInterval) -> bool {
        interval.to <= self.known_until
    }

    /// Returns every state that was possible at some moment of `interval`, oldest first.
    pub(crate) fn during(
        &self,
        interval: HistoryEventInterval,
    ) -> impl Iterator<Item = &AuthAccounts> {
        let first = self.periods.range(..=interval.from).next_back();
        let first = first.map_or(0, |(index, _)| *index);
        let periods = self.periods.range(first..interval.to.max(first + 1));
        periods.flat_map(|(_, states)| states)
    }
}

/// Returns the numbers of the GrantPermission calls for which etcd may keep the role's old permission next to the new
/// one, instead of replacing it. This can happen if earlier calls granted the role both of these:
/// - the same key range;
/// - a different key range with the same first key.
pub(super) fn repeated_grants(calls: &BTreeMap<u64, Call<'_>>) -> BTreeSet<u64> {
    let grants = calls.values().filter_map(|call| match call.op {
        Op::GrantPermission { role, grant } if !call.is_refused() => Some((call, role, grant)),
        _ => None,
    });
    let grants: Vec<_> = grants.collect();
    let mut repeated = BTreeSet::new();
    for (call, role, grant) in &grants {
        let same_key = grants.iter().filter(|(other, other_role, other_grant)| {
            let is_earlier = other.number != call.number && other.sent < call.interval().to;
            is_earlier && other_role == role && other_grant.key == grant.key
        });
        let is_same_range = same_key.map(|(.., other)| other.range_end == grant.range_end);
        if is_same_range.collect::<BTreeSet<bool>>().len() == 2 {
            repeated.insert(call.number);
        }
    }
    repeated
}

/// Returns the possible effects of the auth change `op`, each as an operation. Normally the only one is `op` itself.
///
/// `is_additive` means that `op` is a grant that may add to the role's earlier permission on the same range, instead of
/// replacing it. A grant of both read and write access is then a second possible effect.
fn possible_effects(op: &Op, is_additive: bool) -> Vec<Op> {
    let mut effects = vec![op.clone()];
    if is_additive && let Op::GrantPermission { role, grant } = op {
        let grant = Grant {
            kind: GrantKind::Readwrite,
            ..grant.clone()
        };
        effects.push(Op::GrantPermission {
            role: role.clone(),
            grant,
        });
    }
    effects
}

/// Extends `candidates`, a list of possible auth states, with every state that can be reached by applying calls from
/// `unfinished` in any order. `unfinished` holds the auth changes that have been sent but have not returned. Stops once
/// the list is longer than [`CANDIDATES_MAX`].
fn add_successors(candidates: &mut Vec<PossibleAuthState>, unfinished: &BTreeMap<u64, Vec<Op>>) {
    let identify =
        |candidate: &PossibleAuthState| (identity(&candidate.accounts), candidate.applied.clone());
    let mut seen: BTreeSet<_> = candidates.iter().map(identify).collect();
    let mut next = 0;
    while next < candidates.len() && candidates.len() <= CANDIDATES_MAX {
        let candidate = candidates[next].clone();
        next += 1;
        for (number, effects) in unfinished {
            for effect in effects {
                if candidate.applied.contains(number) || candidate.accounts.check(effect).is_err() {
                    continue;
                }
                let mut successor = candidate.clone();
                successor.accounts.perform(effect);
                successor.applied.insert(*number);
                if seen.insert(identify(&successor)) {
                    candidates.push(successor);
                }
            }
        }
    }
}

fn distinct_states(candidates: &[PossibleAuthState]) -> Vec<AuthAccounts> {
    let mut seen = BTreeSet::new();
    let states = candidates.iter().map(|candidate| &candidate.accounts);
    states
        .filter(|state| seen.insert(identity(state)))
        .cloned()
        .collect()
}

/// Returns a key by which duplicate auth states are detected. It consists of the state's hash and each user's epoch,
/// which the hash does not cover. An epoch is a number that changes whenever the user's tokens become invalid.
fn identity(state: &AuthAccounts) -> (u128, Vec<Option<u64>>) {
    let users = state.user_names();
    let epochs = users.iter().map(|user| state.epoch(user));
    (state.fingerprint(), epochs.collect())
}
