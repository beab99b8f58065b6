//! The history of one run: every call with its virtual start and end times, every log entry that each member applied,
//! and every fault. A history is the checker's only input. The `check` command reads it from a file of JSON lines that
//! starts with a header.
//!
//! A history contains no secrets. Each password is replaced by an id, and each token by the call number of the login
//! that issued it.

mod compare;
mod message;
mod op;
mod options;
mod v2;

pub use compare::{Compare, Condition, Operand, Relation};
pub use message::{MessageEnd, Messages};
pub use op::{HealthProbe, Op, place_key};
pub use options::{GetOptions, PutOptions, SortBy, WatchOptions};
pub use v2::V2Ask;

use crate::text::Text;
use crate::verdict::{Verdict, VerdictKind};
use serde::{Deserialize, Serialize};

/// Value of [`Header::format`].
pub const FORMAT: &str = "gatehouse-history";

/// Version of the file format. A reader rejects files with a newer version.
pub const FORMAT_VERSION: u32 = 1;

/// The record of one run: a header and the events in the order in which they happened.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct History {
    /// Plan, seed and cluster settings of the run.
    pub header: Header,
    /// Events of the run, with non-decreasing timestamps.
    pub events: Vec<Event>,
}

/// Plan, seed and cluster settings of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Header {
    /// Always `gatehouse-history`.
    pub format: String,
    /// [`FORMAT_VERSION`] of the writer.
    pub version: u32,
    /// Name of the plan (the scenario file or generated test) that was run.
    pub scenario: String,
    /// Random seed of the run.
    pub seed: u64,
    /// Name (slug) of the known bug that was deliberately enabled for this run, if any.
    pub bug: Option<String>,
    /// Short commit hash of the program that ran, with the suffix `-dirty` if it had uncommitted changes. `None` if the
    /// commit is unknown, as in older files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// Number of members. They are numbered from 1.
    pub members: u64,
    /// Lifetime and limits of simple tokens.
    #[serde(default)]
    pub tokens: TokenRules,
    /// JWT settings, if logins issue JWTs instead of simple tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signed: Option<SignedRules>,
    /// Amount of key history that automatic compaction keeps, or `None` if automatic compaction is disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,
}

impl Header {
    /// Creates a header of the current format version for a cluster of `members`. The other fields have their defaults.
    pub fn new(scenario: impl Into<String>, members: u64) -> Header {
        Header {
            format: FORMAT.to_owned(),
            version: FORMAT_VERSION,
            scenario: scenario.into(),
            members,
            ..Header::default()
        }
    }
}

/// Amount of key history that automatic compaction must keep readable. All members have the same setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Retention {
    /// Keep every revision that was the latest one at some time in the past this many milliseconds, as measured by a
    /// member's own clock.
    TimeMs(u64),
    /// Keep this many revisions.
    Revisions(u64),
}

/// JWT settings of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedRules {
    /// Lifetime of a JWT in seconds, counted from the login on the wall clock of the member that signs it.
    pub ttl_s: u64,
    /// Members that can verify JWTs but cannot sign them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub verify_only: Vec<u64>,
}

/// Lifetime and limits of simple tokens. All members have the same settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TokenRules {
    /// Lifetime of a token after its last use, in milliseconds of a member's own clock.
    pub ttl_ms: u64,
    /// Maximum number of live tokens per user. At this limit, a login evicts the user's least recently refreshed token.
    pub per_user_max: u64,
    /// Maximum number of live tokens of all users together. At this limit, a login that would add a token is rejected.
    pub total_max: u64,
    /// Maximum drift of a member's clock in either direction, in parts per million.
    pub drift_ppm: u64,
}

impl Default for TokenRules {
    fn default() -> TokenRules {
        TokenRules {
            ttl_ms: 300_000,
            per_user_max: 10_000,
            total_max: 200_000,
            drift_ppm: 0,
        }
    }
}

/// A timestamped event of a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Virtual time since the start of the run, in microseconds.
    pub at_us: u64,
    /// Kind and details of the event.
    #[serde(flatten)]
    pub what: What,
}

