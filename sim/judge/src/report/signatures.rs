//! The details that can follow a signature, each with its meaning, and the look-up of signatures by name. A detail is
//! known only if it is declared here, so none can lack a meaning.

use super::causes::{ALL, STUCK, STUCK_HEADLINE, covers};
use super::crash::{CRASH, CRASH_HEADLINE};
use serde::Serialize;

/// A signature with its meaning and the details that can follow it.
#[derive(Clone, Debug, Serialize)]
pub struct SignatureMeaning {
    /// The signature without details, or `*` for the entry with the details that can end many signatures.
    pub signature: &'static str,
    /// One-line description of the finding.
    pub meaning: &'static str,
    /// The details, in the order in which they can follow the signature.
    pub details: Vec<SignatureDetail>,
}

/// A part that can follow a signature after a slash.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct SignatureDetail {
    /// The detail as it is spelt in a signature.
    pub name: &'static str,
    /// One-line description of the detail.
    pub meaning: &'static str,
}

/// One position after a signature, with the name and the meaning of each detail that can stand there.
struct Position {
    /// Whether a later detail can follow if this one is missing.
    is_optional: bool,
    details: &'static [(&'static str, &'static str)],
}

const fn required(details: &'static [(&'static str, &'static str)]) -> Position {
    Position {
        is_optional: false,
        details,
    }
}

const fn optional(details: &'static [(&'static str, &'static str)]) -> Position {
    Position {
        is_optional: true,
        details,
    }
}

#[rustfmt::skip]
const CALLS: Position = required(&[
    ("kv", "in a key-value call"),
    ("watch", "in a watch"),
    ("lease", "in a lease call"),
    ("lock", "in a lock or election call"),
    ("cluster-info", "in Status, MemberList or the list of alarms"),
    ("membership", "in a membership change"),
    ("maintenance", "in a maintenance call"),
    ("auth", "in a call of the auth API"),
]);

const OVERDUE: (&str, &str) = (
    "overdue",
    "the watch stayed open, but a response that was due never came",
);
const CHECKPOINT_LOST: (&str, &str) = (
    "checkpoint-lost",
    "the lease had more time than its last checkpoint leaves",
);

/// The positions after each signature, or after all signatures that begin with the given name.
#[rustfmt::skip]
const DETAILS: &[(&str, &[Position])] = &[
    ("token/invalid-accepted", &[
        CALLS,
        required(&[("simple", "it was a simple token"), ("jwt", "it was a JWT")]),
        optional(&[
            ("password-changed", "its user's password had changed"),
            ("user-deleted", "its user had been deleted"),
            ("auth-disabled", "auth had been disabled since the login"),
            ("expired", "it had expired"),
            ("forged", "no login had issued it"),
        ]),
    ]),
    ("token/valid-rejected", &[optional(&[
        ("jwt", "it was a JWT"),
        ("login-not-applied", "the login was the next entry that the member had to apply"),
        ("far-behind", "the member had applied neither the login nor the entry before it"),
        ("login-in-snapshot", "the member had received the login in a snapshot"),
        ("login-applied", "the member had applied the login"),
    ])]),
    ("call", &[CALLS]),
    ("kv/read-without-access", &[required(&[
        ("revoked", "the data is from after the access was revoked"),
        ("auth-enabled", "the data is from after auth was enabled"),
        ("before-grant", "the data is from before the access was granted"),
    ])]),
    ("order/none/wrong-response", &[
        CALLS,
        optional(&[("low-revision", "the response has a lower revision than the cluster had reached")]),
    ]),
    ("order/none/rejected-write-applied", &[required(&[
        ("unreadable-revision", "its transaction also reads a compacted or future revision"),
    ])]),
    ("watch/wrong-events", &[
        required(&[
            ("missing-put", "the event of a put was lost"),
            ("missing-deletion", "the event of a deletion was lost"),
            ("before-start", "an event was older than the start revision"),
            ("out-of-order", "an event came out of order"),
            ("unexpected", "an event was not the one that the committed log calls for"),
            ("previous-value", "an event had the wrong prev_kv"),
        ]),
        optional(&[("compacted", "the revision of the lost event was compacted")]),
        optional(&[OVERDUE]),
    ]),
    ("watch/wrong-progress", &[required(&[
        ("before-events", "it arrived before events that it should have followed"),
        ("out-of-order", "it went back to an earlier revision"),
        ("unexpected", "it named a future revision"),
        OVERDUE,
    ])]),
    ("watch/wrong-response", &[required(&[
        ("duplicate-id", "two open watches had the same ID"),
        ("refusal-id", "a watch was rejected under the ID of an open watch"),
        ("not-open", "events came for a watch that was not open"),
        ("not-cancelled", "the member did not confirm a cancel request"),
        ("compact-revision", "no compaction happened at the reported revision"),
        ("header", "the header had the wrong revision"),
        ("metadata", "an event had the wrong creation revision, version or lease"),
    ])]),
    ("watch/wrong-end", &[optional(&[OVERDUE])]),
    ("members/wrong-response", &[required(&[
        ("accepted", "a membership change or MoveLeader was wrongly accepted"),
        ("rejected", "a membership change or MoveLeader was wrongly rejected"),
        ("list", "the list of members was wrong"),
        ("alarms", "the alarms were wrong"),
        ("id", "Status had the wrong member ID"),
        ("leader", "Status named the wrong leader"),
        ("term", "Status had the wrong term"),
        ("index", "Status had a wrong log index"),
        ("learner", "Status was wrong about whether the member is a learner"),
        ("size", "Status had a wrong size of the store"),
        ("quota", "Status had the wrong quota"),
        ("hash", "HashKV returned the wrong hash"),
    ])]),
    ("lease/wrong-keys", &[optional(&[("missing-key", "an attached key was not listed")])]),
    ("lease/wrong-ttl", &[optional(&[CHECKPOINT_LOST])]),
    ("lease/overdue", &[optional(&[CHECKPOINT_LOST, ("checkpoint-missing", "a checkpoint was due, and was not made")])]),
    (CRASH, &[optional(&[
        ("hang", "it did not block for 10 CPU-seconds, or waited 10 s in a system call"),
        ("out-of-memory", "it needed more than 1 GiB"),
        (CRASH_PLACE, "the function in which it crashed, or words from its fatal log message"),
    ])]),
];

