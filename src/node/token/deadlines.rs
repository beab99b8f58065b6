//! Decides on the leader when idle tokens expire. The caller passes in the time of the leader's monotonic clock.
//!
//! A token expires 1.25 lifetimes (TTLs) after this leader applied its login or its last refresh. A new leader gives
//! every token the full time again.
//!
//! No per-token deadline is stored. The state orders tokens by the log index of their login or last refresh, and
//! entries are applied in index order. A few samples of (time, applied index) are therefore enough to identify the
//! expired tokens.

use std::collections::VecDeque;
use std::time::Duration;

/// Number of samples that the leader takes per token lifetime. A sample pairs the applied index with the current time,
/// and the leader uses the samples to decide which tokens have expired. A token can therefore expire late by up to one
/// sampling interval, which is the lifetime divided by this number.
const SAMPLES_PER_LIFETIME: u32 = 256;

/// Determines on the leader which auth tokens have expired. The leader regularly records its applied index together
/// with the current time. From these samples it can tell how long ago the login or last refresh of a token was applied.
#[derive(Debug)]
pub(in crate::node) struct TokenDeadlines {
    /// Time after which an unused token expires. The time starts when the leader applies the token's latest log entry,
    /// which is either the login or a refresh.
    expiry_delay: Duration,
    /// Minimum time between two (time, applied index) samples. The leader uses these samples to decide which tokens
    /// have expired.
    spacing: Duration,
    /// Longest normal gap between two calls of `poll`. After a longer gap, the leader assumes that its process was
    /// paused, and that call of `poll` expires only the tokens that were due before, because refreshes from the time
    /// of the pause may still be waiting to be processed.
    pause_threshold: Duration,
    /// Term in which this member is the leader; `None` if it is not.
    leader_term: Option<u64>,
    /// Samples of this member's applied index, as (time, applied index) pairs. Both the times and the indices increase
    /// from front to back.
    samples: VecDeque<(Duration, u64)>,
    /// Log index up to which auth tokens have expired, or 0 if none has. A token has expired if its latest log entry
    /// (its login or its last refresh) is at or before this index.
    expired_up_to_index: u64,
    last_poll: Duration,
}

impl TokenDeadlines {
    /// Creates the expiry tracker for auth tokens that have the given `lifetime`. The tracker starts with the
    /// assumption that this member is not the leader.
    pub(in crate::node) fn new(lifetime: Duration) -> TokenDeadlines {
        TokenDeadlines {
            expiry_delay: lifetime + lifetime / 4,
            spacing: lifetime / SAMPLES_PER_LIFETIME,
            pause_threshold: lifetime / 4,
            leader_term: None,
            samples: VecDeque::new(),
            expired_up_to_index: 0,
            last_poll: Duration::ZERO,
        }
    }

    /// Records the term in which this member is the leader. `None` means that it is not the leader. Returns true if
    /// `term` differs from the value recorded before. In that case, every token gets its full lifetime again.
    pub(in crate::node) fn set_leader_term(&mut self, term: Option<u64>) -> bool {
        let changed = self.leader_term != term;
        if changed {
            self.leader_term = term;
            self.samples.clear();
            self.expired_up_to_index = 0;
        }
        changed
    }

    /// Records that all entries up to `index` have been applied by time `now`.
    pub(in crate::node) fn applied(&mut self, now: Duration, index: u64) {
        let known = self
            .samples
            .back()
            .map_or(self.expired_up_to_index, |(_, known)| *known);
        if self.leader_term.is_none() || index <= known {
            return;
        }
        // Replace the last sample until it is far enough from the one before it.
        let before_last = self.samples.iter().nth_back(1);
        if before_last.is_some_and(|(when, _)| *when + self.spacing > now) {
            self.samples.pop_back();
        }
        self.samples.push_back((now, index));
    }

