//! The record types that the store persists, and the complete stored state.

use super::command::{Alarm, Permission, SimpleTokenId};
use super::history::{ClusterHistory, HistoryId};
use super::incarnation::RESTORE_STEP;
use super::maintenance_role::{MaintenanceRole, MaintenanceRoleSet};
use super::name::{RoleName, UserName};
use super::password::PasswordHash;
use super::role_set::RoleSet;
use super::v2;
use super::version::Version;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// A position in the key-value history: etcd's main revision and the sub-revision of one change within it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct KvRevision {
    /// Revision of the transaction.
    pub main: i64,
    /// Number of the change within the transaction, starting at 0.
    pub sub: i64,
}

/// The stored record of one version of a key: the result of a single put or deletion.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KvRecord {
    /// The key.
    pub key: Bytes,
    /// The value; empty for a tombstone.
    pub value: Bytes,
    /// Revision of the put that created the key.
    pub create_revision: i64,
    /// Number of puts since the key was created; 0 for a tombstone.
    pub version: i64,
    /// Id of the lease that the key is attached to, or 0 if the key has no lease.
    pub lease: i64,
    /// Whether this version marks the key as deleted.
    pub tombstone: bool,
}

/// The stored record of a user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserRecord {
    /// Hash of the user's password. If it is empty, the user cannot log in with a password.
    pub password: PasswordHash,
    /// Whether the user has no password and can authenticate only with a certificate.
    pub no_password: bool,
    /// The user's roles, sorted by name.
    pub roles: RoleSet,
    /// The auth revision that resulted from creating the user.
    pub created_revision: u64,
    /// The auth revision that resulted from the user's last password change.
    pub password_revision: u64,
}

/// The stored record of a live simple token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRecord {
    /// The user that the token was issued to.
    pub user: UserName,
    /// The user's credential epoch at the time when the token was issued. The credential epoch is the auth revision
    /// from which the user's credentials are valid; a password change, for example, advances it. The token is valid
    /// only while the user still has this epoch.
    pub epoch: u64,
    /// Number of `TokenRefresh` log entries that have postponed the token's expiry.
    pub refresh_count: u64,
    /// Log index of the entry that last refreshed the token. If the token has never been refreshed, this is the log
    /// index of the login that issued it.
    pub refresh_index: u64,
}

/// The stored record of a live lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseRecord {
    /// Time to live in seconds.
    pub ttl: i64,
    /// Remaining TTL in seconds as of the last lease checkpoint, or 0 if there has been no checkpoint since the last
    /// renewal.
    pub remaining_ttl: i64,
    /// Log index of the entry that last renewed the lease. If the lease has never been renewed, this is the log index
    /// of the entry that granted it.
    pub renewed_index: u64,
}

/// The stored record of a current or removed member. The id of a removed member is never reused.
///
/// An alarm can be raised for an id that never belonged to a member. Such an id also gets a record, with the role
/// `Removed`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberRecord {
    /// Name of the member; empty until the member has started.
    pub name: String,
    /// URLs at which other members reach this member.
    pub peer_urls: Vec<String>,
    /// Client URLs that the member has published.
    pub client_urls: Vec<String>,
    /// Whether the member is a voter, a learner or removed.
    pub role: MemberRole,
    /// Active alarms of the member.
    pub alarms: BTreeSet<Alarm>,
}

impl MemberRecord {
    /// Whether the two records have the same member name or have a peer URL in common. If so, they may describe the
    /// same member. Either match is enough, because an operator may have changed the member's name or its URLs.
    /// Changing both at once is not supported.
    pub fn shares_name_or_url(&self, other: &MemberRecord) -> bool {
        (!self.name.is_empty() && self.name == other.name)
            || self
                .peer_urls
                .iter()
                .any(|url| other.peer_urls.contains(url))
    }

    /// Whether the member is named `default` and has never started. Such a record results from restoring a backup
    /// without the flag `--name`.
    pub(crate) fn is_unnamed(&self) -> bool {
        self.name == "default" && self.client_urls.is_empty()
    }

    /// Placeholder record for a voter whose name and URLs are unknown.
    pub const UNKNOWN: MemberRecord = MemberRecord {
        name: String::new(),
        peer_urls: Vec::new(),
        client_urls: Vec::new(),
        role: MemberRole::Voter,
        alarms: BTreeSet::new(),
    };
}

/// A member's role in the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemberRole {
    /// A voting member, which counts towards the quorum.
    #[default]
    Voter,
    /// A member that receives the log but does not vote.
    Learner,
    /// A former member that has been removed from the cluster.
    Removed,
}

