//! Validates the order of the events in a history.
//!
//! A history whose events are out of order describes an impossible run, so it is rejected at the first such event and
//! is never checked. The file reader runs this validation and adds the position. The checker runs it for histories
//! built in memory.

use crate::numbered::Numbered;
use crate::record::{Applied, Event, Header, Messages, Op, Signed, What};
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

/// Reason why an event cannot follow the preceding events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Defect {
    /// Error message.
    pub(crate) what: String,
    /// Name of the offending field of the event.
    pub(crate) field: &'static str,
}

impl Display for Defect {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

fn defect<T>(field: &'static str, what: String) -> Result<T, Defect> {
    Err(Defect { what, field })
}

/// State of a call that has been sent.
#[derive(Debug)]
struct Known {
    client: Text,
    member: u64,
    /// Whether other calls may present a token from this call: it is a login, or a JWT was signed using its response.
    gives_token: bool,
    has_ended: bool,
}

/// Validates each event of a history against the events before it.
#[derive(Debug)]
pub(crate) struct Sequence {
    /// Number of members, which are numbered from 1. Zero disables the member checks; a history file never has zero.
    members: u64,
    last_us: u64,
    calls: Numbered<Known>,
    /// The pending call of each client.
    waiting: BTreeMap<Text, u64>,
    /// Call numbers by request id.
    proposals: BTreeMap<u64, u64>,
    /// Request ids of entries that were applied without an earlier `Proposed` event.
    unproposed: BTreeSet<u64>,
    /// Highest index that any member has applied. Only the first application of an entry is recorded here.
    applied: u64,
    /// Log indices of logins that any member has applied.
    logins: BTreeSet<u64>,
}

impl Sequence {
    /// Creates a validator that has seen no events.
    pub(crate) fn new(header: &Header) -> Sequence {
        Sequence {
            members: header.members,
            last_us: 0,
            calls: Numbered::default(),
            waiting: BTreeMap::new(),
            proposals: BTreeMap::new(),
            unproposed: BTreeSet::new(),
            applied: 0,
            logins: BTreeSet::new(),
        }
    }

    /// Validates the next event and records it.
    ///
    /// # Errors
    /// Returns an error if the event cannot follow the preceding events.
    pub(crate) fn follow(&mut self, event: &Event) -> Result<(), Defect> {
        let Event { at_us, what } = event;
        if *at_us < self.last_us {
            let last = self.last_us;
            let what =
                format!("time goes back: {at_us} µs after {last} µs; the events are not in order");
            return defect("at_us", what);
        }
        self.last_us = *at_us;
        self.check_member(what)?;
        match what {
            What::Invoke { .. } => self.send(what),
            What::Return { call, .. } => self.end(*call),
            What::Proposed {
                member,
                call,
                request_id,
            } => self.propose(*member, *call, *request_id),
            What::Served { member, call, .. } => {
                self.known(*call, "is answered")?.takes(*call, *member)
            }
            What::Applied(applied) => self.apply(applied),
            What::Signed(signed) => self.sign(signed),
            _ => Ok(()),
        }
    }

    fn check_member(&self, what: &What) -> Result<(), Defect> {
        let member = match what {
            What::Invoke { member, .. }
            | What::Proposed { member, .. }
            | What::Served { member, .. }
            | What::Started { member, .. }
            | What::Truncated { member, .. }
            | What::SnapshotSent { member, .. }
            | What::Compared { member, .. }
            | What::Clock { member, .. }
            | What::Role { member, .. }
            | What::Probe { member, .. } => *member,
            What::Applied(applied) => applied.member,
            What::Installed(installed) => installed.member,
            What::Messages { messages } => return self.check_messages(messages),
            What::Return { .. }
            | What::Fault { .. }
            | What::Certified { .. }
            | What::Signed(_)
            | What::Healed
            | What::Over { .. } => return Ok(()),
        };
        let members = self.members;
        if members == 0 || (1..=members).contains(&member) {
            return Ok(());
        }
        let what = format!("member {member}: the header says that there are {members}, from 1");
        defect("member", what)
    }

    fn check_messages(&self, messages: &[Messages]) -> Result<(), Defect> {
        let members = self.members;
        let is_none = |member: &u64| members != 0 && !(1..=members).contains(member);
        let named = messages.iter().flat_map(|it| [it.from, it.to]);
        match named.clone().find(is_none) {
            None => Ok(()),
            Some(member) => {
                let what = format!(
                    "a message of member {member}: the header says that there are {members}, from 1"
                );
                defect("messages", what)
            }
        }
    }

