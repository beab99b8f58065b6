//! Validates a plan's disk faults.

use super::value::{Checked, latency, wrong};
use crate::plan::{FaultKind, Plan, Span};

/// Maximum number of disk operations before a power cut. This is a few thousand commits.
const OPERATIONS_MAX: u64 = 100_000;
/// Maximum number of bytes that one fault corrupts.
const ROT_BYTES_MAX: u64 = 4_096;
/// Maximum of `next`, the number of operations that a `disk-error` fault fails.
const FAILING_MAX: u64 = 1_000_000;
/// Maximum free space on a full disk, in bytes.
const ROOM_BYTES_MAX: u64 = 1 << 30;

impl Plan {
    /// Checks that disk corruption and disk loss leave a quorum. A member with a corrupted or lost store may never
    /// return, and is not replaced. The targets of faults are not known in advance, so each fault is assumed to hit a
    /// different member.
    pub(super) fn check_rot(&self) -> Checked {
        let takes = |kind: &FaultKind| {
            matches!(kind, FaultKind::DiskRot { .. } | FaultKind::DiskLoss { .. })
        };
        let count = self.faults.iter().filter(|fault| takes(&fault.kind));
        let count = count.count() as u64;
        let most = (self.cluster.members - 1) / 2;
        if count <= most {
            return Ok(());
        }
        let members = self.cluster.members;
        let problem = format!(
            "{count} times disk-rot or disk-loss; of {members} members at most {most} may lose their store"
        );
        wrong("fault", problem)
    }
}

/// Checks the parameters of a disk fault. Accepts all other kinds of faults.
pub(super) fn fault(field: &str, kind: &FaultKind) -> Checked {
    match kind {
        FaultKind::PowerCut { operations, .. } => {
            within(&format!("{field}, operations"), *operations, OPERATIONS_MAX)
        }
        FaultKind::DiskRot { bytes, .. } => {
            count(&format!("{field}, bytes"), *bytes, ROT_BYTES_MAX)
        }
        FaultKind::DiskError {
            next: Some(next), ..
        } => count(&format!("{field}, next"), *next, FAILING_MAX),
        FaultKind::DiskFull { room, .. } => {
            within(&format!("{field}, room"), *room, ROOM_BYTES_MAX)
        }
        FaultKind::DiskSlow { ms, .. } => latency(&format!("{field}, ms"), *ms),
        _ => Ok(()),
    }
}

fn count(field: &str, number: u64, most: u64) -> Checked {
    if (1..=most).contains(&number) {
        Ok(())
    } else {
        wrong(field, format!("1 to {most}, not {number}"))
    }
}

fn within(field: &str, span: Span, most: u64) -> Checked {
    if span.low > span.high {
        let Span { low, high } = span;
        return wrong(field, format!("[{low}, {high}] has its lowest number last"));
    }
    if span.high > most {
        return wrong(field, format!("at most {most}, not {}", span.high));
    }
    Ok(())
}
