//! Current and former members of the cluster, starting with those that it was created with. The rules for membership
//! changes follow etcd (`server/etcdserver/api/membership/cluster.go`).

mod alarms;

use super::command::{Alarm, AlarmChange, MemberAdd, MemberOp, MemberPublish};
use super::effects::ApplyEffects;
use super::outcome::{ApplyError, StoreWrite};
use super::record::{MemberRecord, MemberRole};
use imbl::OrdMap;
use std::collections::BTreeMap;

/// Maximum number of learners at a time, which is etcd's default.
const LEARNERS_MAX: usize = 1;

/// The table of all current and removed members, by id. Cloning it is cheap, because clones share their data.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct MemberTable(OrdMap<u64, MemberRecord>);

impl MemberTable {
    pub(super) fn restore(records: BTreeMap<u64, MemberRecord>) -> MemberTable {
        MemberTable(records.into_iter().collect())
    }

    /// Returns the records of all current and removed members.
    pub(super) fn records(&self) -> BTreeMap<u64, MemberRecord> {
        let records = self.0.iter();
        records.map(|(id, record)| (*id, record.clone())).collect()
    }

    /// Returns the current members with their ids.
    pub(super) fn present(&self) -> impl Iterator<Item = (u64, &MemberRecord)> {
        let present = |(_, record): &(&u64, &MemberRecord)| record.role != MemberRole::Removed;
        self.0
            .iter()
            .filter(present)
            .map(|(id, record)| (*id, record))
    }

    /// Returns the current member with this id, if there is one.
    pub(super) fn get(&self, id: u64) -> Option<&MemberRecord> {
        let record = self.0.get(&id)?;
        (record.role != MemberRole::Removed).then_some(record)
    }

    /// Whether `id` belongs to a removed member. Such an id is never reused.
    pub(super) fn is_removed(&self, id: u64) -> bool {
        let record = self.0.get(&id);
        record.is_some_and(|record| record.role == MemberRole::Removed)
    }

    /// Applies a membership or alarm change.
    ///
    /// # Errors
    /// Returns [`ApplyError::NotEnoughStarted`], [`ApplyError::MemberNotFound`], [`ApplyError::MemberExists`],
    /// [`ApplyError::PeerUrlExists`], [`ApplyError::NotALearner`] or [`ApplyError::TooManyLearners`] if the change is
    /// not valid.
    pub(super) fn change(
        &mut self,
        op: MemberOp,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        self.check_started_quorum(&op)?;
        self.change_unchecked(op, effects)
    }

    /// Checks that the membership change `op` does not leave the cluster without a quorum. A majority of the voters
    /// must have started at least once.
    ///
    /// Two kinds of change always pass this check: removing a non-voter, and promoting a non-learner. If such a change
    /// is invalid, a later check rejects it with a more specific error.
    fn check_started_quorum(&self, op: &MemberOp) -> Result<(), ApplyError> {
        let has_role = |id: &u64, role| self.get(*id).is_some_and(|member| member.role == role);
        let (started, voters) = self.count_started_and_voters(None);
        match op {
            // Adding a voter is always allowed if only one of two voters has started. The second voter may never start,
            // and the new member may be its replacement.
            MemberOp::Add(add) if !add.learner && (started, voters) != (1, 2) => {
                check_quorum(started, voters)
            }
            MemberOp::Remove(id) if has_role(id, MemberRole::Voter) => {
                let (started, voters) = self.count_started_and_voters(Some(*id));
                check_quorum(started, voters)
            }
            MemberOp::Promote(id) if has_role(id, MemberRole::Learner) => {
                check_quorum(started + 1, voters + 1)
            }
            MemberOp::Add(_)
            | MemberOp::Remove(_)
            | MemberOp::Promote(_)
            | MemberOp::Publish(_)
            | MemberOp::Update(..)
            | MemberOp::Alarm(_)
            | MemberOp::Unchecked(_) => Ok(()),
        }
    }

    fn change_unchecked(
        &mut self,
        op: MemberOp,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        match op {
            MemberOp::Unchecked(op) => self.change_unchecked(*op, effects)?,
            MemberOp::Publish(attributes) => self.publish(attributes, effects),
            MemberOp::Add(add) => self.add(add, effects)?,
            MemberOp::Remove(id) => self.remove(id, effects)?,
            MemberOp::Update(id, peer_urls) => {
                let current = self.require_member(id)?;
                self.check_urls(id, &peer_urls)?;
                self.write(
                    id,
                    MemberRecord {
                        peer_urls,
                        ..current
                    },
                    effects,
                );
            }
            MemberOp::Promote(id) => self.promote(id, effects)?,
            MemberOp::Alarm(change) => self.alarm(change, effects),
        }
        Ok(())
    }