/// Fixed-size metadata of the replicated state, such as the applied index and the revisions. It changes with every
/// applied log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateMeta {
    /// Last applied log index.
    pub applied_index: u64,
    /// Term of the last applied entry.
    pub applied_term: u64,
    /// Latest key-value revision; 1 for an empty store.
    pub kv_revision: i64,
    /// Revisions below this one have been compacted. It is -1 before the first compaction, as in etcd.
    pub compact_revision: i64,
    /// Whether auth is enabled.
    pub auth_enabled: bool,
    /// The auth revision that clients see, as in etcd; 1 for a new store.
    pub auth_revision: u64,
    /// Internal counter of auth changes, never shown to clients. It increases whenever the auth revision does, and also
    /// on AuthEnable.
    pub generation: u64,
    /// Lowest auth revision from which any credential can be valid. Credentials from an earlier auth revision are
    /// invalid for all users. Disabling auth sets this value to the current auth revision, and so does restoring a
    /// backup.
    pub epoch_floor: u64,
    /// Running hash over every applied log entry and its outcome. It is equal on all members at the same applied index.
    pub digest: u64,
    /// The cluster version: the version of Gatehouse that all members support. After a restore, it is a marker until
    /// the first command has been applied (see `incarnation.rs`).
    pub version: Version,
    /// The maintenance roles, such as `gatehouse:backup`, that currently allow their holders to call maintenance RPCs.
    /// A role is in this set if it exists and was created at cluster version 0.5 or later.
    pub maintenance_roles: MaintenanceRoleSet,
    /// The history to which this state belongs.
    pub history: ClusterHistory,
    /// Whether the cluster was restored, and has yet to skip the revisions that clients may have seen.
    pub skips_revisions: bool,
}

impl StateMeta {
    /// Returns the cluster version that is in force. The members of a restored cluster determine it again, so it starts
    /// as low as the restored data allows: earlier releases cannot skip revisions, and would reject the calls that the
    /// maintenance roles permit.
    pub(crate) fn cluster_version(&self) -> Version {
        match self.version {
            Version::RESTORED_AT_0_10 => Version::V0_10,
            Version::RESTORED if self.skips_revisions => Version::V0_6,
            Version::RESTORED if self.maintenance_roles.is_empty() => Version::OLDEST,
            Version::RESTORED => MaintenanceRole::SINCE,
            version => version,
        }
    }

    /// Returns the initial metadata for a cluster that is restored from a backup. The metadata invalidates all existing
    /// credentials:
    /// - A credential issued after the backup was taken must not work in the restored cluster.
    /// - A credential issued before the backup was taken may have been revoked since.
    pub(crate) fn restored(self, skips_revisions: bool) -> StateMeta {
        let auth_revision = self.auth_revision.saturating_add(RESTORE_STEP);
        StateMeta {
            auth_revision,
            epoch_floor: auth_revision,
            generation: self.generation + 1,
            version: if skips_revisions {
                Version::RESTORED_AT_0_10
            } else {
                Version::RESTORED
            },
            history: ClusterHistory {
                origin: (self.digest ^ u64::from(skips_revisions)).max(1),
                id: HistoryId::Pending,
            },
            skips_revisions,
            ..self
        }
    }
}

impl Default for StateMeta {
    fn default() -> Self {
        StateMeta {
            applied_index: 0,
            applied_term: 0,
            kv_revision: 1,
            compact_revision: -1,
            auth_enabled: false,
            auth_revision: 1,
            generation: 0,
            epoch_floor: 0,
            digest: 0,
            version: Version::OLDEST,
            maintenance_roles: MaintenanceRoleSet::default(),
            history: ClusterHistory::default(),
            skips_revisions: false,
        }
    }
}

/// The whole replicated state, in the form of the records that the store persists. The values of the keys are not
/// included. `State::restore` builds the in-memory state from these records.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PersistedStateRecords {
    /// Applied index, revisions and other metadata.
    pub meta: StateMeta,
    /// Users by name.
    pub users: BTreeMap<UserName, UserRecord>,
    /// Permissions of the roles, by the name of the database row that holds them. A small role has a single row, named
    /// after the role; a large role is split over several rows.
    pub roles: BTreeMap<RoleName, Vec<Permission>>,
    /// Live simple tokens.
    pub tokens: BTreeMap<SimpleTokenId, TokenRecord>,
    /// Live leases by id.
    pub leases: BTreeMap<i64, LeaseRecord>,
    /// Current and removed members by id.
    pub members: BTreeMap<u64, MemberRecord>,
    /// All versions of all keys that compaction has not removed, by revision. The value in each record is left empty.
    pub history: BTreeMap<KvRevision, KvRecord>,
    /// State of the v2 API. Unlike the v3 keys, v2 keys are included with their values.
    pub v2: v2::PersistedV2StateRecords,
}
