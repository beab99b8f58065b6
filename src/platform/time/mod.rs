//! Clocks and timers.

mod clock;
#[cfg(simulated)]
mod sim_clock;
mod sleep;

pub use clock::{Clock, rfc3339};
#[cfg(simulated)]
pub use sim_clock::SimClock;
pub(crate) use sleep::SingleTimerSleep;
#[cfg(simulated)]
pub(super) use sleep::exact_timer;
