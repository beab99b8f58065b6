//! Holds back the expiry of tokens while reports of their use may still be on their way.

use std::time::Duration;

/// Longest grace period, in election timeouts. After a long outage, the members need that time to reconnect.
const ELECTION_TIMEOUTS_MAX: u32 = 3;

pub(super) struct ExpiryGrace {
    election_ticks: u32,
    /// A longer gap between two ticks means that the process was paused.
    pause: Duration,
    last_tick: Duration,
    was_paused: bool,
    term: u64,
    ticks_left: u32,
}

impl ExpiryGrace {
    pub(super) fn new(election_ticks: u32, lifetime: Duration) -> ExpiryGrace {
        ExpiryGrace {
            election_ticks,
            pause: lifetime / 4,
            last_tick: Duration::ZERO,
            was_paused: false,
            term: 0,
            ticks_left: 0,
        }
    }

    /// Counts a tick, and returns whether tokens may expire at it.
    pub(super) fn tick(&mut self, now: Duration, term: u64, has_leader: bool) -> bool {
        let is_new_term = std::mem::replace(&mut self.term, term) != term;
        let gap = now.saturating_sub(std::mem::replace(&mut self.last_tick, now));
        // Tokens must expire even if every tick is late, or if the leadership keeps moving.
        self.was_paused = gap > self.pause && !self.was_paused;
        let longest = self.election_ticks.saturating_mul(ELECTION_TIMEOUTS_MAX);
        self.ticks_left = match self.ticks_left {
            left if !has_leader => left.saturating_add(1).clamp(self.election_ticks, longest),
            0 if is_new_term => self.election_ticks,
            left => left.saturating_sub(1),
        };
        self.ticks_left == 0 && !self.was_paused
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is a tick: `t` in a new term, `-` without a leader, and `p` after a pause. `x` marks an expiry.
    fn expiries(ticks: &str) -> String {
        let mut grace = ExpiryGrace::new(2, Duration::from_secs(8));
        let (mut now, mut term) = (Duration::ZERO, 0);
        let tick = |kind| {
            now += Duration::from_secs(if kind == 'p' { 3 } else { 1 });
            term += u64::from(kind == 't');
            if grace.tick(now, term, kind != '-') {
                'x'
            } else {
                ' '
            }
        };
        ticks.chars().map(tick).collect()
    }

    #[test]
    fn expiry_waits_after_a_leader_change_a_pause_and_an_outage() {
        assert_eq!(expiries(".t..p."), "x  x x");
        assert_eq!(expiries("--------t......"), "             xx");
    }

    #[test]
    fn repeated_transfers_and_late_ticks_do_not_prevent_expiry() {
        assert_eq!(expiries("tttttt"), "  x  x");
        assert_eq!(expiries("pppp"), " x x");
    }
}
