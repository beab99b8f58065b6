//! The identity of a cluster's history. A restored cluster, or one that has formed again on empty disks, has the cluster id
//! and the member ids of its predecessor, because the flags determine them. Only this identity tells their members apart.
//!
//! The random id is the request id of a log entry, so it needs no entry that an earlier release could not decode. Those releases
//! do not know the id, which is therefore not part of the digest.

/// The history to which a member's data belongs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClusterHistory {
    /// Hash of the backup from which the history began, or 0 if it began empty or under a release before 0.9.0.
    pub origin: u64,
    /// The random id.
    pub id: HistoryId,
}

/// The random id of a history, or the reason why a member has none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HistoryId {
    /// The data comes from a release before 0.9.0. It gets its id from the entry that raises the cluster version to 0.6.
    #[default]
    Unknown,
    /// The member was added to a cluster, and has not received its data yet.
    Joining,
    /// The member began a new or restored cluster, and has applied no command yet. The first command gives the id.
    Pending,
    /// The id, which is never 0.
    Drawn(u64),
}

impl ClusterHistory {
    /// Whether members with these two histories may belong to one cluster.
    pub fn admits(self, other: ClusterHistory) -> bool {
        match (self.id, other.id) {
            (HistoryId::Joining, _) | (_, HistoryId::Joining) => true,
            (HistoryId::Drawn(one), HistoryId::Drawn(two)) if one != two => false,
            _ => self.origin == other.origin,
        }
    }

    /// Takes the id from the command with `request_id`, if that command gives one. `is_upgrade` is true if it sets a
    /// cluster version from 0.6 on.
    pub(super) fn apply(&mut self, request_id: u64, is_upgrade: bool) {
        let draws = match self.id {
            HistoryId::Joining | HistoryId::Pending => true,
            HistoryId::Unknown => is_upgrade,
            HistoryId::Drawn(_) => false,
        };
        if draws {
            self.id = HistoryId::Drawn(request_id.max(1));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::HistoryId::{Drawn, Joining, Pending, Unknown};
    use super::*;

    #[test]
    fn members_belong_together_unless_their_origins_or_ids_differ() {
        let ids = [Unknown, Joining, Pending, Drawn(1), Drawn(2)];
        let table = |origin| {
            ids.map(|id| {
                let admits = |other| {
                    let other = ClusterHistory { origin, id: other };
                    match (ClusterHistory { origin: 0, id }).admits(other) {
                        true => 'x',
                        false => '.',
                    }
                };
                String::from_iter(ids.map(admits))
            })
        };
        assert_eq!(table(0), ["xxxxx", "xxxxx", "xxxxx", "xxxx.", "xxx.x"]);
        assert_eq!(table(9), [".x...", "xxxxx", ".x...", ".x...", ".x..."]);
    }

    #[test]
    fn id_comes_from_the_first_command_or_from_the_upgrade() {
        for (id, expected) in [(Pending, 5), (Unknown, 6), (Drawn(1), 1)] {
            let mut history = ClusterHistory { origin: 0, id };
            for (request_id, is_upgrade) in [(5, false), (6, true), (7, true)] {
                history.apply(request_id, is_upgrade);
            }
            assert_eq!(history.id, Drawn(expected), "{id:?}");
        }
    }
}