    /// Returns the log index up to which auth tokens have expired. A token has expired if its latest log entry (its
    /// login or its last refresh) is at or before that index.
    ///
    /// Returns `None` if no token has expired, or if this member is not the leader.
    pub(in crate::node) fn poll(&mut self, now: Duration) -> Option<u64> {
        let last_poll = std::mem::replace(&mut self.last_poll, now);
        let was_paused = last_poll + self.pause_threshold < now;
        let cutoff = if was_paused { last_poll } else { now };
        while let Some((when, index)) = self.samples.front().copied()
            && when + self.expiry_delay <= cutoff
        {
            self.samples.pop_front();
            assert!(self.leader_term.is_some(), "only a leader expires tokens");
            assert!(
                index > self.expired_up_to_index,
                "the sampled indices must increase"
            );
            self.expired_up_to_index = index;
        }
        (self.expired_up_to_index > 0).then_some(self.expired_up_to_index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Token lifetime in these tests. An idle token expires after 1.25 times its lifetime, which is exactly 10 s for
    /// this value.
    const LIFETIME: Duration = Duration::from_secs(8);

    /// Calls `poll` at steps of 100 ms until the time reaches `until_ms` milliseconds. Returns the result of the last
    /// call.
    fn poll_until(deadlines: &mut TokenDeadlines, until_ms: u64) -> Option<u64> {
        let start = u64::try_from(deadlines.last_poll.as_millis()).unwrap();
        let mut due = None;
        for ms in (start..until_ms).step_by(100).chain([until_ms]) {
            due = deadlines.poll(Duration::from_millis(ms));
        }
        due
    }

    fn applied(deadlines: &mut TokenDeadlines, ms: u64, index: u64) {
        deadlines.applied(Duration::from_millis(ms), index);
    }

    #[test]
    fn unused_token_expires_after_125_percent_of_its_lifetime() {
        let mut deadlines = TokenDeadlines::new(LIFETIME);
        assert!(deadlines.set_leader_term(Some(2)));
        applied(&mut deadlines, 1_000, 7);
        applied(&mut deadlines, 1_500, 9);
        applied(&mut deadlines, 1_700, 9);
        assert_eq!(poll_until(&mut deadlines, 10_999), None);
        assert_eq!(poll_until(&mut deadlines, 11_000), Some(7));
        assert_eq!(poll_until(&mut deadlines, 11_499), Some(7));
        assert_eq!(poll_until(&mut deadlines, 11_500), Some(9));
        assert_eq!(poll_until(&mut deadlines, 99_000), Some(9));
    }

    #[test]
    fn new_leader_gives_tokens_their_full_lifetime_again() {
        let mut deadlines = TokenDeadlines::new(LIFETIME);
        deadlines.set_leader_term(Some(2));
        applied(&mut deadlines, 0, 7);
        assert_eq!(poll_until(&mut deadlines, 10_000), Some(7));
        assert!(
            !deadlines.set_leader_term(Some(2)),
            "the same term is not a change"
        );
        assert_eq!(poll_until(&mut deadlines, 10_100), Some(7));
        assert!(deadlines.set_leader_term(Some(4)));
        applied(&mut deadlines, 10_200, 7);
        assert_eq!(poll_until(&mut deadlines, 20_100), None);
        assert_eq!(poll_until(&mut deadlines, 20_200), Some(7));
    }

    #[test]
    fn follower_expires_no_tokens() {
        let mut deadlines = TokenDeadlines::new(LIFETIME);
        applied(&mut deadlines, 0, 7);
        assert_eq!(poll_until(&mut deadlines, 60_000), None);
        deadlines.set_leader_term(Some(2));
        applied(&mut deadlines, 60_000, 7);
        deadlines.set_leader_term(None);
        assert_eq!(poll_until(&mut deadlines, 90_000), None);
    }

    #[test]
    fn leader_expires_no_tokens_right_after_resuming_from_a_process_pause() {
        let mut deadlines = TokenDeadlines::new(LIFETIME);
        deadlines.set_leader_term(Some(2));
        applied(&mut deadlines, 0, 7);
        assert_eq!(poll_until(&mut deadlines, 9_000), None);
        assert_eq!(deadlines.poll(Duration::from_millis(12_000)), None);
        assert_eq!(deadlines.poll(Duration::from_millis(12_100)), Some(7));
    }

    #[test]
    fn token_expires_although_every_poll_is_late() {
        let mut deadlines = TokenDeadlines::new(LIFETIME);
        deadlines.set_leader_term(Some(2));
        applied(&mut deadlines, 0, 7);
        let polls = [9, 12, 15].map(|seconds| deadlines.poll(Duration::from_secs(seconds)));
        assert_eq!(polls, [None, None, Some(7)]);
    }

    #[test]
    fn token_expiry_uses_bounded_memory_and_never_happens_too_early() {
        let mut deadlines = TokenDeadlines::new(LIFETIME);
        deadlines.set_leader_term(Some(2));
        // Apply one entry per millisecond, with the time as its index.
        for ms in 1..=30_000 {
            applied(&mut deadlines, ms, ms);
            let Some(due) = deadlines.poll(Duration::from_millis(ms)) else {
                assert!(ms < 10_000 + 2);
                continue;
            };
            let exact = ms - 10_000;
            // 8 s / 256 is 31 ms, and the last sample may have moved by that much.
            assert!((exact.saturating_sub(32)..=exact).contains(&due), "{due}");
        }
        assert!(
            deadlines.samples.len() <= 330,
            "{}",
            deadlines.samples.len()
        );
    }
}