/// Placeholder for the detail of a crash that is taken from the member's output.
const CRASH_PLACE: &str = "PLACE";

/// The last position of any signature.
#[rustfmt::skip]
const CONTEXTS: Position = optional(&[
    ("after-snapshot", "the member had installed a snapshot since its start, or during the watch"),
    ("after-fault", "the lease call, or the lease's lifetime, overlapped a fault or the recovery from one"),
    ("during-alarm", "an alarm was active when the call had to be denied"),
]);

/// Returns whether `name` is spelt like a signature of [`black_box`](crate::black_box), or like a prefix that [`covers`] one.
pub fn is_known_signature(name: &str) -> bool {
    let mut signatures = ALL.iter().map(|cause| cause.signature);
    signatures.any(|signature| covers(name, signature) || details_in(name, signature).is_some())
}

/// Returns all signatures in alphabetical order, or those that `name` [`covers`]. If `name` ends in details, returns its
/// signature with only these details. The result is empty if no finding can have that name.
pub fn explain_signatures(name: Option<&str>) -> Vec<SignatureMeaning> {
    let mut all = Vec::from_iter(ALL.iter().map(|cause| (cause.signature, cause.headline)));
    all.extend([(CRASH, CRASH_HEADLINE), (STUCK, STUCK_HEADLINE)]);
    all.sort_unstable();
    let explain = |(signature, meaning)| {
        let details = match name {
            Some(name) if !covers(name, signature) => details_in(name, signature)?,
            _ => Vec::from_iter(positions(signature).iter().flat_map(Position::details)),
        };
        Some(SignatureMeaning {
            signature,
            meaning,
            details,
        })
    };
    let mut entries = Vec::from_iter(all.into_iter().filter_map(explain));
    if name.is_none() {
        entries.push(SignatureMeaning {
            signature: "*",
            meaning: "many signatures can also end in one of these details",
            details: CONTEXTS.details().collect(),
        });
    }
    entries
}

impl Position {
    fn details(&self) -> impl Iterator<Item = SignatureDetail> {
        self.details
            .iter()
            .map(|&(name, meaning)| SignatureDetail { name, meaning })
    }
}

fn positions(signature: &str) -> &'static [Position] {
    let listed = DETAILS.iter().find(|(it, _)| covers(it, signature));
    listed.map_or(&[], |(_, positions)| positions)
}

/// Returns the details of `name`, if it consists of `signature` and details that can follow it.
fn details_in(name: &str, signature: &str) -> Option<Vec<SignatureDetail>> {
    let mut parts = name
        .strip_prefix(signature)?
        .strip_prefix('/')?
        .split('/')
        .peekable();
    let mut found = Vec::new();
    for position in positions(signature).iter().chain([&CONTEXTS]) {
        let Some(&part) = parts.peek() else { break };
        match position
            .details()
            .find(|it| it.name == part || it.name == CRASH_PLACE)
        {
            Some(detail) => {
                found.push(detail);
                parts.next();
            }
            None if position.is_optional => {}
            None => break,
        }
    }
    parts.next().is_none().then_some(found)
}
