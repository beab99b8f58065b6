//! Generates faults. `schedule` and `messages` add faults at random times to broad plans. `nemesis` adds one fault
//! scenario to a focused plan. `at_steps` adds kills and stalls to the steps of a finished plan for etcd.

pub(super) mod at_steps;
pub(super) mod messages;
pub(super) mod nemesis;
pub(super) mod schedule;
