//! Checks the lifetimes of simple tokens in virtual time.
//!
//! A token must not expire too early after its last refresh or its last use (P7). Each use of it must be followed in time
//! by a `token-refresh` log entry (P7). An unused token must not be refreshed, and must expire (P17). All limits allow for
//! clock drift. Only the [`IdleLimit`] applies while the cluster is unstable, for example during a fault.

use super::idle_limit::IdleLimit;
use super::traffic;
use crate::facts::clocks::{ROUNDING_US, drift_bounds};
use crate::facts::gatehouse::pass::{RaftLogReplayState, TokenUse};
use crate::facts::gatehouse::{
    AgreedLogEntry, ClientCall, GatehouseFacts, HistoryEventNumberAndTime, describe,
};
use crate::model::{IssuedToken, TokenInvalidationCause};
use crate::property::Property;
use crate::record::{RefreshedOrExpiredToken, SimpleTokenSettings};
use crate::report::coverage::Rule;
use crate::report::findings::{CheckFindings, PropertyViolation};
use std::collections::BTreeMap;

/// Time after which a member repeats a report whose outcome it has not learned, in microseconds. It covers the request
/// timeout, apart from the election timeouts in it.
const REPORT_TIMEOUT_US: u64 = 10_000_000;

/// Limits on when a simple token must be refreshed and when it may or must expire. They are derived from the token TTL
/// and the clock drift. All values are in microseconds of virtual time.
#[derive(Clone, Copy, Debug)]
struct TokenTimeLimits {
    /// Minimum time for which a token must be unused before it may expire. It is 1.25 times the token TTL, measured on
    /// the fastest member clock that the configured clock drift allows.
    min_idle_us: u64,
    /// Maximum time between the use of a token and the log entry that refreshes the token. It is a quarter of the token
    /// TTL, measured on the slowest member clock that the configured clock drift allows.
    max_refresh_delay_us: u64,
    /// Time after which an unused token must have expired. It is 1.5 times the token TTL, measured on the slowest
    /// member clock that the configured clock drift allows.
    max_idle_us: u64,
}

impl TokenTimeLimits {
    fn of(rules: SimpleTokenSettings) -> TokenTimeLimits {
        let quarters =
            |count: u128| drift_bounds(u128::from(rules.ttl_ms) * 1000 * count / 4, rules);
        TokenTimeLimits {
            min_idle_us: quarters(5).0,
            max_refresh_delay_us: quarters(1).1,
            max_idle_us: quarters(6).1,
        }
    }
}

/// Returns a violation if the `token-expire` log entry `entry` made a token expire too early. `login` is the call
/// number of the login that issued the token.
pub(crate) fn expired_early(
    pass: &RaftLogReplayState<'_>,
    entry: &AgreedLogEntry<'_>,
    login: u64,
) -> Option<PropertyViolation> {
    let last = pass.model.token(login)?.refreshed_at;
    let reported = pass.evidence.log.entry(last)?.first_applied;
    let idle_us = entry.first_applied.at_us.saturating_sub(reported.at_us);
    let least_us = TokenTimeLimits::of(pass.evidence.token_rules()).min_idle_us;
    if idle_us.saturating_add(ROUNDING_US) >= least_us {
        return None;
    }
    let sentence = format!(
        "the token from login call {login} expired too early: it expired at index {} (time {}), only {} ms after its \
         last refresh at index {last}; expected at least {} ms (1¼ TTLs)",
        entry.applied.index,
        describe::time(entry.first_applied),
        idle_us / 1000,
        least_us / 1000
    );
    Some(PropertyViolation::new(
        entry.first_applied.event,
        Property::P7,
        sentence,
        vec![login],
    ))
}

/// Checks each use of a simple token in `uses`. The token must not have been overdue for expiry when it was used, and a
/// log entry must refresh the token soon after the use.
pub(crate) fn check<'u>(
    pass: &RaftLogReplayState<'_>,
    uses: impl Iterator<Item = &'u TokenUse>,
    findings: &mut CheckFindings,
) {
    let timeline = TokenTimeline {
        limits: TokenTimeLimits::of(pass.evidence.token_rules()),
        refreshes: refresh_times(pass),
        presented: presentation_times(pass.evidence),
        idle: IdleLimit::of(pass.evidence),
    };
    traffic::check(pass, &timeline.refreshes, findings);
    timeline.check_refreshes_follow_uses(pass.evidence, findings);
    // Histories without limits are from releases whose failed calls were not held to the idle limit.
    let has_limits = pass.evidence.history.header.limits.is_some();
    for used in uses.filter(|used| used.is_allowed || has_limits) {
        let call = pass.evidence.run.call(used.call);
        let missing_refresh = used.is_allowed.then_some(call).and_then(|call| {
            let missing = timeline.check_refreshed(pass, call, findings);
            missing.or_else(|| timeline.check_survives(pass, call))
        });
        let overdue = timeline.check_not_overdue(pass, call, *used, findings);
        for violation in missing_refresh.into_iter().chain(overdue) {
            findings.record(violation);
        }
    }
}

