//! The history of one run: every call with its virtual times, every applied entry on every member, every fault. It is
//! all that the judge reads, and what `check` takes from a file: JSON lines, a header first.
//!
//! Passwords are ids and tokens are the ids of the logins that gave them, so a history holds no secret.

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

/// Version of the file format; a reader refuses a newer one.
pub const FORMAT_VERSION: u32 = 1;

/// A run, in the order in which things happened.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct History {
    /// What was run.
    pub header: Header,
    /// What happened, with times that never decrease.
    pub events: Vec<Event>,
}

/// What was run.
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
    /// Number that decided everything the plan left open.
    pub seed: u64,
    /// The planted bug's slug, if one was on.
    pub bug: Option<String>,
    /// Commit of the program that ran: a short hash, with `-dirty` behind it if its sources had been changed since. `None` if
    /// nobody knew, as in older files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// Members, numbered 1 to this.
    pub members: u64,
    /// How long simple tokens live, and how many there may be.
    #[serde(default)]
    pub tokens: TokenRules,
    /// Set if logins give signed tokens instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signed: Option<SignedRules>,
    /// Set if the cluster compacts by itself.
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

/// What of the past of keys can still be read, whoever leads: all members were told the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Retention {
    /// What was the state within so many milliseconds of a member's own clock.
    TimeMs(u64),
    /// So many revisions.
    Revisions(u64),
}

/// How members sign tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedRules {
    /// How long a token lives from its login on, seconds of the signing member's time of day.
    pub ttl_s: u64,
    /// Members that verify tokens and cannot sign any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub verify_only: Vec<u64>,
}

/// How long simple tokens live, and how many there may be: the same on every member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct TokenRules {
    /// Lifetime after the last use, milliseconds of a member's own clock.
    pub ttl_ms: u64,
    /// Most live tokens of one user; a further login makes room by ending the one that was least recently refreshed.
    pub per_user_max: u64,
    /// Most live tokens of all users; a further login is refused.
    pub total_max: u64,
    /// How much faster or slower than true time a member's clock runs at most, millionths.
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

/// One thing that happened.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Virtual time since the start of the run, microseconds.
    pub at_us: u64,
    /// What it was.
    #[serde(flatten)]
    pub what: What,
}

impl History {
    /// The event that ends this history, with what the run itself objects to.
    pub fn ending(&self, objection: Option<&Verdict>) -> Event {
        let failure = objection.map(|verdict| Box::new(Failure::from(verdict)));
        Event {
            at_us: self.events.last().map_or(0, |event| event.at_us),
            what: What::Over { failure },
        }
    }

    /// Whether the run came to its end; `None` if the history does not say.
    pub fn end(&self) -> Option<Result<(), &Failure>> {
        match &self.events.last()?.what {
            What::Over { failure } => Some(failure.as_deref().map_or(Ok(()), Err)),
            _ => None,
        }
    }
}

// Histories hold millions of events, so what is large or rare stands behind a pointer.
const _: () = assert!(size_of::<Event>() <= 56);
const _: () = assert!(size_of::<Applied>() <= 120);

