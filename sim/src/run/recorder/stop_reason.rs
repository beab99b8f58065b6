//! Classifies the error with which a member stopped. It distinguishes only the categories that matter for the run's
//! verdict.

use gatehouse::node::MemberError;
use gatehouse::server::ServerError;
use gatehouse::storage::StorageError;

/// Category of the error with which a member stopped on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopReason {
    /// The member's disk returned an I/O error.
    Disk,
    /// The member's store is corrupt, or inconsistent with what its peers know about it.
    Store,
    /// Any error that is not caused by the disk or the store.
    Other,
}

impl StopReason {
    /// Classifies a server error.
    pub(crate) fn of(error: &ServerError) -> StopReason {
        match error {
            ServerError::Member(MemberError::Disk(_)) => StopReason::Disk,
            ServerError::Member(MemberError::Open { cause, .. } | MemberError::Storage(cause)) => {
                match cause {
                    StorageError::Failed(_) => StopReason::Disk,
                    _ => StopReason::Store,
                }
            }
            ServerError::Member(
                MemberError::LostEntries { .. }
                | MemberError::Forked { .. }
                | MemberError::Apart { .. }
                | MemberError::Entry { .. }
                | MemberError::Value(_),
            ) => StopReason::Store,
            _ => StopReason::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disk_errors_are_distinguished_from_store_corruption() {
        let disk = MemberError::Disk(std::io::Error::other("x"));
        let lost = MemberError::LostEntries {
            acknowledged: 2,
            last_index: 1,
        };
        let corrupt = MemberError::Storage(StorageError::Corrupt { what: "x".into() });
        let panic = ServerError::Panicked("x".into());
        assert_eq!(StopReason::of(&panic), StopReason::Other);
        let foreign = MemberError::Open {
            disk: "x".into(),
            cause: StorageError::ForeignCluster {
                found: 1,
                expected: 2,
            },
        };
        let reasons = [disk, lost, corrupt, foreign].map(|error| StopReason::of(&error.into()));
        assert_eq!(
            reasons,
            [
                StopReason::Disk,
                StopReason::Store,
                StopReason::Store,
                StopReason::Store
            ]
        );
    }
}
