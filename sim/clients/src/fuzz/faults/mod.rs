//! Generates faults. `schedule` and `messages` add faults at random times to broad plans. `nemesis` adds one fault
//! scenario to a focused plan.

pub(super) mod messages;
pub(super) mod nemesis;
pub(super) mod schedule;
