//! Generates raft ticks from the member's own clock, which may run fast or slow.

use crate::platform::{Clock, SingleTimerSleep, timing_bytes};
use std::time::Duration;
use tokio::time::Instant;

pub(super) struct RaftTicker {
    clock: Clock,
    period: Duration,
    /// Time of the next tick, on the member's clock.
    next: Duration,
    timer: SingleTimerSleep,
}

impl RaftTicker {
    pub(super) fn new(clock: Clock, period: Duration) -> RaftTicker {
        // Start at a random offset within the period. Otherwise members that boot together would tick together, and two
        // with the same randomised election timeout would campaign at the same instant.
        let offset = u32::from_be_bytes(timing_bytes(format_args!("first tick")));
        let first = period.mul_f64(f64::from(offset) / f64::from(u32::MAX));
        let next = clock.mono() + first;
        RaftTicker {
            clock,
            period,
            next,
            timer: SingleTimerSleep::new(first),
        }
    }

    /// Waits for the next raft tick. If the process was paused, the ticks that it missed are skipped. Delivering them
    /// in a burst would make raft conclude that the leader has timed out. The tick after a late one takes a whole
    /// period, in which the lease renewals and token uses from the time of the pause reach the event loop.
    pub(super) async fn tick(&mut self) {
        loop {
            (&mut self.timer).await;
            let now = self.clock.mono();
            let due = now >= self.next;
            if due {
                let is_late = self.next + self.period <= now;
                self.next = self.period + if is_late { now } else { self.next };
            }
            assert!(
                !cfg!(simulated) || self.next > now,
                "missed ticks must not come in a burst"
            );
            // The timer and the member's clock may drift apart, so sleep again for any remaining time.
            let left = self.next.saturating_sub(now).min(self.period);
            self.timer
                .reset(Instant::now() + left.max(Duration::from_micros(1)));
            if due {
                return;
            }
        }
    }
}

#[cfg(all(test, simulated))]
mod tests {
    use super::*;

    #[test]
    fn tick_after_a_late_one_takes_a_whole_period() {
        crate::platform::simulate(1, madsim::Config::default(), None, || async {
            let period = Duration::from_millis(100);
            let mut ticker = RaftTicker::new(Clock::system(), period);
            tokio::time::sleep(10 * period).await;
            let start = Instant::now();
            ticker.tick().await;
            assert!(start.elapsed() < period / 10);
            ticker.tick().await;
            assert!(start.elapsed() >= period);
        });
    }
}