/// Records when each simple token was refreshed, and when calls presented it.
struct TokenTimeline<'e> {
    limits: TokenTimeLimits,
    /// Times at which each simple token was issued and refreshed, in microseconds and in ascending order. The map's key
    /// is the call number of the login that issued the token. Each time is the moment at which the first member applied
    /// the login's or the refresh's log entry.
    refreshes: BTreeMap<u64, Vec<u64>>,
    /// The times at which each token was in use. The map's key is the call number of the login that issued the token.
    ///
    /// The value holds the send time and the return time of every call that presented the token, sorted by send time.
    /// The return time is `u64::MAX` if the call never returned.
    presented: BTreeMap<u64, Vec<(u64, u64)>>,
    idle: IdleLimit<'e>,
}

impl TokenTimeline<'_> {
    /// Reports each token that was refreshed although no call had recently presented it. The other checks count a token's
    /// idle time from its last refresh, so they would accept such an extension.
    fn check_refreshes_follow_uses(
        &self,
        evidence: &GatehouseFacts<'_>,
        findings: &mut CheckFindings,
    ) {
        // Without the limits of the run, the delay of a report has no known bound.
        if evidence.history.header.limits.is_none() {
            return;
        }
        let mut periods: BTreeMap<u64, Vec<(u64, u64)>> = BTreeMap::new();
        for call in evidence.run.calls.values() {
            if let Some(login) = call
                .token
                .filter(|login| self.refreshes.contains_key(login))
            {
                let period = (call.sent_us, self.last_report_us(evidence, call));
                periods.entry(login).or_default().push(period);
            }
        }
        // After the faults are healed, the liveness check logs in, and makes calls that the history does not record.
        let healed_us = evidence.timeline.healed_us;
        for (login, times) in &self.refreshes {
            let periods = periods.get(login).map_or(&[][..], Vec::as_slice);
            let is_unused = |at_us: &&u64| {
                !periods
                    .iter()
                    .any(|(from_us, to_us)| (from_us..=to_us).contains(at_us))
            };
            // The first time is that of the login.
            if healed_us.is_none_or(|healed_us| times[0] < healed_us)
                && let Some(&at_us) = times[1..].iter().find(is_unused)
            {
                let event = evidence.timeline.event_at(at_us);
                let sentence = format!(
                    "the token from login call {login} was refreshed at {}, although no call had recently presented it; \
                     only a use may extend the lifetime of a token",
                    describe::time(HistoryEventNumberAndTime { event, at_us })
                );
                findings.violation(event, Property::P17, &sentence, vec![*login]);
            }
        }
    }

    /// Returns the latest time at which a log entry can report that `call` has used its token.
    fn last_report_us(&self, evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> u64 {
        let deadlines = &evidence.deadlines;
        let response = deadlines.response_to(call);
        let used_us = response.due(handled_us(evidence, call));
        let due_us = response.due_after(used_us, self.limits.max_refresh_delay_us);
        if response.is_calm(call.sent_us, due_us) {
            return due_us;
        }
        response.due_after(
            due_us,
            REPORT_TIMEOUT_US.saturating_add(deadlines.token_grace_us),
        )
    }

    /// Returns a violation if the call used a simple token and no log entry refreshed that token in time.
    fn check_refreshed(
        &self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
        findings: &mut CheckFindings,
    ) -> Option<PropertyViolation> {
        let (login, (end, _)) = call.token.zip(call.known_outcome())?;
        let (refreshes, deadlines) = (self.refreshes.get(&login)?, &pass.evidence.deadlines);
        let (response, quarter_us) = (
            deadlines.response_to(call),
            self.limits.max_refresh_delay_us,
        );
        // A member must repeat a report that a fault has lost, unless it has restarted and no longer knows of the use.
        let due_us = response.due_after(end.at_us, quarter_us);
        let has_restarted = self.idle.has_started(call.member, call.sent_us, due_us);
        if !findings.coverage.count(
            Rule::TokenRefresh,
            due_us <= deadlines.end_us && !has_restarted,
        ) {
            return None;
        }
        // A refresh that the member has applied shortly before the call also counts for this use.
        let last = refreshes.iter().rfind(|at| **at <= due_us);
        let is_refreshed =
            last.is_some_and(|at| response.due(*at).saturating_add(quarter_us) >= call.sent_us);
        // A token needs no refresh if it was invalidated before the refresh was due.
        let token = pass.model.token(login)?;
        let ended = token
            .invalidation
            .and_then(|end| pass.evidence.log.entry(end.index));
        if is_refreshed || ended.is_some_and(|ended| ended.first_applied.at_us <= due_us) {
            return None;
        }
        let sentence = format!(
            "{} used the token from login call {login}, but no refresh was in the log by {}; a token must be \
             refreshed within a quarter of its TTL after each use",
            describe::call(call),
            describe::time(HistoryEventNumberAndTime {
                at_us: due_us,
                ..end
            })
        );
        Some(violation_at(end, Property::P7, sentence, call, login))
    }

    /// Returns a violation if the call used a simple token, and that token expired less than one TTL later. The check
    /// applies only if the member had the time to report the use.
    fn check_survives(
        &self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
    ) -> Option<PropertyViolation> {
        let login = call.token?;
        let (end, _) = call.known_outcome()?;
        let expiry = expiry_entry(pass, login)?;
        let expired = expiry.first_applied;
        // A refresh up to a quarter of the TTL before the use stands for that use.
        let covered_us = self.limits.max_refresh_delay_us;
        let least_us = self.limits.min_idle_us.saturating_sub(covered_us);
        let idle_us = expired.at_us.checked_sub(call.sent_us)?;
        let response = pass.evidence.deadlines.response_to(call);
        let since_us = call
            .sent_us
            .saturating_sub(covered_us.saturating_add(response.margin_us));
        if idle_us.saturating_add(ROUNDING_US) >= least_us
            || expired.at_us <= response.due(end.at_us)
            || !response.is_calm(since_us, expired.at_us)
        {
            return None;
        }
        let sentence = format!(
            "the token from login call {login} expired while in use: it expired at index {}, only {} ms after {} \
             used it; expected at least {} ms (one TTL)",
            expiry.applied.index,
            idle_us / 1000,
            describe::call(call),
            least_us / 1000
        );
        Some(violation_at(expired, Property::P7, sentence, call, login))
    }

    /// Whether `call` came too late for a token that was last used at `used_us`, and last refreshed at `reported_us`.
    fn exceeds_idle_limit(
        &self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
        (used_us, reported_us): (u64, u64),
        ended_us: Option<u64>,
        findings: &mut CheckFindings,
    ) -> bool {
        let (evidence, sent_us) = (pass.evidence, pass.evidence.token_presented_at(call).at_us);
        let is_late = sent_us > self.idle.after_use(used_us);
        let is_known = is_late && {
            // A report that a fault has delayed can arrive while the call waits.
            let refreshes = call
                .token
                .and_then(|login| self.refreshes.get(&login))
                .into_iter()
                .flatten();
            let accepted = evidence
                .log
                .deciding_entry(call.number)
                .and_then(|it| evidence.run.proposals.get(&it.applied.request_id));
            let waiting = sent_us..=accepted.map_or(call.last_served_us, |(_, at)| at.at_us);
            let reports = evidence
                .log
                .entries()
                .take_while(|it| it.first_applied.at_us <= reported_us);
            !refreshes.into_iter().any(|at_us| waiting.contains(at_us))
                && reports
                    .last()
                    .is_some_and(|report| sent_us > self.idle.known_us(call, report, ended_us))
        };
        findings
            .coverage
            .count(Rule::TokenIdleLimit, is_known || !is_late);
        is_known
    }

    /// Returns a violation if the call was accepted with a token that should have expired.
    fn check_not_overdue(
        &self,
        pass: &RaftLogReplayState<'_>,
        call: &ClientCall<'_>,
        used: TokenUse,
        findings: &mut CheckFindings,
    ) -> Option<PropertyViolation> {
        let login = call.token?;
        let sent_us = pass.evidence.token_presented_at(call).at_us;
        let reports = self.refreshes.get(&login)?;
        let reported = reports.iter().filter(|at| **at <= sent_us).max()?;
        let earlier = self.presented.get(&login).into_iter().flatten();
        let earlier = earlier.take_while(|(sent, _)| *sent < sent_us);
        let presented = earlier.map(|(_, answered)| *answered).max().unwrap_or(0);
        let last_us = presented.max(*reported);
        let commit = &pass.evidence.deadlines.commit;
        let since_us = last_us.max(commit.unstable.last_until(sent_us));
        findings.coverage.count(
            Rule::TokenExpiry,
            since_us == last_us || sent_us.saturating_sub(last_us) <= self.limits.max_idle_us,
        );
        let invalidation = pass.model.token(login).and_then(|token| token.invalidation);
        let ended = invalidation.and_then(|end| pass.evidence.log.entry(end.index));
        let ended_us = ended.map(|it| it.first_applied.at_us);
        let limit = if self.exceeds_idle_limit(pass, call, (last_us, *reported), ended_us, findings)
        {
            "no member may accept it after two TTLs".to_owned()
        } else {
            // `docs/design.md`: "plus the time to commit the entries".
            let wait_us = self
                .limits
                .max_idle_us
                .max(pass.evidence.deadlines.token_grace_us);
            // A serializable read may be served from a stale state in which the token has not ended yet.
            if sent_us <= commit.due_after(last_us, wait_us)
                || call.is_serializable() && ended_us.is_some_and(|it| it <= sent_us)
            {
                return None;
            }
            format!(
                "the cluster had been stable for {} ms, and the idle limit is {} ms (1½ TTLs)",
                sent_us.saturating_sub(since_us) / 1000,
                self.limits.max_idle_us / 1000
            )
        };
        let entry = pass.evidence.log.deciding_entry(call.number);
        let detected_at = entry.map(|entry| entry.first_applied);
        let detected_at = detected_at.or(call.known_outcome().map(|(end, _)| end))?;
        let sentence = format!(
            "{} {}, but the token from login call {login} should have expired. The token \
             had not been used for {} ms; {limit}",
            describe::call(call),
            used.describe(),
            sent_us.saturating_sub(last_us) / 1000,
        );
        Some(violation_at(
            detected_at,
            Property::P17,
            sentence,
            call,
            login,
        ))
    }
}

