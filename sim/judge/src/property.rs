//! The properties that verdicts refer to, with their names and one-line rules. `docs/properties.md` lists these
//! rules, and each variant of [`Property`] has the full wording.

use std::fmt;

/// Texts that describe a property in a verdict.
pub(crate) struct PropertyDescription {
    pub(crate) name: &'static str,
    /// Headline for a violation whose own message provides none.
    pub(crate) headline: &'static str,
    /// One-line statement of the behaviour that the property requires.
    pub(crate) rule: &'static str,
}

macro_rules! properties {
    ($($(#[$wording:meta])* $variant:ident = $id:literal, $name:literal $(, $headline:literal, $rule:literal)?;)*) => {
        /// A property that a run can violate, or the stage of a check that could not decide.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Property {
            $(#[doc = $name] #[doc = ""] $(#[$wording])* $variant,)*
        }

        impl Property {
            /// Returns the stable identifier, such as `P7`, which a verdict has in its field `property`.
            pub const fn id(self) -> &'static str {
                match self {
                    $(Property::$variant => $id,)*
                }
            }

            /// Returns the property with this identifier.
            pub(crate) fn from_id(id: &str) -> Option<Property> {
                match id {
                    $($id => Some(Property::$variant),)*
                    _ => None,
                }
            }

            /// Returns `None` for the stage of a check.
            pub(crate) fn description(self) -> Option<PropertyDescription> {
                match self {
                    $($(Property::$variant => Some(PropertyDescription { name: $name, headline: $headline, rule: $rule }),)?)*
                    _ => None,
                }
            }
        }
    };
}

impl fmt::Display for Property {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.id())
    }
}

