//! The clock from which the server reads monotonic and wall-clock time.

use std::time::{Duration, Instant, SystemTime};

#[cfg(simulated)]
use super::SimClock;

/// Formats `nanos`, a time in nanoseconds since the Unix epoch, as RFC 3339.
pub fn rfc3339(nanos: i64) -> String {
    let time = jiff::Timestamp::from_nanosecond(nanos.max(0).into());
    format!(
        "{:.9}",
        time.expect("64 bits of nanoseconds end before the year 9999")
    )
}

/// The clock of one member, created when the member starts. Clones show the same time.
#[derive(Clone, Debug)]
pub struct Clock {
    start: ClockSource,
}

#[derive(Clone, Debug)]
enum ClockSource {
    System(Instant),
    #[cfg(simulated)]
    Simulated {
        clock: SimClock,
        start: Duration,
    },
}

impl Clock {
    /// Returns a clock that reads the operating system's time. In a simulation, it reads the virtual time instead,
    /// without any offset or drift. The monotonic time of the returned clock starts at zero.
    pub fn system() -> Clock {
        Clock {
            start: ClockSource::System(Instant::now()),
        }
    }

    /// Creates a clock for one run of a simulated member, from startup to shutdown. The returned clock takes its offset
    /// and drift from `clock`, and its monotonic time starts at zero. The simulation keeps `clock` when the member
    /// restarts.
    #[cfg(simulated)]
    pub fn simulated(clock: SimClock) -> Clock {
        let start = clock.elapsed();
        Clock {
            start: ClockSource::Simulated { clock, start },
        }
    }

    /// Returns the monotonic time since the member started.
    pub fn mono(&self) -> Duration {
        match &self.start {
            ClockSource::System(start) => start.elapsed(),
            #[cfg(simulated)]
            ClockSource::Simulated { clock, start } => clock.elapsed().saturating_sub(*start),
        }
    }

    /// Returns a monotonic time with an unspecified start. Unlike [`Clock::mono`], it counts a suspend of the machine.
    pub(crate) fn boot_time(&self) -> Duration {
        match &self.start {
            #[cfg(not(simulated))]
            ClockSource::System(_) => {
                let now = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
                Duration::try_from(now).expect("the time since the boot is not negative")
            }
            #[cfg(simulated)]
            ClockSource::System(_) => self.mono(),
            #[cfg(simulated)]
            ClockSource::Simulated { clock, .. } => self.mono() + clock.suspended(),
        }
    }

    /// Returns the wall-clock time in whole seconds since the Unix epoch, or 0 if the clock is set before 1970.
    pub fn unix_seconds(&self) -> u64 {
        let since = self.wall().duration_since(SystemTime::UNIX_EPOCH);
        since.map_or(0, |since| since.as_secs())
    }

    /// Returns the wall-clock time in nanoseconds since the Unix epoch. The result is 0 if the clock is set before
    /// 1970, and saturates in the year 2262.
    pub fn unix_nanos(&self) -> i64 {
        let since = self.wall().duration_since(SystemTime::UNIX_EPOCH);
        since.map_or(0, |since| {
            i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
        })
    }

    /// Returns the wall-clock time, which may jump in either direction. Use it for timestamps that leave the process
    /// (tokens, certificates), never to measure durations.
    pub fn wall(&self) -> SystemTime {
        match &self.start {
            ClockSource::System(_) => SystemTime::now(),
            #[cfg(simulated)]
            ClockSource::Simulated { clock, .. } => clock.wall(),
        }
    }
}
