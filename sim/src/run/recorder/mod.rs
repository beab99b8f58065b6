//! Writes the history of a run while it happens: what clients do, what members report, what faults strike. It also
//! feeds the trace hash, and knows who leads. It never waits and never draws: recording must not change a run.

mod members;
mod messages;
mod steps;
mod stop_reason;
mod trace;
mod votes;

pub(crate) use members::peer_url;
pub(crate) use messages::Hindrance;
pub(crate) use stop_reason::StopReason;

use gatehouse::mail::{self, Fate, Letter, Onlooker};
use gatehouse::observer::{Observed, Observer};
use gatehouse::state::{self, Caller, Command, Identity, Meta, Response, TokenKey};
use gatehouse_judge::record::{Applied, Event, History, Installed, LeaseNote, Op, TokenNote, What};
use gatehouse_judge::text::Text;
use madsim::net::NetSim;
use madsim::time::TimeHandle;
use members::Members;
use messages::Messages;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use trace::Trace;
use votes::Votes;

/// Most events of one run: those of more than a million calls, and about a gigabyte of memory. Beyond it the run is cut
/// short as undecided, so that neither memory nor the judge drowns. A file takes more than that.
pub(crate) const EVENTS_MAX: usize = 6_000_000;

const _: () = assert!(EVENTS_MAX <= gatehouse_judge::history_file::EVENTS_MAX);

/// Records one run; clones share the record.
#[derive(Clone, Default)]
pub(crate) struct Recorder(Arc<Mutex<Record>>);

/// What was recorded. It outlives the run, so that a run that ends in a panic leaves its history.
#[derive(Default)]
pub(crate) struct Record {
    /// What happened.
    pub(crate) events: Vec<Event>,
    /// The hash over it.
    pub(crate) trace: Trace,
    /// Number of the last call.
    pub(crate) calls: u64,
    /// Virtual time of the last event.
    pub(crate) elapsed: Duration,
    /// Whether there were more than [`EVENTS_MAX`] events.
    pub(crate) overflowed: bool,
    /// Steps that did not do what their scenario expects, in one sentence each, with the call.
    pub(crate) unmet: Vec<(u64, String)>,
    /// Members that stopped although nobody stopped them, with what they said.
    pub(crate) stopped: Vec<(u64, StopReason, String)>,
    /// How members have voted.
    pub(crate) votes: Votes,
    /// Calls of which members make several: by their numbers, the client and its token.
    asked: BTreeMap<u64, (Text, Option<u64>)>,
    /// Who belongs to the cluster.
    members: Members,
    /// What they said to each other, if that is kept.
    messages: Option<Messages>,
    /// Term and number of the last member that became leader.
    leader: Option<(u64, u64)>,
}

impl Recorder {
    fn record(&self) -> MutexGuard<'_, Record> {
        // A panic elsewhere on the thread cannot leave the record half written: every change is one push.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// From now on keeps the lines of the trace.
    pub(crate) fn keep_trace(&self) {
        self.record().trace.keep();
    }

    /// Has messages between members kept.
    pub(crate) fn keep_messages(&self) {
        self.record().messages = Some(Messages::default());
    }

    /// Begins to watch the members of the simulation that runs on this thread, if their messages are to be kept.
    pub(crate) fn watch_mail(&self) {
        let is_kept = self.record().messages.is_some();
        mail::watch(is_kept.then(|| Box::new(self.clone()) as Box<dyn Onlooker>));
    }

    /// Something begins to keep messages from arriving.
    pub(crate) fn hinder(&self, what: Hindrance) {
        if let Some(messages) = &mut self.record().messages {
            messages.hinder(now(), what);
        }
    }

    /// It does so no more.
    pub(crate) fn free(&self, what: Hindrance) {
        if let Some(messages) = &mut self.record().messages {
            messages.free(now(), what);
        }
    }

    /// Takes the record out, leaving an empty one.
    pub(crate) fn take(&self) -> Record {
        std::mem::take(&mut *self.record())
    }

    /// Takes note of what happens now.
    pub(crate) fn event(&self, what: What) {
        self.record().push(what);
    }

