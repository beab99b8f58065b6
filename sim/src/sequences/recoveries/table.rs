//! The table of an operator's mistakes in a cluster of three, and what must hold in each case.

/// A procedure of `docs/recovery.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Procedure {
    /// n1 is started again with its data.
    Restart,
    /// n3 has been removed as lost, and n1 is started again with its data.
    Removal,
    /// n1 forces a new cluster.
    Force,
    /// n1 is restored from the backup.
    Restore,
}

/// The data with which a member starts. Members with the same kind belong to one history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Data {
    Nothing,
    Old,
    Restored,
    OtherBackup,
    /// The same backup was restored before, and that cluster has acknowledged a write.
    RestoredBefore,
    Forced,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Case {
    pub(super) procedure: Procedure,
    pub(super) data: [Data; 3],
    /// The position of the member that starts only after the others have had time to serve.
    pub(super) late: Option<usize>,
}

/// Returns each procedure with everything that n2 and n3 can come back with, in every order.
pub(super) fn cases() -> Vec<Case> {
    use Data::{Forced, Nothing, Old, OtherBackup, Restored, RestoredBefore};
    let all = [Nothing, Old, Restored, OtherBackup, RestoredBefore];
    // Unless n1 is restored too, one fresh restore is like another.
    let others = [Nothing, Old, OtherBackup, RestoredBefore];
    let mut cases = Vec::new();
    for (procedure, first, kinds) in [
        (Procedure::Restart, Old, &others[..]),
        (Procedure::Removal, Old, &others),
        (Procedure::Force, Forced, &others),
        (Procedure::Restore, Restored, &all),
    ] {
        for (second, third) in kinds
            .iter()
            .flat_map(|a| kinds.iter().map(move |b| (*a, *b)))
        {
            // n2 and n3 differ only after a removal.
            if second <= third || procedure == Procedure::Removal {
                let is_new = |late: &Option<usize>| {
                    *late != Some(1) || second != third || procedure == Procedure::Removal
                };
                let orders = [None, Some(0), Some(1), Some(2)].into_iter().filter(is_new);
                let data = [first, second, third];
                cases.extend(orders.map(|late| Case {
                    procedure,
                    data,
                    late,
                }));
            }
        }
    }
    cases
}

impl Case {
    /// Whether the member at position `at` has a quorum among the `started` ones.
    pub(super) fn has_quorum(self, at: usize, started: &[usize]) -> bool {
        let is_voter =
            |at: usize| (self.procedure, self.data[at], at) != (Procedure::Removal, Data::Old, 2);
        let peers = started
            .iter()
            .filter(|it| self.data[**it] == self.data[at] && is_voter(**it));
        self.data[at] == Data::Forced || is_voter(at) && peers.count() >= 2
    }

    /// Whether the member must serve if it has a quorum. Members without data stop if a peer knows them, and former members
    /// when they reach the one that has forced a new cluster.
    pub(super) fn must_serve(self, at: usize) -> bool {
        !matches!(
            (self.procedure, self.data[at]),
            (_, Data::Nothing) | (Procedure::Force, Data::Old)
        )
    }
}
