//! The kinds of lasting effects that faults have, and the record of one that is in force.

use super::disk_effect::DiskEffect;
use super::message_faults::MessageFaults;
use super::network::NetworkEffect;
use gatehouse::platform::DiskActivity;
use gatehouse::platform::links::LinkFaultId;
use std::sync::Arc;

/// A lasting effect of a fault. The first field is the member that it hits.
#[derive(Clone)]
pub(crate) enum Effect {
    PoweredOff(u64),
    Crashed(u64),
    /// Ends with the process that it has frozen.
    Paused(u64),
    ClockDrift(u64, i64),
    ClockOffset(u64, i64),
    /// Also has the activity of the disk at the start.
    Disk(u64, DiskEffect, DiskActivity),
    Network(NetworkEffect),
    Messages(Arc<MessageFaults>),
}

impl Effect {
    pub(super) fn holds_down(&self, member: u64) -> bool {
        matches!(self, Effect::PoweredOff(it) | Effect::Crashed(it) if *it == member)
    }

    pub(super) fn pauses(&self, member: u64) -> bool {
        matches!(self, Effect::Paused(it) if *it == member)
    }
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct EffectId(pub(super) u64);

pub(super) struct ActiveEffect {
    pub(super) id: EffectId,
    /// Position of the fault in the plan.
    pub(super) fault: Option<usize>,
    pub(super) effect: Effect,
    pub(super) link_fault: Option<LinkFaultId>,
    /// Whether it has changed a process or a clock. Links, disks and messages count their own hits.
    pub(super) has_hit: bool,
    /// Whether the fault `heal` leaves it in force.
    pub(super) survives_heal: bool,
}

/// The effects in force, oldest first.
#[derive(Default)]
pub(super) struct Effects {
    pub(super) active: Vec<ActiveEffect>,
    pub(super) last_id: EffectId,
}