/// Kinds of events.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
#[non_exhaustive]
pub enum What {
    /// A client sends a call.
    Invoke {
        /// Number of the call, unique in the run, from 1.
        call: u64,
        /// Name of the client; its copies have names of their own.
        client: Text,
        /// The member it is sent to, from 1.
        member: u64,
        /// The call whose token goes with it, or none: a login, or what [`Signed::call`] says.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        token: Option<u64>,
        /// What it asks, with passwords and tokens as ids.
        op: Box<Op>,
    },
    /// The call ends for its client.
    Return {
        /// The call.
        call: u64,
        /// What the client was told, or that it was told nothing.
        outcome: Outcome,
    },
    /// A member proposed the call. A login that starts over is proposed again, with another request id.
    Proposed {
        /// The member that took the call.
        member: u64,
        /// The call.
        call: u64,
        /// The id in the log entry.
        request_id: u64,
    },
    /// A member answered the call from its published view.
    Served {
        /// The member.
        member: u64,
        /// The call.
        call: u64,
        /// Applied index of the view.
        index: u64,
    },
    /// A member applied an entry.
    Applied(Box<Applied>),
    /// A member has loaded its store.
    Started {
        /// The member.
        member: u64,
        /// Applied index on disk.
        index: u64,
    },
    /// A member's log lost its beginning.
    Truncated {
        /// The member.
        member: u64,
        /// Index of its log's first entry now; all before it have been applied there.
        first_index: u64,
    },
    /// A member, as leader, has handed a snapshot to another one.
    SnapshotSent {
        /// Leader that sent it.
        member: u64,
        /// Member that is to install it.
        to: u64,
        /// Applied index of the snapshot's state.
        index: u64,
    },
    /// A member has put the state of a snapshot in the place of its own, without applying what lies between.
    Installed(Box<Installed>),
    /// A member compared everything that it derives from the stored state with what a start would derive from it: after
    /// each start and install, and when a probe asks.
    Compared {
        /// The member.
        member: u64,
        /// Its applied index.
        index: u64,
        /// Whether they are the same.
        equal: bool,
    },
    /// A member became leader, or stopped being it.
    Role {
        /// The member.
        member: u64,
        /// Raft term in which it leads, or led.
        term: u64,
        /// Whether it leads.
        leader: bool,
    },
    /// The schedule did something to the cluster, or something rare came of it.
    Fault {
        /// In plain words, e.g. `kill n2`.
        what: String,
    },
    /// A client's connections are secured with a certificate that names a user: its calls without a token are that user's.
    Certified {
        /// Name of the client.
        client: Text,
        /// The certificate's common name.
        user: Text,
    },
    /// A client holds a signed token from now on.
    Signed(Box<Signed>),
    /// A member's time of day was set, or began to run at another speed. Told only where signed tokens depend on it; a member
    /// of which nothing is told has a right clock.
    Clock {
        /// The member.
        member: u64,
        /// How far it is ahead of the true time now, microseconds.
        ahead_us: i64,
        /// How much faster than true time it runs from now on, millionths.
        drift_ppm: i64,
    },
    /// Faults are over and healed; from here on the cluster owes progress.
    Healed,
    /// A member's state, read at the end or at a checkpoint.
    Probe {
        /// The member.
        member: u64,
        /// Applied index that the hashes describe.
        index: u64,
        /// Hash over keys and values.
        kv_hash: u32,
        /// Hash over users, roles, tokens, flag and revisions.
        auth_hash: u64,
        /// Running hash over every applied entry.
        digest: u64,
    },
    /// Messages between members. They are told when all is over, many at a time, and an empty list where nobody had anything to
    /// say. Responses to heartbeats are told only if they did not arrive. A history without this event is of a program that did not tell
    /// of messages.
    Messages {
        /// The messages, in the order in which the first of each kind was sent.
        messages: Box<[Messages]>,
    },
    /// The run came to its end: the last event. It is missing where a history was cut off, and in those of programs that did not
    /// tell of it.
    Over {
        /// What only the run itself could notice.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        failure: Option<Box<Failure>>,
    },
}

/// Why a run failed, where no other event shows it: the cluster made no progress, say.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Failure {
    /// In one word.
    pub verdict: VerdictKind,
    /// The property that was broken, or the layer that could not decide.
    pub property: String,
    /// In one sentence.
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

/// One entry as one member applied it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Applied {
    /// The member.
    pub member: u64,
    /// Log index.
    pub index: u64,
    /// Raft term in which it was proposed.
    pub term: u64,
    /// The entry's request id; 0 for raft's own entries.
    pub request_id: u64,
    /// Kind of the operation (`put`, `authenticate`, …), empty for raft's own entries.
    pub kind: Text,
    /// User in the entry's header, empty for none.
    pub user: Text,
    /// Auth revision in the entry's header.
    pub header_auth_revision: u64,
    /// `ok`, `again` (a login that must start over), or the refusal's text.
    pub decision: Text,
    /// Auth revision after the entry.
    pub auth_revision: u64,
    /// Whether auth is on after the entry.
    pub auth_enabled: bool,
    /// For `auto-compact`: the key-value revision that is to be the oldest one from then on. No history is so long that it needs
    /// more bits, and a wider field would make every record larger.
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

