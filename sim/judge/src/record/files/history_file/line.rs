//! Deserialises one event line of a history file.
//!
//! The fields of all event kinds are read directly into one struct. Finding the kind first and the fields afterwards
//! would buffer each line again and lose the column numbers.

use crate::record::failure::StoredFailure;
use crate::record::workload::WorkloadRecord;
use crate::record::{
    Annotation, CallStage, ClusterReport, CommittedEntry, EntryAppliedEvent, Event, FaultEvent,
    HistoryEventKind, IssuedJwt, LeaseExpiryDetails, Op, Outcome, RaftMessageGroup,
    RefreshedOrExpiredToken, SnapshotInstalledEvent, WatchResponse,
};
use crate::subjects::Subjects;
use crate::text::Text;
use crate::verdict::Verdict;
use serde::Deserialize;

/// The kind of event that one line of a history file describes. It is the value of the JSON field `event`.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum EventKind {
    Invoke,
    Return,
    Proposed,
    Served,
    Applied,
    Started,
    Truncated,
    SnapshotSent,
    Installed,
    Compared,
    Role,
    Fault,
    Certified,
    Signed,
    SignedWith,
    KeysLoaded,
    Clock,
    Healed,
    Probe,
    Messages,
    Annotations,
    AuditLog,
    AuditLagged,
    Received,
    WatchStream,
    Reported,
    Committed,
    Reached,
    Stage,
    Workload,
    Found,
    Over,
}

macro_rules! event_line {
    ($($field:ident: $type:ty,)*) => {
        /// One parsed line of a history file that describes an event. The struct has the fields of every kind of event, so
        /// most fields are optional.
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        pub(super) struct EventLine {
            at_us: u64,
            event: EventKind,
            $($field: Option<$type>,)*
        }

        impl EventLine {
            /// Returns the name of a field that is present in the line but does not belong to this kind of event, if any.
            fn unused_field(&self) -> Option<&'static str> {
                None$(.or(self.$field.as_ref().map(|_| stringify!($field))))*
            }
        }
    };
}

event_line! {
    call: u64,
    client: Text,
    member: u64,
    token: u64,
    op: Box<Op>,
    outcome: Outcome,
    request_id: u64,
    index: u64,
    first_index: u64,
    to: u64,
    equal: bool,
    term: u64,
    kind: Text,
    user: Text,
    header_auth_revision: u64,
    decision: Text,
    auth_revision: u64,
    auth_enabled: bool,
    compacted: i64,
    since_0_10: bool,
    deleted_role: Text,
    kv_revision: i64,
    digest: u64,
    tokens: Box<[RefreshedOrExpiredToken]>,
    lease: Box<LeaseExpiryDetails>,
    leader: bool,
    what: Box<FaultEvent<Text>>,
    kv_hash: u32,
    auth_hash: u64,
    revision: u64,
    expires_us: i64,
    forged: bool,
    oldest_key: u64,
    newest_key: u64,
    signing_key: u64,
    ahead_us: i64,
    drift_ppm: i64,
    messages: Box<[RaftMessageGroup]>,
    annotations: Box<[Annotation]>,
    lines: Box<[String]>,
    failure: Box<StoredFailure>,
    entry: Box<CommittedEntry>,
    snapshot: bool,
    responses: Box<[WatchResponse]>,
    cluster: Box<ClusterReport>,
    records: Box<[WorkloadRecord]>,
    finding: Box<FoundLine>,
    step: Text,
    stage: CallStage,
}

/// Details of the failure in the line that follows. Releases up to 0.8 stored them as an event of their own.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FoundLine {
    verdict: Verdict,
    subjects: Option<Subjects>,
}

/// Moves the value out of `field` and returns it. If `field` is `None`, returns an error message which says that the
/// required field `name` is missing.
fn take_required<T>(name: &str, field: &mut Option<T>) -> Result<T, String> {
    field
        .take()
        .ok_or_else(|| format!("missing field `{name}`"))
}

impl EventLine {
    /// Moves the details of a failure from their own line to the next, through `held`. Returns `false` for their own line.
    pub(super) fn carry_details(&mut self, held: &mut Option<Box<FoundLine>>) -> bool {
        if let (Some(found), Some(failure)) = (held.take(), &mut self.failure) {
            (failure.explanation, failure.subjects) = (found.verdict.explanation, found.subjects);
        }
        *held = self
            .finding
            .take_if(|_| matches!(self.event, EventKind::Found));
        held.is_none()
    }

