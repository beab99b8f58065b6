//! The facts that the checks derive from a history: its calls, writes, auth states, tokens and restarts.

use super::auth_states::{AuthStateTimeline, repeated_grants};
use super::calls::HistoryEventInterval;
use super::requirements::{CallAuthorisationCategory, LeasedKey};
use super::rules::ToleratedServerBehaviour;
use super::writes::DefiniteAndIndeterminateWrites;
use crate::calls::{self, Call, NEVER};
use crate::clocks::MemberClocks;
use crate::model::{AuthAccounts, KeyRange};
use crate::operations::is_auth_change;
use crate::record::{History, HistoryEventKind, Op, RuleSet};
use std::collections::{BTreeMap, BTreeSet};

/// A history together with the lookup tables that the checks derive from it: its calls, writes, possible auth states,
/// tokens and member outages.
pub(super) struct IndexedHistory<'h> {
    pub(super) history: &'h History,
    pub(super) calls: BTreeMap<u64, Call<'h>>,
    pub(super) states: AuthStateTimeline,
    pub(super) writes: DefiniteAndIndeterminateWrites<'h>,
    /// Numbers of the GrantPermission calls that may have left the role's earlier permission for the same key range in
    /// place. Only etcd's rules allow this; see [`ToleratedServerBehaviour::RepeatedGrantAdds`].
    pub(super) additive_grants: BTreeSet<u64>,
    /// The tokens, by the call number of their login.
    tokens: BTreeMap<u64, LoginToken<'h>>,
    /// The periods during which a member was down. Each tuple holds the member's number, and the interval from the
    /// event that killed the member to the event that restarted it.
    outages: Vec<(u64, HistoryEventInterval)>,
    /// Expiry time of each JWT in microseconds, by the call number of its login.
    jwt_expiries: BTreeMap<u64, i64>,
    clocks: MemberClocks,
}

/// An auth token, with the login that issued it.
pub(super) struct LoginToken<'h> {
    pub(super) login: Call<'h>,
    pub(super) user: &'h str,
    /// The epochs that the user may have had when the token was issued. An epoch is a number that changes whenever the
    /// user's tokens become invalid, for example at a password change.
    ///
    /// The set is empty if the login should have failed. The linearizability check reports such a login. Later calls
    /// with its token are not reported, whether the server accepts or rejects the token.
    epochs: BTreeSet<u64>,
}

impl LoginToken<'_> {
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

