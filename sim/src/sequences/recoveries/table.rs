//! The table of an operator's choices in a cluster of three, and what must hold in each case.

/// The events before the members are started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Past {
    /// All members have lost their power.
    Outage,
    /// n3 has been removed as lost.
    Removal,
    /// n1 has logged a write alone. The others have then acknowledged another one.
    LoneLeader,
    /// The earlier restore was made for all members, but n3 never started.
    PartialRestore,
}

/// The data with which a member starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Data {
    Nothing,
    Old,
    Restored,
    OtherBackup,
    /// The same backup was restored before, and that cluster has acknowledged a write.
    RestoredBefore,
    /// The backup is restored with only this member in `--initial-cluster`.
    RestoredAlone,
    /// The old data, with `--force-new-cluster`.
    Forced,
}

/// Members belong to one history if they have the same data, except that a sole member has its own, with its position.
pub(super) type History = (Data, Option<usize>);

#[derive(Clone, Copy, Debug)]
pub(super) struct Case {
    pub(super) past: Past,
    pub(super) data: [Data; 3],
    /// The position of the member that starts only after the others have had time to serve.
    pub(super) late: Option<usize>,
}

/// Returns each procedure of `docs/recovery.md` for n1, with everything that n2 and n3 can come back with, in every order.
pub(super) fn cases() -> Vec<Case> {
    use Data::{Forced, Nothing, Old, OtherBackup, Restored, RestoredAlone, RestoredBefore};
    // Unless n1 is restored too, one fresh restore is like another.
    let others = [Nothing, Old, OtherBackup, RestoredBefore];
    let restores = [Nothing, Old, Restored, OtherBackup, RestoredBefore];
    let rows: [(Past, Data, &[Data]); 8] = [
        (Past::Outage, Old, &others),
        (Past::Removal, Old, &others),
        (Past::Outage, Forced, &[&others[..], &[Forced]].concat()),
        (Past::Outage, Restored, &restores),
        (
            Past::Outage,
            RestoredAlone,
            &[Old, Restored, RestoredAlone, Forced],
        ),
        (Past::LoneLeader, Forced, &[Nothing]),
        (Past::PartialRestore, Restored, &[Restored, RestoredBefore]),
        (Past::PartialRestore, Nothing, &[RestoredBefore]),
    ];
    let mut cases = Vec::new();
    for (past, first, kinds) in rows {
        for second in kinds {
            for third in kinds {
                let orders = [None, Some(0), Some(1), Some(2)].map(|late| Case {
                    past,
                    data: [first, *second, *third],
                    late,
                });
                cases.extend(orders.into_iter().filter(|case| case.is_distinct()));
            }
        }
    }
    cases
}

impl Case {
    /// Whether the case is no mirror image of another, and the members' data tells their histories.
    fn is_distinct(self) -> bool {
        let [first, second, third] = self.data;
        match self.past {
            Past::Removal => true,
            // A restored member that has never started belongs to any restore of its backup.
            Past::PartialRestore => first == Data::Nothing || third == Data::Restored,
            Past::Outage | Past::LoneLeader => {
                second < third || second == third && self.late != Some(1)
            }
        }
    }

    pub(super) fn history(self, at: usize) -> History {
        let is_sole = matches!(self.data[at], Data::RestoredAlone | Data::Forced);
        (self.data[at], is_sole.then_some(at))
    }

    /// Whether the member at position `at` begins a history when it first serves.
    pub(super) fn begins_history(self, at: usize) -> bool {
        !matches!(self.data[at], Data::Old | Data::RestoredBefore)
    }

    /// Whether the member at position `at` has data, and a quorum among the `started` ones.
    pub(super) fn has_quorum(self, at: usize, started: &[usize]) -> bool {
        let is_voter = |at: usize| (self.past, self.data[at], at) != (Past::Removal, Data::Old, 2);
        let peers = started
            .iter()
            .filter(|it| self.history(**it) == self.history(at) && is_voter(**it));
        match self.history(at) {
            (Data::Nothing, _) => false,
            (_, Some(_)) => true,
            (_, None) => is_voter(at) && peers.count() >= 2,
        }
    }

    /// Whether the member must serve. Among several histories with a quorum, only one that began earlier must, and only if
    /// its members have started together.
    pub(super) fn must_serve(self, at: usize, started: &[usize]) -> bool {
        let is_rival = |other: &usize| {
            self.history(*other) != self.history(at) && self.has_quorum(*other, started)
        };
        let has_precedence =
            !self.begins_history(at) && started.iter().all(|it| Some(*it) != self.late);
        self.has_quorum(at, started) && (has_precedence || !started.iter().any(is_rival))
    }
}
