//! Rejects requests while an alarm is active. The permission check runs first, so that unauthorised callers learn
//! nothing about alarms. etcd checks in the same order (`server/etcdserver/apply`).

use crate::state::State;
use crate::state::command::{Alarm, Op};
use crate::state::outcome::ApplyError;
use crate::state::v2;

impl Op {
    /// Whether the operation reads or writes client data.
    fn is_data(&self) -> bool {
        if let Op::V2(command) = self {
            return !matches!(command.op, v2::Op::Expire(_));
        }
        matches!(
            self,
            Op::Put(_)
                | Op::DeleteRange(_)
                | Op::Txn(_)
                | Op::Compact(_)
                | Op::LeaseGrant(_)
                | Op::LeaseRevoke(_)
        )
    }
}

impl State {
    /// Checks that no corruption alarm is active. Reads are rejected during such an alarm.
    ///
    /// # Errors
    /// Returns [`ApplyError::Corrupt`] if any member has a corruption alarm.
    pub fn check_not_corrupt(&self) -> Result<(), ApplyError> {
        if self.members.has_alarm(Alarm::Corrupt) {
            return Err(ApplyError::Corrupt);
        }
        Ok(())
    }

    /// Checks that no active alarm blocks `op`.
    ///
    /// # Errors
    /// Returns [`ApplyError::Corrupt`] if a corruption alarm is active and `op` reads or writes client data. Returns
    /// [`ApplyError::NoSpace`] if a space alarm is active and `op` needs more space.
    pub(in crate::state) fn check_alarms(&self, op: &Op) -> Result<(), ApplyError> {
        if op.is_data() {
            self.check_not_corrupt()?;
        }
        // Check the alarm first: there are few members, but a transaction may have many operations.
        if self.members.has_alarm(Alarm::NoSpace) && op.grows() {
            return Err(ApplyError::NoSpace);
        }
        Ok(())
    }
}
