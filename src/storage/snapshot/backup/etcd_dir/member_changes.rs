//! Decides which membership changes in etcd's write-ahead log took effect. etcd logs a change before it validates it,
//! so the log also holds rejected ones.

use super::super::etcd::{EtcdBuckets, EtcdRelease};
use super::messages::ConfChange;
use crate::state::{MemberRecord, MemberRole};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// The members of an etcd cluster while the membership changes in its write-ahead log are replayed.
pub(super) struct ReplayedMembers<'a> {
    pub(super) members: BTreeMap<u64, MemberRecord>,
    /// Ids of removed members. etcd derives an id from the URLs and the current second, so it can recur.
    pub(super) removed: BTreeSet<u64>,
    /// Learners whose URLs etcd 3.4 has updated. It then validates changes as if they were voters (etcd issue 21694).
    pub(super) updated_learners: BTreeSet<u64>,
    /// Learners that are left out, although etcd accepted them if it ran with a higher `--max-learners`.
    pub(super) uncertain_learners: BTreeSet<u64>,
    pub(super) database: &'a EtcdBuckets,
    /// Index of the last log entry whose changes are in `database`.
    pub(super) applied: u64,
}

impl ReplayedMembers<'_> {
    /// Applies the change at log index `index`, unless etcd rejected it. `later` holds the changes that follow it.
    pub(super) fn apply(&mut self, index: u64, change: &ConfChange, later: &[(u64, ConfChange)]) {
        let id = change.member_id;
        if self.has_reliable_database() && index <= self.applied {
            return self.copy_outcome(change);
        }
        let given = parse_member(&change.context);
        let shares_url = |(other_id, other): (&u64, &MemberRecord)| {
            *other_id != id
                && given
                    .peer_urls
                    .iter()
                    .any(|url| other.peer_urls.contains(url))
        };
        let is_removed = self.removed.contains(&id)
            || self.has_reliable_database() && self.database.removed.get(&hex(id)).is_some();
        let is_url_taken = self.members.iter().any(shares_url);
        match (change.kind, self.members.get_mut(&id)) {
            (ConfChange::REMOVE, Some(_)) => {
                self.members.remove(&id);
                self.removed.insert(id);
            }
            _ if is_removed || is_url_taken => {}
            (ConfChange::UPDATE, Some(member)) => {
                member.peer_urls = given.peer_urls;
                if self.database.release == Some(EtcdRelease(3, 4)) {
                    self.updated_learners.insert(id);
                }
            }
            (_, Some(member)) if is_promotion(change) && !self.updated_learners.contains(&id) => {
                member.role = MemberRole::Voter;
            }
            (ConfChange::ADD_VOTER, None) if !is_promotion(change) => {
                self.members.insert(id, given);
            }
            (ConfChange::ADD_LEARNER, None) => self.add_learner(id, given, later),
            // The member to add exists already, or the member to change does not.
            _ => {}
        }
    }

    /// Whether etcd itself takes the members from its database at a restart, as it does from release 3.6 on.
    fn has_reliable_database(&self) -> bool {
        self.database.release >= Some(EtcdRelease(3, 6))
    }

    /// Applies a change that the database reflects already, and thus needs no validation.
    fn copy_outcome(&mut self, change: &ConfChange) {
        let id = change.member_id;
        let known = self.members.remove(&id);
        let Some(stored) = stored_member(self.database, id) else {
            return;
        };
        let role = match (change.kind, known) {
            (ConfChange::ADD_VOTER, _) if is_promotion(change) => MemberRole::Voter,
            (ConfChange::ADD_VOTER, _) => stored.role,
            (ConfChange::ADD_LEARNER | ConfChange::UPDATE, Some(known)) => known.role,
            (ConfChange::ADD_LEARNER, None) => MemberRole::Learner,
            _ => return,
        };
        self.members.insert(id, MemberRecord { role, ..stored });
    }

    /// Adds a learner if the limit allows it. The limit is 1 before etcd 3.6. Later releases take it from the flag
    /// `--max-learners`, which their files do not record.
    fn add_learner(&mut self, id: u64, given: MemberRecord, later: &[(u64, ConfChange)]) {
        let stored = self.database.members.0.values();
        let stored = stored.filter(|json| parse_member(json).role == MemberRole::Learner);
        let limit = match self.has_reliable_database() {
            true => stored.count().max(1),
            false => 1,
        };
        let learners = self.members.iter().filter(|(id, member)| {
            member.role == MemberRole::Learner && !self.updated_learners.contains(id)
        });
        if learners.count() < limit || self.became_member(id, later) {
            let role = MemberRole::Learner;
            self.members.insert(id, MemberRecord { role, ..given });
        } else if self.has_reliable_database() {
            self.uncertain_learners.insert(id);
        }
    }

    /// Whether the files prove that etcd accepted the learner `id` before the changes in `later`. etcd stores only
    /// accepted members, and tells a client only their ids, which every later change needs.
    fn became_member(&self, id: u64, later: &[(u64, ConfChange)]) -> bool {
        let additions = [ConfChange::ADD_VOTER, ConfChange::ADD_LEARNER];
        let mut later = later.iter().map(|(_, change)| change);
        match later.find(|change| change.member_id == id) {
            // If the learner is added again, etcd may have accepted that addition instead.
            Some(next) => is_promotion(next) || !additions.contains(&next.kind),
            None => [&self.database.members, &self.database.removed]
                .iter()
                .any(|bucket| bucket.get(&hex(id)).is_some()),
        }
    }
}

fn hex(id: u64) -> String {
    format!("{id:x}")
}

/// Whether `change` promotes a learner. etcd logs that as the addition of a voter, with a marker.
fn is_promotion(change: &ConfChange) -> bool {
    serde_json::from_slice(&change.context).is_ok_and(|context: Value| context["isPromote"] == true)
}

/// Returns the member `id` from the `members` bucket of etcd's database.
pub(super) fn stored_member(database: &EtcdBuckets, id: u64) -> Option<MemberRecord> {
    Some(parse_member(database.members.get(&hex(id))?))
}

/// Reads the name, the peer URLs and the role from etcd's JSON form of a member.
pub(super) fn parse_member(json: &[u8]) -> MemberRecord {
    let member: Value = serde_json::from_slice(json).unwrap_or_default();
    let urls = member["peerURLs"].as_array().into_iter().flatten();
    MemberRecord {
        name: member["name"].as_str().unwrap_or_default().to_owned(),
        peer_urls: urls.filter_map(Value::as_str).map(str::to_owned).collect(),
        role: match member["isLearner"].as_bool() {
            Some(true) => MemberRole::Learner,
            Some(false) | None => MemberRole::Voter,
        },
        ..MemberRecord::default()
    }
}
