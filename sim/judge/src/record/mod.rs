//! The history of one run: every call with its virtual times, every entry that each member applied, and every fault. A
//! history is the checker's only input. The `check` command reads it from a file of JSON lines that starts with a
//! header.
//!
//! A history contains no secrets: passwords appear as ids, and tokens as the numbers of the logins that issued them.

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
    /// Name of the plan.
    pub scenario: String,
    /// Random seed of the run.
    pub seed: u64,
    /// Slug of the planted bug that was enabled, if any.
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
    /// Retention of automatic compaction, if it is enabled.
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
    /// Keep every revision that was current within this many milliseconds, by a member's own clock.
    TimeMs(u64),
    /// Keep this many revisions.
    Revisions(u64),
}

/// JWT settings of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedRules {
    /// Lifetime of a JWT from its login, in seconds of the signing member's wall clock.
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
    /// Maximum number of live tokens per user. A further login evicts the least recently refreshed token.
    pub per_user_max: u64,
    /// Maximum number of live tokens of all users together. A further login is rejected.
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
    /// Builds the final `Over` event for this history. `objection` is the failure that the run itself detected, if any.
    pub fn ending(&self, objection: Option<&Verdict>) -> Event {
        let failure = objection.map(|verdict| Box::new(Failure::from(verdict)));
        Event {
            at_us: self.events.last().map_or(0, |event| event.at_us),
            what: What::Over { failure },
        }
    }

    /// Returns how the run ended: `Ok`, or the failure that the run itself detected. Returns `None` if the last event
    /// is not `Over`.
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
        /// Name of the client. Each copy of a client in the plan has its own name.
        client: Text,
        /// Number of the member to which the call is sent, starting at 1.
        member: u64,
        /// Number of the call whose token is presented, if any: a login, or the call in [`Signed::call`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        token: Option<u64>,
        /// The request, with passwords and tokens replaced by ids.
        op: Box<Op>,
    },
    /// A call returns to its client.
    Return {
        /// Number of the call.
        call: u64,
        /// The response, or the error if the client received none.
        outcome: Outcome,
    },
    /// A member proposed a call to raft. A retried login is proposed again with a new request id.
    Proposed {
        /// Member that received the call.
        member: u64,
        /// Number of the call.
        call: u64,
        /// Request id in the log entry.
        request_id: u64,
    },
    /// A member answered a call from its published view, without a log entry.
    Served {
        /// Member that answered.
        member: u64,
        /// Number of the call.
        call: u64,
        /// Applied index of the view.
        index: u64,
    },
    /// A member applied an entry.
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
    /// A member compared its derived in-memory data with the data that a restart would rebuild from the stored state.
    /// This happens after each start, after each snapshot installation, and on a probe.
    Compared {
        /// Member that made the comparison.
        member: u64,
        /// Applied index of the member.
        index: u64,
        /// Whether the current and the rebuilt data were equal.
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
    /// A fault was injected, or a fault had a rare consequence.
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
    /// A member's wall clock was set, or its drift changed. Recorded only in runs with JWTs, which depend on the clock.
    /// A member without such an event has an accurate clock.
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
    /// Hashes of a member's state, taken at a checkpoint or at the end of the run.
    Probe {
        /// Member that was probed.
        member: u64,
        /// Applied index that the hashes describe.
        index: u64,
        /// Hash over keys and values.
        kv_hash: u32,
        /// Hash over users, roles, tokens, the auth-enabled flag and revisions.
        auth_hash: u64,
        /// Running hash over every applied entry.
        digest: u64,
    },
    /// A batch of raft messages between members.
    ///
    /// Messages are recorded at the end of the run. The list is empty if none were sent. Heartbeat responses are
    /// included only if they did not arrive. A history without this event comes from a program that did not record
    /// messages.
    Messages {
        /// Groups of identical messages, ordered by the time at which the first of each group was sent.
        messages: Box<[Messages]>,
    },
    /// The run ended. This is the last event. It is missing from truncated histories and from those of programs that
    /// did not record it.
    Over {
        /// Failure that the run itself detected and that other events do not show, if any.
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
    /// The violated property, or the stage that could not decide.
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
    /// The entry's request id; 0 for raft's own entries.
    pub request_id: u64,
    /// Kind of the operation (`put`, `authenticate`, …), empty for raft's own entries.
    pub kind: Text,
    /// User in the entry's header, empty for none.
    pub user: Text,
    /// Auth revision in the entry's header.
    pub header_auth_revision: u64,
    /// Result of applying the entry: `ok`, `again` (a login that must be retried), or the error text.
    pub decision: Text,
    /// Auth revision after the entry.
    pub auth_revision: u64,
    /// Whether auth is enabled after the entry.
    pub auth_enabled: bool,
    /// For `auto-compact`: the key-value revision to compact to. It is 32 bits wide because no history needs more, and
    /// a wider field would enlarge every record.
    #[serde(default, skip_serializing_if = "is_zero_revision")]
    pub compacted: u32,
    /// Key-value revision after the entry.
    pub kv_revision: i64,
    /// The member's running hash after the entry.
    pub digest: u64,
    /// For `token-refresh` and `token-expire`: the tokens that the entry names.
    #[serde(default, skip_serializing_if = "<[_]>::is_empty")]
    pub tokens: Box<[TokenNote]>,
    /// For `lease-expire`: the lease that the entry names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Box<LeaseNote>>,
}

/// The claims of a JWT that a client obtained.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Signed {
    /// Number of the call that identifies the token in the history: the login that issued it or, for a token signed
    /// outside the cluster, the AuthStatus call that supplied its auth revision.
    pub call: u64,
    /// User name in the token.
    pub user: Text,
    /// Auth revision in the token.
    pub revision: u64,
    /// Expiry in true time, in microseconds since the start of the run. Negative if the token expired before the run.
    pub expires_us: i64,
    /// Whether the token was signed with a key that the members do not trust.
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
    /// Running hash over every entry up to the index.
    pub digest: u64,
}

/// Reference to a simple token in a `token-refresh` or `token-expire` entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenNote {
    /// Log index of the login that issued the token.
    pub login_index: u64,
    /// For an expiry, the number of refreshes of the token that the proposer had seen. For a refresh, 0.
    #[serde(default, skip_serializing_if = "is_zero_count")]
    pub refresh_count: u64,
}

/// Reference to a lease in a `lease-expire` entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaseNote {
    /// Id of the lease.
    pub lease: i64,
    /// Log index of the last renewal, or of the grant, that the entry's proposer had seen.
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
    /// The outcome is indeterminate, for example because the response was lost. The call may have taken effect, may do
    /// so later, or never.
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
    /// Key-value pairs that a range returned, or the previous pairs of a write.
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
    /// Whether the client closed the watch after listening for its planned duration. If neither this nor `ended` is
    /// set, the stream broke and later events are unknown.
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
