//! The history of one run: every call with its virtual start and end times, every log entry that each member applied,
//! and every fault. A history is the checker's only input. The `check` command reads it from a file of JSON lines that
//! starts with a header.
//!
//! A history contains no secrets. Each password is replaced by an id, and each token by the call number of the login
//! that issued it.
//!
//! The file is long because it documents every event of the file format.

mod annotation;
#[doc(hidden)]
pub mod calls;
mod cluster_report;
mod compare;
mod failure;
mod fault;
pub(crate) mod files;
mod jwt;
#[doc(hidden)]
pub mod key_bytes;
mod message;

mod op;
#[doc(hidden)]
pub mod operations;
mod options;
mod password;
mod response;
mod rule_set;
mod simulated_etcd;
mod stage;
mod stall;
mod time_limits;
mod v2;

pub(crate) mod validation;
mod watch_stream;
#[doc(hidden)]
pub mod words;
#[doc(hidden)]
pub mod workload;

pub use annotation::{Annotation, AnnotationKind};
pub use cluster_report::{ClusterReport, ReportedHash, ReportedStatus};
pub use compare::{Compare, CompareOperatorKind, CompareTargetValue};
pub use fault::FaultEvent;
pub use jwt::IssuedJwt;
pub use message::{RaftMessageDeliveryOutcome, RaftMessageGroup};

pub use op::{HealthProbe, Op, place_key};
pub use options::{GetOptions, PutOptions, SortBy, WatchOptions, WatchRequest};
pub use password::PasswordForm;
pub use response::{
    AuthStatus, Grant, GrantKind, Outcome, ReceivedWatchEvent, Reply, ReturnedKeyValue,
    WatchCallResult, WatchProgress,
};
pub use rule_set::RuleSet;
pub use simulated_etcd::{ClusterTiming, CommittedEntry, SimulatedEtcd};
pub use stage::CallStage;
pub use stall::StallFault;
pub use time_limits::TimeLimits;
pub use v2::V2Ask;

pub use watch_stream::{WatchEventMetadata, WatchResponse};

use crate::text::Text;
use crate::verdict::Verdict;
use serde::{Deserialize, Serialize};

/// Name of the history file format. Every history stores it in [`Header::format`].
pub const FORMAT: &str = "gatehouse-history";

/// Version of the history file format that this crate writes. This crate refuses to read a history file with a newer
/// version.
pub const FORMAT_VERSION: u32 = 2;

/// The [`EntryAppliedEvent::kind`] of the first log entry that a member writes when it starts with `--force-new-cluster`.
#[doc(hidden)]
pub const FORCE_NEW_CLUSTER_KIND: &str = "force-new-cluster";

/// Start of the kind of the log entry with which a member raises NOSPACE for its own quota. The member's number follows.
pub const QUOTA_ALARM_KIND: &str = "quota-alarm-n";

/// The record of one run: a header and the events in the order in which they happened.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct History {
    /// Description of the run: the name of its test plan, its seed and the cluster's settings.
    pub header: Header,
    /// Events of the run, with non-decreasing timestamps.
    pub events: Vec<Event>,
}

