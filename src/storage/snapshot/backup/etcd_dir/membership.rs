//! Determines the members of an etcd cluster from a raft snapshot and the membership changes after it. The list of
//! members in etcd's database cannot be used instead: after a restore or an upgrade, it can lack current members or
//! contain removed ones.

use super::super::etcd::{EtcdBuckets, EtcdRelease};
use super::member_changes::{ReplayedMembers, parse_member, stored_member};
use super::snap_file::SnapFile;
use super::wal::Wal;
use crate::state::{MemberRecord, MemberRole};
use std::collections::{BTreeMap, BTreeSet};

/// The cluster to which an etcd member belonged.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct EtcdMembership {
    /// Id of the cluster.
    pub cluster_id: u64,
    /// Id of the member that owns the data directory.
    pub member_id: u64,
    /// The members by id, with their names, peer URLs and roles.
    pub members: BTreeMap<u64, MemberRecord>,
    /// The kind of cluster: single-member, freshly restored or replicated. It determines whether other members can have
    /// data that this member lacks.
    pub kind: EtcdDataDirOrigin,
}

/// The kind of cluster that an etcd data directory comes from. It determines whether other members can have data that
/// this directory lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EtcdDataDirOrigin {
    /// The owner of the data directory is the only member of its cluster.
    Single,
    /// The data directory was created by `etcdutl snapshot restore`, and etcd has never run on it. All members of the
    /// cluster therefore have the same data.
    Restored,
    /// The cluster has several members and has been running, so other members may have newer data than this one.
    Replicated,
}

/// The result of replaying the membership changes in etcd's write-ahead log.
pub(super) struct MembershipReplay {
    /// The cluster at the end of the log.
    pub(super) membership: EtcdMembership,
    /// Whether the owner of the log is the only voter at the commit index. etcd would then commit the rest of the log
    /// at its next start.
    pub(super) commits_alone: bool,
    /// Whether the owner of the log is the only voter both at the commit index and at the end of the log.
    pub(super) is_sole_voter: bool,
    /// Learners that etcd accepted only if it ran with a raised `--max-learners`. `membership` lacks them.
    pub(super) uncertain_learners: BTreeSet<u64>,
}

impl MembershipReplay {
    /// Applies the membership changes in `wal` to `base`, the raft snapshot at `base_index`. `database` holds the
    /// changes of the log entries up to `applied`.
    pub(super) fn run(
        wal: &Wal,
        (base_index, base): (u64, &SnapFile),
        (applied, database): (u64, &EtcdBuckets),
    ) -> MembershipReplay {
        let (own, commit) = (wal.owner.member_id, wal.hard_state.commit.max(applied));
        let is_alone = |members: &BTreeMap<u64, MemberRecord>| {
            let voters = members
                .iter()
                .filter(|(_, member)| member.role == MemberRole::Voter);
            voters.map(|(id, _)| *id).eq([own])
        };
        let is_updated = |id: &u64| {
            let listed = base.members.get(id);
            database.release == Some(EtcdRelease(3, 4))
                && listed.is_some_and(|listed| listed.role == MemberRole::Voter)
        };
        let mut replayed = ReplayedMembers {
            members: members_of_snapshot(wal, (base_index, base), database),
            removed: base.removed.clone(),
            updated_learners: base
                .conf_state
                .learners
                .iter()
                .copied()
                .filter(is_updated)
                .collect(),
            uncertain_learners: BTreeSet::new(),
            database,
            applied,
        };
        let mut commits_alone = is_alone(&replayed.members);
        let mut later = &wal.conf_changes[wal
            .conf_changes
            .partition_point(|(at, _)| *at <= base_index)..];
        while let Some((index, change)) = later.split_off_first() {
            replayed.apply(*index, change, later);
            if *index <= commit {
                commits_alone = is_alone(&replayed.members);
            }
        }
        let (mut members, mut uncertain_learners) = (replayed.members, replayed.uncertain_learners);
        // An outdated log lacks the latest additions. Without them, the directory would pass for a sole member's.
        if applied > wal.last_index {
            let ids = database.members.0.keys();
            let ids = ids.filter_map(|id| u64::from_str_radix(str::from_utf8(id).ok()?, 16).ok());
            for id in ids.filter(|id| !replayed.removed.contains(id)) {
                let stored = || stored_member(database, id).unwrap_or_default();
                members.entry(id).or_insert_with(stored);
            }
        }
        uncertain_learners.retain(|id| !members.contains_key(id));
        let is_sole_voter = commits_alone && is_alone(&members);
        let kind = if wal.hard_state.term == 1
            && base_index > 0
            && base_index == wal.last_index.max(applied)
        {
            // The first election raises the term to 2. Only a restore writes a snapshot while the term is still 1.
            EtcdDataDirOrigin::Restored
        } else if is_sole_voter && members.len() == 1 {
            EtcdDataDirOrigin::Single
        } else {
            EtcdDataDirOrigin::Replicated
        };
        // A member that was added to a running cluster publishes its name later.
        for (id, member) in members
            .iter_mut()
            .filter(|(_, member)| member.name.is_empty())
        {
            member.name = stored_member(database, *id).unwrap_or_default().name;
        }
        MembershipReplay {
            membership: EtcdMembership {
                cluster_id: wal.owner.cluster_id,
                member_id: own,
                members,
                kind,
            },
            commits_alone,
            is_sole_voter,
            uncertain_learners,
        }
    }
}

/// Returns the members at the time of `base`, the raft snapshot at `base_index`.
fn members_of_snapshot(
    wal: &Wal,
    (base_index, base): (u64, &SnapFile),
    database: &EtcdBuckets,
) -> BTreeMap<u64, MemberRecord> {
    let described = |id: &u64, role| {
        let mut changes = wal.conf_changes.iter();
        let logged = changes.rfind(|(at, change)| *at <= base_index && change.member_id == *id);
        let logged = logged.map(|(_, change)| parse_member(&change.context));
        let mut member = stored_member(database, *id).or(logged).unwrap_or_default();
        // The database can have later URLs, which would change the outcome of the changes in between.
        if let Some(listed) = base.members.get(id) {
            member.peer_urls.clone_from(&listed.peer_urls);
        }
        (*id, MemberRecord { role, ..member })
    };
    let (voters, learners) = (&base.conf_state.voters, &base.conf_state.learners);
    let voters = voters.iter().map(|id| described(id, MemberRole::Voter));
    let learners = learners.iter().map(|id| described(id, MemberRole::Learner));
    voters.chain(learners).collect()
}

/// Whether `wal` and `database` belong to different clusters, because they have no member in common. `base` is the
/// newest raft snapshot of `wal`.
pub(super) fn is_of_other_cluster(wal: &Wal, base: &SnapFile, database: &EtcdBuckets) -> bool {
    let logged = wal.conf_changes.iter().map(|(_, change)| &change.member_id);
    let mut ids = base.conf_state.voters.iter().chain(logged);
    !database.members.0.is_empty() && ids.all(|id| stored_member(database, *id).is_none())
}