impl<'h> IndexedHistory<'h> {
    /// Builds the lookup tables for `history`, which must be well formed.
    pub(super) fn of(history: &'h History, rules: RuleSet) -> IndexedHistory<'h> {
        let calls = calls::read(history);
        let mut additive_grants = BTreeSet::new();
        if rules.tolerates(ToleratedServerBehaviour::RepeatedGrantAdds) {
            additive_grants = repeated_grants(&calls);
        }
        let states = AuthStateTimeline::of(&calls, &additive_grants);
        let mut tokens = BTreeMap::new();
        for login in calls.values() {
            if let Op::Login { user, password } = login.op {
                let accepting = states.during(login.interval());
                let accepting = accepting
                    .filter(|state| state.is_enabled() && state.is_password(user, password));
                let epochs = accepting.filter_map(|state| state.epoch(user)).collect();
                tokens.insert(
                    login.number,
                    LoginToken {
                        login: *login,
                        user,
                        epochs,
                    },
                );
            }
        }
        let jwt_expiries = history.events.iter().filter_map(|event| match &event.what {
            HistoryEventKind::Signed(jwt) => Some((jwt.call, jwt.expires_us)),
            _ => None,
        });
        IndexedHistory {
            history,
            jwt_expiries: jwt_expiries.collect(),
            clocks: MemberClocks::of(&history.events),
            writes: DefiniteAndIndeterminateWrites::of(&calls),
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

    pub(super) fn token(&self, call: &Call<'_>) -> Option<&LoginToken<'h>> {
        self.tokens.get(&call.token?)
    }

    /// Returns whether the token of `call` can have expired, or have been invalidated, by the end of the call.
    pub(super) fn may_have_invalid_token(&self, call: &Call<'_>) -> bool {
        self.token(call).is_some_and(|token| {
            let since_login = HistoryEventInterval {
                from: token.login.ended,
                ..call.interval()
            };
            self.may_have_expired(token, call)
                || self
                    .states
                    .during(since_login)
                    .any(|state| token.may_be_invalid(state))
        })
    }

    fn may_have_expired(&self, token: &LoginToken<'_>, call: &Call<'_>) -> bool {
        if let Some((_, most)) = self.time_since_jwt_expiry(call) {
            return most >= 0;
        }
        let settings = self.history.header.tokens;
        let age_us = call
            .ended_us
            .min(self.end_us())
            .saturating_sub(token.login.sent_us);
        let drift_us = age_us.saturating_mul(settings.drift_ppm) / 1_000_000;
        age_us.saturating_add(drift_us) >= settings.ttl_ms.saturating_mul(1_000)
    }

    pub(super) fn has_jwt(&self, call: &Call<'_>) -> bool {
        call.token
            .is_some_and(|login| self.jwt_expiries.contains_key(&login))
    }

    /// Returns whether `call` presents a JWT whose auth revision is certainly that of its member.
    pub(super) fn has_current_jwt(&self, call: &Call<'_>) -> bool {
        self.token(call)
            .filter(|_| self.has_jwt(call))
            .is_some_and(|token| {
                let from = token.login.sent.min(self.lagging_interval(call).from);
                let mut changes = self
                    .calls
                    .values()
                    .filter(|other| is_auth_change(other.op) && !other.is_refused());
                !changes.any(|change| change.sent < call.ended && change.interval().to > from)
            })
    }

    /// Returns whether `call` presents a JWT that had expired, by its member's clock, during the whole call.
    pub(super) fn has_expired_jwt(&self, call: &Call<'_>) -> bool {
        self.time_since_jwt_expiry(call)
            .is_some_and(|(least, _)| least > 0)
    }

    /// Returns the least and the most time by which the member's clock was past the expiry of the JWT of `call` during
    /// that call, in microseconds. Returns `None` if the call has no JWT.
    fn time_since_jwt_expiry(&self, call: &Call<'_>) -> Option<(i64, i64)> {
        let expiry = *self.jwt_expiries.get(&call.token?)?;
        // A call with an unknown outcome can reach its member later.
        let ended_us = if call.interval().to == NEVER {
            self.end_us()
        } else {
            call.ended_us
        };
        let (first, last) = self
            .clocks
            .reading_range(call.member, call.sent_us, ended_us);
        Some((first.saturating_sub(expiry), last.saturating_sub(expiry)))
    }

    /// Returns whether the caller of `call` has read permission for `key` in at least one of the auth states that were
    /// possible during `interval`.
    pub(super) fn may_read(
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

    /// Returns whether the member that handles `call` has been down at any time since the call's simple token was
    /// issued.
    pub(super) fn has_restarted_since_login(&self, call: &Call<'_>) -> bool {
        self.token(call)
            .filter(|_| !self.has_jwt(call))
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
    /// member had to catch up with the cluster to answer that call. The interval ends when `call` ends.
    pub(super) fn lagging_interval(&self, call: &Call<'_>) -> HistoryEventInterval {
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
    pub(super) fn certainly_leased(
        &self,
        call: &Call<'_>,
        interval: HistoryEventInterval,
    ) -> Vec<LeasedKey> {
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

/// Returns the periods during which a member was down, each with the member's number. They are read from fault events
/// such as `kill n2` and `restart n2`.
fn outages(history: &History) -> Vec<(u64, HistoryEventInterval)> {
    let mut outages: Vec<(u64, HistoryEventInterval)> = Vec::new();
    for (index, event) in history.events.iter().enumerate() {
        let HistoryEventKind::Fault { what } = &event.what else {
            continue;
        };
        let member_after = |prefix| what.strip_prefix(prefix)?.parse::<u64>().ok();
        if let Some(member) = member_after("kill n") {
            outages.push((
                member,
                HistoryEventInterval {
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
