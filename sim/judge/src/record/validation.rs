//! Validates the order of the events in a history.
//!
//! A history whose events are out of order describes an impossible run. It is rejected at the first such event and gets
//! no further checks. The file reader runs this validation and adds the event's position in the file to the error. The
//! checker runs it for histories that were built in memory.

use crate::property::Property;
use crate::record::operations::leaf_ops;
use crate::record::{
    CommittedEntry, EntryAppliedEvent, Event, Header, History, HistoryEventKind, IssuedJwt, Op,
    RaftMessageGroup,
};
use crate::support::dense_map::DenseMap;
use crate::text::Text;
use crate::verdict::Verdict;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

/// Reason why an event cannot follow the preceding events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InvalidEvent {
    pub(crate) what: String,
    /// Name of the offending field of the event.
    pub(crate) field: &'static str,
}

impl Display for InvalidEvent {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

fn invalid<T>(field: &'static str, what: String) -> Result<T, InvalidEvent> {
    Err(InvalidEvent { what, field })
}

#[derive(Debug)]
struct SentCall {
    client: Text,
    member: u64,
    /// Whether this call produces an auth token that later calls may use. A login produces one. So does a call whose
    /// response the client used to sign its own JWT.
    gives_token: bool,
    has_ended: bool,
}

/// Returns an `Undecided` verdict if `history` is malformed or has no calls. That indicates a bug in the test harness and
/// not in the server, so it is never a violation.
pub(crate) fn ensure_checkable(history: &History) -> Result<(), Verdict> {
    let is_call = |event: &Event| matches!(event.what, HistoryEventKind::Invoke { .. });
    let defect = match validate_history(history) {
        Ok(()) if history.events.iter().any(is_call) => return Ok(()),
        Ok(()) => "the history contains no client call".to_owned(),
        Err(defect) => defect,
    };
    Err(Verdict::undecided(Property::History, defect))
}

/// Describes the first invalid event of `history`, if there is one.
pub(crate) fn validate_history(history: &History) -> Result<(), String> {
    let mut validator = EventValidator::new(&history.header);
    for (number, event) in history.events.iter().enumerate() {
        validator
            .validate(event)
            .map_err(|defect| format!("event {number}: {defect}"))?;
    }
    Ok(())
}

/// Validates each event of a history against the events before it.
#[derive(Debug)]
pub(crate) struct EventValidator {
    /// Number of members in the cluster. Members are numbered from 1. A value of zero turns off the validation of
    /// member numbers. The value is never zero for a history that was read from a file.
    members: u64,
    last_us: u64,
    calls: DenseMap<SentCall>,
    /// Maps the name of each client to the number of the call for which that client is waiting.
    waiting: BTreeMap<Text, u64>,
    /// Maps the request id of each raft proposal to the number of the client call that caused the proposal.
    proposals: BTreeMap<u64, u64>,
    /// Request ids of the log entries that a member applied although the history has no earlier `Proposed` event for
    /// them.
    unproposed: BTreeSet<u64>,
    /// Highest log index that any member has applied so far. Every member applies the same log entries. An entry above
    /// this index is therefore being applied for the first time.
    applied: u64,
    /// Log indices of the login entries that at least one member has applied.
    logins: BTreeSet<u64>,
    /// Index of the last entry of etcd's log.
    committed: u64,
    /// Whether a new cluster has been forced and has no entry yet. Its first entry may have an earlier index.
    may_fork: bool,
}

impl EventValidator {
    pub(crate) fn new(header: &Header) -> EventValidator {
        EventValidator {
            members: header.members,
            last_us: 0,
            calls: DenseMap::default(),
            waiting: BTreeMap::new(),
            proposals: BTreeMap::new(),
            unproposed: BTreeSet::new(),
            applied: 0,
            logins: BTreeSet::new(),
            committed: 0,
            may_fork: false,
        }
    }

    /// Validates the next event and records it.
    pub(crate) fn validate(&mut self, event: &Event) -> Result<(), InvalidEvent> {
        let Event { at_us, what } = event;
        if *at_us < self.last_us {
            let last = self.last_us;
            let what =
                format!("time goes back: {at_us} µs after {last} µs; the events are not in order");
            return invalid("at_us", what);
        }
        self.last_us = *at_us;
        self.check_member(what)?;
        match what {
            HistoryEventKind::Invoke { .. } => self.on_invoke(what),
            HistoryEventKind::Return { call, .. } => self.on_return(*call),
            HistoryEventKind::Proposed {
                member,
                call,
                request_id,
            } => self.on_proposed(*member, *call, *request_id),
            HistoryEventKind::Served { member, call, .. } => self
                .sent_call(*call, "is answered")?
                .check_handled_by(*call, *member),
            HistoryEventKind::Applied(applied) => self.on_applied(applied),
            HistoryEventKind::Signed(signed) => self.on_signed(signed),
            HistoryEventKind::Committed { entry } => self.on_committed(entry),
            HistoryEventKind::Fault { what } => {
                self.may_fork |= what.borrowed().survivor().is_some();
                Ok(())
            }
            HistoryEventKind::Reached { index, .. } if *index > self.committed => invalid(
                "index",
                format!("log entry {index} is applied before it is committed"),
            ),
            _ => Ok(()),
        }
    }