    /// Records the name and client URLs that a member publishes. Does nothing if the member has been removed.
    fn publish(&mut self, attributes: MemberPublish, effects: &mut ApplyEffects) {
        let MemberPublish {
            id,
            name,
            client_urls,
        } = attributes;
        if let Ok(current) = self.require_member(id) {
            let record = MemberRecord {
                name,
                client_urls,
                ..current
            };
            self.write(id, record, effects);
        }
    }

    fn add(&mut self, add: MemberAdd, effects: &mut ApplyEffects) -> Result<(), ApplyError> {
        let MemberAdd {
            id,
            peer_urls,
            learner,
        } = add;
        if self.0.contains_key(&id) {
            return Err(ApplyError::MemberExists);
        }
        self.check_urls(id, &peer_urls)?;
        let is_learner = |(_, member): &(u64, &MemberRecord)| member.role == MemberRole::Learner;
        if learner && self.present().filter(is_learner).count() >= LEARNERS_MAX {
            return Err(ApplyError::TooManyLearners);
        }
        let role = if learner {
            MemberRole::Learner
        } else {
            MemberRole::Voter
        };
        let record = MemberRecord {
            peer_urls,
            role,
            ..MemberRecord::default()
        };
        self.write(id, record, effects);
        Ok(())
    }

    fn remove(&mut self, id: u64, effects: &mut ApplyEffects) -> Result<(), ApplyError> {
        let is_voter = self.require_member(id)?.role == MemberRole::Voter;
        let (_, other_voters) = self.count_started_and_voters(Some(id));
        // Even an unchecked change must not remove the last voter.
        if is_voter && other_voters == 0 {
            return Err(ApplyError::NotEnoughStarted);
        }
        let record = MemberRecord {
            role: MemberRole::Removed,
            ..MemberRecord::default()
        };
        self.write(id, record, effects);
        Ok(())
    }

    fn promote(&mut self, id: u64, effects: &mut ApplyEffects) -> Result<(), ApplyError> {
        let current = self.require_member(id)?;
        if current.role != MemberRole::Learner {
            return Err(ApplyError::NotALearner);
        }
        let role = MemberRole::Voter;
        self.write(id, MemberRecord { role, ..current }, effects);
        Ok(())
    }

    /// Raises or clears an alarm. As in etcd, an alarm can be raised for an id that no member has.
    fn alarm(&mut self, change: AlarmChange, effects: &mut ApplyEffects) {
        let AlarmChange { id, alarm, active } = change;
        let non_member = MemberRecord {
            role: MemberRole::Removed,
            ..MemberRecord::default()
        };
        let mut record = self.0.get(&id).cloned().unwrap_or(non_member);
        let changes = if active {
            record.alarms.insert(alarm)
        } else {
            record.alarms.remove(&alarm)
        };
        if changes {
            self.write(id, record, effects);
        }
    }

    /// Returns all active alarms, each with the member id it was raised for.
    pub(super) fn alarms(&self) -> impl Iterator<Item = (u64, Alarm)> {
        let records = self.0.iter();
        records.flat_map(|(id, record)| record.alarms.iter().map(|alarm| (*id, *alarm)))
    }

    /// Whether `alarm` is active for any member.
    pub(super) fn has_alarm(&self, alarm: Alarm) -> bool {
        self.alarms().any(|(_, active)| active == alarm)
    }

    fn require_member(&self, id: u64) -> Result<MemberRecord, ApplyError> {
        self.get(id).cloned().ok_or(ApplyError::MemberNotFound)
    }

    /// Counts the voters. Returns the number of voters that have started at least once, and the number of all voters.
    /// If `without` holds a member id, that member is left out of both numbers.
    fn count_started_and_voters(&self, without: Option<u64>) -> (usize, usize) {
        let voters = self
            .present()
            .filter(|(id, member)| member.role == MemberRole::Voter && Some(*id) != without);
        voters.fold((0, 0), |(started, voters), (_, member)| {
            (started + usize::from(!member.name.is_empty()), voters + 1)
        })
    }

    /// Checks that none of `peer_urls` is used by a member other than the member `id`.
    fn check_urls(&self, id: u64, peer_urls: &[String]) -> Result<(), ApplyError> {
        let mut others = self.present().filter(|(other, _)| *other != id);
        let is_taken = others.any(|(_, other)| {
            let mut urls = other.peer_urls.iter();
            urls.any(|url| peer_urls.contains(url))
        });
        if is_taken {
            return Err(ApplyError::PeerUrlExists);
        }
        Ok(())
    }

    fn write(&mut self, id: u64, record: MemberRecord, effects: &mut ApplyEffects) {
        self.0.insert(id, record.clone());
        effects.writes.push(StoreWrite::Member(id, record));
    }
}

/// Checks that the voters that have started at least once form a majority. `started` is the number of those voters, and
/// `voters` is the number of all voters.
fn check_quorum(started: usize, voters: usize) -> Result<(), ApplyError> {
    if started > voters / 2 {
        Ok(())
    } else {
        Err(ApplyError::NotEnoughStarted)
    }
}
