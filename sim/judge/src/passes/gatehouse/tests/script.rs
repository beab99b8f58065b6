//! Builder of hand-written test histories. It fakes a cluster of three members that accepts or rejects each call as the
//! reference model does, unless the test overrides the result.
//!
//! The file is long because it has a helper for each kind of event, log entry and operation.

use crate::model::{Caller, ReferenceModel, Refusal};
use crate::record::files::history_file::FORMAT;
use crate::record::{
    ClusterJwtSettings, EntryAppliedEvent, Event, FORMAT_VERSION, Grant, GrantKind, Header,
    History, HistoryEventKind, LeaseExpiryDetails, Op, Outcome, RecordedCompactionRetention,
    RefreshedOrExpiredToken, Reply, SimpleTokenSettings, SnapshotInstalledEvent, words,
};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const MEMBERS: u64 = 3;

/// The response that the fake cluster of a test history gives to a call.
pub(super) type FakeClusterResponse = Result<Reply, Refusal>;

/// Builds a history for a test. The builder imitates a cluster of three members, and records the events that such a
/// cluster would produce.
#[derive(Clone)]
pub(super) struct TestHistoryBuilder {
    /// State of the reference model after each log entry. The position in the vector is the log index.
    pub(super) states: Vec<ReferenceModel>,
    pub(super) events: Vec<Event>,
    /// Members that currently do not apply new entries.
    pub(super) lagging: BTreeSet<u64>,
    /// JWT settings, if the cluster issues JWTs.
    pub(super) signed: Option<ClusterJwtSettings>,
    /// Retention setting for automatic compaction, or `None` if automatic compaction is disabled.
    pub(super) retention: Option<RecordedCompactionRetention>,
    /// User names of the credentials that do not come from a login. Such a credential is a client certificate, or a JWT
    /// that was signed outside the cluster. The map's key is the id of the credential.
    pub(super) external_users: BTreeMap<u64, String>,
    rules: SimpleTokenSettings,
    pub(super) now_us: u64,
    calls: BTreeMap<u64, (u64, Option<u64>, Op)>,
    requests: BTreeMap<u64, u64>,
    log: Vec<EntryAppliedEvent>,
    applied: BTreeMap<u64, u64>,
}

impl TestHistoryBuilder {
    /// Creates a history builder for a new fake cluster, with the default token TTL and the default limits on the
    /// number of tokens.
    pub(super) fn new() -> TestHistoryBuilder {
        TestHistoryBuilder::with_rules(SimpleTokenSettings::default())
    }

    /// Creates a history builder for a new fake cluster. `rules` sets the token TTL and the limits on the number of
    /// tokens.
    pub(super) fn with_rules(rules: SimpleTokenSettings) -> TestHistoryBuilder {
        let mut script = TestHistoryBuilder {
            states: vec![ReferenceModel::with_rules(rules)],
            events: Vec::new(),
            lagging: BTreeSet::new(),
            signed: None,
            retention: None,
            external_users: BTreeMap::new(),
            rules,
            now_us: 0,
            calls: BTreeMap::new(),
            requests: BTreeMap::new(),
            log: Vec::new(),
            applied: BTreeMap::new(),
        };
        for member in 1..=MEMBERS {
            script.push(HistoryEventKind::Started { member, index: 0 });
        }
        let empty = script.model().clone();
        script.append(0, "", "", 0, "ok", empty); // The leader's empty entry.
        script
    }

    /// Creates a history builder for a fake cluster that has auth enabled. Returns the builder and the call number of
    /// root's login.
    ///
    /// User `root` has password `r`. User `alice` has password `old` and the role `app`, which may read and write all
    /// keys under `/app/`.
    pub(super) fn with_auth() -> (TestHistoryBuilder, u64) {
        TestHistoryBuilder::with_auth_and_rules(SimpleTokenSettings::default())
    }

    /// Creates a history builder for a fake cluster that has auth enabled. `rules` sets the token TTL and the limits on
    /// the number of tokens. Returns the builder and the call number of root's login.
    pub(super) fn with_auth_and_rules(rules: SimpleTokenSettings) -> (TestHistoryBuilder, u64) {
        let mut script = TestHistoryBuilder::with_rules(rules);
        for op in setup() {
            script.execute("root", 1, None, op);
        }
        let root = script.log_in("root", 1, "root", "r");
        (script, root)
    }

