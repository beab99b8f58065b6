//! Generates faults. `schedule` draws single faults and schedules of them, and `messages` draws the fates of raft
//! messages. `nemesis` adds one fault scenario to a focused plan. `at_steps` adds kills and stalls to the steps of a
//! finished plan for etcd.

pub(super) mod at_steps;
pub(super) mod messages;
pub(super) mod nemesis;
pub(super) mod schedule;
