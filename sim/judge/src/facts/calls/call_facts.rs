//! The facts that the checks derive from a history: its calls, writes, auth states, tokens and restarts.

use super::auth_states::{AuthStateTimeline, repeated_grants};
use super::writes::DefiniteAndIndeterminateWrites;
use crate::facts::etcd::{ClusterState, ReplayedLog};
use crate::facts::requirements::{CallAuthorisationCategory, LeasedKey};
use crate::facts::timeline::Timeline;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::model::{AuthAccounts, KeyRange};
use crate::record::calls::{Call, NEVER};
use crate::record::{FaultEvent, History, IssuedJwt, Op, RuleSet};
use crate::report::tolerances::ToleratedServerBehaviour;
use std::collections::{BTreeMap, BTreeSet};

/// The lookup tables that the rules for etcd and for real clusters share.
pub(crate) struct CallFacts<'h> {
    pub(crate) history: &'h History,
    pub(crate) timeline: &'h Timeline<'h>,
    pub(crate) calls: &'h BTreeMap<u64, Call<'h>>,
    pub(crate) states: AuthStateTimeline,
    pub(crate) writes: DefiniteAndIndeterminateWrites<'h>,
    /// Numbers of the GrantPermission calls that may have left the role's earlier permission for the same key range in
    /// place. Only etcd's rules allow this; see [`ToleratedServerBehaviour::RepeatedGrantAdds`].
    pub(crate) additive_grants: BTreeSet<u64>,
    /// The tokens, by the call number of their login.
    tokens: BTreeMap<u64, LoginToken<'h>>,
    /// The periods during which a member was down. Each tuple holds the member's number, and the interval from the
    /// event that killed the member to the event that restarted it.
    outages: Vec<(u64, HistoryEventInterval)>,
    /// The committed log, if the history records it.
    pub(crate) log: Option<&'h ReplayedLog<'h>>,
}

/// An auth token, with the login that issued it.
pub(crate) struct LoginToken<'h> {
    pub(crate) login: Call<'h>,
    pub(crate) user: &'h str,
    /// The epochs that the user may have had when the token was issued. An epoch is a number that changes whenever the
    /// user's tokens become invalid, for example at a password change.
    ///
    /// The set is empty if the login should have failed, which is reported for the login itself, and for a JWT that a
    /// client has signed with the cluster's key. Calls with such a token are not reported if the server accepts it.
    epochs: BTreeSet<u64>,
    /// Whether neither the cluster nor a holder of its key has issued the token.
    pub(crate) is_forged: bool,
}

impl LoginToken<'_> {
    pub(crate) fn may_be_valid(&self, state: &AuthAccounts) -> bool {
        let epoch = state.epoch(self.user);
        let is_of_epoch = epoch.is_some_and(|epoch| self.epochs.contains(&epoch));
        !self.is_forged && (self.epochs.is_empty() || is_of_epoch)
    }

    pub(super) fn may_be_invalid(&self, state: &AuthAccounts) -> bool {
        match self.login.op {
            Op::Login { .. } => self.epochs.len() != 1 || !self.may_be_valid(state),
            _ => self.is_forged || state.user(self.user).is_none(),
        }
    }
}