    /// Appends an event to the history. The event's time is one millisecond after the builder's current time.
    pub(super) fn push(&mut self, what: HistoryEventKind) {
        self.now_us += 1000;
        let at_us = self.now_us;
        self.events.push(Event { at_us, what });
    }

    pub(super) fn index(&self) -> u64 {
        self.states.len() as u64 - 1
    }

    /// Returns the model state at the last log index.
    pub(super) fn model(&self) -> &ReferenceModel {
        self.states.last().unwrap()
    }

    pub(super) fn invoke(&mut self, client: &str, member: u64, token: Option<u64>, op: Op) -> u64 {
        let call = self.calls.len() as u64 + 1;
        self.calls.insert(call, (member, token, op.clone()));
        self.push(HistoryEventKind::Invoke {
            call,
            client: client.into(),
            member,
            token,
            op: Box::new(op),
        });
        call
    }

    pub(super) fn propose(&mut self, call: u64) -> u64 {
        let request_id = 1000 + self.requests.len() as u64;
        let member = self.calls[&call].0;
        self.requests.insert(request_id, call);
        self.push(HistoryEventKind::Proposed {
            member,
            call,
            request_id,
        });
        request_id
    }

    /// Commits the proposal `request_id`, and accepts or rejects it as the reference model does.
    pub(super) fn commit(&mut self, request_id: u64) -> FakeClusterResponse {
        let revision = self.model().accounts().revision();
        self.commit_stamped(request_id, revision)
    }

    /// Like `commit`, but the log entry's header carries the auth revision `revision` instead of the current one.
    pub(super) fn commit_stamped(&mut self, request_id: u64, revision: u64) -> FakeClusterResponse {
        self.commit_from(request_id, revision, true)
    }

    /// Commits the proposal `request_id`. The log entry is accepted or rejected just as the reference model decides.
    /// `revision` is the auth revision in the entry's header.
    ///
    /// If `named` is false, the log entry names no user. This imitates a member that ignores the token because auth is
    /// disabled.
    pub(super) fn commit_from(
        &mut self,
        request_id: u64,
        revision: u64,
        named: bool,
    ) -> FakeClusterResponse {
        let (_, token, op) = self.calls[&self.requests[&request_id]].clone();
        let token = token.filter(|_| named);
        let caller = token.map_or(Caller::Anonymous, |login| Caller::Bearer { login });
        let mut next = self.model().clone();
        let answer = next.apply(self.index() + 1, caller, &op);
        self.commit_named(request_id, revision, answer, token)
    }

    /// Commits the proposal `request_id` and forces its result to be `answer`, even if the reference model would give
    /// another result. `revision` is the auth revision in the log entry's header.
    pub(super) fn commit_as(
        &mut self,
        request_id: u64,
        revision: u64,
        answer: FakeClusterResponse,
    ) -> FakeClusterResponse {
        let token = self.calls[&self.requests[&request_id]].1;
        self.commit_named(request_id, revision, answer, token)
    }

    /// Commits the proposal `request_id` and forces its result to be `answer`. The log entry names the user that
    /// `token` belongs to, or no user if `token` is `None`. `revision` is the auth revision in the entry's header.
    pub(super) fn commit_named(
        &mut self,
        request_id: u64,
        revision: u64,
        answer: FakeClusterResponse,
        token: Option<u64>,
    ) -> FakeClusterResponse {
        let call = self.requests[&request_id];
        let op = self.calls[&call].2.clone();
        let index = self.index() + 1;
        let mut next = self.model().clone();
        let done = match (&answer, &op) {
            (Err(_), _) => Reply::default(),
            (Ok(_), Op::Login { user, password }) => {
                if self.signed.is_some() {
                    next.issue_jwt(index, call, user, password, 0);
                } else {
                    next.issue(index, call, user, password, 0);
                }
                Reply::default()
            }
            (Ok(_), op) => next.perform(index, op),
        };
        let decision = match &answer {
            Ok(_) => "ok",
            Err(refusal) => refusal.text(),
        };
        let user = token.map(|login| self.user_of(login)).unwrap_or_default();
        let stamp = if token.is_some() { revision } else { 0 };
        self.append(request_id, kind(&op), &user, stamp, decision, next);
        answer.map(|_| done)
    }

    /// Commits the log entry of a login with the result `again`. This result means that the member must retry the
    /// login.
    pub(super) fn commit_login_retry(&mut self, request_id: u64) {
        let same = self.model().clone();
        self.append(request_id, "login", "", 0, "again", same);
    }

