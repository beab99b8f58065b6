//! The facts that the checks derive from a history: its calls, writes, auth states, tokens and restarts.

use super::auth_states::{AuthStates, repeated_grants};
use super::calls::{self, Call, Interval, NEVER};
use super::requirements::{LeasedKey, Service};
use super::rules::Tolerance;
use super::writes::Writes;
use crate::model::{AuthAccounts, KeyRange};
use crate::record::{History, Op, RuleSet, What};
use std::collections::{BTreeMap, BTreeSet};

/// A history, indexed for the checks.
pub(super) struct Evidence<'h> {
    pub(super) history: &'h History,
    pub(super) calls: BTreeMap<u64, Call<'h>>,
    pub(super) states: AuthStates,
    pub(super) writes: Writes<'h>,
    /// Numbers of the calls to which [`Tolerance::RepeatedGrantAdds`] applies.
    pub(super) additive_grants: BTreeSet<u64>,
    /// The tokens, by the call number of their login.
    tokens: BTreeMap<u64, Token<'h>>,
    /// The intervals from a kill to the following restart, each with the number of its member.
    outages: Vec<(u64, Interval)>,
}

/// A simple token.
pub(super) struct Token<'h> {
    pub(super) login: Call<'h>,
    pub(super) user: &'h str,
    /// The epochs of the user in which the token can have been issued. The set is empty if the login should have
    /// failed. The search for an order reports such a login, and its token counts as both valid and invalid.
    epochs: BTreeSet<u64>,
}

impl Token<'_> {
    pub(super) fn may_be_valid(&self, state: &AuthAccounts) -> bool {
        self.epochs.is_empty()
            || state
                .epoch(self.user)
                .is_some_and(|epoch| self.epochs.contains(&epoch))
    }

    fn may_be_invalid(&self, state: &AuthAccounts) -> bool {
        self.epochs.len() != 1 || !self.may_be_valid(state)
    }
}

impl<'h> Evidence<'h> {
    /// Indexes a well-formed history.
    pub(super) fn of(history: &'h History, rules: RuleSet) -> Evidence<'h> {
        let calls = calls::read(history);
        let mut additive_grants = BTreeSet::new();
        if rules.tolerates(Tolerance::RepeatedGrantAdds) {
            additive_grants = repeated_grants(&calls);
        }
        let states = AuthStates::of(&calls, &additive_grants);
        let mut tokens = BTreeMap::new();
        for login in calls.values() {
            if let Op::Login { user, password } = login.op {
                let accepting = states.during(login.interval());
                let accepting = accepting
                    .filter(|state| state.is_enabled() && state.is_password(user, password));
                let epochs = accepting.filter_map(|state| state.epoch(user)).collect();
                tokens.insert(
                    login.number,
                    Token {
                        login: *login,
                        user,
                        epochs,
                    },
                );
            }
        }
        Evidence {
            history,
            writes: Writes::of(&calls),
            calls,
            states,
            additive_grants,
            tokens,
            outages: outages(history),
        }
    }

    /// Returns the time of the history's last event, in microseconds.
    pub(super) fn end_us(&self) -> u64 {
        self.history.events.last().map_or(0, |event| event.at_us)
    }

    /// Returns the token that `call` presents.
    pub(super) fn token(&self, call: &Call<'_>) -> Option<&Token<'h>> {
        self.tokens.get(&call.token?)
    }

    /// Returns whether the token of `call` can have expired, or have been invalidated, by the end of the call.
    pub(super) fn may_have_invalid_token(&self, call: &Call<'_>) -> bool {
        self.token(call).is_some_and(|token| {
            let lifetime_us = self.history.header.tokens.ttl_ms.saturating_mul(1_000);
            let since_login = Interval {
                from: token.login.ended,
                ..call.interval()
            };
            call.ended_us
                .min(self.end_us())
                .saturating_sub(token.login.sent_us)
                >= lifetime_us
                || self
                    .states
                    .during(since_login)
                    .any(|state| token.may_be_invalid(state))
        })
    }

    /// Returns whether some state during `interval` lets the caller of `call` read `key`.
    pub(super) fn may_read(&self, call: &Call<'_>, key: &str, interval: Interval) -> bool {
        let (token, key) = (self.token(call), KeyRange::new(key, ""));
        self.states.during(interval).any(|state| {
            !state.is_enabled()
                || token.is_some_and(|token| {
                    token.may_be_valid(state) && state.allows(token.user, false, &key)
                })
        })
    }

    /// Returns whether the member of `call` was down at some time since the login that issued the call's token.
    pub(super) fn has_restarted_since_login(&self, call: &Call<'_>) -> bool {
        self.token(call).is_some_and(|token| {
            let mut outages = self.outages.iter();
            outages.any(|(member, down)| {
                *member == call.member && down.from < call.ended && token.login.sent < down.to
            })
        })
    }

    /// Returns the interval from which the member of `call` can have taken its state, if it lags. A member that has
    /// answered a linearizable call is at least as up to date as the cluster was when that call was sent.
    pub(super) fn lagging_interval(&self, call: &Call<'_>) -> Interval {
        let is_linearizable = |op: &Op| {
            let service = Service::of(op);
            matches!(op, Op::Login { .. })
                || matches!(service, Service::KeyValue | Service::Auth) && !op.is_local()
        };
        let earlier = self.calls.values().filter(|other| {
            other.member == call.member
                && other.ended < call.sent
                && other.reply().is_some()
                && is_linearizable(other.op)
        });
        Interval {
            from: earlier.map(|other| other.sent).max().unwrap_or(0),
            ..call.interval()
        }
    }

    /// Returns the keys that were attached to their leases during the whole of `interval`, apart from the effects of
    /// `call` itself.
    pub(super) fn certainly_leased(&self, call: &Call<'_>, interval: Interval) -> Vec<LeasedKey> {
        let mut leased = Vec::new();
        for (put, key, _, lease) in self.writes.leased_puts() {
            let since_put = Interval {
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
                    attached_by: put.call.number,
                });
            }
        }
        leased
    }

    /// Returns the keys that can have been attached to a lease by the end of `call`.
    pub(super) fn possibly_leased(&self, call: &Call<'_>) -> Vec<LeasedKey> {
        let puts = self.writes.leased_puts();
        puts.filter(|(put, ..)| put.call.sent < call.interval().to)
            .map(|(put, key, _, lease)| LeasedKey {
                lease,
                key: key.clone(),
                attached_by: put.call.number,
            })
            .collect()
    }
}

/// Finds the outages of members from the fault events `kill n2` and `restart n2`.
fn outages(history: &History) -> Vec<(u64, Interval)> {
    let mut outages: Vec<(u64, Interval)> = Vec::new();
    for (index, event) in history.events.iter().enumerate() {
        let What::Fault { what } = &event.what else {
            continue;
        };
        let member_after = |prefix| what.strip_prefix(prefix)?.parse::<u64>().ok();
        if let Some(member) = member_after("kill n") {
            outages.push((
                member,
                Interval {
                    from: index,
                    to: NEVER,
                },
            ));
        } else if let Some(member) = member_after("restart n") {
            for (_, down) in outages.iter_mut().filter(|(killed, _)| *killed == member) {
                down.to = down.to.min(index);
            }
        }
    }
    outages
}