impl History {
    /// Builds the `Over` event that ends this history. `objection` is a failure that the simulator detected during the
    /// run, such as a cluster that made no progress, or `None`.
    pub fn ending(&self, objection: Option<&Verdict>) -> Event {
        let failure = objection.map(|verdict| Box::new(Failure::from(verdict)));
        Event {
            at_us: self.events.last().map_or(0, |event| event.at_us),
            what: What::Over { failure },
        }
    }

    /// Returns how the run ended: `Ok`, or a failure that the simulator detected during the run. Returns `None` if the
    /// history lacks its final `Over` event.
    pub fn end(&self) -> Option<Result<(), &Failure>> {
        match &self.events.last()?.what {
            What::Over { failure } => Some(failure.as_deref().map_or(Ok(()), Err)),
            _ => None,
        }
    }
}

// Histories hold millions of events, so large or rare data is boxed.
const _: () = assert!(size_of::<Event>() <= 56);
const _: () = assert!(size_of::<Applied>() <= 120);

/// Kind and details of an event in a history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum What {
    /// A client sends a call.
    Invoke {
        /// Number of the call. Numbers start at 1 and are unique within the run.
        call: u64,
        /// Name of the client. If the plan runs several copies of one client, each copy has its own name.
        client: Text,
        /// Number of the member to which the call is sent, starting at 1.
        member: u64,
        /// The auth token that the call presents, if any. It is identified by the call number of the login that issued
        /// it or, for a JWT, by [`Signed::call`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        token: Option<u64>,
        /// The request, with passwords and tokens replaced by ids.
        op: Box<Op>,
    },
    /// A call returns to its client.
    Return {
        /// Number of the call.
        call: u64,
        /// Outcome of the call: a response, a rejection, or an unknown outcome.
        outcome: Outcome,
    },
    /// A member proposed a call to raft. If the member retries a login, it proposes the login again with a new request
    /// id.
    Proposed {
        /// Member that received the call.
        member: u64,
        /// Number of the call.
        call: u64,
        /// Request id in the log entry.
        request_id: u64,
    },
    /// A member answered a call from a read-only snapshot of its applied state, without proposing a log entry.
    Served {
        /// Member that answered.
        member: u64,
        /// Number of the call.
        call: u64,
        /// Applied index of the state from which the member answered.
        index: u64,
    },
    /// A member applied a log entry.
    Applied(Box<Applied>),
    /// A member started and loaded its store.
    Started {
        /// Member that started.
        member: u64,
        /// Applied index on disk.
        index: u64,
    },
    /// A member removed old entries from the start of its raft log.
    Truncated {
        /// Member that truncated its log.
        member: u64,
        /// Index of the first remaining entry. The member has applied all earlier entries.
        first_index: u64,
    },
    /// A leader sent a snapshot to another member.
    SnapshotSent {
        /// Leader that sent the snapshot.
        member: u64,
        /// Member that receives the snapshot.
        to: u64,
        /// Applied index of the snapshot's state.
        index: u64,
    },
    /// A member replaced its state with a snapshot, skipping the entries in between.
    Installed(Box<Installed>),
    /// A member checked that its in-memory state equals the state that a restart would rebuild from its disk. This
    /// happens after each start, after each snapshot installation, and when the member is asked for its state hashes.
    Compared {
        /// Member that checked its in-memory state.
        member: u64,
        /// Applied index of the member.
        index: u64,
        /// Whether the in-memory state equalled the state that was rebuilt from disk.
        equal: bool,
    },
    /// A member gained or lost leadership.
    Role {
        /// Member whose role changed.
        member: u64,
        /// Raft term of the leadership that began or ended.
        term: u64,
        /// Whether the member is the leader after the change.
        leader: bool,
    },
    /// The simulator injected or healed a fault, or recorded a rare consequence of one, such as a member that discarded
    /// the end of its log.
    Fault {
        /// Description of the fault, such as `kill n2`.
        what: String,
    },
    /// A client connects with a TLS certificate whose CN is a user name. Its calls without a token run as that user.
    Certified {
        /// Name of the client.
        client: Text,
        /// The certificate's common name.
        user: Text,
    },
    /// A client obtained a JWT.
    Signed(Box<Signed>),
    /// A member's wall clock was set, or its drift changed. This is recorded only in runs with JWTs, because their
    /// expiry depends on the wall clock. A member without such an event has an accurate clock.
    Clock {
        /// Member whose clock changed.
        member: u64,
        /// Offset of the clock from true time, in microseconds. A positive value means that the clock is ahead.
        ahead_us: i64,
        /// Drift of the clock from here on, in parts per million. A positive value means that the clock runs fast.
        drift_ppm: i64,
    },
    /// All faults have been healed. From here on, the cluster must make progress.
    Healed,
    /// Hashes of a member's state at one applied index, which the checker compares between members.
    Probe {
        /// Member whose state was hashed.
        member: u64,
        /// Applied index that the hashes describe.
        index: u64,
        /// Hash over keys and values.
        kv_hash: u32,
        /// Hash over users, roles, tokens, the auth-enabled flag and revisions.
        auth_hash: u64,
        /// Running hash over every applied log entry.
        digest: u64,
    },
    /// A batch of raft messages between members.
    ///
    /// These events are written at the end of the run. The list is empty if no messages were sent. Heartbeat responses
    /// are included only if they did not arrive. If a history has no such event, the program that wrote it did not
    /// record raft messages.
    Messages {
        /// Groups of identical messages, ordered by the time at which the first of each group was sent.
        messages: Box<[Messages]>,
    },
    /// The run ended. This is the last event. It is missing if the history is truncated, or if the program that wrote
    /// the history does not record this event.
    Over {
        /// Failure that the simulator detected during the run and that no other event shows, such as a cluster that
        /// made no progress. `None` if there was none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        failure: Option<Box<Failure>>,
    },
}