fn violation_at(
    detected_at: HistoryEventNumberAndTime,
    property: Property,
    sentence: String,
    call: &ClientCall<'_>,
    login: u64,
) -> PropertyViolation {
    PropertyViolation::new(
        detected_at.event,
        property,
        sentence,
        vec![call.number, login],
    )
}

/// Returns the times at which each simple token was issued and refreshed, in microseconds. The map's key is the call
/// number of the login that issued the token. Each time is the moment at which the first member applied the login's or
/// the refresh's log entry.
fn refresh_times(pass: &RaftLogReplayState<'_>) -> BTreeMap<u64, Vec<u64>> {
    let mut reports: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    let mut logins = BTreeMap::new();
    for entry in pass.evidence.log.entries() {
        let at_us = entry.first_applied.at_us;
        if let Some(login) = entry.call.filter(|login| {
            let token = pass.model.token(*login);
            // JWTs are never refreshed.
            let is_simple = |token: &IssuedToken| token.claim.is_none();
            token.is_some_and(|token| is_simple(token) && token.index == entry.applied.index)
        }) {
            logins.insert(entry.applied.index, login);
            reports.entry(login).or_default().push(at_us);
        }
        if entry.applied.kind == "token-refresh" {
            for RefreshedOrExpiredToken { login_index, .. } in &entry.applied.tokens {
                if let Some(login) = logins.get(login_index) {
                    reports.entry(*login).or_default().push(at_us);
                }
            }
        }
    }
    reports
}

