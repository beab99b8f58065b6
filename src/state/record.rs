//! The record types that the store persists, and [`Image`], the complete stored state.

use super::command::{Alarm, Permission, TokenKey};
use super::name::{RoleName, UserName};
use super::password::PasswordHash;
use super::v2;
use super::version::Version;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// A position in the key-value history: a revision and the number of a change within that revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct KvRevision {
    /// Revision of the transaction.
    pub main: i64,
    /// Number of the change within the transaction, starting at 0.
    pub sub: i64,
}

/// One version of one key.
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
    /// Attached lease, 0 for none.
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
    pub roles: BTreeSet<RoleName>,
    /// Auth revision after the user's creation.
    pub created_revision: u64,
    /// Auth revision after the last password change.
    pub password_revision: u64,
}

/// The stored record of a live simple token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRecord {
    /// The user that the token was issued to.
    pub user: UserName,
    /// The user's epoch when the token was issued.
    pub epoch: u64,
    /// Number of times the token has been refreshed through the log.
    pub refresh_count: u64,
    /// Log index of the last refresh, or of the login if there was none.
    pub refresh_index: u64,
}

/// The stored record of a live lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseRecord {
    /// Time to live in seconds.
    pub ttl: i64,
    /// Remaining seconds at the last checkpoint, or 0 if there has been no checkpoint since the last renewal.
    pub remaining_ttl: i64,
    /// Log index of the last renewal, or of the grant.
    pub renewed_index: u64,
}

/// The stored record of a current or removed member. The id of a removed member is never reused. An id that has alarms
/// but was never a member is recorded as removed.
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
    /// Whether two records have the same name or share a peer URL, and so may describe the same member. A member may
    /// change its name or its URLs, but not both at once.
    pub fn shares_name_or_url(&self, other: &MemberRecord) -> bool {
        (!self.name.is_empty() && self.name == other.name)
            || self
                .peer_urls
                .iter()
                .any(|url| other.peer_urls.contains(url))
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

/// Fixed-size metadata of the state, which changes with every entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meta {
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
    /// Counter of auth changes. Unlike the auth revision, it also counts AuthEnable and is never shown to clients.
    pub generation: u64,
    /// Lower bound of every user's epoch: the auth revision after the last AuthDisable or the last restore from a
    /// backup.
    pub epoch_floor: u64,
    /// Running hash over every applied entry and its outcome. It is equal on all members at the same index.
    pub digest: u64,
    /// The cluster version: the version of Gatehouse that all members support.
    pub version: Version,
}

impl Meta {
    /// Amount added to the auth revision and the epochs when a backup is restored. It exceeds any realistic number of
    /// auth changes made after the backup.
    const RESTORE_REVISION_BUMP: u64 = 1 << 32;

    /// Returns the initial metadata of a cluster that is restored from a backup. All credentials are invalidated: those
    /// issued after the backup must not become valid again, and older ones may have been revoked by changes that the
    /// backup lacks.
    pub(crate) fn restored(self) -> Meta {
        let auth_revision = self
            .auth_revision
            .saturating_add(Meta::RESTORE_REVISION_BUMP);
        Meta {
            auth_revision,
            epoch_floor: auth_revision,
            generation: self.generation + 1,
            // The members of the new cluster determine the cluster version again.
            version: Version::OLDEST,
            ..self
        }
    }
}

impl Default for Meta {
    fn default() -> Self {
        Meta {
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
        }
    }
}

/// The whole replicated state in its stored form, without the values of keys. `State::restore` derives everything else
/// from it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Image {
    /// Applied index, revisions and other metadata.
    pub meta: Meta,
    /// Users by name.
    pub users: BTreeMap<UserName, UserRecord>,
    /// Permissions of the roles, by row name. A small role has a single row, named after the role.
    pub roles: BTreeMap<RoleName, Vec<Permission>>,
    /// Live simple tokens.
    pub tokens: BTreeMap<TokenKey, TokenRecord>,
    /// Live leases by id.
    pub leases: BTreeMap<i64, LeaseRecord>,
    /// Current and removed members by id.
    pub members: BTreeMap<u64, MemberRecord>,
    /// Every version of every key since the last compaction; values are left empty.
    pub history: BTreeMap<KvRevision, KvRecord>,
    /// State of the v2 API, including values.
    pub v2: v2::Image,
}