    fn send(&mut self, what: &What) -> Result<(), Defect> {
        let What::Invoke {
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
            return defect("call", format!("call {call} is sent a second time"));
        }
        if let Some(login) = token {
            self.check_token(*call, *login)?;
        }
        if holds_more_than_data(op) {
            let what = format!("the transaction of call {call} holds more than data calls");
            return defect("op", what);
        }
        if let Op::LeaseGrant { lease: 0, .. } | Op::Lock { lease: 0, .. } = **op {
            let what = format!("call {call} asks for a lease without an id");
            return defect("op", what);
        }
        if let Some(other) = self.waiting.insert(client.clone(), *call) {
            let client = client.escape_debug();
            let what = format!("{client} sends call {call} while it waits for call {other}");
            return defect("client", what);
        }
        let known = Known {
            client: client.clone(),
            member: *member,
            gives_token: matches!(**op, Op::Login { .. }),
            has_ended: false,
        };
        self.calls.insert(*call, known);
        Ok(())
    }

    /// Checks that the call that issued a token has ended before the token is used.
    fn check_token(&self, call: u64, login: u64) -> Result<(), Defect> {
        let what = match self.calls.get(&login) {
            Some(known) if !known.gives_token => {
                format!("call {call} carries the token of call {login}, which is no login")
            }
            Some(known) if known.has_ended => return Ok(()),
            Some(_) | None => {
                format!("call {call} carries the token of call {login} before that has ended")
            }
        };
        defect("token", what)
    }

    /// Checks that the call has ended, because a JWT is signed using the call's response.
    fn sign(&mut self, signed: &Signed) -> Result<(), Defect> {
        let call = signed.call;
        let known = self.known(call, "gives a signed token")?;
        if !known.has_ended {
            let what = format!("call {call} gives a signed token before it has ended");
            return defect("call", what);
        }
        known.gives_token = true;
        Ok(())
    }

    fn end(&mut self, call: u64) -> Result<(), Defect> {
        let known = self.known(call, "ends")?;
        if known.has_ended {
            return defect("call", format!("call {call} ends a second time"));
        }
        known.has_ended = true;
        let client = known.client.clone();
        self.waiting.remove(&client);
        Ok(())
    }

    fn propose(&mut self, member: u64, call: u64, request_id: u64) -> Result<(), Defect> {
        self.known(call, "is proposed")?.takes(call, member)?;
        if self.unproposed.contains(&request_id) {
            let what = format!("request id {request_id} is proposed after it was applied");
            return defect("request_id", what);
        }
        match self.proposals.insert(request_id, call) {
            Some(other) if other != call => {
                let what =
                    format!("request id {request_id} stands for call {other} and for call {call}");
                defect("request_id", what)
            }
            _ => Ok(()),
        }
    }

    fn apply(&mut self, applied: &Applied) -> Result<(), Defect> {
        let request_id = applied.request_id;
        let is_first = applied.index > self.applied;
        self.applied = self.applied.max(applied.index);
        if is_first && request_id != 0 && !self.proposals.contains_key(&request_id) {
            self.unproposed.insert(request_id);
        }
        // An entry can refer to a token only after some member has applied the login that issued it.
        let index = |note: &&u64| !self.logins.contains(note);
        let named = applied.tokens.iter().map(|note| &note.login_index);
        if let Some(login) = named.clone().find(index) {
            let what = format!(
                "index {} speaks of the token of index {login}, where no login was applied",
                applied.index
            );
            return defect("tokens", what);
        }
        if is_first && matches!(&*applied.kind, "login" | "authenticate") {
            self.logins.insert(applied.index);
        }
        Ok(())
    }

    fn known(&mut self, call: u64, verb: &str) -> Result<&mut Known, Defect> {
        self.calls.get_mut(&call).ok_or_else(|| Defect {
            what: format!("call {call} {verb} before it was sent"),
            field: "call",
        })
    }
}

impl Known {
    /// Checks that `member` is the member to which the call was sent.
    fn takes(&self, call: u64, member: u64) -> Result<(), Defect> {
        if member == self.member {
            return Ok(());
        }
        let sent_to = self.member;
        let what = format!("n{member} says that it took call {call}, which was sent to n{sent_to}");
        defect("member", what)
    }
}

fn holds_more_than_data(op: &Op) -> bool {
    let Op::Txn {
        success, failure, ..
    } = op
    else {
        return false;
    };
    success.iter().chain(failure).any(|op| match op {
        Op::Put { .. }
        | Op::PutWith { .. }
        | Op::Get { .. }
        | Op::GetWith { .. }
        | Op::Delete { .. } => false,
        Op::Txn { .. } => holds_more_than_data(op),
        _ => true,
    })
}