/// The first record of a history. It describes the run: the name of its test plan, its seed and the cluster's settings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Header {
    /// Name of the file format. It is always `gatehouse-history`.
    pub format: String,
    /// Version of the file format. It is the [`FORMAT_VERSION`] of the program that wrote the history.
    pub version: u32,
    /// Name of the test plan that was run. The plan is either a scenario file or a randomly generated plan.
    pub scenario: String,
    /// Random seed of the run.
    pub seed: u64,
    /// Text that follows the seed in the run's name. It says how this run deviates from the normal run of that seed.
    /// For example, `/120:3` means that the run repeats the first 120 events, and then continues with alternative
    /// random sequence number 3. `replay --help` describes the syntax. The suffix is usually empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub variation: String,
    /// Name of the planted bug that was enabled for this run, if any. A planted bug is a deliberate bug in the server
    /// that the simulator can switch on.
    pub bug: Option<String>,
    /// Short Git commit hash of the program that produced the history. It has the suffix `-dirty` if the program was
    /// built with uncommitted changes. It is `None` if the commit is unknown, as it is in older history files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// Hash of the plan, which tells plans of the same name apart. Only the simulator records it, and earlier releases did
    /// not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan_hash: Option<String>,
    /// The plan as TOML, without its planted bug. The simulator adds it when it stores a history. Releases up to 0.9 did not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// Whether the file has format version 1. Some operations had other names then, so an unchanged plan may have another
    /// hash now.
    #[serde(skip)]
    pub was_upgraded: bool,
    /// Number of members. They are numbered from 1.
    pub members: u64,
    /// Settings for simple tokens: how long a token lives, and how many tokens may exist.
    #[serde(default)]
    pub tokens: SimpleTokenSettings,
    /// JWT settings, if logins issue JWTs instead of simple tokens.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signed: Option<ClusterJwtSettings>,
    /// Setting that says how many old revisions automatic compaction keeps, or `None` if automatic compaction is
    /// disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<RecordedCompactionRetention>,
    /// Whether a newly elected leader must reset the remaining time of every lease to the lease's full TTL. It is false
    /// for a cluster with lease checkpoints, and in histories of releases before 0.5.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leader_restarts_leases: bool,
    /// Limit on the time that `leader_restarts_leases` gives a lease, in seconds. etcd and releases up to 0.8 have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_restart_max_s: Option<u64>,
    /// Whether a lease gets that time only from the first leader after its renewal. Up to release 0.9, each gave it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restarts_leases_once: bool,
    /// Whether a watch whose token becomes invalid must fail with its stream, so that its client resumes it. Releases up
    /// to 0.7 cancelled it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resumes_after_login: bool,
    /// Whether a revocation must end a running backup even if its user regains the permission. Releases up to 0.7 could
    /// miss such a revocation.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub checks_backups_per_entry: bool,
    /// Whether a RangeStream and every backup must end like a watch. Up to release 0.8, a backup of `root` ran to its end,
    /// and both outlived a provider's token and some revocations that were undone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_every_stream: bool,
    /// Whether the log entry of each v2 request names its caller, so that a `change` record must. That is not so with
    /// `--v2-auth=receiver` or with members of earlier versions.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub logs_v2_callers: bool,
    /// Server versions with which the first members began, such as `0.2.0`. All others had the newest version.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub versions: Vec<String>,
    /// Rule set by which the history of a real cluster or of etcd is checked. It is `None` for simulated
    /// members of Gatehouse.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules: Option<RuleSet>,
    /// The etcd that ran in the simulator, or `None` for any other run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd: Option<SimulatedEtcd>,
    /// The timing of that etcd. A history has it exactly if it also has the [`HistoryEventKind::Committed`] events.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timing: Option<ClusterTiming>,
    /// The time limits of a simulated Gatehouse. Releases up to 0.6 did not record them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<TimeLimits>,
    /// The parts of the plan that the run lacks, such as a fault that never happened.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub omitted: Vec<String>,
    /// The clients whose calls must all be served (P22), if the plan describes a healthy cluster of Gatehouse.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub healthy_clients: Vec<String>,
    /// Whether the members run with `--initial-corrupt-check`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compares_at_start: bool,
    /// Whether the plan's own expectations were not checked (`--general`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub general: bool,
}

impl Header {
    /// Creates a header for a run of the test plan `scenario` on a cluster with `members` members. The header has the
    /// current format version. All other fields have their default values.
    pub fn new(scenario: impl Into<String>, members: u64) -> Header {
        Header {
            format: FORMAT.to_owned(),
            version: FORMAT_VERSION,
            scenario: scenario.into(),
            members,
            ..Header::default()
        }
    }

    /// Returns the name that identifies this run among the runs of its test plan, such as `7` or `7/120:3`. The name is
    /// the seed, followed by the field `variation`.
    pub fn run_name(&self) -> String {
        format!("{}{}", self.seed, self.variation)
    }
}