    /// Advances the time by `ms` milliseconds.
    pub(super) fn wait_ms(&mut self, ms: u64) {
        self.now_us += ms * 1000;
    }

    /// Commits a `token-refresh` log entry, and returns the entry's index. `logins` lists the tokens to refresh. Each
    /// token is identified by the call number of the login that issued it.
    pub(super) fn refresh(&mut self, logins: &[u64]) -> u64 {
        let notes = logins
            .iter()
            .map(|login| self.token_note(*login, 0))
            .collect();
        self.commit_internal("token-refresh", notes)
    }

    /// Commits a `token-expire` log entry, and returns the entry's index. `login` is the call number of the login that
    /// issued the token. The token expires only if it has been refreshed exactly `refresh_count` times.
    pub(super) fn expire(&mut self, login: u64, refresh_count: u64) -> u64 {
        let note = self.token_note(login, refresh_count);
        self.commit_internal("token-expire", vec![note])
    }

    /// Commits a `lease-expire` log entry, and returns the entry's index. The lease expires only if its last renewal
    /// was at log index `renewed_index`.
    pub(super) fn expire_lease(&mut self, lease: i64, renewed_index: u64) -> u64 {
        let index = self.index() + 1;
        let note = LeaseExpiryDetails {
            lease,
            renewed_index,
        };
        let mut next = self.model().clone();
        next.expire_lease(&note);
        let entry = EntryAppliedEvent {
            lease: Some(Box::new(note)),
            ..self.entry(7_000_000 + index, "lease-expire", &next)
        };
        self.append_entry(entry, next);
        index
    }

    /// Commits an automatic compaction up to `revision`. `decision` is the result that the members record: `ok` or an
    /// error message.
    pub(super) fn compact(&mut self, revision: i64, decision: &str) {
        let index = self.index() + 1;
        let mut next = self.model().clone();
        if decision == "ok" {
            next.perform(index, &Op::Compact { revision });
        }
        let entry = EntryAppliedEvent {
            compacted: revision,
            decision: decision.into(),
            ..self.entry(7_000_000 + index, "auto-compact", &next)
        };
        self.append_entry(entry, next);
    }

    fn token_note(&self, login: u64, refresh_count: u64) -> RefreshedOrExpiredToken {
        RefreshedOrExpiredToken {
            login_index: self.model().token(login).unwrap().index,
            refresh_count,
        }
    }

    /// Commits an internal log entry, such as `token-refresh`, for the tokens in `notes`. Returns its log index.
    pub(super) fn commit_internal(
        &mut self,
        kind: &str,
        notes: Vec<RefreshedOrExpiredToken>,
    ) -> u64 {
        let index = self.index() + 1;
        let mut next = self.model().clone();
        if kind == "token-refresh" {
            next.refresh(index, &notes);
        } else {
            next.expire(index, &notes);
        }
        self.append_internal(7_000_000 + index, kind, notes, next);
        index
    }

    fn append(
        &mut self,
        request_id: u64,
        kind: &str,
        user: &str,
        stamp: u64,
        decision: &str,
        next: ReferenceModel,
    ) {
        let entry = EntryAppliedEvent {
            user: user.into(),
            header_auth_revision: stamp,
            decision: decision.into(),
            ..self.entry(request_id, kind, &next)
        };
        self.append_entry(entry, next);
    }

    fn append_internal(
        &mut self,
        request_id: u64,
        kind: &str,
        tokens: Vec<RefreshedOrExpiredToken>,
        next: ReferenceModel,
    ) {
        let entry = EntryAppliedEvent {
            tokens: tokens.into(),
            ..self.entry(request_id, kind, &next)
        };
        self.append_entry(entry, next);
    }

    fn entry(&self, request_id: u64, kind: &str, next: &ReferenceModel) -> EntryAppliedEvent {
        let index = self.index() + 1;
        EntryAppliedEvent {
            member: 0,
            index,
            term: 1,
            request_id,
            kind: kind.into(),
            user: "".into(),
            header_auth_revision: 0,
            decision: "ok".into(),
            auth_revision: next.accounts().revision(),
            auth_enabled: next.accounts().is_enabled(),
            compacted: 0,
            kv_revision: next.kv_revision(),
            digest: index * 7919 + request_id,
            tokens: Box::default(),
            lease: None,
            since_0_10: false,
            deleted_role: "".into(),
        }
    }