/// What a signed token says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Signed {
    /// The call by which histories know the token: the login that gave it, or the AuthStatus that told somebody outside of
    /// the cluster which auth revision to put in.
    pub call: u64,
    /// Whom it names.
    pub user: Text,
    /// The auth revision that it claims.
    pub revision: u64,
    /// When its time is over by a right clock, microseconds since the start of the run; below 0 if that was before.
    pub expires_us: i64,
    /// Whether the key that signed it is none that members trust.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forged: bool,
}

/// The state of a snapshot as one member installed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Installed {
    /// The member.
    pub member: u64,
    /// Applied index of the state.
    pub index: u64,
    /// Term of the entry at that index.
    pub term: u64,
    /// Auth revision.
    pub auth_revision: u64,
    /// Whether auth is on.
    pub auth_enabled: bool,
    /// Key-value revision.
    pub kv_revision: i64,
    /// Running hash over every entry up to the index.
    pub digest: u64,
}

/// A token as an entry of the cluster's own names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TokenNote {
    /// Log index of the login's entry.
    pub login_index: u64,
    /// For an expiry: the reports of use that its proposer had seen. For a refresh: 0.
    #[serde(default, skip_serializing_if = "is_zero_count")]
    pub refresh_count: u64,
}

/// A lease as the entry that expires it names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LeaseNote {
    /// Its id.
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

/// How a call ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub enum Outcome {
    /// It was done.
    Ok(Box<Reply>),
    /// It was refused and definitely had no effect.
    Refused {
        /// gRPC code by name, e.g. `PermissionDenied`.
        code: Text,
        /// The member's text, which says what was refused.
        message: Text,
    },
    /// The answer was lost or says nothing: the call may have taken effect, may yet, or may never.
    Unknown {
        /// gRPC code by name.
        code: Text,
        /// What the connection or the member said.
        message: Text,
    },
}

/// The content of an answer; what does not apply stays empty.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Reply {
    /// Key-value revision of the header.
    #[serde(skip_serializing_if = "is_zero")]
    pub revision: i64,
    /// Pairs of a range, or the previous pairs of a write.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kvs: Vec<Pair>,
    /// Keys counted by a range, or deleted.
    #[serde(skip_serializing_if = "is_zero")]
    pub count: i64,
    /// Branch of a transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub succeeded: Option<bool>,
    /// Answers of a transaction's operations.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub responses: Vec<Reply>,
    /// Names of a listing (users, roles, roles of a user, keys of a lease, ids of leases).
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<Text>,
    /// Permissions of a role.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub permissions: Vec<Grant>,
    /// For AuthStatus.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<AuthStatus>,
    /// For how many seconds a lease was granted. Without such a lease: 0 to a keep-alive, -1 to the question for its time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl: Option<i64>,
    /// What a watch was told; `revision` is that of its creation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watched: Option<Box<Watched>>,
}

/// What a watch was told while its client listened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Watched {
    /// Changes, in the order in which they came.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    /// The message with which the member ended it, if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended: Option<Text>,
    /// Whether its client left it, after it had listened for as long as it wanted to. A watch that was neither ended nor left
    /// broke off with its stream, and nobody knows what it would have told.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub left: bool,
}

/// A change of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Change {
    /// Key-value revision of the change.
    pub revision: i64,
    /// Key that was written or deleted.
    pub key: Text,
    /// Its new value, none if it was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Text>,
}

fn is_zero(number: &i64) -> bool {
    *number == 0
}

/// A key and its value.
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
    /// Puts since creation.
    pub version: i64,
}

/// A permission.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grant {
    /// `read`, `write` or `readwrite`.
    pub kind: GrantKind,
    /// First key.
    pub key: Text,
    /// Empty: the key alone. `\u0000`: everything from the key on.
    #[serde(default, skip_serializing_if = "Text::is_empty")]
    pub range_end: Text,
}

/// What a permission allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GrantKind {
    /// Reading.
    Read,
    /// Writing.
    Write,
    /// Both.
    Readwrite,
}

/// Answer to AuthStatus.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AuthStatus {
    /// Whether auth is on.
    pub enabled: bool,
    /// Etcd's auth revision.
    pub revision: u64,
}