/// Setting that says how many old revisions automatic compaction must keep readable, either by age or by count. All
/// members have the same setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RecordedCompactionRetention {
    /// Keep the revisions of the last period of this many milliseconds. A revision is kept if it was the current
    /// revision at any time during that period. Each member measures the period on its own clock.
    TimeMs(u64),
    /// Keep this many revisions.
    Revisions(u64),
}

/// Settings for the signed tokens (JWTs) of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterJwtSettings {
    /// Lifetime of a JWT in seconds. It starts at the login, and is measured on the wall clock of the member that signs
    /// the JWT.
    pub ttl_s: u64,
    /// Members that can verify JWTs but cannot sign them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub verify_only: Vec<u64>,
}

/// Settings for etcd's simple tokens: how long a token lives, and how many tokens may exist. All members have the same
/// settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SimpleTokenSettings {
    /// Time after its last use at which a token expires, in milliseconds. Each member measures this time on its own
    /// clock.
    pub ttl_ms: u64,
    /// Maximum number of live tokens per user. At this limit, a login evicts the user's least recently refreshed token.
    pub per_user_max: u64,
    /// Maximum number of valid tokens, summed over all users. When this limit is reached, a login is rejected if it
    /// would increase the number of tokens.
    pub total_max: u64,
    /// Maximum drift of a member's clock in either direction, in parts per million.
    pub drift_ppm: u64,
}

