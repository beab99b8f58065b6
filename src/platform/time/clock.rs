//! What time it is, for everyone who asks.

use std::time::{Duration, Instant, SystemTime};

#[cfg(simulated)]
use super::SimClock;

/// A time of day as RFC 3339 has it; `nanos` are those since 1970.
pub fn rfc3339(nanos: i64) -> String {
    let since = Duration::from_nanos(u64::try_from(nanos).unwrap_or(0));
    humantime::format_rfc3339_nanos(SystemTime::UNIX_EPOCH + since).to_string()
}

/// One member's clock, from its start on; clones agree.
#[derive(Clone, Debug)]
pub struct Clock {
    start: Start,
}

#[derive(Clone, Debug)]
enum Start {
    System(Instant),
    #[cfg(simulated)]
    Simulated {
        clock: SimClock,
        start: Duration,
    },
}

impl Clock {
    /// The machine's clock; in a simulation, exact virtual time. The member starts now.
    pub fn system() -> Clock {
        Clock {
            start: Start::System(Instant::now()),
        }
    }

    /// A member's own clock, wrong as its handle says. The member starts now; the handle survives restarts.
    #[cfg(simulated)]
    pub fn simulated(clock: SimClock) -> Clock {
        let start = clock.elapsed();
        Clock {
            start: Start::Simulated { clock, start },
        }
    }

    /// Time since the member started. Never goes back.
    pub fn mono(&self) -> Duration {
        match &self.start {
            Start::System(start) => start.elapsed(),
            #[cfg(simulated)]
            Start::Simulated { clock, start } => clock.elapsed().saturating_sub(*start),
        }
    }

    /// The time of day in whole seconds since 1970, 0 before.
    pub fn unix_seconds(&self) -> u64 {
        let since = self.wall().duration_since(SystemTime::UNIX_EPOCH);
        since.map_or(0, |since| since.as_secs())
    }

    /// The time of day in nanoseconds since 1970, 0 before and for ever the same after 2262.
    pub fn unix_nanos(&self) -> i64 {
        let since = self.wall().duration_since(SystemTime::UNIX_EPOCH);
        since.map_or(0, |since| {
            i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
        })
    }

    /// The time of day, which may jump either way: for what leaves the process (tokens, certificates), never for measuring.
    pub fn wall(&self) -> SystemTime {
        match &self.start {
            Start::System(_) => SystemTime::now(),
            #[cfg(simulated)]
            Start::Simulated { clock, .. } => clock.wall(),
        }
    }
}