    /// A client sends a call; gives its number.
    pub(crate) fn invoke(&self, client: &str, member: u64, token: Option<u64>, op: &Op) -> u64 {
        let mut record = self.record();
        record.calls += 1;
        let call = record.calls;
        if op.place().is_some() {
            record.asked.insert(call, (client.into(), token));
        }
        record.push(What::Invoke {
            call,
            client: client.into(),
            member,
            token,
            op: Box::new(op.clone()),
        });
        call
    }

    /// The schedule did something.
    pub(crate) fn fault(&self, what: impl Into<String>) {
        let what = what.into();
        // The name under which people filter the log, wherever this module stands.
        tracing::info!(target: "gatehouse_sim::recorder", fault = %what);
        self.event(What::Fault { what });
    }

    /// A step did not do what its scenario expects.
    pub(crate) fn unmet(&self, call: u64, sentence: String) {
        self.record().unmet.push((call, sentence));
    }

    /// A member stopped although nobody stopped it.
    pub(crate) fn stopped(&self, member: u64, stop: StopReason, cause: String) {
        self.fault(format!("n{member} stopped by itself: {cause}"));
        self.record().stopped.push((member, stop, cause));
    }

    /// The last member that became leader, if it has not given up since.
    pub(crate) fn leader(&self) -> Option<u64> {
        self.record().leader.map(|(_, member)| member)
    }

    /// The id under which members know a machine; `None` if it never belonged to the cluster.
    pub(crate) fn raft_id(&self, machine: u64) -> Option<u64> {
        self.record().members.id_of(machine)
    }

    /// Whether a machine is a member of the cluster, with a vote.
    pub(crate) fn votes(&self, machine: u64) -> bool {
        self.record().members.votes(machine)
    }

    /// Whether a machine is a member of the cluster, without a vote.
    pub(crate) fn is_learner(&self, machine: u64) -> bool {
        self.record().members.is_learner(machine)
    }

    /// The applied index that a machine has reported last.
    pub(crate) fn applied_index(&self, machine: u64) -> u64 {
        let record = self.record();
        let mut events = record.events.iter().rev();
        let index = events.find_map(|event| match &event.what {
            What::Applied(applied) if applied.member == machine => Some(applied.index),
            What::Installed(installed) if installed.member == machine => Some(installed.index),
            What::Started { member, index } if *member == machine => Some(*index),
            _ => None,
        });
        index.unwrap_or(0)
    }

    /// Takes note of facts that stand in no event: they go into the trace hash alone.
    pub(crate) fn facts(&self, facts: &[u64]) {
        let mut record = self.record();
        for fact in facts {
            record.trace.number(*fact);
        }
    }

    /// An observer that records what member `member` reports.
    pub(crate) fn observer(&self, member: u64) -> Arc<dyn Observer> {
        Arc::new(Watch {
            member,
            recorder: self.clone(),
        })
    }
}

impl Record {
    fn push(&mut self, what: What) {
        if self.events.len() >= EVENTS_MAX {
            self.overflowed = true;
            return;
        }
        let (elapsed, messages) = moment();
        self.elapsed = elapsed;
        self.trace.note(nanos(elapsed), messages, &what);
        self.events.push(Event {
            at_us: micros(elapsed),
            what,
        });
    }

    /// The history of what was recorded.
    pub(crate) fn into_history(mut self, header: gatehouse_judge::record::Header) -> History {
        let at_us = micros(self.elapsed);
        let told = self.messages.take();
        let told = told.map(|messages| messages.tell(at_us, &self.members));
        let told = told.into_iter().flatten();
        self.events.extend(told.map(|what| Event { at_us, what }));
        History {
            header,
            events: self.events,
        }
    }
}

impl Onlooker for Recorder {
    fn sent(&mut self, letter: Letter, fate: Fate) -> u64 {
        let mut record = self.record();
        let messages = record.messages.get_or_insert_default();
        messages.sent(now(), letter, fate)
    }

    fn arrived(&mut self, number: u64) {
        if let Some(messages) = &mut self.record().messages {
            messages.arrived(now(), number);
        }
    }
}

/// Virtual time since the start of the run, microseconds.
fn now() -> u64 {
    micros(TimeHandle::current().elapsed())
}

/// Virtual time since the start of the run, and messages sent so far.
fn moment() -> (Duration, u64) {
    (
        TimeHandle::current().elapsed(),
        NetSim::current().stat().msg_count,
    )
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).expect("a run ends centuries before its time overflows")
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).expect("a run ends centuries before its time overflows")
}