impl<'h> CallFacts<'h> {
    /// Builds the lookup tables for a well-formed history.
    pub(crate) fn of(
        timeline: &'h Timeline<'h>,
        log: Option<&'h ReplayedLog<'h>>,
        rules: RuleSet,
    ) -> CallFacts<'h> {
        let calls = &timeline.calls;
        let mut additive_grants = BTreeSet::new();
        if rules.tolerates(ToleratedServerBehaviour::RepeatedGrantAdds) {
            additive_grants = repeated_grants(calls);
        }
        let states = match log {
            Some(log) => AuthStateTimeline::of_log(log),
            None => AuthStateTimeline::of(calls, &additive_grants),
        };
        let mut tokens = BTreeMap::new();
        for login in calls.values() {
            let (user, epochs, is_forged) = match (login.op, timeline.jwts.get(&login.number)) {
                (Op::Login { user, password }, _) => {
                    let accepting = states.during(login.interval());
                    let accepting = accepting
                        .filter(|state| state.is_enabled() && state.is_password(user, password));
                    let epochs = accepting.filter_map(|state| state.epoch(user)).collect();
                    // A client attributes a token that it has forged to a rejected login.
                    (user, epochs, login.is_refused())
                }
                (_, Some(jwt)) => (&jwt.user, BTreeSet::new(), jwt.forged),
                _ => continue,
            };
            let token = LoginToken {
                login: *login,
                user,
                epochs,
                is_forged,
            };
            tokens.insert(login.number, token);
        }
        CallFacts {
            history: timeline.history,
            timeline,
            log,
            writes: DefiniteAndIndeterminateWrites::of(calls),
            calls,
            states,
            additive_grants,
            tokens,
            outages: outages(timeline),
        }
    }

    pub(crate) fn token(&self, call: &Call<'_>) -> Option<&LoginToken<'h>> {
        self.tokens.get(&call.token?)
    }

    pub(crate) fn jwt(&self, call: &Call<'_>) -> Option<&'h IssuedJwt> {
        self.timeline.jwts.get(&call.token?).copied()
    }

    /// Returns whether the caller of `call` has read permission for `key` in at least one of the auth states that were
    /// possible during `interval`.
    pub(crate) fn may_read(
        &self,
        call: &Call<'_>,
        key: &str,
        interval: HistoryEventInterval,
    ) -> bool {
        let (token, key) = (self.token(call), KeyRange::new(key, ""));
        self.states.during(interval).any(|state| {
            !state.is_enabled()
                || token.is_some_and(|token| {
                    token.may_be_valid(state) && state.allows(token.user, false, &key)
                })
        })
    }

    /// Returns whether the member that handles `call` has been down, or had not joined yet, at any time since the call's
    /// simple token was issued.
    pub(crate) fn has_restarted_since_login(&self, call: &Call<'_>) -> bool {
        self.token(call)
            .filter(|_| self.jwt(call).is_none())
            .is_some_and(|token| {
                let mut outages = self.outages.iter();
                outages.any(|(member, down)| {
                    *member == call.member && down.from < call.ended && token.login.sent < down.to
                })
            })
    }

    /// Returns the interval of the history from which the state of a lagging member may date, for the member that
    /// handles `call`. That member may be in any state that the cluster had during this interval.
    ///
    /// The interval starts at the send time of the last linearizable call that the member answered before `call`. The
    /// member had to catch up with the cluster to answer that call. The interval ends when `call` ends. With the
    /// committed log, the member's applied index is known instead.
    pub(crate) fn lagging_interval(&self, call: &Call<'_>) -> HistoryEventInterval {
        if let Some(log) = self.log {
            return log.local_interval(call, call.member);
        }
        let is_linearizable = |op: &Op| {
            let category = CallAuthorisationCategory::of(op);
            matches!(op, Op::Login { .. })
                || matches!(
                    category,
                    CallAuthorisationCategory::KeyValue | CallAuthorisationCategory::Auth
                ) && !op.is_local()
        };
        let earlier = self.calls.values().filter(|other| {
            other.member == call.member
                && other.ended < call.sent
                && other.reply().is_some()
                && is_linearizable(other.op)
        });
        HistoryEventInterval {
            from: earlier.map(|other| other.sent).max().unwrap_or(0),
            ..call.interval()
        }
    }

    /// Returns the keys that were certainly attached to a lease during the whole of `interval`. A key is listed even if
    /// `call` itself deletes the key or detaches it from the lease.
    pub(crate) fn certainly_leased(
        &self,
        call: &Call<'_>,
        interval: HistoryEventInterval,
    ) -> Vec<LeasedKey> {
        if let Some(log) = self.log {
            let states = log.states_during(interval);
            let mut leased = leased_in(log, &states[..1], call);
            let is_attached = |it: &LeasedKey, state: &ClusterState| {
                let mut attached = state.model.keys().attached_keys();
                attached.any(|attached| attached == (&it.key, it.lease))
            };
            leased.retain(|it| states.iter().all(|state| is_attached(it, state)));
            return leased;
        }
        let mut leased = Vec::new();
        for (put, key, _, lease) in self.writes.leased_puts() {
            let since_put = HistoryEventInterval {
                from: put.call.sent,
                ..interval
            };
            if put.revision.is_some()
                && put.call.ended < interval.from
                && !self.writes.may_detach(key, lease, since_put, call.number)
            {
                leased.push(LeasedKey {
                    lease,
                    key: key.clone(),
                    attached_by: Some(put.call.number),
                });
            }
        }
        leased
    }

    /// Returns the keys that can have been attached to a lease by the end of `call`.
    pub(crate) fn possibly_leased(&self, call: &Call<'_>) -> Vec<LeasedKey> {
        if let Some(log) = self.log {
            return leased_in(log, log.states_during(self.lagging_interval(call)), call);
        }
        let puts = self.writes.leased_puts();
        puts.filter(|(put, ..)| put.call.sent < call.interval().to)
            .map(|(put, key, _, lease)| LeasedKey {
                lease,
                key: key.clone(),
                attached_by: Some(put.call.number),
            })
            .collect()
    }
}

/// Returns the keys that are attached to a lease in one of `states`, or none if `call` does not involve leases.
fn leased_in(log: &ReplayedLog<'_>, states: &[ClusterState], call: &Call<'_>) -> Vec<LeasedKey> {
    let mut leased = BTreeMap::new();
    for state in states.iter().filter(|_| call.op.is_about_leases()) {
        let keys = state.model.keys();
        for (key, lease) in keys.attached_keys() {
            let writer = || log.writer_of(keys.pair(key)?.mod_revision);
            leased.entry((key, lease)).or_insert_with(writer);
        }
    }
    let leased = leased.into_iter();
    let leased = leased.map(|((key, lease), attached_by)| LeasedKey {
        lease,
        key: key.clone(),
        attached_by,
    });
    leased.collect()
}

/// Returns the periods during which a member was down, each with the member's number. They are read from fault events
/// such as `kill n2` and `restart n2`. A member that is started without a kill is new, and was down from the beginning.
fn outages(timeline: &Timeline<'_>) -> Vec<(u64, HistoryEventInterval)> {
    let mut outages: Vec<(u64, HistoryEventInterval)> = Vec::new();
    for (&index, &fault) in &timeline.faults {
        if let Some(member) = fault.killed_member() {
            outages.push((
                member,
                HistoryEventInterval {
                    from: index,
                    to: NEVER,
                },
            ));
        } else if let FaultEvent::Restart { member } = fault {
            if outages.iter().all(|(killed, _)| *killed != member) {
                outages.push((member, HistoryEventInterval { from: 0, to: index }));
            }
            for (_, down) in outages.iter_mut().filter(|(killed, _)| *killed == member) {
                down.to = down.to.min(index);
            }
        }
    }
    outages
}
