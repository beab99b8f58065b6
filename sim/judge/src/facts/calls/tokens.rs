//! The tokens of a history: when each may or must be valid, and what has ended it.
//!
//! Each member of etcd expires a simple token by its own clock, counted from the last use at that member. The responses
//! alone only show that no token expires within one lifetime of its login. The committed log gives both bounds.

use super::call_facts::{CallFacts, LoginToken};
use crate::facts::clocks::drift_bounds;
use crate::facts::etcd::ReplayedLog;
use crate::facts::requirements::{self, CallAuthorisationCategory};
use crate::model::Refusal;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::record::Op;
use crate::record::calls::{Call, NEVER};
use crate::record::operations::is_auth_change;

/// Time that etcd may add to the lifetime of a simple token, in microseconds. It takes the lifetime in whole seconds,
/// and looks for expired tokens once a second.
const EXPIRY_RESOLUTION_US: u128 = 1_000_000;

/// Time in which a member that runs again after a pause has fired its timers, in microseconds.
const TIMER_MARGIN_US: u64 = 50_000;

/// The reason why a token is invalid.
pub(crate) struct Invalidation<'h> {
    /// The part of a signature that names the reason.
    pub(crate) detail: &'static str,
    /// The call that invalidated the token, if one did.
    pub(crate) by: Option<Call<'h>>,
}

impl<'h> CallFacts<'h> {
    /// Returns whether the token of `call` can have expired, or have been invalidated, by the end of the call.
    pub(crate) fn may_have_invalid_token(&self, call: &Call<'_>) -> bool {
        self.token(call).is_some_and(|token| {
            let since_login = HistoryEventInterval {
                from: token.login.ended,
                ..call.interval()
            };
            let mut states = self.states.during(since_login);
            self.may_have_expired(token, call) || states.any(|state| token.may_be_invalid(state))
        })
    }

    fn may_have_expired(&self, token: &LoginToken<'_>, call: &Call<'_>) -> bool {
        if let Some((_, most)) = self.time_since_jwt_expiry(call) {
            return most >= 0;
        }
        let settings = self.history.header.tokens;
        let (ttl_us, _) = drift_bounds(u128::from(settings.ttl_ms) * 1_000, settings);
        let is_old = |since_us: u64| {
            call.ended_us
                .min(self.timeline.end().at_us)
                .saturating_sub(since_us)
                >= ttl_us
        };
        if self.log.is_none() || !is_old(token.login.sent_us) {
            return is_old(token.login.sent_us);
        }
        let mut uses = self.calls.values().filter(|other| {
            let is_checked = match CallAuthorisationCategory::of(other.op) {
                CallAuthorisationCategory::KeyValue => !requirements::of(other.op, &[]).is_empty(),
                CallAuthorisationCategory::Watch | CallAuthorisationCategory::Auth => true,
                // Whether the other calls look at the token depends on the release.
                _ => self.log.as_ref().is_some_and(|log| {
                    log.index_of(other)
                        .is_some_and(|index| !log.entry(index).committed.user.is_empty())
                }),
            };
            (other.token, other.member) == (call.token, call.member)
                && other.ended < call.sent
                && other.reply().is_some()
                && is_checked
        });
        uses.all(|used| is_old(used.sent_us))
    }

    /// Returns whether the token of `call` had expired at its member during the whole call.
    pub(crate) fn has_expired(&self, call: &Call<'_>) -> bool {
        match (
            self.time_since_jwt_expiry(call),
            &self.log,
            self.token(call),
        ) {
            (Some((least, _)), ..) => least > 0,
            (None, Some(log), Some(token)) => self.has_been_idle(log, token, call),
            _ => false,
        }
    }

    /// Returns whether the member of `call` has had no reason to extend the simple `token` for a whole lifetime.
    fn has_been_idle(
        &self,
        log: &ReplayedLog<'_>,
        token: &LoginToken<'_>,
        call: &Call<'_>,
    ) -> bool {
        let settings = self.history.header.tokens;
        let own_us = u128::from(settings.ttl_ms.div_ceil(1_000)) * 1_000_000 + EXPIRY_RESOLUTION_US;
        let (_, ttl_us) = drift_bounds(own_us, settings);
        let is_overdue = |since_us: u64| {
            let network = &log.stability.network;
            let due_us = network.first_stable_for(since_us.saturating_add(ttl_us), TIMER_MARGIN_US);
            due_us.is_some_and(|due_us| due_us <= call.sent_us)
        };
        let Some(login) = log.login_indices(&token.login) else {
            return false;
        };
        let applied = log.members.times_reaching(call.member, *login.end());
        let applied: Vec<u64> = applied.filter(|at_us| *at_us <= call.ended_us).collect();
        // A member that replays the login from its log issues the token again.
        let starts = log.members.starts(call.member).iter();
        let starts = starts.filter(|(event, _)| *event < call.ended);
        let uses = self.calls.values().filter(|other| {
            // A follower passes the token of a promotion on to the leader.
            (other.member == call.member || matches!(other.op, Op::MemberPromote { .. }))
                && other.token == call.token
                && other.number != call.number
                && other.sent < call.ended
                && other.error() != Some(Refusal::InvalidToken)
        });
        let uses = uses.map(|other| log.stability.handled_by(other));
        let mut extensions = applied
            .iter()
            .copied()
            .chain(starts.map(|(_, at_us)| *at_us))
            .chain(uses);
        !applied.is_empty() && extensions.all(is_overdue)
    }

