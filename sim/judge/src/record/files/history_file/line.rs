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

/// One parsed line of a history file that describes an event. The struct has the fields of every kind of event, so most
/// fields are optional.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct EventLine {
    at_us: u64,
    event: EventKind,
    call: Option<u64>,
    client: Option<Text>,
    member: Option<u64>,
    token: Option<u64>,
    op: Option<Box<Op>>,
    outcome: Option<Outcome>,
    request_id: Option<u64>,
    index: Option<u64>,
    first_index: Option<u64>,
    to: Option<u64>,
    equal: Option<bool>,
    term: Option<u64>,
    kind: Option<Text>,
    user: Option<Text>,
    header_auth_revision: Option<u64>,
    decision: Option<Text>,
    auth_revision: Option<u64>,
    auth_enabled: Option<bool>,
    compacted: Option<i64>,
    kv_revision: Option<i64>,
    digest: Option<u64>,
    tokens: Option<Box<[RefreshedOrExpiredToken]>>,
    lease: Option<Box<LeaseExpiryDetails>>,
    leader: Option<bool>,
    what: Option<Box<FaultEvent<Text>>>,
    kv_hash: Option<u32>,
    auth_hash: Option<u64>,
    revision: Option<u64>,
    expires_us: Option<i64>,
    forged: Option<bool>,
    oldest_key: Option<u64>,
    newest_key: Option<u64>,
    signing_key: Option<u64>,
    ahead_us: Option<i64>,
    drift_ppm: Option<i64>,
    messages: Option<Box<[RaftMessageGroup]>>,
    annotations: Option<Box<[Annotation]>>,
    lines: Option<Box<[String]>>,
    failure: Option<Box<StoredFailure>>,
    entry: Option<Box<CommittedEntry>>,
    snapshot: Option<bool>,
    responses: Option<Box<[WatchResponse]>>,
    cluster: Option<Box<ClusterReport>>,
    records: Option<Box<[WorkloadRecord]>>,
    finding: Option<Box<FoundLine>>,
    step: Option<Text>,
    stage: Option<CallStage>,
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
        Ok(match self.event {
            EventKind::Invoke => HistoryEventKind::Invoke {
                call: take_required("call", &mut self.call)?,
                client: take_required("client", &mut self.client)?,
                member: self.take_member()?,
                token: self.token.take(),
                op: take_required("op", &mut self.op)?,
            },
            EventKind::Return => HistoryEventKind::Return {
                call: take_required("call", &mut self.call)?,
                outcome: take_required("outcome", &mut self.outcome)?,
            },
            EventKind::Proposed => HistoryEventKind::Proposed {
                member: self.take_member()?,
                call: take_required("call", &mut self.call)?,
                request_id: take_required("request_id", &mut self.request_id)?,
            },
            EventKind::Served => HistoryEventKind::Served {
                member: self.take_member()?,
                call: take_required("call", &mut self.call)?,
                index: take_required("index", &mut self.index)?,
            },
            EventKind::Applied => HistoryEventKind::Applied(Box::new(self.take_applied()?)),
            EventKind::Started => HistoryEventKind::Started {
                member: self.take_member()?,
                index: take_required("index", &mut self.index)?,
            },
            EventKind::Truncated => HistoryEventKind::Truncated {
                member: self.take_member()?,
                first_index: take_required("first_index", &mut self.first_index)?,
            },
            EventKind::SnapshotSent => HistoryEventKind::SnapshotSent {
                member: self.take_member()?,
                to: take_required("to", &mut self.to)?,
                index: take_required("index", &mut self.index)?,
            },
            EventKind::Installed => HistoryEventKind::Installed(Box::new(self.take_installed()?)),
            EventKind::Compared => HistoryEventKind::Compared {
                member: self.take_member()?,
                index: take_required("index", &mut self.index)?,
                equal: take_required("equal", &mut self.equal)?,
            },
            EventKind::Role => HistoryEventKind::Role {
                member: self.take_member()?,
                term: take_required("term", &mut self.term)?,
                leader: take_required("leader", &mut self.leader)?,
            },
            EventKind::Fault => HistoryEventKind::Fault {
                what: take_required("what", &mut self.what)?,
            },
            EventKind::Certified => HistoryEventKind::Certified {
                client: take_required("client", &mut self.client)?,
                user: take_required("user", &mut self.user)?,
            },
            EventKind::Signed => HistoryEventKind::Signed(Box::new(self.take_signed()?)),
            EventKind::SignedWith => self.take_signed_with()?,
            EventKind::KeysLoaded => self.take_keys_loaded()?,
            EventKind::Clock => self.take_clock()?,
            EventKind::Healed => HistoryEventKind::Healed,
            EventKind::Probe => self.take_probe()?,
            EventKind::Messages => HistoryEventKind::Messages {
                messages: take_required("messages", &mut self.messages)?,
            },
            EventKind::Annotations => HistoryEventKind::Annotations {
                annotations: take_required("annotations", &mut self.annotations)?,
            },
            EventKind::AuditLog => self.take_audit_log()?,
            EventKind::AuditLagged => self.take_audit_lagged()?,
            EventKind::Received => self.take_received()?,
            EventKind::WatchStream => self.take_watch_stream()?,
            EventKind::Reported => HistoryEventKind::Reported {
                call: take_required("call", &mut self.call)?,
                cluster: take_required("cluster", &mut self.cluster)?,
            },
            EventKind::Committed => HistoryEventKind::Committed {
                entry: take_required("entry", &mut self.entry)?,
            },
            EventKind::Reached => self.take_reached()?,
            EventKind::Stage => HistoryEventKind::Stage {
                call: take_required("call", &mut self.call)?,
                step: take_required("step", &mut self.step)?,
                stage: take_required("stage", &mut self.stage)?,
                member: self.take_member()?,
            },
            EventKind::Found => return Err("missing field `finding`".to_owned()),
            EventKind::Workload => HistoryEventKind::Workload {
                records: take_required("records", &mut self.records)?,
            },
            EventKind::Over => HistoryEventKind::Over {
                failure: self.failure.take().map(|it| (*it).into()),
            },
        })
    }

    fn take_member(&mut self) -> Result<u64, String> {
        take_required("member", &mut self.member)
    }

    fn take_audit_log(&mut self) -> Result<HistoryEventKind, String> {
        Ok(HistoryEventKind::AuditLog {
            member: self.take_member()?,
            lines: take_required("lines", &mut self.lines)?,
        })
    }

    fn take_audit_lagged(&mut self) -> Result<HistoryEventKind, String> {
        Ok(HistoryEventKind::AuditLagged {
            member: self.take_member()?,
            first_index: take_required("first_index", &mut self.first_index)?,
            index: take_required("index", &mut self.index)?,
        })
    }

    fn take_received(&mut self) -> Result<HistoryEventKind, String> {
        Ok(HistoryEventKind::Received {
            member: self.take_member()?,
            call: take_required("call", &mut self.call)?,
        })
    }

    fn take_watch_stream(&mut self) -> Result<HistoryEventKind, String> {
        Ok(HistoryEventKind::WatchStream {
            call: take_required("call", &mut self.call)?,
            responses: take_required("responses", &mut self.responses)?,
        })
    }

    fn take_reached(&mut self) -> Result<HistoryEventKind, String> {
        Ok(HistoryEventKind::Reached {
            member: self.take_member()?,
            index: take_required("index", &mut self.index)?,
            snapshot: self.snapshot.take().unwrap_or_default(),
        })
    }

    fn take_probe(&mut self) -> Result<HistoryEventKind, String> {
        Ok(HistoryEventKind::Probe {
            member: self.take_member()?,
            index: take_required("index", &mut self.index)?,
            kv_hash: take_required("kv_hash", &mut self.kv_hash)?,
            auth_hash: take_required("auth_hash", &mut self.auth_hash)?,
            digest: take_required("digest", &mut self.digest)?,
        })
    }

    fn take_signed(&mut self) -> Result<IssuedJwt, String> {
        Ok(IssuedJwt {
            call: take_required("call", &mut self.call)?,
            user: take_required("user", &mut self.user)?,
            revision: take_required("revision", &mut self.revision)?,
            expires_us: take_required("expires_us", &mut self.expires_us)?,
            forged: self.forged.take().unwrap_or_default(),
        })
    }

    fn take_clock(&mut self) -> Result<HistoryEventKind, String> {
        Ok(HistoryEventKind::Clock {
            member: self.take_member()?,
            ahead_us: take_required("ahead_us", &mut self.ahead_us)?,
            drift_ppm: take_required("drift_ppm", &mut self.drift_ppm)?,
        })
    }

    fn take_signed_with(&mut self) -> Result<HistoryEventKind, String> {
        Ok(HistoryEventKind::SignedWith {
            call: take_required("call", &mut self.call)?,
            signing_key: take_required("signing_key", &mut self.signing_key)?,
        })
    }

    fn take_keys_loaded(&mut self) -> Result<HistoryEventKind, String> {
        Ok(HistoryEventKind::KeysLoaded {
            member: self.take_member()?,
            oldest_key: take_required("oldest_key", &mut self.oldest_key)?,
            newest_key: take_required("newest_key", &mut self.newest_key)?,
            signing_key: take_required("signing_key", &mut self.signing_key)?,
        })
    }

    fn take_installed(&mut self) -> Result<SnapshotInstalledEvent, String> {
        Ok(SnapshotInstalledEvent {
            member: self.take_member()?,
            index: take_required("index", &mut self.index)?,
            term: take_required("term", &mut self.term)?,
            auth_revision: take_required("auth_revision", &mut self.auth_revision)?,
            auth_enabled: take_required("auth_enabled", &mut self.auth_enabled)?,
            kv_revision: take_required("kv_revision", &mut self.kv_revision)?,
            digest: take_required("digest", &mut self.digest)?,
        })
    }

    fn take_applied(&mut self) -> Result<EntryAppliedEvent, String> {
        Ok(EntryAppliedEvent {
            member: self.take_member()?,
            index: take_required("index", &mut self.index)?,
            term: take_required("term", &mut self.term)?,
            request_id: take_required("request_id", &mut self.request_id)?,
            kind: take_required("kind", &mut self.kind)?,
            user: take_required("user", &mut self.user)?,
            header_auth_revision: take_required(
                "header_auth_revision",
                &mut self.header_auth_revision,
            )?,
            decision: take_required("decision", &mut self.decision)?,
            auth_revision: take_required("auth_revision", &mut self.auth_revision)?,
            auth_enabled: take_required("auth_enabled", &mut self.auth_enabled)?,
            compacted: self.compacted.take().unwrap_or_default(),
            kv_revision: take_required("kv_revision", &mut self.kv_revision)?,
            digest: take_required("digest", &mut self.digest)?,
            tokens: self.tokens.take().unwrap_or_default(),
            lease: self.lease.take(),
        })
    }

    /// Returns the name of a field that is present in the line but does not belong to this kind of event, if any.
    fn unused_field(&self) -> Option<&'static str> {
        let fields = [
            ("call", self.call.is_some()),
            ("entry", self.entry.is_some()),
            ("cluster", self.cluster.is_some()),
            ("responses", self.responses.is_some()),
            ("snapshot", self.snapshot.is_some()),
            ("client", self.client.is_some()),
            ("member", self.member.is_some()),
            ("token", self.token.is_some()),
            ("op", self.op.is_some()),
            ("outcome", self.outcome.is_some()),
            ("request_id", self.request_id.is_some()),
            ("index", self.index.is_some()),
            ("first_index", self.first_index.is_some()),
            ("to", self.to.is_some()),
            ("equal", self.equal.is_some()),
            ("term", self.term.is_some()),
            ("kind", self.kind.is_some()),
            ("user", self.user.is_some()),
            ("header_auth_revision", self.header_auth_revision.is_some()),
            ("decision", self.decision.is_some()),
            ("auth_revision", self.auth_revision.is_some()),
            ("auth_enabled", self.auth_enabled.is_some()),
            ("compacted", self.compacted.is_some()),
            ("kv_revision", self.kv_revision.is_some()),
            ("digest", self.digest.is_some()),
            ("tokens", self.tokens.is_some()),
            ("lease", self.lease.is_some()),
            ("leader", self.leader.is_some()),
            ("what", self.what.is_some()),
            ("kv_hash", self.kv_hash.is_some()),
            ("auth_hash", self.auth_hash.is_some()),
            ("revision", self.revision.is_some()),
            ("expires_us", self.expires_us.is_some()),
            ("forged", self.forged.is_some()),
            ("oldest_key", self.oldest_key.is_some()),
            ("newest_key", self.newest_key.is_some()),
            ("signing_key", self.signing_key.is_some()),
            ("ahead_us", self.ahead_us.is_some()),
            ("drift_ppm", self.drift_ppm.is_some()),
            ("messages", self.messages.is_some()),
            ("annotations", self.annotations.is_some()),
            ("lines", self.lines.is_some()),
            ("failure", self.failure.is_some()),
            ("records", self.records.is_some()),
            ("finding", self.finding.is_some()),
            ("step", self.step.is_some()),
            ("stage", self.stage.is_some()),
        ];
        fields
            .into_iter()
            .find_map(|(name, is_left)| is_left.then_some(name))
    }
}