/// A failure of a run that no other event shows, such as a cluster that made no progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Failure {
    /// Category of the failure.
    pub verdict: VerdictKind,
    /// Id of the violated property, such as `P17`. For an undecided run, the name of the check that could not reach a
    /// verdict.
    pub property: String,
    /// One-sentence description of the failure.
    pub sentence: String,
}

impl From<&Verdict> for Failure {
    fn from(verdict: &Verdict) -> Failure {
        Failure {
            verdict: verdict.kind,
            property: verdict.property.clone().unwrap_or_default(),
            sentence: verdict.sentence.clone(),
        }
    }
}

/// Record of one member applying one log entry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Applied {
    /// Member that applied the entry.
    pub member: u64,
    /// Log index of the entry.
    pub index: u64,
    /// Raft term in which the entry was proposed.
    pub term: u64,
    /// Request id of the log entry; 0 for entries that raft itself creates.
    pub request_id: u64,
    /// Kind of the operation (`put`, `authenticate`, …), empty for raft's own entries.
    pub kind: Text,
    /// User name that the log entry's request header carries, or empty if it has none.
    pub user: Text,
    /// Auth revision that the log entry's request header carries.
    pub header_auth_revision: u64,
    /// Result of applying the entry: `ok`, `again` (a login that must be retried), or the error text.
    pub decision: Text,
    /// Auth revision after the log entry was applied.
    pub auth_revision: u64,
    /// Whether auth is enabled after the log entry was applied.
    pub auth_enabled: bool,
    /// For an `auto-compact` log entry: the key-value revision to compact to. The field is 32 bits wide because no
    /// history needs more, and a wider field would enlarge every record.
    #[serde(default, skip_serializing_if = "is_zero_revision")]
    pub compacted: u32,
    /// Key-value revision after the log entry was applied.
    pub kv_revision: i64,
    /// Running hash over all log entries that the member has applied, including this one.
    pub digest: u64,
    /// The tokens that a `token-refresh` or `token-expire` log entry refreshes or expires. Empty for other entries.
    #[serde(default, skip_serializing_if = "<[_]>::is_empty")]
    pub tokens: Box<[TokenNote]>,
    /// The lease that a `lease-expire` log entry expires. `None` for other entries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Box<LeaseNote>>,
}