    /// Returns the least and the most time by which the member's clock was past the expiry of the JWT of `call` during
    /// that call, in microseconds. Returns `None` if the call has no JWT.
    fn time_since_jwt_expiry(&self, call: &Call<'_>) -> Option<(i64, i64)> {
        let expiry = self.jwt(call)?.expires_us;
        // A call with an unknown outcome can reach its member later.
        let ended_us = if call.interval().to == NEVER {
            self.timeline.end().at_us
        } else {
            call.ended_us
        };
        let (first, last) = self
            .timeline
            .clocks
            .reading_range(call.member, call.sent_us, ended_us);
        Some((first.saturating_sub(expiry), last.saturating_sub(expiry)))
    }

    /// Returns whether the auth revision of `call` certainly was that of its member, and stayed so until the call was
    /// decided. Without the log, this is known only for a JWT.
    pub(crate) fn has_current_revision(&self, call: &Call<'_>) -> bool {
        let lagging = self.lagging_interval(call);
        if self.log.is_some() {
            let mut revisions = self.states.during(lagging).map(|state| state.revision());
            let own = self
                .jwt(call)
                .map(|jwt| jwt.revision)
                .or_else(|| revisions.next());
            return revisions.all(|revision| Some(revision) == own);
        }
        self.jwt(call).and(self.token(call)).is_some_and(|token| {
            let from = token.login.sent.min(lagging.from);
            let calls = self.calls.values();
            let mut changes = calls.filter(|other| is_auth_change(other.op) && !other.is_refused());
            !changes.any(|change| change.sent < call.ended && change.interval().to > from)
        })
    }

    /// Returns why the token of `call` was invalid, given that it was.
    pub(crate) fn invalidation(&self, call: &Call<'_>) -> Option<Invalidation<'h>> {
        let token = self.token(call)?;
        if token.is_forged || self.has_expired(call) {
            let detail = if token.is_forged { "forged" } else { "expired" };
            return Some(Invalidation { detail, by: None });
        }
        let changes = self.calls.values().filter_map(|change| {
            let detail = match change.op {
                Op::ChangePassword { user, .. } if user == token.user => "password-changed",
                Op::UserDelete { user } if user == token.user => "user-deleted",
                Op::AuthDisable {} => "auth-disabled",
                _ => return None,
            };
            let during = match &self.log {
                Some(log) => {
                    let entry =
                        Some(log.entry(log.index_of(change)?)).filter(|it| it.is_executed)?;
                    (entry.event, entry.event)
                }
                None => (change.sent, change.interval().to),
            };
            let is_between = token.login.sent < during.1 && during.0 < call.ended;
            // A change that certainly followed the login is a better cause than one that only may have.
            let rank = (during.0 < token.login.ended, during.1 == NEVER, during.0);
            (is_between && !change.is_refused()).then_some((rank, detail, *change))
        });
        let (_, detail, change) = changes.min_by_key(|(rank, ..)| *rank)?;
        Some(Invalidation {
            detail,
            by: Some(change),
        })
    }

    /// Returns the part of a signature that tells why the member of `call` rejected a valid token, as far as the log shows.
    pub(crate) fn rejection_detail(&self, call: &Call<'_>) -> Option<&'static str> {
        let (log, token) = (self.log.as_ref()?, self.token(call)?);
        let Some(login) = log
            .login_indices(&token.login)
            .filter(|_| self.jwt(call).is_none())
        else {
            return Some("jwt");
        };
        let (members, during) = (&log.members, call.interval());
        let mut skipped =
            members.snapshots(call.member, HistoryEventInterval { from: 0, ..during });
        Some(
            if skipped.any(|it| it.start() <= login.end() && login.start() <= it.end()) {
                "login-in-snapshot"
            } else if members.highest_applied(call.member, during) + 1 < *login.start() {
                "far-behind"
            } else if members.lowest_applied(call.member, during) < *login.end() {
                "login-not-applied"
            } else {
                "login-applied"
            },
        )
    }
}
