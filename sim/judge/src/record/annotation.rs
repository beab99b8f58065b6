//! The simulator's annotations of a history. They explain a failure. Of the rules, only deadlines depend on them.

use serde::{Deserialize, Serialize};

/// Something that happened at a member and that no other event describes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Annotation {
    /// The kind of delay or change.
    pub kind: AnnotationKind,
    /// Virtual time at which it began, in microseconds.
    pub from_us: u64,
    /// Virtual time at which it ended, in microseconds.
    pub until_us: u64,
    /// The member, or the sender of a delayed message.
    pub member: u64,
    /// Receiver of a delayed message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<u64>,
    /// Name of the delay window, if the delay is in one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<String>,
    /// Applied index at which an inconsistency was found.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<u64>,
    /// A sentence for the reader of a report.
    pub description: String,
}

impl Annotation {
    /// Returns an annotation without a duration and without a receiver.
    pub fn new(kind: AnnotationKind, at_us: u64, member: u64, description: String) -> Annotation {
        Annotation {
            kind,
            from_us: at_us,
            until_us: at_us,
            member,
            to: None,
            window: None,
            index: None,
            description,
        }
    }
}

/// The subject of an [`Annotation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum AnnotationKind {
    /// A delay that the run's name selects, as in `1+7`.
    ScheduledDelay,
    /// A delay of one call in one of the plan's delay windows.
    RandomDelay,
    /// A delay that affects all calls of the member: in one of these windows, or by its simulated processor or disk.
    RandomMemberDelay,
    /// A change of the member's configuration files.
    FileChange,
    /// A difference between the member's memory and its store.
    Inconsistency,
    /// The end of a process of etcd. The description has its stack trace, or the end of its log.
    Crash,
    /// The first difference between the auth data of the member and that of the first voter.
    Disagreement,
    /// A hold of a call or a log entry in the member, until another event.
    Hold,
    /// A hold of a request or a response on its way between the client and the member.
    MessageHold,
}
