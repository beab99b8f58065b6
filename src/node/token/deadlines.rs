//! Decides on the leader when idle tokens expire. The caller passes in the time of the leader's monotonic clock.
//!
//! A token expires 1.25 lifetimes after this leader applied its login or its last refresh. A new leader gives every
//! token the full time again. No per-token deadline is stored. The state orders tokens by the index of their last
//! entry, and entries are applied in index order, so a few samples of (time, applied index) identify the expired
//! tokens.

use std::collections::VecDeque;
use std::time::Duration;

/// Number of samples kept per lifetime. Sampling can delay an expiry by up to one lifetime divided by this number.
const MOMENTS_PER_LIFETIME: u32 = 256;

/// The leader's samples of its applied index over time, used to find expired tokens.
#[derive(Debug)]
pub(in crate::node) struct Deadlines {
    /// Time from a token's last entry to its expiry.
    life: Duration,
    /// Minimum time between two samples.
    spacing: Duration,
    /// Gap between polls above which the leader is assumed to have been paused, and may have unread reports of use.
    still: Duration,
    /// Term in which this member is the leader; `None` if it is not.
    leads: Option<u64>,
    /// Samples of (time, applied index), ascending in both.
    moments: VecDeque<(Duration, u64)>,
    /// Tokens whose last entry is at or before this index have expired; 0 if none have.
    due: u64,
    looked: Duration,
}

impl Deadlines {
    /// Creates the deadlines for tokens with this `lifetime`, on a member that is not the leader.
    pub(in crate::node) fn new(lifetime: Duration) -> Deadlines {
        Deadlines {
            life: lifetime + lifetime / 4,
            spacing: lifetime / MOMENTS_PER_LIFETIME,
            still: lifetime / 4,
            leads: None,
            moments: VecDeque::new(),
            due: 0,
            looked: Duration::ZERO,
        }
    }

    /// Records the term in which this member is the leader, or `None` if it is not. Returns true if that is a change,
    /// which gives every token its full time again.
    pub(in crate::node) fn lead(&mut self, term: Option<u64>) -> bool {
        let changed = self.leads != term;
        if changed {
            self.leads = term;
            self.moments.clear();
            self.due = 0;
        }
        changed
    }

    /// Records that all entries up to `index` have been applied by time `now`.
    pub(in crate::node) fn applied(&mut self, now: Duration, index: u64) {
        let known = self.moments.back().map_or(self.due, |(_, known)| *known);
        if self.leads.is_none() || index <= known {
            return;
        }
        // Replace the last sample until it is far enough from the one before it.
        let before_last = self.moments.iter().nth_back(1);
        if before_last.is_some_and(|(when, _)| *when + self.spacing > now) {
            self.moments.pop_back();
        }
        self.moments.push_back((now, index));
    }

    /// Returns the log index up to which tokens have expired. Returns `None` if no token has, if this member is not the
    /// leader, or if it has just resumed from a pause.
    pub(in crate::node) fn look(&mut self, now: Duration) -> Option<u64> {
        while let Some((when, index)) = self.moments.front().copied()
            && when + self.life <= now
        {
            self.moments.pop_front();
            self.due = index;
        }
        let stood_still = self.looked + self.still < now;
        self.looked = now;
        (self.due > 0 && !stood_still).then_some(self.due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Token lifetime, chosen so that 1.25 lifetimes are 10 s.
    const LIFETIME: Duration = Duration::from_secs(8);

    /// Polls every 100 ms up to `until_ms` and returns the last result.
    fn look(deadlines: &mut Deadlines, until_ms: u64) -> Option<u64> {
        let start = u64::try_from(deadlines.looked.as_millis()).unwrap();
        let mut due = None;
        for ms in (start..until_ms).step_by(100).chain([until_ms]) {
            due = deadlines.look(Duration::from_millis(ms));
        }
        due
    }

    fn applied(deadlines: &mut Deadlines, ms: u64, index: u64) {
        deadlines.applied(Duration::from_millis(ms), index);
    }

    #[test]
    fn what_was_applied_a_lifetime_and_a_quarter_ago_is_due() {
        let mut deadlines = Deadlines::new(LIFETIME);
        assert!(deadlines.lead(Some(2)));
        applied(&mut deadlines, 1_000, 7);
        applied(&mut deadlines, 1_500, 9);
        applied(&mut deadlines, 1_700, 9);
        assert_eq!(look(&mut deadlines, 10_999), None);
        assert_eq!(look(&mut deadlines, 11_000), Some(7));
        assert_eq!(look(&mut deadlines, 11_499), Some(7));
        assert_eq!(look(&mut deadlines, 11_500), Some(9));
        assert_eq!(look(&mut deadlines, 99_000), Some(9));
    }

    #[test]
    fn a_new_leader_gives_the_full_time_again() {
        let mut deadlines = Deadlines::new(LIFETIME);
        deadlines.lead(Some(2));
        applied(&mut deadlines, 0, 7);
        assert_eq!(look(&mut deadlines, 10_000), Some(7));
        assert!(!deadlines.lead(Some(2)), "the same term is no news");
        assert_eq!(look(&mut deadlines, 10_100), Some(7));
        assert!(deadlines.lead(Some(4)));
        applied(&mut deadlines, 10_200, 7);
        assert_eq!(look(&mut deadlines, 20_100), None);
        assert_eq!(look(&mut deadlines, 20_200), Some(7));
    }

    #[test]
    fn whoever_does_not_lead_finds_nothing_due() {
        let mut deadlines = Deadlines::new(LIFETIME);
        applied(&mut deadlines, 0, 7);
        assert_eq!(look(&mut deadlines, 60_000), None);
        deadlines.lead(Some(2));
        applied(&mut deadlines, 60_000, 7);
        deadlines.lead(None);
        assert_eq!(look(&mut deadlines, 90_000), None);
    }

    #[test]
    fn a_leader_that_stood_still_reads_its_letters_first() {
        let mut deadlines = Deadlines::new(LIFETIME);
        deadlines.lead(Some(2));
        applied(&mut deadlines, 0, 7);
        assert_eq!(look(&mut deadlines, 9_000), None);
        assert_eq!(deadlines.look(Duration::from_millis(12_000)), None);
        assert_eq!(deadlines.look(Duration::from_millis(12_100)), Some(7));
    }

    #[test]
    fn moments_are_few_and_never_make_a_token_due_early() {
        let mut deadlines = Deadlines::new(LIFETIME);
        deadlines.lead(Some(2));
        // Apply one entry per millisecond, with the time as its index.
        for ms in 1..=30_000 {
            applied(&mut deadlines, ms, ms);
            let Some(due) = deadlines.look(Duration::from_millis(ms)) else {
                assert!(ms < 10_000 + 2);
                continue;
            };
            let exact = ms - 10_000;
            // 8 s / 256 is 31 ms, and the last sample may have moved by that much.
            assert!((exact.saturating_sub(32)..=exact).contains(&due), "{due}");
        }
        assert!(
            deadlines.moments.len() <= 330,
            "{}",
            deadlines.moments.len()
        );
    }
}