    fn append_entry(&mut self, entry: EntryAppliedEvent, next: ReferenceModel) {
        self.log.push(entry);
        self.states.push(next);
        for member in 1..=MEMBERS {
            if !self.lagging.contains(&member) {
                self.catch_up(member);
            }
        }
    }

    /// Makes a member apply all committed log entries that it has not applied yet.
    pub(super) fn catch_up(&mut self, member: u64) {
        let from = self.applied.insert(member, self.index()).unwrap_or(0);
        let entries: Vec<EntryAppliedEvent> = self.log[usize::try_from(from).unwrap()..].to_vec();
        for entry in entries {
            self.push(HistoryEventKind::Applied(Box::new(EntryAppliedEvent {
                member,
                ..entry
            })));
        }
    }

    /// Restarts a member at applied index `index`. The member then reapplies the later entries.
    pub(super) fn restart(&mut self, member: u64, index: u64) {
        self.push(HistoryEventKind::Started { member, index });
        self.applied.insert(member, index);
        self.catch_up(member);
    }

    /// Makes `member` install a snapshot of the cluster's latest state. The member skips the log entries that it has
    /// not applied yet.
    pub(super) fn install(&mut self, member: u64) {
        let newest = self
            .log
            .last()
            .expect("the log always has the leader's first entry");
        let installed = SnapshotInstalledEvent {
            member,
            index: newest.index,
            term: newest.term,
            auth_revision: newest.auth_revision,
            auth_enabled: newest.auth_enabled,
            kv_revision: newest.kv_revision,
            digest: newest.digest,
        };
        self.applied.insert(member, installed.index);
        self.push(HistoryEventKind::Installed(Box::new(installed)));
    }

    pub(super) fn applied(&self, member: u64) -> u64 {
        self.applied[&member]
    }

    /// Records that `call` was answered from the state at log index `index`, and returns the response that the
    /// reference model expects there.
    pub(super) fn serve(&mut self, call: u64, index: u64) -> FakeClusterResponse {
        let (member, token, op) = self.calls[&call].clone();
        self.push(HistoryEventKind::Served {
            member,
            call,
            index,
        });
        let caller = token.map_or(Caller::Anonymous, |login| Caller::Bearer { login });
        self.states[usize::try_from(index).unwrap()].read(caller, &op)
    }

    pub(super) fn respond(&mut self, call: u64, answer: FakeClusterResponse) {
        let outcome = match answer {
            Ok(reply) => Outcome::Ok(Box::new(reply)),
            Err(refusal) => refused(self.client_error(call, refusal)),
        };
        self.push(HistoryEventKind::Return { call, outcome });
    }

    /// Records that a call timed out, so that its client does not know the outcome.
    pub(super) fn time_out(&mut self, call: u64) {
        let outcome = Outcome::Unknown {
            code: "DeadlineExceeded".into(),
            message: "deadline".into(),
        };
        self.push(HistoryEventKind::Return { call, outcome });
    }

    /// Records a call from its request to its response. The client sends the call, the cluster commits it, and the
    /// client receives the response that the reference model gives. Returns the call number.
    pub(super) fn execute(&mut self, client: &str, member: u64, token: Option<u64>, op: Op) -> u64 {
        let call = self.invoke(client, member, token, op);
        let request = self.propose(call);
        let answer = self.commit(request);
        self.respond(call, answer);
        call
    }

    /// Records a call from its request to its response, and forces it to succeed. The call is committed to the log and
    /// accepted, even if the reference model would reject it. Returns the call number.
    pub(super) fn force_allow(
        &mut self,
        client: &str,
        member: u64,
        token: Option<u64>,
        op: Op,
    ) -> u64 {
        let call = self.invoke(client, member, token, op);
        let request = self.propose(call);
        let revision = self.model().accounts().revision();
        let answer = self.commit_as(request, revision, Ok(Reply::default()));
        self.respond(call, answer);
        call
    }

    /// Records a call from its request to its response, and forces it to fail. The call is committed to the log and
    /// rejected with `refusal`, even if the reference model would accept it. Returns the call number.
    pub(super) fn force_deny(
        &mut self,
        client: &str,
        token: Option<u64>,
        op: Op,
        refusal: Refusal,
    ) -> u64 {
        let call = self.invoke(client, 1, token, op);
        let request = self.propose(call);
        let revision = self.model().accounts().revision();
        let answer = self.commit_as(request, revision, Err(refusal));
        self.respond(call, answer);
        call
    }