impl Default for SimpleTokenSettings {
    fn default() -> SimpleTokenSettings {
        SimpleTokenSettings {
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
    pub what: HistoryEventKind,
}

impl History {
    #[doc(hidden)]
    pub fn annotations(&self) -> impl Iterator<Item = &Annotation> {
        self.events.iter().flat_map(|event| match &event.what {
            HistoryEventKind::Annotations { annotations } => &annotations[..],
            _ => &[],
        })
    }

    /// Returns the part before the event at `position`. It includes the annotations of that time, which a history has only
    /// at its end.
    pub(crate) fn before(&self, position: usize) -> History {
        let earlier = &self.events[..position];
        let at_us = earlier.last().map_or(0, |event| event.at_us);
        let annotations = self.annotations().filter(|it| it.from_us <= at_us);
        let annotations = annotations.cloned().collect();
        let what = HistoryEventKind::Annotations { annotations };
        History {
            header: self.header.clone(),
            events: [earlier, &[Event { at_us, what }]].concat(),
        }
    }

    /// Ends the history with the result of the checks that need more than its events.
    pub fn finish(&mut self, finding: Verdict) {
        let at_us = self.events.last().map_or(0, |event| event.at_us);
        let failure = (!finding.is_ok()).then(|| Box::new(finding));
        let what = HistoryEventKind::Over { failure };
        self.events.push(Event { at_us, what });
    }

    /// Replaces the finding with which a finished history ends.
    pub fn replace_finding(&mut self, finding: Verdict) {
        let last = self.events.last_mut().map(|event| &mut event.what);
        if let Some(HistoryEventKind::Over { failure }) = last {
            *failure = Some(Box::new(finding));
        }
    }

    /// Returns the finding with which the history ends, or `ok`.
    pub(crate) fn recorded_finding(&self) -> Verdict {
        self.end()
            .and_then(Result::err)
            .cloned()
            .unwrap_or_default()
    }

    /// Returns how the run ended. The result is `Some(Ok(()))` for a normal end, and `Some(Err(_))` if the simulator
    /// detected a failure during the run. The result is `None` if the history lacks its final `Over` event.
    pub fn end(&self) -> Option<Result<(), &Verdict>> {
        match &self.events.last()?.what {
            HistoryEventKind::Over { failure } => Some(failure.as_deref().map_or(Ok(()), Err)),
            _ => None,
        }
    }
}

// Histories hold millions of events, so large or rare data is boxed.
const _: () = assert!(size_of::<Event>() <= 56);
const _: () = assert!(size_of::<EntryAppliedEvent>() <= 136);

/// Kind and details of an event in a history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum HistoryEventKind {
    /// A client sends a call.
    Invoke {
        /// Number of the call. Numbers start at 1 and are unique within the run.
        call: u64,
        /// Name of the client. If the plan runs several copies of one client, each copy has its own name.
        client: Text,
        /// Number of the member to which the call is sent, starting at 1.
        member: u64,
        /// The auth token that the call presents, if any. The history does not store the token itself. A simple token
        /// is identified by the call number of the login that issued it. A JWT is identified by the number in
        /// [`IssuedJwt::call`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        token: Option<u64>,
        /// The request that the client sends. It contains no secrets: a short id stands in for each password and each
        /// token.
        op: Box<Op>,
    },
    /// A call returns to its client.
    Return {
        /// Number that identifies the call. It is the number in the call's `Invoke` event.
        call: u64,
        /// Outcome of the call: a response, a rejection, or an unknown outcome.
        outcome: Outcome,
    },
    /// A member proposed a client's call to raft. One login call can have several of these events, because a member
    /// that retries a login proposes it again with a new request id.
    Proposed {
        /// Member that received the call.
        member: u64,
        /// Number that identifies the call. It is the number in the call's `Invoke` event.
        call: u64,
        /// Id that the member gave to the request. The call's log entry carries the same id.
        request_id: u64,
    },
    /// A member answered a call directly from the state that it had applied so far, without proposing a log entry.
    Served {
        /// Member that answered.
        member: u64,
        /// Number that identifies the call. It is the number in the call's `Invoke` event.
        call: u64,
        /// Applied index of the state from which the member answered.
        index: u64,
    },
    /// A member applied a log entry.
    Applied(Box<EntryAppliedEvent>),
    /// A member started and loaded its store.
    Started {
        /// Member that started.
        member: u64,
        /// The applied index that the member found on its disk when it started.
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
    /// A member installed a snapshot from the leader. The member therefore never applies the log entries between its
    /// previous applied index and the snapshot's index.
    Installed(Box<SnapshotInstalledEvent>),
    /// A member compared its in-memory state with the state that it would rebuild from its disk after a restart. A
    /// member does this after it starts, after it installs a snapshot, and when it is asked for the hashes of its
    /// state.
    Compared {
        /// Member that checked its in-memory state.
        member: u64,
        /// Applied index of the member.
        index: u64,
        /// Whether the in-memory state equalled the state that was rebuilt from disk.
        equal: bool,
    },
    /// A member's raft role changed: it became the leader, or it stopped being the leader.
    Role {
        /// Member that gained or lost the raft leadership.
        member: u64,
        /// Raft term of the leadership that began or ended.
        term: u64,
        /// Whether the member is the leader after the change.
        leader: bool,
    },
    /// The simulator injected a fault or healed one. This event is also used to record a rare consequence of a fault,
    /// for example that a member discarded the end of its log.
    Fault {
        /// The fault. A file has it as text, such as `kill n2`.
        what: Box<FaultEvent<Text>>,
    },
    /// A client connects with a TLS certificate whose common name (CN) is a user name. If this client sends a call
    /// without a token, the call is executed as that user.
    Certified {
        /// Name of the client.
        client: Text,
        /// The common name (CN) in the client's certificate. It is used as the user name.
        user: Text,
    },
    /// A client obtained a signed token (JWT).
    Signed(Box<IssuedJwt>),
    /// Names the key that signed a JWT. This event is recorded only in runs whose JWT keys can rotate.
    SignedWith {
        /// The call number that identifies the JWT, as in [`IssuedJwt::call`].
        call: u64,
        /// Number of the key that signed the JWT. Signing keys are numbered from 1, in the order in which they are
        /// introduced.
        signing_key: u64,
    },
    /// A member loaded its JWT key files, when it started or because they had changed. This event is recorded only in
    /// runs whose JWT keys can rotate.
    KeysLoaded {
        /// Number of the member that loaded its JWT key files.
        member: u64,
        /// Number of the oldest JWT signing key that the member trusts, according to the key files that it loaded.
        oldest_key: u64,
        /// Number of the newest JWT signing key that the member trusts. The member trusts all keys from `oldest_key` to
        /// this one.
        newest_key: u64,
        /// Number of the key with which the member signs JWTs, if it may sign any.
        signing_key: u64,
    },
    /// A member's wall clock was set to a new time, or began to drift at a new rate. This event is recorded only in
    /// runs that use JWTs, because the expiry of a JWT depends on the wall clock. If a history has no such event for a
    /// member, that member's clock is accurate.
    Clock {
        /// Member whose clock changed.
        member: u64,
        /// Offset of the member's clock from the simulation's exact time, in microseconds. A positive value means that
        /// the member's clock is ahead.
        ahead_us: i64,
        /// Drift of the clock from here on, in parts per million. A positive value means that the clock runs fast.
        drift_ppm: i64,
    },
    /// All faults have been healed. From here on, the cluster must make progress.
    Healed,
    /// The simulator took hashes of a member's state at one applied index. The checker compares these hashes between
    /// members.
    Probe {
        /// Member whose state was hashed.
        member: u64,
        /// The member's applied index at the moment when its state was hashed.
        index: u64,
        /// Hash over keys and values.
        kv_hash: u32,
        /// Hash over the member's auth state. It covers the users, the roles, the tokens, the revisions, and whether
        /// auth is enabled.
        auth_hash: u64,
        /// Running hash over all log entries that the member has applied up to `index`.
        digest: u64,
    },
    /// A batch of the raft messages that the members sent to each other.
    ///
    /// Events of this kind are written at the end of the run. The batch is empty if no messages were sent. A heartbeat
    /// response is included only if it failed to arrive.
    ///
    /// If a history has no event of this kind at all, the program that wrote the history did not record raft messages.
    Messages {
        /// The raft messages. Messages that differ only in their send and arrival times form one group. The groups are
        /// sorted by the send time of their first message.
        messages: Box<[RaftMessageGroup]>,
    },
    /// A batch of annotations, such as injected delays. Events of this kind are written at the end of the run.
    Annotations {
        /// The annotations, in time order.
        annotations: Box<[Annotation]>,
    },
    /// A batch of consecutive lines of a member's audit log, which was read at the end of the run. The batches of one
    /// member together are the whole file.
    AuditLog {
        /// Member that wrote the audit log.
        member: u64,
        /// The lines of the audit log, without their line breaks. Each is a JSON record, unless a power cut has damaged
        /// it.
        lines: Box<[String]>,
    },
    /// A member failed to sync the audit log records of some raft log entries, but still synced its store to disk. A
    /// crash can therefore lose those audit records while the effects of the entries survive.
    AuditLagged {
        /// Member whose audit log could not be synced.
        member: u64,
        /// Index of the first raft log entry whose audit log record may not be durable.
        first_index: u64,
        /// Index of the last raft log entry whose audit log record may not be durable.
        index: u64,
    },
    /// A member began to handle a call, or a request on the call's stream. This event is recorded only in runs with
    /// audit logs.
    Received {
        /// Member that received the call.
        member: u64,
        /// Number that identifies the call. It is the number in the call's `Invoke` event.
        call: u64,
    },
    /// The responses that a watch call in the simulator has received.
    WatchStream {
        /// The number in the call's `Invoke` event.
        call: u64,
        /// The responses, in their order on the stream.
        responses: Box<[WatchResponse]>,
    },
    /// The first member of etcd learned that a log entry is committed.
    Committed {
        /// The entry.
        entry: Box<CommittedEntry>,
    },
    /// The applied index of a member of etcd changed. It can fall at a restart.
    Reached {
        /// Number of the member.
        member: u64,
        /// Its new applied index.
        index: u64,
        /// Whether the member skipped entries by installing a snapshot from the leader.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        snapshot: bool,
    },
    /// A batch of the calls and observations of a plan with the mirror or greedy clients. Events of this kind are written
    /// at the end of the run.
    Workload {
        /// The records, which have their own times.
        records: Box<[workload::WorkloadRecord]>,
    },

    /// The run ended. This is the last event. Release 0.1 of the simulator did not record it, nor did `gatehouse-live` up
    /// to release 0.8.
    Over {
        /// A failure that the simulator detected during the run, and that the other events do not show. An example is a
        /// cluster that made no progress. `None` if the simulator detected no such failure.
        #[serde(default, skip_serializing_if = "Option::is_none", with = "failure")]
        failure: Option<Box<Verdict>>,
    },
    /// The description of the cluster in a response of a simulated etcd.
    Reported {
        /// The number in the call's `Invoke` event.
        call: u64,
        /// The fields of the response that its [`Reply`] lacks.
        cluster: Box<ClusterReport>,
    },
    /// A call has reached a stage. Only runs with holds or a chosen order have this event, for the steps that those name.
    Stage {
        /// The number in the call's `Invoke` event.
        call: u64,
        /// Label of the call's step.
        step: Text,
        /// The stage.
        stage: CallStage,
        /// The member that has committed or applied the entry, or else the member of the call.
        member: u64,
        /// Before a chunk, the highest log index that the member has made visible.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        index: Option<std::num::NonZeroU64>,
    },
}

/// Record of one member applying one log entry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EntryAppliedEvent {
    /// Member that applied the entry.
    pub member: u64,
    /// Log index of the entry.
    pub index: u64,
    /// Raft term in which the entry was proposed.
    pub term: u64,
    /// Id that the proposing member gave to the request in this log entry. It is 0 for entries that raft itself
    /// creates.
    pub request_id: u64,
    /// Name of the operation in the log entry, such as `put` or `authenticate`. It is empty for entries that raft
    /// itself creates.
    pub kind: Text,
    /// The user name that is stored in the request header of the log entry. It is empty if the header has no user name.
    pub user: Text,
    /// The auth revision that is stored in the request header of the log entry.
    pub header_auth_revision: u64,
    /// Result of applying the log entry. It is `ok` for success, `again` for a login that the member must retry, and
    /// otherwise the text of the error.
    pub decision: Text,
    /// Auth revision after the log entry was applied.
    pub auth_revision: u64,
    /// Whether auth is enabled after the log entry was applied.
    pub auth_enabled: bool,
    /// For an `auto-compact` log entry, the key-value revision up to which the entry compacts the store.
    #[serde(default, skip_serializing_if = "is_zero_revision")]
    pub compacted: i64,
    /// Key-value revision after the log entry was applied.
    pub kv_revision: i64,
    /// Running hash over all log entries that the member has applied, up to and including this entry.
    pub digest: u64,
    /// For a `token-refresh` log entry, the tokens that the entry refreshes. For a `token-expire` log entry, the tokens
    /// that the entry expires. Empty for all other entries.
    #[serde(default, skip_serializing_if = "<[_]>::is_empty")]
    pub tokens: Box<[RefreshedOrExpiredToken]>,
    /// For a `lease-expire` log entry, the lease that has expired. `None` for all other entries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<Box<LeaseExpiryDetails>>,
    /// Whether the cluster version is at least 0.10 after the entry. A lease call then needs an existing user, and a
    /// deleted v2 role leaves its users.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub since_0_10: bool,
    /// The v2 role that the entry has deleted, if any.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub deleted_role: Text,
}

/// Record of one member installing a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotInstalledEvent {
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

/// Identifies one simple token that a `token-refresh` or `token-expire` log entry refreshes or expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RefreshedOrExpiredToken {
    /// Log index of the login that issued the token.
    pub login_index: u64,
    /// In a `token-expire` log entry, the number of times that the token had been refreshed, as far as the proposing
    /// member knew. In a `token-refresh` entry, this is always 0.
    #[serde(default, skip_serializing_if = "is_zero_count")]
    pub refresh_count: u64,
}

/// Identifies the lease that a `lease-expire` log entry expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaseExpiryDetails {
    /// Id of the lease.
    pub lease: i64,
    /// Log index of the lease's last renewal, as far as the proposing member knew when it proposed the expiry. If the
    /// lease was never renewed, this is the log index at which the lease was granted.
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
fn is_zero_revision(number: &i64) -> bool {
    *number == 0
}
