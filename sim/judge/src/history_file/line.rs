//! Deserialises one event line of a history file.
//!
//! The fields of all event kinds are read directly into one struct. Finding the kind first and the fields afterwards
//! would buffer each line again and lose the column numbers.

use crate::record::{
    Applied, Event, Failure, Installed, LeaseNote, Messages, Op, Outcome, Signed, TokenNote, What,
};
use crate::text::Text;
use serde::Deserialize;

/// Value of a line's `event` field.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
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
    Clock,
    Healed,
    Probe,
    Messages,
    Over,
}

/// An event line as parsed, with the fields of all event kinds.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Line {
    at_us: u64,
    event: Kind,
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
    compacted: Option<u32>,
    kv_revision: Option<i64>,
    digest: Option<u64>,
    tokens: Option<Box<[TokenNote]>>,
    lease: Option<Box<LeaseNote>>,
    leader: Option<bool>,
    what: Option<String>,
    kv_hash: Option<u32>,
    auth_hash: Option<u64>,
    revision: Option<u64>,
    expires_us: Option<i64>,
    forged: Option<bool>,
    ahead_us: Option<i64>,
    drift_ppm: Option<i64>,
    messages: Option<Box<[Messages]>>,
    failure: Option<Box<Failure>>,
}

/// Takes the value of a required field, or returns an error message if it is missing.
fn need<T>(name: &str, field: &mut Option<T>) -> Result<T, String> {
    field
        .take()
        .ok_or_else(|| format!("missing field `{name}`"))
}

impl Line {
    /// Converts the line to an event.
    ///
    /// # Errors
    /// Returns an error if the line lacks a field that its kind of event requires, or has a field that does not belong
    /// to it.
    pub(super) fn into_event(mut self) -> Result<Event, String> {
        let at_us = self.at_us;
        let what = self.take_what()?;
        match self.left_over() {
            None => Ok(Event { at_us, what }),
            Some(name) => Err(format!("unknown field `{name}` in this kind of event")),
        }
    }

    fn take_what(&mut self) -> Result<What, String> {
        Ok(match self.event {
            Kind::Invoke => What::Invoke {
                call: need("call", &mut self.call)?,
                client: need("client", &mut self.client)?,
                member: self.take_member()?,
                token: self.token.take(),
                op: need("op", &mut self.op)?,
            },
            Kind::Return => What::Return {
                call: need("call", &mut self.call)?,
                outcome: need("outcome", &mut self.outcome)?,
            },
            Kind::Proposed => What::Proposed {
                member: self.take_member()?,
                call: need("call", &mut self.call)?,
                request_id: need("request_id", &mut self.request_id)?,
            },
            Kind::Served => What::Served {
                member: self.take_member()?,
                call: need("call", &mut self.call)?,
                index: need("index", &mut self.index)?,
            },
            Kind::Applied => What::Applied(Box::new(self.take_applied()?)),
            Kind::Started => What::Started {
                member: self.take_member()?,
                index: need("index", &mut self.index)?,
            },
            Kind::Truncated => What::Truncated {
                member: self.take_member()?,
                first_index: need("first_index", &mut self.first_index)?,
            },
            Kind::SnapshotSent => What::SnapshotSent {
                member: self.take_member()?,
                to: need("to", &mut self.to)?,
                index: need("index", &mut self.index)?,
            },
            Kind::Installed => What::Installed(Box::new(self.take_installed()?)),
            Kind::Compared => What::Compared {
                member: self.take_member()?,
                index: need("index", &mut self.index)?,
                equal: need("equal", &mut self.equal)?,
            },
            Kind::Role => What::Role {
                member: self.take_member()?,
                term: need("term", &mut self.term)?,
                leader: need("leader", &mut self.leader)?,
            },
            Kind::Fault => What::Fault {
                what: need("what", &mut self.what)?,
            },
            Kind::Certified => What::Certified {
                client: need("client", &mut self.client)?,
                user: need("user", &mut self.user)?,
            },
            Kind::Signed => What::Signed(Box::new(self.take_signed()?)),
            Kind::Clock => What::Clock {
                member: self.take_member()?,
                ahead_us: need("ahead_us", &mut self.ahead_us)?,
                drift_ppm: need("drift_ppm", &mut self.drift_ppm)?,
            },
            Kind::Healed => What::Healed,
            Kind::Probe => self.take_probe()?,
            Kind::Messages => What::Messages {
                messages: need("messages", &mut self.messages)?,
            },
            Kind::Over => What::Over {
                failure: self.failure.take(),
            },
        })
    }

    fn take_member(&mut self) -> Result<u64, String> {
        need("member", &mut self.member)
    }

    fn take_probe(&mut self) -> Result<What, String> {
        Ok(What::Probe {
            member: self.take_member()?,
            index: need("index", &mut self.index)?,
            kv_hash: need("kv_hash", &mut self.kv_hash)?,
            auth_hash: need("auth_hash", &mut self.auth_hash)?,
            digest: need("digest", &mut self.digest)?,
        })
    }

    fn take_signed(&mut self) -> Result<Signed, String> {
        Ok(Signed {
            call: need("call", &mut self.call)?,
            user: need("user", &mut self.user)?,
            revision: need("revision", &mut self.revision)?,
            expires_us: need("expires_us", &mut self.expires_us)?,
            forged: self.forged.take().unwrap_or_default(),
        })
    }

    fn take_installed(&mut self) -> Result<Installed, String> {
        Ok(Installed {
            member: self.take_member()?,
            index: need("index", &mut self.index)?,
            term: need("term", &mut self.term)?,
            auth_revision: need("auth_revision", &mut self.auth_revision)?,
            auth_enabled: need("auth_enabled", &mut self.auth_enabled)?,
            kv_revision: need("kv_revision", &mut self.kv_revision)?,
            digest: need("digest", &mut self.digest)?,
        })
    }

    fn take_applied(&mut self) -> Result<Applied, String> {
        Ok(Applied {
            member: self.take_member()?,
            index: need("index", &mut self.index)?,
            term: need("term", &mut self.term)?,
            request_id: need("request_id", &mut self.request_id)?,
            kind: need("kind", &mut self.kind)?,
            user: need("user", &mut self.user)?,
            header_auth_revision: need("header_auth_revision", &mut self.header_auth_revision)?,
            decision: need("decision", &mut self.decision)?,
            auth_revision: need("auth_revision", &mut self.auth_revision)?,
            auth_enabled: need("auth_enabled", &mut self.auth_enabled)?,
            compacted: self.compacted.take().unwrap_or_default(),
            kv_revision: need("kv_revision", &mut self.kv_revision)?,
            digest: need("digest", &mut self.digest)?,
            tokens: self.tokens.take().unwrap_or_default(),
            lease: self.lease.take(),
        })
    }

    /// Returns the name of a field that is set but was not consumed by the event's kind.
    fn left_over(&self) -> Option<&'static str> {
        let fields = [
            ("call", self.call.is_some()),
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
            ("ahead_us", self.ahead_us.is_some()),
            ("drift_ppm", self.drift_ppm.is_some()),
            ("messages", self.messages.is_some()),
            ("failure", self.failure.is_some()),
        ];
        fields
            .into_iter()
            .find_map(|(name, is_left)| is_left.then_some(name))
    }
}
