//! The state that etcd's log produces, and etcd's rules for accepting an entry.
//!
//! etcd checks a token at the member that receives the call. The entry only names the user and an auth revision, so
//! applying it involves no tokens.

use crate::facts::requirements::{self, CallAuthorisationCategory, LeasedKey, RequiredPermission};
use crate::model::{ReferenceModel, Refusal, SecondUrls};
use crate::record::operations::{is_membership_change, leaf_ops};
use crate::record::{CommittedEntry, Op, Reply};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn is_served_by_learner(op: &Op) -> bool {
    op.is_get() && op.is_local()
        || matches!(op, Op::Status {} | Op::Snapshot {} | Op::Health { .. })
}

/// The state of a cluster at one log index. Cloning it is cheap.
#[derive(Clone, Default)]
pub(crate) struct ClusterState {
    pub(crate) model: ReferenceModel,
    /// Whether each member is a learner.
    pub(crate) members: BTreeMap<u64, bool>,
    pub(crate) second_urls: SecondUrls,
    /// The machines with a NOSPACE alarm. Unlike in the reference model, an alarm outlasts the removal of its member.
    pub(crate) alarms: BTreeSet<u64>,
}

impl ClusterState {
    pub(crate) fn is_voter(&self, member: u64) -> bool {
        self.members.get(&member) == Some(&false)
    }

    pub(crate) fn has_alarm(&self) -> bool {
        !self.alarms.is_empty()
    }

    /// Returns the keys that are attached to leases, without the calls that attached them.
    pub(crate) fn leased_keys(&self) -> Vec<LeasedKey> {
        let attached = self.model.keys().attached_keys();
        let leased = attached.map(|(key, lease)| LeasedKey {
            lease,
            key: key.clone(),
            attached_by: None,
        });
        leased.collect()
    }

    /// Returns whether etcd accepts `entry`, whose request is `op`.
    pub(super) fn decide(&self, entry: &CommittedEntry, op: &Op) -> Result<(), Refusal> {
        let needs_space =
            |op: &Op| matches!(op, Op::Put { .. }) || matches!(op, Op::LeaseGrant { .. });
        if self.has_alarm() && leaf_ops(op).any(needs_space) {
            return Err(Refusal::NoSpace);
        }
        self.authorise(entry, op)?;
        self.check(op)
    }

    fn authorise(&self, entry: &CommittedEntry, op: &Op) -> Result<(), Refusal> {
        let accounts = self.model.accounts();
        let is_auth_call = CallAuthorisationCategory::of(op) == CallAuthorisationCategory::Auth;
        let needs_keys =
            op.is_data() || matches!(op, Op::LeaseRevoke { .. }) && !accounts.is_admin(&entry.user);
        if !accounts.is_enabled()
            || !(is_auth_call || needs_keys)
            || requirements::of(op, &self.leased_keys()).is_empty()
        {
            Ok(())
        } else if entry.user.is_empty() {
            Err(Refusal::UserEmpty)
        } else if needs_keys && entry.auth_revision < accounts.revision() {
            Err(Refusal::OldRevision)
        } else if is_auth_call && accounts.user(&entry.user).is_none() {
            Err(Refusal::UserNotFound)
        } else if self.missing_permission(&entry.user, op).is_some() {
            Err(Refusal::PermissionDenied)
        } else {
            Ok(())
        }
    }

    /// Returns the first permission that `user` lacks for `op`.
    pub(crate) fn missing_permission<'h>(
        &self,
        user: &str,
        op: &'h Op,
    ) -> Option<RequiredPermission<'h>> {
        let mut needed = requirements::of(op, &self.leased_keys()).into_iter();
        needed.find(|needed| !needed.is_met(user, self.model.accounts()))
    }

    /// Checks the preconditions of `op`, but not its caller.
    pub(crate) fn check(&self, op: &Op) -> Result<(), Refusal> {
        let has_learner = self.members.values().any(|is_learner| *is_learner);
        match op {
            Op::MemberAdd { new, .. } if self.members.contains_key(new) => {
                Err(Refusal::MemberKnown)
            }
            Op::MemberAdd { learner: true, .. } if has_learner => Err(Refusal::TooManyLearners),
            Op::MemberPromote { new } if self.members.get(new) != Some(&true) => {
                Err(Refusal::NotALearner)
            }
            Op::MemberUpdate { of, .. } if !self.members.contains_key(of) => {
                Err(Refusal::MemberNotFound)
            }
            _ if is_membership_change(op) => self.second_urls.check(op),
            _ => self.model.check(op),
        }
    }

    /// Returns the result of `op` for a caller with all permissions, without changing this state.
    pub(crate) fn result_of(&self, op: &Op) -> Result<Reply, Refusal> {
        self.check(op).map(|()| self.clone().perform(op))
    }

    /// Executes `op`, even if its preconditions do not hold.
    pub(crate) fn perform(&mut self, op: &Op) -> Reply {
        let mut reply = Reply {
            revision: self.model.kv_revision(),
            ..Reply::default()
        };
        self.second_urls.perform(op);
        match op {
            Op::MemberAdd { new, learner } => drop(self.members.insert(*new, *learner)),
            Op::MemberPromote { new } => drop(self.members.insert(*new, false)),
            Op::MemberRemove { old } => drop(self.members.remove(old)),
            Op::MemberList { .. } => {
                let members = self.members.keys();
                reply.names = members
                    .map(|member| self.second_urls.name_of(*member))
                    .collect();
            }
            Op::AlarmRaise { of } => drop(self.alarms.insert(*of)),
            Op::AlarmDisarm { of } => drop(self.alarms.remove(of)),
            Op::GrantPermission { role, grant } => self.model.grant_as_etcd(role, grant),
            Op::Login { .. } | Op::MemberUpdate { .. } => {}
            // The model needs the log index only for Gatehouse's tokens and renewals.
            _ => return self.model.perform(0, op),
        }
        reply
    }
}