    fn check_member(&self, what: &HistoryEventKind) -> Result<(), InvalidEvent> {
        let member = match what {
            HistoryEventKind::Invoke { member, .. }
            | HistoryEventKind::Proposed { member, .. }
            | HistoryEventKind::Served { member, .. }
            | HistoryEventKind::Started { member, .. }
            | HistoryEventKind::Truncated { member, .. }
            | HistoryEventKind::SnapshotSent { member, .. }
            | HistoryEventKind::Compared { member, .. }
            | HistoryEventKind::Clock { member, .. }
            | HistoryEventKind::KeysLoaded { member, .. }
            | HistoryEventKind::AuditLog { member, .. }
            | HistoryEventKind::AuditLagged { member, .. }
            | HistoryEventKind::Received { member, .. }
            | HistoryEventKind::Reached { member, .. }
            | HistoryEventKind::Stage { member, .. }
            | HistoryEventKind::Role { member, .. }
            | HistoryEventKind::Probe { member, .. } => *member,
            HistoryEventKind::Applied(applied) => applied.member,
            HistoryEventKind::Installed(installed) => installed.member,
            HistoryEventKind::Messages { messages } => return self.check_messages(messages),
            HistoryEventKind::Return { .. }
            | HistoryEventKind::Fault { .. }
            | HistoryEventKind::Certified { .. }
            | HistoryEventKind::Signed(_)
            | HistoryEventKind::SignedWith { .. }
            | HistoryEventKind::Healed
            | HistoryEventKind::WatchStream { .. }
            | HistoryEventKind::Reported { .. }
            | HistoryEventKind::Committed { .. }
            | HistoryEventKind::Annotations { .. }
            | HistoryEventKind::Workload { .. }
            | HistoryEventKind::Over { .. } => return Ok(()),
        };
        let members = self.members;
        if members == 0 || (1..=members).contains(&member) {
            return Ok(());
        }
        let what = format!("unknown member {member}: the header declares members 1 to {members}");
        invalid("member", what)
    }

    fn check_messages(&self, messages: &[RaftMessageGroup]) -> Result<(), InvalidEvent> {
        let members = self.members;
        let is_unknown = |member: &u64| members != 0 && !(1..=members).contains(member);
        let named = messages.iter().flat_map(|group| [group.from, group.to]);
        match named.clone().find(is_unknown) {
            None => Ok(()),
            Some(member) => {
                let what = format!(
                    "a message names unknown member {member}: the header declares members 1 to {members}"
                );
                invalid("messages", what)
            }
        }
    }

    fn on_invoke(&mut self, what: &HistoryEventKind) -> Result<(), InvalidEvent> {
        let HistoryEventKind::Invoke {
            call,
            client,
            member,
            token,
            op,
        } = what
        else {
            return Ok(());
        };
        if self.calls.contains_key(call) {
            return invalid("call", format!("call {call} is sent a second time"));
        }
        if let Some(login) = token {
            self.check_token(*call, *login)?;
        }
        if has_non_kv_op(op) {
            let what = format!(
                "the transaction of call {call} contains an operation other than put, get, delete or txn"
            );
            return invalid("op", what);
        }
        if let Op::LeaseGrant { lease: 0, .. } | Op::Lock { lease: 0, .. } = **op {
            let what = format!(
                "call {call} uses lease id 0 to grant a lease or take a lock; the checker requires the client to \
                 choose a non-zero lease id"
            );
            return invalid("op", what);
        }
        if let Some(other) = self.waiting.insert(client.clone(), *call) {
            let client = client.escape_debug();
            let what = format!(
                "client {client} sends call {call} while its call {other} is still pending"
            );
            return invalid("client", what);
        }
        let sent = SentCall {
            client: client.clone(),
            member: *member,
            gives_token: matches!(**op, Op::Login { .. }),
            has_ended: false,
        };
        self.calls.insert(*call, sent);
        Ok(())
    }