properties! {
    Lin = "LIN", "linearizability",
        "the responses are not linearizable",
        "each call takes effect at one moment between its request and its response";
    /// Every member accepts or rejects a call according to the state at the call's log position. Responses have etcd's
    /// response header.
    P1 = "P1", "auth decisions follow log order",
        "a log entry was wrongly accepted or rejected",
        "every member accepts or rejects a call according to the state at the call's log index";
    /// A call cannot use access that was removed before it began. A write raises NOSPACE only if it is permitted at the
    /// alarm's log position.
    P2 = "P2", "revocation",
        "revoked access was used",
        "a call cannot use access that was removed before it began";
    /// A call is not denied access that was granted before it began.
    P3 = "P3", "granted access",
        "granted access was refused",
        "a call can use access that was granted before it began";
    /// A serializable read takes its permissions and its data from one state, which the member had during the call.
    /// Once a member has served from a state, it never serves from an older one. A new member does not serve until it
    /// has caught up with the cluster. What a member reports about itself, the other members and the alarms also agrees
    /// with its state.
    P4 = "P4", "serializable reads",
        "a member served a read from an impossible or outdated state",
        "a read's permission check and its data come from one state, never older than one served before";
    /// A login succeeds only if its password was correct at some moment of the call. It gets `authentication failed`
    /// only if its password was wrong at some moment of the call.
    P5 = "P5", "login",
        "a login was wrongly accepted or rejected",
        "a login succeeds only with a correct password and is refused only with a wrong one";
    /// A token works only as long as its user exists, the password is unchanged, and authentication stays on. An
    /// identity provider's token also needs its user to exist, but survives the other two changes. A JWT works only at
    /// a member that has the key to verify it.
    P6 = "P6", "token invalidation",
        "an invalid token was accepted",
        "a token stops working when its user is deleted, the user's password changes or auth is disabled";
    /// No member rejects a valid token, and a simple token in use does not expire. Members reload their JWT keys when
    /// the key files change, and keep their previous keys if a file is invalid.
    P7 = "P7", "valid tokens",
        "a valid token was rejected, or a token expired too early",
        "every member accepts a valid token, and a token in use does not expire";
    /// A call's log entry is always applied as the user whose token the call presented.
    P8 = "P8", "caller identity",
        "a log entry was attributed to the wrong user",
        "a log entry is executed as the user whose token the call presented";
    /// Members at the same log index have the same state, and their hashes match the simulator's independent
    /// computation.
    P9 = "P9", "member agreement",
        "members disagree",
        "members at the same log index have the same state";
    /// Derived data, such as cached permissions and the key index, equals the result of deriving it from scratch.
    P10 = "P10", "derived data",
        "a member's in-memory data does not match the stored state from which it is derived",
        "derived data, such as permissions, indexes and counts, always equals the result of rebuilding it";
    /// Every acknowledged change is applied exactly once. A watch gets every event once and in order, and correct
    /// progress notifications. Votes and all other data that a member treats as durable are synced.
    P11 = "P11", "durability and delivery",
        "a change or event was lost, repeated or reordered",
        "acknowledged changes, votes and watch events are neither lost, repeated nor reordered";
    /// A response contains only what its caller may read.
    P12 = "P12", "confidentiality",
        "a response disclosed data",
        "a response contains only data that its caller may read";
    /// A watch needs permission. It ends when the user loses that permission, or when the member stops trusting the key
    /// that signed the user's JWT. The watch delivers nothing written after either event. It is not cancelled without a
    /// reason, nor for an invalid token, which fails its stream.
    P13 = "P13", "watch permissions",
        "a watch was wrongly allowed, denied or cancelled",
        "a watch delivers events while its caller has permission, and stops only when that permission is lost";
    /// A request is allowed if and only if every key in its range is allowed, including at the boundaries of granted
    /// ranges.
    P14 = "P14", "key ranges",
        "the permission check on a key range gave the wrong result",
        "a request is allowed if and only if the caller may access every key in its range";
    /// A user or role that reuses the name of a deleted one inherits nothing.
    P15 = "P15", "name reuse",
        "a new user or role inherited access from a deleted one of the same name",
        "a new user or role inherits nothing from an earlier one of the same name";
    /// Administrative calls need the role `root` or the right maintenance role. A user with the role `root` exists
    /// while authentication is on.
    P16 = "P16", "administration",
        "a rule about administrators or administrative calls was broken",
        "administrative calls need root or their maintenance role, and root exists while auth is enabled";
    /// After the faults, the cluster serves again, and removed members stop. The expiry of tokens and leases, and
    /// automatic compaction, happen on time, and never early. Even during faults, no member accepts a simple token that
    /// was idle for two lifetimes. Responses have the right TTL and remaining time. The server does not retry, wait or
    /// refresh tokens without bound.
    P17 = "P17", "liveness and expiry",
        "the cluster did not recover in time, or something expired too early or too late",
        "the cluster recovers after faults, and tokens, leases and old revisions expire on time";
    /// No request is rejected because the auth data of other users has changed. The exception is a JWT whose auth
    /// revision is older than the last auth change: calls that touch keys are then rejected.
    P18 = "P18", "unrelated auth changes",
        "a request failed because of an unrelated auth change",
        "no request is rejected because other users or roles have changed";
    /// A lock or election has one holder at a time, and the holder has permission to use it. Observers see every leader
    /// in order. While the cluster has no faults, restarts or leader changes, a waiter gets its response when its turn
    /// comes, and a waiter that gives up leaves no key.
    P19 = "P19", "locks and elections",
        "a lock or election misbehaved",
        "a lock has one authorised holder, and an election one authorised leader, at a time; a client that stops \
         waiting leaves no key behind";
    /// Every response of the v2 API matches the cluster's state at some moment during the call.
    P20 = "P20", "v2 API",
        "a v2 response was wrong",
        "each v2 response is correct at some moment between the request and the response";
    /// Without faults, a renewal keeps a lease alive if it is sent at least 3 s before the lease would expire.
    P21 = "P21", "lease renewal",
        "a renewed lease expired",
        "a lease that is renewed on time does not expire in a cluster without faults";
    /// A healthy cluster (defined below) elects a leader, keeps it and answers every call, however slow the cluster is.
    /// In any cluster, a call that no fault can affect is answered in time, and fails only for a cause.
    ///
    /// A cluster is *healthy* if all of these hold:
    ///
    /// - Its plan has no faults, delays, message loss, clock drift, older versions, `[tuning]`, `[mirror]` or
    ///   `[greedy]`.
    /// - Its election timeout suits the speed of its network, disks and CPUs.
    /// - Its network carries at least 12,800 bits per heartbeat interval between any two members. At the default
    ///   `heartbeat_ms`, this means that `bandwidth_kbit` is unset or at least 128.
    /// - Its load lets every call finish within the request timeout.
    /// - Its only calls are `get`, `put`, `delete`, transactions of these three, `lease-grant`, `lease-revoke`,
    ///   `compact`, `defragment`, `login`, `user-add`, `grant-role` and `auth-enable`.
    /// - Every step, including those in `setup`, sets `timeout_ms` to at least the request timeout (5 s plus two
    ///   election timeouts).
    P22 = "P22", "progress when slow",
        "a healthy cluster made no progress",
        "a healthy cluster forms and keeps its leader, and a call that no fault affects is answered in time";
    /// In a healthy cluster, no compaction, defragmentation or large deletion causes an election.
    P23 = "P23", "maintenance without elections",
        "maintenance caused an election",
        "no compaction, defragmentation or large deletion causes a leader election";
    /// The audit log has every applied auth change in order, even after power cuts. It also has every call that the
    /// audit level covers. Only the records of the last calls before a crash, and those that a failing disk could not
    /// store, may be missing. To test this, set `audit` in `[cluster]`.
    P24 = "P24", "audit log",
        "an audit log is incomplete or wrong",
        "each member's audit log has every auth change that the member applied, in log order, and marks gaps";
    /// A cluster made with `--force-new-cluster` has everything that the surviving member had applied, and accepts no
    /// token that the former cluster issued.
    P25 = "P25", "forced recovery",
        "a forced new cluster lost an entry or kept a token valid",
        "a forced new cluster has every entry that its member had applied, and accepts no earlier token";
    /// A backup restores keys with their history, leases, users and roles, but no token. A damaged backup is rejected.
    /// To test this, add `backups` to `checks`.
    P26 = "P26", "backups",
        "a backup did not restore the state that it was taken from",
        "a backup restores all keys, leases, users and roles, also those of the v2 API, but no token, and a damaged backup is rejected";
    /// The metrics agree with the member's state and calls. The debug log names the user of each write, and contains no
    /// secret. To test these, add `metrics` and `log` to `checks`.
    P27 = "P27", "metrics and log",
        "a member's metrics or its log are wrong",
        "metrics agree with what the member did, and the log names each caller and contains no secret";
    /// A request is rejected as malformed only if it has the defect that the error names. The check `invalid-requests`
    /// also tests that each malformed request gets etcd's error.
    P28 = "P28", "invalid requests",
        "an invalid request did not get its error, or a valid one did",
        "a malformed request is rejected with the error that names its defect, and no other request is";
    /// When an identity provider's token expires, the watches and waiting lock calls that use it end. They do not end
    /// early.
    P29 = "P29", "expiry of providers' tokens",
        "a stream or a lock call did not end with its token",
        "watches, observers and waiting lock calls end when the identity provider's token expires, and not before";
    /// When the mirror reports `0 revisions behind`, the destination is up to date. The exceptions are conflicts, and
    /// leases that ended in the source and are left to expire in the destination.
    P30 = "P30", "mirror lag",
        "the mirror reported no lag although the destination was behind",
        "at `0 revisions behind`, the destination has everything that the source had acknowledged";
    /// The mirror does not undo what a client has done in the destination.
    P31 = "P31", "writes in the mirror's destination",
        "the mirror undid what a client had done in the destination",
        "neither an older state of the source nor the expiry of a lease there undoes a write in the destination";
    /// While greedy clients run, another user's calls succeed within an election timeout, there is no election, and the
    /// per-client limits are enforced.
    P32 = "P32", "fairness between clients",
        "a greedy client harmed another user or the cluster",
        "beside greedy clients, other users' calls succeed in time, the leader stays, and queues, log and store stay within their limits";
    /// After the clients have left, every member becomes idle. In a healthy cluster, the numbers of raft messages and
    /// disk syncs stay within a budget, which grows with the number of calls. A member raises NOSPACE once for
    /// concurrent writes.
    P33 = "P33", "use of resources",
        "a member leaked or wasted resources",
        "members are idle after the clients have left, and a healthy cluster stays within its budget of messages and syncs";
    /// In a sequence, every call and every action of an operator has the result that the manual describes.
    P34 = "P34", "sequential behaviour",
        "a step of a sequence had the wrong result",
        "every call and every action of an operator has the result that the manual describes";
    /// When greedy clients run without an ordinary user (`alone` in `[greedy]`), all their calls succeed, provided that
    /// the members can handle the load within the request timeout and the memory limit.
    P35 = "P35", "progress of a heavy user",
        "a user without a competitor was not served",
        "a user without a competitor, whose load fits into the request timeout and the memory limit, is served completely";
    /// The mirror reports `0 revisions behind` at least every 10 s, except where a copy of the changing keys can take
    /// over 3 s, during its first comparison of the clusters, while it resumes after `auth_ms`, during faults, and for
    /// 25 s after a fault. Without faults, no key expires in the destination while the source still has it, and a
    /// mirror that can keep up skips no value.
    P36 = "P36", "progress of the mirror",
        "the mirror gave no signal to switch, or let a live key expire, while clients kept working",
        "while clients work and no fault is active, the mirror keeps reporting `0 revisions behind` and keeps all live keys";
    Scenario = "scenario", "the scenario's own expectation",
        "a step of the scenario had an unexpected outcome",
        "each step of a scenario has the outcome that its `expect` field states";
    Panic = "panic", "no panics",
        "the run panicked",
        "no code panics";
    History = "history", "undecided: the history is incomplete or inconsistent";
    Search = "search", "undecided: the search reached its work limit";
    Judge = "judge", "undecided: the checker failed";
    Setup = "setup", "undecided: a set-up call was rejected";
    Coverage = "coverage", "undecided: the run lacks the coverage that its plan expects";
    Settings = "settings", "undecided: etcd rejects the settings";
    Host = "host", "undecided: this machine cannot run etcd";
    /// With `max_staleness_ms`, no call is decided from a state that was more than that far out of date when the call
    /// began. Without the setting, the bound is one second, and covers keys and backups from a state with a user.
    P37 = "P37", "bounded staleness",
        "a member decided a call from a state that was too far out of date",
        "the state that decides a call meets the bound on staleness when the call begins";
    /// A call that is sent to a member after its removal has no effect.
    P38 = "P38", "removed members",
        "a removed member wrote to the log",
        "a call that is sent to a member after its removal has no effect";
}