/// The claims of a JWT that a client obtained.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Signed {
    /// Call number by which the history refers to this JWT. Usually it is that of the login that issued the JWT. If a
    /// client signed the JWT itself, it is that of the AuthStatus call from which the client took the auth revision.
    pub call: u64,
    /// User name in the token.
    pub user: Text,
    /// Auth revision in the token.
    pub revision: u64,
    /// Expiry time of the JWT, in microseconds of true (undrifted) time since the start of the run. Negative if the JWT
    /// expired before the run began.
    pub expires_us: i64,
    /// Whether the JWT was signed with a signing key that the members do not trust.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forged: bool,
}

/// Record of one member installing a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installed {
    /// Member that installed the snapshot.
    pub member: u64,
    /// Applied index of the snapshot.
    pub index: u64,
    /// Term of the entry at `index`.
    pub term: u64,
    /// Auth revision of the snapshot.
    pub auth_revision: u64,
    /// Whether auth is enabled in the snapshot.
    pub auth_enabled: bool,
    /// Key-value revision of the snapshot.
    pub kv_revision: i64,
    /// Running hash over every log entry up to the snapshot's index.
    pub digest: u64,
}

/// Reference to a simple token in a `token-refresh` or `token-expire` log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenNote {
    /// Log index of the login that issued the token.
    pub login_index: u64,
    /// In a `token-expire` log entry, the number of refreshes of the token that the proposing member had seen. Always 0
    /// in a `token-refresh` entry.
    #[serde(default, skip_serializing_if = "is_zero_count")]
    pub refresh_count: u64,
}

/// Reference to a lease in a `lease-expire` log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaseNote {
    /// Id of the lease.
    pub lease: i64,
    /// Log index of the lease's last renewal, as seen by the member that proposed the expiry. For a lease that was
    /// never renewed, the log index of its grant.
    pub renewed_index: u64,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero_count(number: &u64) -> bool {
    *number == 0
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero_revision(number: &u32) -> bool {
    *number == 0
}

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
    /// Key-value pairs that a range read returned or, for a put or a delete, the pairs as they were before the write.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kvs: Vec<Pair>,
    /// Number of keys that a range counted or a delete removed.
    #[serde(skip_serializing_if = "is_zero")]
    pub count: i64,
    /// For a transaction, whether its comparisons succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub succeeded: Option<bool>,
    /// Responses to the operations of a transaction.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub responses: Vec<Reply>,
    /// Names that a list call returned: users, roles, a user's roles, a lease's keys, or lease ids.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<Text>,
    /// Permissions of a role.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub permissions: Vec<Grant>,
    /// Response to AuthStatus.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<AuthStatus>,
    /// Granted TTL of a lease, in seconds. If the lease does not exist, it is 0 for LeaseKeepAlive and -1 for
    /// LeaseTimeToLive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<i64>,
    /// Events that a watch received. For a watch, `revision` is the revision at which it was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watched: Option<Box<Watched>>,
}

/// Events that a watch received, and the way in which it ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Watched {
    /// Events in the order in which they were received.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    /// Message with which the member cancelled the watch, if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended: Option<Text>,
    /// Whether the client itself closed the watch, after listening for the planned time. If this is false and `ended`
    /// is `None`, the stream broke and later events are unknown.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub left: bool,
}

/// A watch event: a put or a deletion of one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// Key-value revision of the change.
    pub revision: i64,
    /// Key that was written or deleted.
    pub key: Text,
    /// New value of the key, or `None` if the key was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Text>,
}

fn is_zero(number: &i64) -> bool {
    *number == 0
}

/// A key-value pair with its revisions and version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pair {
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
    /// Exclusive end of the range. Empty means `key` alone, and `\u0000` means all keys from `key` onwards.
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
    /// Current auth revision, as etcd defines it.
    pub revision: u64,
}