    /// Converts the line to an event.
    ///
    /// # Errors
    /// Returns an error if the line lacks a field that its kind of event requires, or has a field that does not belong
    /// to it.
    pub(super) fn into_event(mut self) -> Result<Event, String> {
        let at_us = self.at_us;
        let what = self.take_what()?;
        match self.unused_field() {
            None => Ok(Event { at_us, what }),
            Some(name) => Err(format!("unknown field `{name}` in this kind of event")),
        }
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each kind of event")]
    fn take_what(&mut self) -> Result<HistoryEventKind, String> {
        use HistoryEventKind as E;
        // Builds a struct or a variant from the required fields, followed by those that have a default.
        macro_rules! take {
            ($($name:ident)::+ { $($required:ident),* $(; $($optional:ident $(or $default:ident)?),*)? }) => {
                $($name)::+ {
                    $($required: take_required(stringify!($required), &mut self.$required)?,)*
                    $($($optional: self.$optional.take()$(.unwrap_or_else(Default::$default))?,)*)?
                }
            };
        }
        Ok(match self.event {
            EventKind::Invoke => take!(E::Invoke { call, client, member, op; token }),
            EventKind::Return => take!(E::Return { call, outcome }),
            EventKind::Proposed => take!(E::Proposed {
                member,
                call,
                request_id
            }),
            EventKind::Served => take!(E::Served {
                member,
                call,
                index
            }),
            EventKind::Applied => E::Applied(Box::new(take!(EntryAppliedEvent {
                member, index, term, request_id, kind, user, header_auth_revision, decision, auth_revision,
                auth_enabled, kv_revision, digest; compacted or default, tokens or default, lease,
                since_0_10 or default, deleted_role or default
            }))),
            EventKind::Started => take!(E::Started { member, index }),
            EventKind::Truncated => take!(E::Truncated {
                member,
                first_index
            }),
            EventKind::SnapshotSent => take!(E::SnapshotSent { member, to, index }),
            EventKind::Installed => E::Installed(Box::new(take!(SnapshotInstalledEvent {
                member,
                index,
                term,
                auth_revision,
                auth_enabled,
                kv_revision,
                digest
            }))),
            EventKind::Compared => take!(E::Compared {
                member,
                index,
                equal
            }),
            EventKind::Role => take!(E::Role {
                member,
                term,
                leader
            }),
            EventKind::Fault => take!(E::Fault { what }),
            EventKind::Certified => take!(E::Certified { client, user }),
            EventKind::Signed => E::Signed(Box::new(
                take!(IssuedJwt { call, user, revision, expires_us; forged or default }),
            )),
            EventKind::SignedWith => take!(E::SignedWith { call, signing_key }),
            EventKind::KeysLoaded => take!(E::KeysLoaded {
                member,
                oldest_key,
                newest_key,
                signing_key
            }),
            EventKind::Clock => take!(E::Clock {
                member,
                ahead_us,
                drift_ppm
            }),
            EventKind::Healed => E::Healed,
            EventKind::Probe => take!(E::Probe {
                member,
                index,
                kv_hash,
                auth_hash,
                digest
            }),
            EventKind::Messages => take!(E::Messages { messages }),
            EventKind::Annotations => take!(E::Annotations { annotations }),
            EventKind::AuditLog => take!(E::AuditLog { member, lines }),
            EventKind::AuditLagged => take!(E::AuditLagged {
                member,
                first_index,
                index
            }),
            EventKind::Received => take!(E::Received { member, call }),
            EventKind::WatchStream => take!(E::WatchStream { call, responses }),
            EventKind::Reported => take!(E::Reported { call, cluster }),
            EventKind::Committed => take!(E::Committed { entry }),
            EventKind::Reached => take!(E::Reached { member, index; snapshot or default }),
            EventKind::Stage => E::Stage {
                call: take_required("call", &mut self.call)?,
                step: take_required("step", &mut self.step)?,
                stage: take_required("stage", &mut self.stage)?,
                member: take_required("member", &mut self.member)?,
                index: self.index.take().and_then(std::num::NonZeroU64::new),
            },
            EventKind::Found => return Err("missing field `finding`".to_owned()),
            EventKind::Workload => take!(E::Workload { records }),
            EventKind::Over => E::Over {
                failure: self.failure.take().map(|it| (*it).into()),
            },
        })
    }
}