/// Records what one member reports.
struct Watch {
    member: u64,
    recorder: Recorder,
}

impl Observer for Watch {
    fn voted(&self, term: u64, candidate: u64) {
        self.recorder
            .record()
            .votes
            .sent(self.member, term, candidate);
    }

    fn recalled(&self, term: u64, candidate: u64) {
        self.recorder
            .record()
            .votes
            .recalled(self.member, term, candidate, micros(moment().0));
    }

    fn observe(&self, event: Observed<'_>) {
        let member = self.member;
        let mut record = self.recorder.record();
        match event {
            Observed::Started { id, applied } => {
                record.members.started(id, member);
                record.push(What::Started {
                    member,
                    index: applied,
                });
            }
            Observed::Role { term, leader } => {
                record.role(member, term, leader);
                record.push(What::Role {
                    member,
                    term,
                    leader,
                });
            }
            Observed::Proposed { call, request_id } => {
                if let Some(call) = number(call) {
                    record.push(What::Proposed {
                        member,
                        call,
                        request_id,
                    });
                }
            }
            Observed::Step {
                call,
                request_id,
                op,
            } => record.step(member, call, request_id, op),
            Observed::Served { call, index } => {
                if let Some(call) = number(call) {
                    record.push(What::Served {
                        member,
                        call,
                        index,
                    });
                }
            }
            Observed::Published { index } => {
                let (elapsed, messages) = moment();
                record
                    .trace
                    .note(nanos(elapsed), messages, &("published", member, index));
            }
            Observed::Applied {
                term,
                command,
                applied,
                meta,
            } => {
                if let Some(command) = command.filter(|_| applied.result.is_ok()) {
                    record.members.applied(&command.op);
                }
                record.push(applied_entry(member, term, command, applied, &meta));
            }
            Observed::TailRemoved { .. }
            | Observed::Truncated { .. }
            | Observed::SnapshotSent { .. }
            | Observed::Installed { .. }
            | Observed::Compared { .. } => {
                if let Some(what) = of_store(member, &event, &record.members) {
                    record.push(what);
                }
            }
        }
    }
}

/// What a member reports of its log and of snapshots.
fn of_store(member: u64, event: &Observed<'_>, members: &Members) -> Option<What> {
    Some(match *event {
        Observed::TailRemoved { first, last } => What::Fault {
            what: format!("n{member} removed the log's entries {first} to {last}"),
        },
        Observed::Truncated { first_index } => What::Truncated {
            member,
            first_index,
        },
        Observed::SnapshotSent { to, index } => What::SnapshotSent {
            member,
            to: members.machine(to).unwrap_or(to),
            index,
        },
        Observed::Installed { meta } => What::Installed(Box::new(Installed {
            member,
            index: meta.applied_index,
            term: meta.applied_term,
            auth_revision: meta.auth_revision,
            auth_enabled: meta.auth_enabled,
            kv_revision: meta.kv_revision,
            digest: meta.digest,
        })),
        Observed::Compared { index, equal } => What::Compared {
            member,
            index,
            equal,
        },
        _ => return None,
    })
}

fn applied_entry(
    member: u64,
    term: u64,
    command: Option<&Command>,
    applied: &state::Applied,
    meta: &Meta,
) -> What {
    What::Applied(Box::new(Applied {
        member,
        index: applied.index,
        term,
        request_id: command.map_or(0, |command| command.request_id),
        kind: command.map_or("", kind).into(),
        user: command.map(user).unwrap_or_default(),
        header_auth_revision: command.map_or(0, |command| command.caller.auth_revision),
        decision: decision(applied),
        auth_revision: meta.auth_revision,
        auth_enabled: meta.auth_enabled,
        compacted: command.and_then(compacted).unwrap_or_default(),
        kv_revision: meta.kv_revision,
        digest: meta.digest,
        tokens: command
            .map(|command| tokens(&command.op).into())
            .unwrap_or_default(),
        lease: command.and_then(|command| lease(&command.op)),
    }))
}

impl Record {
    fn role(&mut self, member: u64, term: u64, leads: bool) {
        match (leads, self.leader) {
            (true, Some((newest, _))) if newest > term => {}
            (true, _) => self.leader = Some((term, member)),
            (false, Some((_, leader))) if leader == member => self.leader = None,
            (false, _) => {}
        }
    }
}

