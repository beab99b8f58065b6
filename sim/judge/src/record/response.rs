//! The outcome of a call, and the data that a successful response contains.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// Outcome of a call, as its client saw it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub enum Outcome {
    /// The call succeeded with this response.
    Ok(Box<Reply>),
    /// The call was rejected and definitely had no effect.
    Refused {
        /// Name of the gRPC status code, such as `PermissionDenied`.
        code: Text,
        /// Error message from the member.
        message: Text,
    },
    /// The outcome is indeterminate, for example because the response was lost. The call may have taken effect, may
    /// take effect later, or may never take effect.
    Unknown {
        /// Name of the gRPC status code.
        code: Text,
        /// Error message from the transport or the member.
        message: Text,
    },
}

/// Content of a successful response. Fields that do not apply to the call are empty.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Reply {
    /// Key-value revision in the response header.
    #[serde(skip_serializing_if = "is_zero")]
    pub revision: i64,
    /// For a range read, the key-value pairs that it returned. For a put or a delete, the affected pairs as they were
    /// before the write. For a watch with `prev_kv`, the pair before each event. For Observe, the successive leaders.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kvs: Vec<ReturnedKeyValue>,
    /// For a range read, the number of keys in the range. For a delete, the number of keys that were deleted.
    #[serde(skip_serializing_if = "is_zero")]
    pub count: i64,
    /// For a transaction, whether its comparisons succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub succeeded: Option<bool>,
    /// Responses to the operations of a transaction.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub responses: Vec<Reply>,
    /// The names that a call returned as a list. Depending on the call, they are user names, role names, the keys
    /// attached to a lease, or lease ids.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<Text>,
    /// For a RoleGet call, the permissions of the role.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub permissions: Vec<Grant>,
    /// The response's content if the call is an AuthStatus call. `None` for all other calls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<AuthStatus>,
    /// The TTL that was granted for a lease, in seconds. If the lease does not exist, a LeaseKeepAlive response holds 0
    /// here, and a LeaseTimeToLive response holds -1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<i64>,
    /// For a watch call, the events that the watch received and how it ended. The `revision` field of such a response
    /// holds the revision at which the watch was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watched: Option<Box<WatchCallResult>>,
    /// For a range read with options, the lease of each returned key. A read of a past revision has none, because the
    /// checker's model does not remember past leases.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub leases: Vec<i64>,
    /// For a range read with options, whether its limit cut the result short.
    #[serde(skip_serializing_if = "is_zero")]
    pub more: bool,
    /// For LeaseTimeToLive in the simulator, the remaining seconds.
    #[serde(skip_serializing_if = "is_zero")]
    pub remaining_ttl: i64,
    /// For Status, the member's applied index.
    #[serde(skip_serializing_if = "is_zero")]
    pub applied_index: i64,
    /// For a health check, whether the member is healthy.
    #[serde(skip_serializing_if = "is_zero")]
    pub healthy: bool,
    /// The error of a Watch or Observe stream that Gatehouse ended because of its token or permission.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream_error: Option<Text>,
}

/// The result of a watch call: the events that the client received, and how the watch ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct WatchCallResult {
    /// Events in the order in which they were received.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<ReceivedWatchEvent>,
    /// The error message with which the member cancelled the watch, or `None` if the member did not cancel it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended: Option<Text>,
    /// Whether the client closed the watch itself because the planned duration was over.
    ///
    /// If this is false and `ended` is `None`, then neither side closed the watch: the stream broke. Any later events
    /// are then unknown.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub left: bool,
    /// Progress notifications in the order in which they were received.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub progress: Vec<WatchProgress>,
}

/// A progress notification of a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WatchProgress {
    /// Revision up to which the watch has had all its events.
    pub revision: i64,
    /// Number of events that the client had received.
    pub events_before: usize,
}

impl Reply {
    /// Returns the progress notifications of a watch.
    pub fn progress(&self) -> &[WatchProgress] {
        self.watched.as_ref().map_or(&[], |it| &it.progress)
    }
}

/// A watch event: a put or a deletion of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReceivedWatchEvent {
    /// Key-value revision of the change.
    pub revision: i64,
    /// Key that was written or deleted.
    pub key: Text,
    /// New value of the key, or `None` if the key was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Text>,
}

pub(super) fn is_zero<N: Default + PartialEq>(number: &N) -> bool {
    *number == N::default()
}

/// A key-value pair with its revisions and version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReturnedKeyValue {
    /// The key.
    pub key: Text,
    /// The value.
    pub value: Text,
    /// Revision of the put that created the key.
    pub create_revision: i64,
    /// Revision of the last put.
    pub mod_revision: i64,
    /// Number of puts since the key was created.
    pub version: i64,
}

/// A role's permission for a key or a range of keys.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grant {
    /// Type of access: `read`, `write` or `readwrite`.
    pub kind: GrantKind,
    /// First key of the range.
    pub key: Text,
    /// Exclusive end of the key range. An empty string selects only `key`. The string `\u0000` (one zero byte) selects
    /// all keys from `key` onwards.
    #[serde(default, skip_serializing_if = "Text::is_empty")]
    pub range_end: Text,
}

/// Type of access that a permission grants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GrantKind {
    /// Read access.
    Read,
    /// Write access.
    Write,
    /// Read and write access.
    Readwrite,
}

/// Response to AuthStatus.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuthStatus {
    /// Whether auth is enabled.
    pub enabled: bool,
    /// The cluster's auth revision, which is etcd's counter of changes to users, roles and permissions.
    pub revision: u64,
}
