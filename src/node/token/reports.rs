//! Decides when this member reports the use of a token. A report is a log entry that refreshes the tokens it lists. The
//! caller passes in the time of the member's monotonic clock.
//!
//! A token is reported at most once per quarter of its lifetime. Further uses within that quarter need no report,
//! because the leader keeps a token for 1.25 lifetimes after a report. A report with an unknown outcome is repeated,
//! which is harmless.

use crate::state::SimpleTokenId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

/// Maximum number of auth tokens whose lifetime one log entry extends. An entry with this many tokens has a size of 48
/// kB. A member proposes at most one such entry per tick of 100 ms, so it can refresh ten thousand tokens per second.
const TOKENS_PER_REPORT_MAX: usize = 1024;

/// Decides when this member reports that an auth token has been used. A report is a log entry that extends the lifetime
/// of the tokens it lists. This type tracks which used tokens have already been reported, and which have not.
#[derive(Debug)]
pub(in crate::node) struct TokenUseReporter {
    /// Minimum time between two refreshes of the same token. If the token is used again within this time after a
    /// refresh, no new refresh is proposed.
    refresh_interval: Duration,
    /// Time after which a token refresh proposal that has not been applied may be replaced.
    retry_timeout: Duration,
    /// Tokens that clients have used, but for which this member has not yet proposed a log entry that extends their
    /// lifetime.
    unreported: BTreeSet<SimpleTokenId>,
    /// For each token, the time at which this member last proposed to refresh it. A token is removed from this map once
    /// `refresh_interval` has passed since that time.
    reported: BTreeMap<SimpleTokenId, Duration>,
    /// The entries of `reported` as (time, token) pairs, ordered from oldest to newest. The queue may also contain
    /// outdated pairs that no longer match an entry of `reported`.
    order: VecDeque<(Duration, SimpleTokenId)>,
    in_flight: Option<InFlightTokenRefresh>,
    /// The last token of the previous report, if that was full. The next report continues after it, so that the tokens
    /// of a replaced report do not displace the others again.
    continue_after: Option<SimpleTokenId>,
}

#[derive(Debug)]
struct InFlightTokenRefresh {
    sent: Duration,
    tokens: Vec<SimpleTokenId>,
}

impl TokenUseReporter {
    /// Creates a reporter for auth tokens that expire after being unused for `lifetime`.
    pub(in crate::node) fn new(lifetime: Duration) -> TokenUseReporter {
        TokenUseReporter {
            refresh_interval: lifetime / 4,
            // A client that uses its token once per lifetime leaves only a quarter of a lifetime to repeat a lost
            // report.
            retry_timeout: lifetime / 8,
            unreported: BTreeSet::new(),
            reported: BTreeMap::new(),
            order: VecDeque::new(),
            in_flight: None,
            continue_after: None,
        }
    }

    /// Records uses of `tokens` at time `now`.
    pub(in crate::node) fn used(
        &mut self,
        now: Duration,
        tokens: impl IntoIterator<Item = SimpleTokenId>,
    ) {
        while let Some((at, key)) = self.order.front().copied()
            && at + self.refresh_interval <= now
        {
            self.order.pop_front();
            if self.reported.get(&key) == Some(&at) {
                self.reported.remove(&key);
            }
        }
        let covered = |key: &SimpleTokenId| self.reported.contains_key(key);
        let uncovered = tokens.into_iter().filter(|key| !covered(key));
        self.unreported.extend(uncovered);
    }

    /// Returns the recently used tokens that the next log entry should refresh. Tokens for which `exists` returns false
    /// are left out. Returns `None` if no token needs a refresh, or if the previous refresh proposal is still pending.
    pub(in crate::node) fn next(
        &mut self,
        now: Duration,
        exists: impl Fn(&SimpleTokenId) -> bool,
    ) -> Option<Vec<SimpleTokenId>> {
        if self.in_flight.is_some() {
            return None;
        }
        let mut tokens = Vec::new();
        while tokens.len() < TOKENS_PER_REPORT_MAX
            && let Some(key) = self.pop_unreported()
        {
            if exists(&key) {
                tokens.push(key);
            }
        }
        self.continue_after = tokens.get(TOKENS_PER_REPORT_MAX - 1).copied();
        if tokens.is_empty() {
            return None;
        }
        for key in &tokens {
            let earlier = self.reported.insert(*key, now);
            assert_eq!(earlier, None, "a token must be reported once per interval");
            self.order.push_back((now, *key));
        }
        self.in_flight = Some(InFlightTokenRefresh {
            sent: now,
            tokens: tokens.clone(),
        });
        Some(tokens)
    }

    fn pop_unreported(&mut self) -> Option<SimpleTokenId> {
        let after = self.continue_after.map_or(Unbounded, Excluded);
        let later = self.unreported.range((after, Unbounded)).next();
        let key = *later.or(self.unreported.first())?;
        self.unreported.take(&key)
    }