/// The call that a member names; none for a call that is not ours.
fn number(call: &str) -> Option<u64> {
    // Renewals on one keep-alive stream have the ids `FIRST/POSITION`, and consecutive numbers.
    let (first, position) = call.split_once('/').unwrap_or((call, "0"));
    first
        .parse::<u64>()
        .ok()?
        .checked_add(position.parse().ok()?)
}

fn user(command: &Command) -> Text {
    match &command.caller.identity {
        Identity::User(user, _) => user.as_str().into(),
        Identity::Anonymous | Identity::Internal => Text::default(),
    }
}

fn decision(applied: &state::Applied) -> Text {
    match &applied.result {
        Ok(Response::AuthenticateAgain) => "again".into(),
        Ok(_) => "ok".into(),
        Err(refusal) => refusal.to_string().into(),
    }
}

/// What the cluster itself makes the oldest revision.
fn compacted(command: &Command) -> Option<u32> {
    match command {
        Command {
            caller: Caller::INTERNAL,
            op: state::Op::Compact(revision),
            ..
        } => Some(u32::try_from(*revision).expect("a run writes fewer revisions than events")),
        _ => None,
    }
}

/// The name that the operation has in plans and histories.
fn kind(command: &Command) -> &'static str {
    match &command.op {
        state::Op::Compact(_) if command.caller == Caller::INTERNAL => "auto-compact",
        state::Op::Put(_) => "put",
        state::Op::DeleteRange(_) => "delete",
        state::Op::Txn(_) => "txn",
        state::Op::Compact(_) => "compact",
        state::Op::AuthEnable => "auth-enable",
        state::Op::AuthDisable => "auth-disable",
        state::Op::Authenticate(_) => "login",
        state::Op::UserAdd(_) => "user-add",
        state::Op::UserDelete(_) => "user-delete",
        state::Op::UserChangePassword(..) => "change-password",
        state::Op::UserGrantRole(..) => "grant-role",
        state::Op::UserRevokeRole(..) => "revoke-role",
        state::Op::RoleAdd(_) => "role-add",
        state::Op::RoleDelete(_) => "role-delete",
        state::Op::RoleGrantPermission(..) => "grant-permission",
        state::Op::RoleRevokePermission(..) => "revoke-permission",
        state::Op::TokenRefresh(_) => "token-refresh",
        state::Op::TokenExpire(_) => "token-expire",
        state::Op::LeaseGrant(_) => "lease-grant",
        state::Op::LeaseRevoke(_) => "lease-revoke",
        state::Op::LeaseRenew(_) => "lease-keep-alive",
        state::Op::LeaseExpire(..) => "lease-expire",
        state::Op::LeaseCheckpoint(_) => "lease-checkpoint",
        state::Op::V2(_) => "v2",
        state::Op::ClusterVersion(_) => "cluster-version",
        state::Op::Member(op) => match op {
            state::MemberOp::Publish(_) => "member-publish",
            state::MemberOp::Add(_) => "member-add",
            state::MemberOp::Remove(_) => "member-remove",
            state::MemberOp::Update(..) => "member-update",
            state::MemberOp::Promote(_) => "member-promote",
            state::MemberOp::Alarm(change) if change.active => "alarm-raise",
            state::MemberOp::Alarm(_) => "alarm-disarm",
        },
    }
}

/// The lease that an entry of the cluster's own ends.
fn lease(op: &state::Op) -> Option<Box<LeaseNote>> {
    match op {
        state::Op::LeaseExpire(lease, renewed_index) => Some(Box::new(LeaseNote {
            lease: *lease,
            renewed_index: *renewed_index,
        })),
        _ => None,
    }
}

/// The tokens that an entry of the cluster's own names.
fn tokens(op: &state::Op) -> Vec<TokenNote> {
    let note = |key: &TokenKey, refresh_count| TokenNote {
        login_index: key.index,
        refresh_count,
    };
    match op {
        state::Op::TokenRefresh(used) => used.iter().map(|key| note(key, 0)).collect(),
        state::Op::TokenExpire(due) => due.iter().map(|(key, seen)| note(key, *seen)).collect(),
        _ => Vec::new(),
    }
}