    /// Records a read that is answered from the state at log index `index`. Returns the call number.
    pub(super) fn read_at(
        &mut self,
        client: &str,
        member: u64,
        token: Option<u64>,
        op: Op,
        index: u64,
    ) -> u64 {
        let call = self.invoke(client, member, token, op);
        let answer = self.serve(call, index);
        self.respond(call, answer);
        call
    }

    /// Records a login that issues a token, even if the password is wrong. Returns the call number.
    pub(super) fn log_in(&mut self, client: &str, member: u64, user: &str, password: &str) -> u64 {
        let call = self.invoke(client, member, None, login(user, password));
        let request = self.propose(call);
        let answer = self.commit_as(request, 0, Ok(Reply::default()));
        self.respond(call, answer);
        call
    }

    /// Finishes the history and returns it. Before that, it appends an event with the final state hashes for each
    /// member that has applied the whole log.
    pub(super) fn history(mut self) -> History {
        let index = self.index();
        let digest = self.log.last().unwrap().digest;
        for member in 1..=MEMBERS {
            if self.applied[&member] == index {
                self.push(HistoryEventKind::Probe {
                    member,
                    index,
                    kv_hash: 1,
                    auth_hash: 2,
                    digest,
                });
            }
        }
        let header = Header {
            format: FORMAT.into(),
            version: FORMAT_VERSION,
            members: MEMBERS,
            tokens: self.rules,
            signed: self.signed,
            retention: self.retention,
            ..Header::default()
        };
        let events = self.events;
        History { header, events }
    }

    fn user_of(&self, login: u64) -> String {
        match (self.external_users.get(&login), self.calls.get(&login)) {
            (Some(bearer), _) => bearer.clone(),
            (None, Some((_, _, Op::Login { user, .. }))) => user.to_string(),
            _ => String::new(),
        }
    }
}

/// Returns the calls with which [`TestHistoryBuilder::with_auth`] sets up users and enables auth.
pub(super) fn setup() -> Vec<Op> {
    vec![
        user_add("root", "r"),
        grant_role("root", "root"),
        user_add("alice", "old"),
        Op::RoleAdd { role: "app".into() },
        grant("app", GrantKind::Readwrite, "/app/", "/app0"),
        grant_role("alice", "app"),
        Op::AuthEnable {},
    ]
}

/// Returns the name that history files use for this kind of operation, such as `put`.
pub(super) fn kind(op: &Op) -> &'static str {
    words::op_name(op)
}

pub(super) fn refused(refusal: Refusal) -> Outcome {
    Outcome::Refused {
        code: "FailedPrecondition".into(),
        message: format!("etcdserver: {}", refusal.text()).into(),
    }
}

pub(super) fn login(user: &str, password: &str) -> Op {
    Op::Login {
        user: user.into(),
        password: password.into(),
    }
}

pub(super) fn user_add(user: &str, password: &str) -> Op {
    Op::UserAdd {
        user: user.into(),
        password: password.into(),
    }
}

pub(super) fn change_password(user: &str, password: &str) -> Op {
    Op::ChangePassword {
        user: user.into(),
        password: password.into(),
    }
}

pub(super) fn user_delete(user: &str) -> Op {
    Op::UserDelete { user: user.into() }
}

pub(super) fn grant_role(user: &str, role: &str) -> Op {
    Op::GrantRole {
        user: user.into(),
        role: role.into(),
    }
}

pub(super) fn revoke_role(user: &str, role: &str) -> Op {
    Op::RevokeRole {
        user: user.into(),
        role: role.into(),
    }
}

pub(super) fn grant(role: &str, kind: GrantKind, key: &str, range_end: &str) -> Op {
    Op::GrantPermission {
        role: role.into(),
        grant: Grant {
            kind,
            key: key.into(),
            range_end: range_end.into(),
        },
    }
}

pub(super) fn put(key: &str, value: &str) -> Op {
    Op::Put {
        key: key.into(),
        value: value.into(),
        prev_kv: true,
        lease: 0,
        options: Default::default(),
    }
}

pub(super) fn get(key: &str) -> Op {
    Op::get(key, "", 0)
}

pub(super) fn local_get(key: &str) -> Op {
    Op::Get {
        key: key.into(),
        range_end: "".into(),
        serializable: true,
        limit: 0,
        revision: 0,
        count_only: false,
        in_parts: false,
        options: None,
    }
}