    /// Checks the token that call number `call` carries. The token comes from call number `login`, which must be a call
    /// that produces a token and must already have ended.
    fn check_token(&self, call: u64, login: u64) -> Result<(), InvalidEvent> {
        let what = match self.calls.get(&login) {
            Some(sent) if !sent.gives_token => {
                format!("call {call} carries the token of call {login}, which is not a login")
            }
            Some(sent) if sent.has_ended => return Ok(()),
            Some(_) | None => {
                format!("call {call} carries the token of call {login} before that call has ended")
            }
        };
        invalid("token", what)
    }

    /// Validates an event that records the claims of a JWT. The event names the call from whose response the JWT was
    /// built. That call must already have ended.
    fn on_signed(&mut self, signed: &IssuedJwt) -> Result<(), InvalidEvent> {
        let call = signed.call;
        let sent = self.sent_call(call, "yields a JWT")?;
        if !sent.has_ended {
            let what = format!("a JWT is recorded for call {call} before that call has ended");
            return invalid("call", what);
        }
        sent.gives_token = true;
        Ok(())
    }

    fn on_return(&mut self, call: u64) -> Result<(), InvalidEvent> {
        let sent = self.sent_call(call, "ends")?;
        if sent.has_ended {
            return invalid("call", format!("call {call} ends a second time"));
        }
        sent.has_ended = true;
        let client = sent.client.clone();
        self.waiting.remove(&client);
        Ok(())
    }

    fn on_proposed(&mut self, member: u64, call: u64, request_id: u64) -> Result<(), InvalidEvent> {
        self.sent_call(call, "is proposed")?
            .check_handled_by(call, member)?;
        if self.unproposed.contains(&request_id) {
            let what = format!("request id {request_id} is proposed after it was applied");
            return invalid("request_id", what);
        }
        match self.proposals.insert(request_id, call) {
            Some(other) if other != call => {
                let what =
                    format!("request id {request_id} is used by both call {other} and call {call}");
                invalid("request_id", what)
            }
            _ => Ok(()),
        }
    }

    fn on_applied(&mut self, applied: &EntryAppliedEvent) -> Result<(), InvalidEvent> {
        let request_id = applied.request_id;
        let is_first = applied.index > self.applied;
        self.applied = self.applied.max(applied.index);
        if is_first && request_id != 0 && !self.proposals.contains_key(&request_id) {
            self.unproposed.insert(request_id);
        }
        // An entry can refer to a token only after some member has applied the login that issued it.
        let is_not_login = |note: &&u64| !self.logins.contains(note);
        let named = applied.tokens.iter().map(|note| &note.login_index);
        if let Some(login) = named.clone().find(is_not_login) {
            let what = format!(
                "log entry {} refers to a token issued at log index {login}, but no login was applied at that index",
                applied.index
            );
            return invalid("tokens", what);
        }
        // Members that have diverged, or a forced new cluster, can have another entry at the same index.
        if matches!(&*applied.kind, "login" | "authenticate") {
            self.logins.insert(applied.index);
        }
        Ok(())
    }

    fn on_committed(&mut self, entry: &CommittedEntry) -> Result<(), InvalidEvent> {
        self.committed += 1;
        if std::mem::take(&mut self.may_fork) {
            self.committed = entry.index.clamp(1, self.committed);
        }
        let (index, expected) = (entry.index, self.committed);
        if index != expected {
            let what = format!("log entry {index} is committed, but the next one is {expected}");
            return invalid("entry", what);
        }
        if entry.op.as_ref().is_some_and(has_non_kv_op) {
            let what = format!(
                "the transaction of log entry {index} contains an operation other than put, get, delete or txn"
            );
            return invalid("entry", what);
        }
        Ok(())
    }

    fn sent_call(&mut self, call: u64, verb: &str) -> Result<&mut SentCall, InvalidEvent> {
        self.calls.get_mut(&call).ok_or_else(|| InvalidEvent {
            what: format!("call {call} {verb} before it was sent"),
            field: "call",
        })
    }
}

impl SentCall {
    /// Checks that `member` is the member to which the call was sent.
    fn check_handled_by(&self, call: u64, member: u64) -> Result<(), InvalidEvent> {
        if member == self.member {
            return Ok(());
        }
        let sent_to = self.member;
        let what = format!("n{member} reports handling call {call}, which was sent to n{sent_to}");
        invalid("member", what)
    }
}

fn has_non_kv_op(op: &Op) -> bool {
    matches!(op, Op::Txn { .. }) && !leaf_ops(op).all(Op::is_data)
}
