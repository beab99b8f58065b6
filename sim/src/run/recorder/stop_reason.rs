//! Classifies the error with which a member stopped. It distinguishes only the categories that matter for the run's
//! verdict.

use gatehouse::node::MemberError;
use gatehouse::server::ServerError;
use gatehouse::storage::StorageError;

/// Category of the error with which a member stopped on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberStopReason {
    /// The member's disk returned an I/O error.
    Disk,
    /// The member's store (its database) is corrupt, or it contradicts what the peers know about the member. For
    /// example, it lacks log entries that the member has acknowledged.
    Store,
    /// Any error that is not caused by the disk or the store.
    Other,
}

impl MemberStopReason {
    pub(crate) fn of(error: &ServerError) -> MemberStopReason {
        match error {
            ServerError::Member(MemberError::Disk(_)) => MemberStopReason::Disk,
            ServerError::Member(MemberError::Open { cause, .. } | MemberError::Storage(cause)) => {
                match cause {
                    StorageError::Failed(_) => MemberStopReason::Disk,
                    _ => MemberStopReason::Store,
                }
            }
            ServerError::Member(
                MemberError::LostEntries { .. }
                | MemberError::Forked { .. }
                | MemberError::Apart { .. }
                | MemberError::Entry { .. }
                | MemberError::Value(_),
            ) => MemberStopReason::Store,
            _ => MemberStopReason::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_stop_reason_distinguishes_disk_errors_from_store_corruption() {
        let disk = MemberError::Disk(std::io::Error::other("x"));
        let lost = MemberError::LostEntries {
            acknowledged: 2,
            last_index: 1,
        };
        let corrupt = MemberError::Storage(StorageError::Corrupt { what: "x".into() });
        let panic = ServerError::Panicked("x".into());
        assert_eq!(MemberStopReason::of(&panic), MemberStopReason::Other);
        let foreign = MemberError::Open {
            disk: "x".into(),
            cause: StorageError::ForeignCluster {
                found: 1,
                expected: 2,
            },
        };
        let reasons =
            [disk, lost, corrupt, foreign].map(|error| MemberStopReason::of(&error.into()));
        assert_eq!(
            reasons,
            [
                MemberStopReason::Disk,
                MemberStopReason::Store,
                MemberStopReason::Store,
                MemberStopReason::Store
            ]
        );
    }
}
