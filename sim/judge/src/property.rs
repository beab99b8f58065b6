//! The properties that verdicts refer to, with their names and one-line rules. `scenarios/README.md` describes them
//! for users.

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
    ($($variant:ident = $id:literal, $name:literal $(, $headline:literal, $rule:literal)?;)*) => {
        /// A property that a run can violate, or the stage of a check that could not decide.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Property {
            $(#[doc = $name] $variant,)*
        }

        impl Property {
            /// Returns the stable identifier, such as `P7`, which a verdict has in its field `property`.
            pub const fn id(self) -> &'static str {
                match self {
                    $(Property::$variant => $id,)*
                }
            }

            /// Returns the property with this identifier.
            pub fn from_id(id: &str) -> Option<Property> {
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
    P1 = "P1", "auth decisions follow log order",
        "a log entry was wrongly accepted or rejected",
        "every member accepts or rejects a call according to the state at the call's log index";
    P2 = "P2", "revocation",
        "revoked access was used",
        "a call cannot use access that was removed before it began";
    P3 = "P3", "granted access",
        "granted access was refused",
        "a call can use access that was granted before it began";
    P4 = "P4", "serializable reads",
        "a member served a read from an impossible or outdated state",
        "a read's permission check and its data come from one state, never older than one served before";
    P5 = "P5", "login",
        "a login was wrongly accepted or rejected",
        "a login succeeds only with a correct password and is refused only with a wrong one";
    P6 = "P6", "token invalidation",
        "an invalid token was accepted",
        "a token stops working when its user is deleted, the user's password changes or auth is disabled";
    P7 = "P7", "valid tokens",
        "a valid token was rejected, or a token expired too early",
        "every member accepts a valid token, and a token in use does not expire";
    P8 = "P8", "caller identity",
        "a log entry was attributed to the wrong user",
        "a log entry is executed as the user whose token the call presented";
    P9 = "P9", "member agreement",
        "members disagree",
        "members at the same log index have the same state";
    P10 = "P10", "derived data",
        "a member's in-memory data does not match the stored state from which it is derived",
        "derived data, such as permissions, indexes and counts, always equals the result of rebuilding it";
    P11 = "P11", "durability and delivery",
        "a change or event was lost, repeated or reordered",
        "acknowledged changes, votes and watch events are neither lost, repeated nor reordered";
    P12 = "P12", "confidentiality",
        "a response disclosed data",
        "a response contains only data that its caller may read";
    P13 = "P13", "watch permissions",
        "a watch was wrongly allowed, denied or cancelled",
        "a watch delivers events while its caller has permission, and stops only when that permission is lost";
    P14 = "P14", "key ranges",
        "the permission check on a key range gave the wrong result",
        "a request is allowed if and only if the caller may access every key in its range";
    P15 = "P15", "name reuse",
        "a new user or role inherited access from a deleted one of the same name",
        "a new user or role inherits nothing from an earlier one of the same name";
    P16 = "P16", "administration",
        "a rule about administrators or administrative calls was broken",
        "administrative calls need root or their maintenance role, and root exists while auth is enabled";
    P17 = "P17", "liveness and expiry",
        "the cluster did not recover in time, or something expired too early or too late",
        "the cluster recovers after faults, and tokens, leases and old revisions expire on time";
    P18 = "P18", "unrelated auth changes",
        "a request failed because of an unrelated auth change",
        "no request is rejected because other users or roles have changed";
    P19 = "P19", "locks and elections",
        "a lock or election misbehaved",
        "a lock has one authorised holder, and an election one authorised leader, at a time; a client that stops \
         waiting leaves no key behind";
    P20 = "P20", "v2 API",
        "a v2 response was wrong",
        "each v2 response is correct at some moment between the request and the response";
    P21 = "P21", "lease renewal",
        "a renewed lease expired",
        "a lease that is renewed on time does not expire in a cluster without faults";
    P22 = "P22", "progress when slow",
        "a healthy cluster made no progress",
        "a healthy cluster forms and keeps its leader, and a call that no fault affects is answered in time";
    P23 = "P23", "maintenance without elections",
        "maintenance caused an election",
        "no compaction, defragmentation or large deletion causes a leader election";
    P24 = "P24", "audit log",
        "an audit log is incomplete or wrong",
        "each member's audit log has every auth change that the member applied, in log order, and marks gaps";
    P25 = "P25", "forced recovery",
        "a forced new cluster lost an entry or kept a token valid",
        "a forced new cluster has every entry that its member had applied, and accepts no earlier token";
    P26 = "P26", "backups",
        "a backup did not restore the state that it was taken from",
        "a backup restores all keys, leases, users and roles but no token, and a damaged backup is rejected";
    P27 = "P27", "metrics and log",
        "a member's metrics or its log are wrong",
        "metrics agree with what the member did, and the log names each caller and contains no secret";
    P28 = "P28", "invalid requests",
        "an invalid request did not get its error, or a valid one did",
        "a malformed request is rejected with the error that names its defect, and no other request is";
    P29 = "P29", "expiry of providers' tokens",
        "a stream or a lock call did not end with its token",
        "watches, observers and waiting lock calls end when the identity provider's token expires, and not before";
    P30 = "P30", "mirror lag",
        "the mirror reported no lag although the destination was behind",
        "at `0 revisions behind`, the destination has everything that the source had acknowledged";
    P31 = "P31", "writes in the mirror's destination",
        "the mirror undid what a client had done in the destination",
        "neither an older state of the source nor the expiry of a lease there undoes a write in the destination";
    P32 = "P32", "fairness between clients",
        "a greedy client harmed another user or the cluster",
        "beside greedy clients, other users' calls succeed in time, the leader stays, and queues, log and store stay within their limits";
    P33 = "P33", "use of resources",
        "a member leaked or wasted resources",
        "members are idle after the clients have left, and a healthy cluster stays within its budget of messages and syncs";
    P34 = "P34", "sequential behaviour",
        "a step of a sequence had the wrong result",
        "every call and every action of an operator has the result that the manual describes";
    P35 = "P35", "progress of a heavy user",
        "a user without a competitor was not served",
        "a user without a competitor, whose load fits into the request timeout and the memory limit, is served completely";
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
    P37 = "P37", "bounded staleness",
        "a member decided a call from a state that was too far out of date",
        "with `--max-staleness`, the state that decides a call was at most that far out of date when the call began";
    P38 = "P38", "removed members",
        "a removed member wrote to the log",
        "a call that is sent to a member after its removal has no effect";
}
