//! The lasting effects of faults on a disk, and how they combine.

use super::member::latency_range;
use gatehouse::platform::{DiskActivity, DiskOperation, SimDisk};
use gatehouse_judge::record::FaultEvent;
use gatehouse_plans::plan::RandomRange;

#[derive(Clone, Copy)]
pub(crate) enum DiskEffect {
    /// The power fails after this number of operations.
    PowerCut(u64),
    /// This number of operations fail, or all of them.
    Errors(DiskOperation, Option<u64>),
    /// This number of bytes are free.
    Full(u64),
    Stalled,
    Slow(RandomRange),
}

impl DiskEffect {
    pub(super) fn start_event(self, member: u64) -> FaultEvent<&'static str> {
        match self {
            DiskEffect::PowerCut(operations) => {
                FaultEvent::PowerCutScheduled { member, operations }
            }
            DiskEffect::Errors(operation, next) => {
                let operations = match operation {
                    DiskOperation::Write => "writes",
                    DiskOperation::Sync => "syncs",
                };
                match next {
                    None => FaultEvent::DiskFails { member, operations },
                    Some(count) => FaultEvent::DiskFailsNext {
                        member,
                        operations,
                        count,
                    },
                }
            }
            DiskEffect::Full(free_bytes) => FaultEvent::DiskFull { member, free_bytes },
            DiskEffect::Stalled => FaultEvent::DiskStall { member },
            DiskEffect::Slow(ms) => FaultEvent::DiskSlow { member, ms: ms.low },
        }
    }

    /// Returns the event for the end of the last effect of this kind.
    pub(super) fn end_event(self, member: u64) -> Option<FaultEvent<&'static str>> {
        match self {
            DiskEffect::PowerCut(_) => None,
            DiskEffect::Errors(..) => Some(FaultEvent::DiskMended { member }),
            DiskEffect::Full(_) => Some(FaultEvent::DiskFullEnded { member }),
            DiskEffect::Stalled => Some(FaultEvent::DiskStallEnded { member }),
            DiskEffect::Slow(_) => Some(FaultEvent::DiskSlowEnded { member }),
        }
    }

    /// Returns whether the effect has hit an operation since `start`.
    pub(super) fn has_hit(self, start: DiskActivity, now: DiskActivity) -> bool {
        match self {
            DiskEffect::PowerCut(operations) => now.operations - start.operations > operations,
            DiskEffect::Errors(operation, _) => now.errors(operation) > start.errors(operation),
            DiskEffect::Full(_) => now.writes_without_space > start.writes_without_space,
            DiskEffect::Stalled => now.stalls_begun > start.stalls_ended,
            DiskEffect::Slow(_) => now.barriers > start.barriers,
        }
    }
}

/// Gives `disk` the strictest of the limits in `effects`, and the latest latency. Each effect has the activity at its start.
pub(super) fn apply(effects: &[(DiskEffect, DiskActivity)], disk: &SimDisk) {
    let now = disk.activity();
    let (mut fuses, mut rooms, mut errors) = (Vec::new(), Vec::new(), Vec::new());
    disk.heal();
    for &(effect, start) in effects {
        match effect {
            DiskEffect::PowerCut(operations) => {
                fuses.extend(operations.checked_sub(now.operations - start.operations));
            }
            DiskEffect::Errors(operation, next) => {
                let failed = now.errors(operation) - start.errors(operation);
                errors.push((next.unwrap_or(u64::MAX).saturating_sub(failed), operation));
            }
            DiskEffect::Full(room) => {
                let room = usize::try_from(room).expect("a validated plan leaves at most 1 GiB");
                rooms.push((start.used_bytes + room).saturating_sub(now.used_bytes));
            }
            DiskEffect::Stalled => disk.set_stalled(true),
            DiskEffect::Slow(ms) => disk.set_latency(latency_range(ms)),
        }
    }
    disk.set_fuse(fuses.into_iter().min());
    disk.set_room(rooms.into_iter().min());
    errors.sort_by_key(|(left, _)| *left);
    for (left, operation) in errors {
        disk.set_failing(operation, Some(left));
    }
}