    /// Returns whether the pending token refresh proposal has waited so long that another may replace it.
    pub(in crate::node) fn is_overdue(&self, now: Duration) -> bool {
        let report = self.in_flight.as_ref();
        report.is_some_and(|report| report.sent + self.retry_timeout <= now)
    }

    pub(in crate::node) fn has_unreported(&self) -> bool {
        !self.unreported.is_empty()
    }

    pub(in crate::node) fn is_idle(&self) -> bool {
        self.unreported.is_empty() && self.in_flight.is_none()
    }

    /// Records that the pending token refresh proposal has been applied.
    pub(in crate::node) fn mark_applied(&mut self) {
        let report = self.in_flight.take();
        assert!(report.is_some(), "only a pending report can be applied");
    }

    /// Records that the outcome of the pending token refresh proposal is unknown. The tokens that it listed will be
    /// included in the next refresh proposal.
    pub(in crate::node) fn mark_lost(&mut self) {
        for key in self.in_flight.take().into_iter().flat_map(|r| r.tokens) {
            self.reported.remove(&key);
            self.unreported.insert(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIFETIME: Duration = Duration::from_secs(8);

    fn key(index: u64) -> SimpleTokenId {
        SimpleTokenId {
            index,
            prefix_hash: [1; 32],
        }
    }

    /// Returns the tokens that are due for a refresh at the time `ms`, which is given in milliseconds. Each token is
    /// represented by the log index of its login.
    fn next(reports: &mut TokenUseReporter, ms: u64) -> Vec<u64> {
        let tokens = reports.next(Duration::from_millis(ms), |_| true);
        let tokens = tokens.into_iter().flatten();
        tokens.map(|key| key.index).collect()
    }

    fn used(reports: &mut TokenUseReporter, ms: u64, indices: &[u64]) {
        let tokens = indices.iter().map(|index| key(*index));
        reports.used(Duration::from_millis(ms), tokens);
    }

    #[test]
    fn token_is_refreshed_at_most_four_times_per_lifetime() {
        let mut reports = TokenUseReporter::new(LIFETIME);
        used(&mut reports, 0, &[2, 1]);
        assert_eq!(next(&mut reports, 0), [1, 2]);
        reports.mark_applied();
        used(&mut reports, 1_999, &[1, 3]);
        assert_eq!(next(&mut reports, 1_999), [3]);
        reports.mark_applied();
        used(&mut reports, 2_000, &[1, 3]);
        assert_eq!(next(&mut reports, 2_000), [1]);
        reports.mark_applied();
        used(&mut reports, 3_999, &[1, 2, 3]);
        assert_eq!(next(&mut reports, 3_999), [2, 3]);
    }

    #[test]
    fn token_refresh_is_not_proposed_while_an_earlier_one_is_pending() {
        let mut reports = TokenUseReporter::new(LIFETIME);
        used(&mut reports, 0, &[1]);
        assert_eq!(next(&mut reports, 0), [1]);
        used(&mut reports, 100, &[2]);
        assert_eq!(next(&mut reports, 100), [0_u64; 0]);
        reports.mark_applied();
        assert_eq!(next(&mut reports, 200), [2]);
    }

    #[test]
    fn lost_token_refresh_is_proposed_again() {
        let mut reports = TokenUseReporter::new(LIFETIME);
        used(&mut reports, 0, &[1]);
        assert_eq!(next(&mut reports, 0), [1]);
        used(&mut reports, 500, &[1, 2]);
        assert!(!reports.is_overdue(Duration::from_millis(999)));
        assert!(reports.is_overdue(Duration::from_millis(1_000)));
        reports.mark_lost();
        assert_eq!(next(&mut reports, 1_000), [1, 2]);
        reports.mark_applied();
        // The first report no longer covers this use, but the second one does.
        used(&mut reports, 2_500, &[1]);
        assert_eq!(next(&mut reports, 2_500), [0_u64; 0]);
    }

    #[test]
    fn token_refresh_proposal_holds_a_limited_number_of_live_tokens() {
        let mut reports = TokenUseReporter::new(LIFETIME);
        let many: Vec<u64> = (0..=1024).collect();
        used(&mut reports, 0, &many);
        assert_eq!(next(&mut reports, 0).len(), TOKENS_PER_REPORT_MAX);
        reports.mark_applied();
        assert!(reports.next(Duration::ZERO, |_| false).is_none());
        assert_eq!(
            next(&mut reports, 0),
            [0_u64; 0],
            "a deleted token is not reported later"
        );
    }

    #[test]
    fn records_of_old_token_refreshes_are_removed_from_memory() {
        let mut reports = TokenUseReporter::new(LIFETIME);
        for round in 0..10 {
            let ms = round * 2_000;
            used(&mut reports, ms, &[round, 100]);
            assert_eq!(next(&mut reports, ms), [round, 100]);
            reports.mark_applied();
        }
        assert_eq!((reports.reported.len(), reports.order.len()), (2, 2));
    }
}
