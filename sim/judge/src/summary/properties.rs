//! Names and one-line rules of the properties that verdicts refer to. `scenarios/README.md` describes them for users.

/// Texts that describe one correctness property in a verdict. They are the property's id, its name, a headline for a
/// violation, and the rule that the property states.
pub(super) struct PropertyDescription {
    /// Identifier of the property, such as `P7`. A verdict holds this identifier in
    /// [`Verdict::property`](crate::verdict::Verdict::property).
    pub(super) id: &'static str,
    /// Short name of the property for display, for example "valid tokens".
    pub(super) name: &'static str,
    /// Headline that the summary shows for a violation of this property. It is used only if the violation's own message
    /// does not provide a headline.
    pub(super) headline: &'static str,
    /// One-line statement of the behaviour that the property requires.
    pub(super) rule: &'static str,
}

/// Returns the description of the correctness property whose identifier is `id`, such as `P7`.
pub(super) fn property(id: &str) -> Option<&'static PropertyDescription> {
    PROPERTIES.iter().find(|property| property.id == id)
}

const PROPERTIES: &[PropertyDescription] = &[
    PropertyDescription {
        id: "LIN",
        name: "linearizability",
        headline: "the responses are not linearizable",
        rule: "each call takes effect at one moment between its request and its response",
    },
    PropertyDescription {
        id: "P1",
        name: "auth decisions follow log order",
        headline: "a log entry was wrongly accepted or rejected",
        rule: "every member accepts or rejects a call according to the state at the call's log index",
    },
    PropertyDescription {
        id: "P2",
        name: "revocation",
        headline: "revoked access was used",
        rule: "a call cannot use access that was removed before it began",
    },
    PropertyDescription {
        id: "P3",
        name: "granted access",
        headline: "granted access was refused",
        rule: "a call can use access that was granted before it began",
    },
    PropertyDescription {
        id: "P4",
        name: "serializable reads",
        headline: "a member served a read from an impossible or outdated state",
        rule: "a read's permission check and its data come from one state, never older than one served before",
    },
    PropertyDescription {
        id: "P5",
        name: "login",
        headline: "a login was wrongly accepted or rejected",
        rule: "a login succeeds only with a correct password and is refused only with a wrong one",
    },
    PropertyDescription {
        id: "P6",
        name: "token invalidation",
        headline: "an invalid token was accepted",
        rule: "a token stops working when its user is deleted, the user's password changes or auth is disabled",
    },
    PropertyDescription {
        id: "P7",
        name: "valid tokens",
        headline: "a valid token was rejected, or a token expired too early",
        rule: "every member accepts a valid token, and a token in use does not expire",
    },
    PropertyDescription {
        id: "P8",
        name: "caller identity",
        headline: "a log entry was attributed to the wrong user",
        rule: "a log entry is executed as the user whose token the call presented",
    },
    PropertyDescription {
        id: "P9",
        name: "member agreement",
        headline: "members disagree",
        rule: "members at the same log index have the same state",
    },
    PropertyDescription {
        id: "P10",
        name: "derived data",
        headline: "a member's in-memory data does not match the stored state from which it is derived",
        rule: "derived data, such as permissions, indexes and counts, always equals the result of rebuilding it",
    },
    PropertyDescription {
        id: "P11",
        name: "durability and delivery",
        headline: "a change or event was lost, repeated or reordered",
        rule: "acknowledged changes, votes and watch events are neither lost, repeated nor reordered",
    },
    PropertyDescription {
        id: "P12",
        name: "confidentiality",
        headline: "a response disclosed data",
        rule: "a response contains only data that its caller may read",
    },
    PropertyDescription {
        id: "P13",
        name: "watch permissions",
        headline: "a watch was wrongly allowed, denied or cancelled",
        rule: "a watch delivers events while its caller has permission, and stops only when that permission is lost",
    },
    PropertyDescription {
        id: "P14",
        name: "key ranges",
        headline: "the permission check on a key range gave the wrong result",
        rule: "a request is allowed if and only if the caller may access every key in its range",
    },
    PropertyDescription {
        id: "P15",
        name: "name reuse",
        headline: "a new user or role inherited access from a deleted one of the same name",
        rule: "a new user or role inherits nothing from an earlier one of the same name",
    },
    PropertyDescription {
        id: "P16",
        name: "administration",
        headline: "a rule about administrators or administrative calls was broken",
        rule: "administrative calls need root or their maintenance role, and root exists while auth is enabled",
    },
    PropertyDescription {
        id: "P17",
        name: "liveness and expiry",
        headline: "the cluster did not recover in time, or something expired too early or too late",
        rule: "the cluster recovers after faults, and tokens, leases and old revisions expire on time",
    },
    PropertyDescription {
        id: "P18",
        name: "unrelated auth changes",
        headline: "a request failed because of an unrelated auth change",
        rule: "no request is rejected because other users or roles have changed",
    },
    PropertyDescription {
        id: "P19",
        name: "locks and elections",
        headline: "a lock or election misbehaved",
        rule: "a lock has one authorised holder, and an election one authorised leader, at a time; a client that stops \
         waiting leaves no key behind",
    },
    PropertyDescription {
        id: "P20",
        name: "v2 API",
        headline: "a v2 response was wrong",
        rule: "each v2 response is correct at some moment between the request and the response",
    },
    PropertyDescription {
        id: "P21",
        name: "lease renewal",
        headline: "a renewed lease expired",
        rule: "a lease that is renewed on time does not expire in a cluster without faults",
    },
    PropertyDescription {
        id: "P22",
        name: "progress when slow",
        headline: "a healthy cluster made no progress",
        rule: "a healthy cluster forms, keeps its leader and answers every call, however slow it is",
    },
    PropertyDescription {
        id: "P23",
        name: "maintenance without elections",
        headline: "maintenance caused an election",
        rule: "no compaction, defragmentation or large deletion causes a leader election",
    },
    PropertyDescription {
        id: "P24",
        name: "audit log",
        headline: "an audit log is incomplete or wrong",
        rule: "each member's audit log has every auth change that the member applied, in log order, and marks gaps",
    },
    PropertyDescription {
        id: "P25",
        name: "forced recovery",
        headline: "a forced new cluster lost an entry or kept a token valid",
        rule: "a forced new cluster has every entry that its member had applied, and accepts no earlier token",
    },
    PropertyDescription {
        id: "P26",
        name: "backups",
        headline: "a backup did not restore the state that it was taken from",
        rule: "a backup restores all keys, leases, users and roles but no token, and a damaged backup is rejected",
    },
    PropertyDescription {
        id: "P27",
        name: "metrics and log",
        headline: "a member's metrics or its log are wrong",
        rule: "metrics agree with what the member did, and the log names each caller and contains no secret",
    },
    PropertyDescription {
        id: "P28",
        name: "invalid requests",
        headline: "an invalid request did not get its error, or a valid one did",
        rule: "a malformed request is rejected with the error that names its defect, and no other request is",
    },
    PropertyDescription {
        id: "P29",
        name: "expiry of providers' tokens",
        headline: "a stream or a lock call did not end with its token",
        rule: "watches, observers and waiting lock calls end when the identity provider's token expires, and not before",
    },
    PropertyDescription {
        id: "P30",
        name: "mirror lag",
        headline: "the mirror reported no lag although the destination was behind",
        rule: "at `0 revisions behind`, the destination has everything that the source had acknowledged",
    },
    PropertyDescription {
        id: "P31",
        name: "writes in the mirror's destination",
        headline: "the mirror undid what a client had done in the destination",
        rule: "neither an older state of the source nor the expiry of a lease there undoes a write in the destination",
    },
    PropertyDescription {
        id: "P32",
        name: "fairness between clients",
        headline: "a greedy client harmed another user or the cluster",
        rule: "beside greedy clients, other users' calls succeed in time, the leader stays, and queues, log and store stay within their limits",
    },
    PropertyDescription {
        id: "P33",
        name: "use of resources",
        headline: "a member leaked or wasted resources",
        rule: "members are idle after the clients have left, and a healthy cluster stays within its budget of messages and syncs",
    },
    PropertyDescription {
        id: "P34",
        name: "sequential behaviour",
        headline: "a step of a sequence had the wrong result",
        rule: "every call and every action of an operator has the result that the manual describes",
    },
    PropertyDescription {
        id: "P35",
        name: "progress of a heavy user",
        headline: "a user without a competitor was not served",
        rule: "a user without a competitor, whose load fits into the request timeout and the memory limit, is served completely",
    },
    PropertyDescription {
        id: "P36",
        name: "progress of the mirror",
        headline: "the mirror gave no signal to switch while clients kept working",
        rule: "while clients work and no fault is active, the mirror keeps reporting `0 revisions behind`",
    },
    PropertyDescription {
        id: "scenario",
        name: "the scenario's own expectation",
        headline: "a step of the scenario had an unexpected outcome",
        rule: "each step of a scenario has the outcome that its `expect` field states",
    },
    PropertyDescription {
        id: "panic",
        name: "no panics",
        headline: "the run panicked",
        rule: "no code panics",
    },
];
