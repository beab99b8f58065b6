//! Determines the members of an etcd cluster from a raft snapshot and the membership changes after it. etcd's database
//! is used only for names and URLs. Its list of members is unreliable: after a restore or an upgrade, the list can lack
//! current members or contain removed ones.

use super::super::etcd::InMemoryBoltBucket;
use super::messages::{ConfChange, ConfState};
use super::wal::Wal;
use crate::state::{MemberRecord, MemberRole};
use serde_json::Value;
use std::collections::BTreeMap;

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

type Members = BTreeMap<u64, MemberRecord>;

impl EtcdMembership {
    /// Determines the cluster's members at the end of the write-ahead log `wal`. It applies the log's membership
    /// changes to `base`, the members in the raft snapshot at `base_index`. Names and URLs come from `stored`, etcd's
    /// `members` bucket.
    ///
    /// Also returns whether the owner of `wal` is the only voter. For `true`, that must hold both at index `commit` and
    /// at the end of the log.
    pub(super) fn read(
        wal: &Wal,
        (base_index, base): (u64, &ConfState),
        commit: u64,
        stored: &InMemoryBoltBucket,
    ) -> (EtcdMembership, bool) {
        let own = wal.owner.member_id;
        let stored = |id: u64| {
            stored
                .get(&format!("{id:x}"))
                .map(|json| parse_member(json))
        };
        let described = |id: u64, role| {
            let changes = wal.conf_changes.iter();
            let mut changes =
                changes.filter(|(at, change)| *at <= base_index && change.member_id == id);
            let logged = changes
                .next_back()
                .map(|(_, change)| parse_member(&change.context));
            (
                id,
                MemberRecord {
                    role,
                    ..stored(id).or(logged).unwrap_or_default()
                },
            )
        };
        let voters = base
            .voters
            .iter()
            .map(|id| described(*id, MemberRole::Voter));
        let learners = base
            .learners
            .iter()
            .map(|id| described(*id, MemberRole::Learner));
        let mut members: Members = voters.chain(learners).collect();
        let mut committed = members.clone();
        for (index, change) in wal.conf_changes.iter().filter(|(at, _)| *at > base_index) {
            apply(&mut members, change);
            if *index <= commit {
                committed.clone_from(&members);
            }
        }
        let is_sole_voter = [&committed, &members].into_iter().all(|members| {
            let voters = members
                .iter()
                .filter(|(_, member)| member.role == MemberRole::Voter);
            voters.map(|(id, _)| *id).eq([own])
        });
        let kind = if is_sole_voter && members.len() == 1 {
            EtcdDataDirOrigin::Single
        } else if wal.hard_state.term == 1 && base_index > 0 && base_index == wal.last_index {
            // The first election raises the term to 2. Only a restore writes a snapshot while the term is still 1.
            EtcdDataDirOrigin::Restored
        } else {
            EtcdDataDirOrigin::Replicated
        };
        // A member that was added to a running cluster publishes its name later.
        for (id, member) in members
            .iter_mut()
            .filter(|(_, member)| member.name.is_empty())
        {
            member.name = stored(*id).unwrap_or_default().name;
        }
        let membership = EtcdMembership {
            cluster_id: wal.owner.cluster_id,
            member_id: own,
            members,
            kind,
        };
        (membership, is_sole_voter)
    }
}

fn apply(members: &mut Members, change: &ConfChange) {
    let id = change.member_id;
    let given = parse_member(&change.context);
    let shares_url = |other: &MemberRecord| {
        other
            .peer_urls
            .iter()
            .any(|url| given.peer_urls.contains(url))
    };
    // etcd logs a change before it validates it, so the log can hold a change that etcd rejected.
    let is_url_taken = members
        .iter()
        .any(|(other_id, other)| *other_id != id && shares_url(other));
    match (change.kind, members.get_mut(&id)) {
        (ConfChange::REMOVE, _) => drop(members.remove(&id)),
        _ if is_url_taken => {}
        (ConfChange::UPDATE, Some(member)) => member.peer_urls = given.peer_urls,
        (ConfChange::UPDATE, None) | (ConfChange::ADD_LEARNER, Some(_)) => {}
        (ConfChange::ADD_LEARNER, None) => {
            let role = MemberRole::Learner;
            members.insert(id, MemberRecord { role, ..given });
        }
        // The promotion of a learner is logged as the addition of a voter without URLs.
        (_, Some(member)) => member.role = MemberRole::Voter,
        (_, None) if given.peer_urls.is_empty() => {}
        (_, None) => drop(members.insert(id, given)),
    }
}

/// Reads the name and the peer URLs from etcd's JSON form of a member.
fn parse_member(json: &[u8]) -> MemberRecord {
    let member: Value = serde_json::from_slice(json).unwrap_or_default();
    let urls = member["peerURLs"].as_array().into_iter().flatten();
    MemberRecord {
        name: member["name"].as_str().unwrap_or_default().to_owned(),
        peer_urls: urls.filter_map(Value::as_str).map(str::to_owned).collect(),
        ..MemberRecord::default()
    }
}