/// Returns the times at which each token was in use. The map's key is the call number of the login that issued the
/// token. The value holds the send time and the return time of every call that presented the token.
fn presentation_times(evidence: &GatehouseFacts<'_>) -> BTreeMap<u64, Vec<(u64, u64)>> {
    let mut presented: BTreeMap<u64, Vec<(u64, u64)>> = BTreeMap::new();
    for call in evidence.run.calls.values() {
        if let Some(login) = call.token {
            let times = (call.sent_us, handled_us(evidence, call));
            presented.entry(login).or_default().push(times);
        }
    }
    for times in presented.values_mut() {
        times.sort_unstable();
    }
    presented
}

/// Returns the time by which `call` has reached its member, if it ever does. That can be after its client has given up.
fn handled_us(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> u64 {
    match call.known_outcome() {
        Some(_) => call.ended_us,
        None => evidence.deadlines.delivery_to(call).due(call.ended_us),
    }
}

/// Returns the log entry at which the token from the call `login` expired, if it did.
fn expiry_entry<'e>(pass: &RaftLogReplayState<'e>, login: u64) -> Option<&'e AgreedLogEntry<'e>> {
    let invalidation = pass.model.token(login)?.invalidation?;
    let entry = pass.evidence.log.entry(invalidation.index)?;
    (invalidation.cause == TokenInvalidationCause::Expired).then_some(entry)
}
