//! Runs the clients of a plan. Each client runs its steps in order, with one call in flight unless a step sets
//! `in_flight` or `concurrent`.
//!
//! A client without `retry` never resends a call. After a lost response, a hidden retry could execute the call twice,
//! and the checker would not know.

mod batch;
mod forgery;
mod resume;
mod retry;
mod revisions;
mod setup;

pub use setup::{Logins, SetupFailure, set_up};

use crate::calls::{CallParams, CallTransport, CompletedCall, RecordingClient};
use crate::environment::ClientEnvironment;
use crate::plan::{MemberSelector, PlanStep, TIMEOUT_MS, batches};
use crate::rng::{Rng, RngPurpose};
use crate::token::ClientToken;
use gatehouse_judge::record::{Op, Outcome};
use gatehouse_judge::words;
use retry::{RetryDecision, retry_decision};
use revisions::{SeenRevisions, with_revision};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Maximum number of attempts that a retrying client makes for one step.
const ATTEMPTS_MAX: u32 = 20;

/// Pause between two attempts at a step. The pause is much shorter than a leader election. A measured period of
/// unavailability is therefore caused by the cluster, not by the client's pauses.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A client's login session: the current token, and the login request with which to get a new token.
#[derive(Clone, Default)]
struct LoginSession {
    token: Option<ClientToken>,
    /// The token from the session's last successful login. It differs from `token` after a step has forged a token.
    issued: Option<ClientToken>,
    login: Option<Op>,
    /// The member that the plan's login step was addressed to, or `None` if the step named no member.
    ///
    /// With JWTs, the client sends its automatic re-logins to this member too, because other members may lack the
    /// signing key.
    login_member: Option<MemberSelector>,
    /// Whether the client has stopped logging in again after a rejected token. The flag is set once a step has used up
    /// all its attempts, with every new token rejected.
    ///
    /// This can happen with JWTs. If the members' clocks differ by more than the token TTL, a new JWT can already look
    /// expired.
    relogin_is_futile: bool,
}

/// The state of one client while it runs its steps.
struct ClientRunner {
    environment: Arc<dyn ClientEnvironment>,
    caller: RecordingClient,
    members: MemberSelector,
    retry: bool,
    turn: usize,
    /// The member that the run's holds have chosen for the next call.
    next_member: Option<u64>,
    rng: Rng,
    sessions: BTreeMap<String, LoginSession>,
    /// Revision at which the client's next watch starts if that watch step sets `resume`. It is one more than the last
    /// revision that the previous watch received.
    resume_at: Option<i64>,
    revisions: SeenRevisions,
    /// The latest attempt at each copy of the current step, if it sets `in_flight`.
    copies: BTreeMap<u64, CompletedCall>,
}

/// Runs all steps of one client. `planned` is the client's index in `plan.clients`. `name` is the client's name in the
/// history. `number` selects the client's random number generator; the set-up uses 0.
pub async fn run(
    environment: Arc<dyn ClientEnvironment>,
    planned: usize,
    name: String,
    number: u64,
    logins: Logins,
) {
    let plan = Arc::clone(environment.plan());
    let sessions = logins.0.get(&name).cloned().unwrap_or_default();
    let (index, planned) = (planned, &plan.clients[planned]);
    let caller = RecordingClient::new(&environment, name, planned.certificate.as_deref());
    let mut client = ClientRunner {
        members: planned.member.clone(),
        retry: planned.retry,
        sessions,
        ..ClientRunner::new(environment, caller, number)
    };
    let mut position = 0;
    for batch in batches(&planned.steps) {
        client.run_batch(batch, index, position).await;
        position += batch.len();
    }
}

impl ClientRunner {
    fn new(environment: Arc<dyn ClientEnvironment>, caller: RecordingClient, number: u64) -> Self {
        ClientRunner {
            caller,
            members: MemberSelector::default(),
            retry: false,
            turn: 0,
            next_member: None,
            rng: Rng::new(environment.seed(), RngPurpose::Client(number)),
            sessions: BTreeMap::new(),
            resume_at: None,
            revisions: SeenRevisions::default(),
            copies: BTreeMap::new(),
            environment,
        }
    }

    /// Waits until `step` is due, and returns the token that it borrows. Fails with the reason if it must be skipped.
    async fn wait(&mut self, step: &PlanStep) -> Result<Option<ClientToken>, &'static str> {
        let environment = Arc::clone(&self.environment);
        let (labels, when) = (environment.labels(), &step.when);
        let holds = environment.holds().zip(when.label.as_deref());
        if let Some((holds, label)) = holds {
            holds.begin_step(label);
        }
        if let Some(label) = &when.wait_for_start {
            labels.wait_sent(label).await;
        }
        if let Some(label) = &when.wait_for {
            labels.wait_returned(label).await;
        }
        let borrowed = match &when.use_token_of {
            Some(label) => match labels.wait_returned(label).await {
                Some(token) => Some(token),
                None => return Err("its login returned no token"),
            },
            None => None,
        };
        if let Some(pause) = when.after_ms {
            let pause = Duration::from_millis(self.rng.between(pause.low, pause.high));
            if !holds.is_some_and(|(holds, label)| holds.skips_pause(label)) {
                sleep(pause).await;
            }
        }
        if let Op::MemberRemove { old: member }
        | Op::MemberPromote { new: member }
        | Op::MemberUpdate { of: member, .. }
        | Op::AlarmRaise { of: member }
        | Op::AlarmDisarm { of: member }
        | Op::MoveLeader { to: member } = &step.op
            && environment.id_of(*member).is_none()
        {
            return Err("that member has not been added, and has no ID");
        }
        Ok(borrowed)
    }

    /// Sends a step that is due, and returns the number of its last call.
    async fn send(&mut self, step: &PlanStep, borrowed: Option<ClientToken>) -> u64 {
        let environment = Arc::clone(&self.environment);
        let (labels, when) = (environment.labels(), &step.when);
        let holds = environment.holds().zip(when.label.as_deref());
        if let Some((holds, label)) = holds {
            self.next_member = holds.before_sending(label).await;
        }
        labels.sent(when.label.as_ref());
        let completed = self.perform(step, borrowed).await;
        labels.returned(when.label.as_ref(), completed.token);
        completed.number
    }

    fn skip(&self, step: &PlanStep, reason: &str) {
        let (client, op) = (self.caller.name(), words::describe_op(&step.op));
        self.environment
            .note_skipped(format!("{op} of client \"{client}\", because {reason}"));
        if let Some((holds, label)) = self.environment.holds().zip(step.when.label.as_deref()) {
            holds.skipped(label);
        }
        self.environment
            .labels()
            .returned(step.when.label.as_ref(), None);
    }

    /// Makes the call that `step` describes, and retries the call if the client has `retry` set. `borrowed` is a token
    /// from another step's login, to be sent instead of the client's own token.
    ///
    /// Of several calls in flight, it returns the first with an unexpected outcome, or else the last.
    async fn perform(&mut self, step: &PlanStep, borrowed: Option<ClientToken>) -> CompletedCall {
        let name = step.session();
        let own_session = borrowed.is_none() && !step.when.anonymous;
        let mut completed = self.attempt(step, borrowed.as_ref()).await;
        let relogin_is_futile = self.sessions.get(name).is_some_and(|s| s.relogin_is_futile);
        let mut attempts = 1;
        while self.retry && attempts < ATTEMPTS_MAX {
            let mut pause = RETRY_PAUSE;
            match retry_decision(&step.op, &completed.outcome) {
                RetryDecision::Accept => break,
                RetryDecision::Retry => {}
                RetryDecision::LoginFirst if own_session && !relogin_is_futile => {
                    let Some(login) = self
                        .sessions
                        .get(name)
                        .and_then(|session| session.login.clone())
                    else {
                        break;
                    };
                    pause = self.environment.relogin_pause().unwrap_or(pause);
                    sleep(pause).await;
                    let mut relogin = relogin_step(step, login);
                    if self.environment.plan().cluster.signed_tokens.is_some() {
                        let session = self.sessions.get(name);
                        relogin.when.member =
                            session.and_then(|session| session.login_member.clone());
                    }
                    let renewed = self.attempt(&relogin, None).await;
                    if is_permanent_rejection(&renewed.outcome) {
                        break;
                    }
                }
                RetryDecision::LoginFirst => break,
            }
            sleep(pause).await;
            completed = self.attempt(step, borrowed.as_ref()).await;
            attempts += 1;
        }
        if attempts == ATTEMPTS_MAX
            && retry_decision(&step.op, &completed.outcome) == RetryDecision::LoginFirst
            && let Some(session) = self.sessions.get_mut(name)
        {
            session.relogin_is_futile = true;
        }
        let mut copies = Vec::from_iter(std::mem::take(&mut self.copies).into_values());
        let is_unmet =
            |it: &CompletedCall| step.when.expect.is_some_and(|e| !e.met_by(&it.outcome));
        match copies.iter().position(is_unmet) {
            Some(unmet) => copies.swap_remove(unmet),
            None => copies.pop().unwrap_or(completed),
        }
    }

    /// Makes one attempt at the step, without retrying, and returns the finished call.
    ///
    /// A step that sets `in_flight` sends the copies that have no final outcome yet, and returns the one that needs the most
    /// before a retry.
    async fn attempt(&mut self, step: &PlanStep, borrowed: Option<&ClientToken>) -> CompletedCall {
        let when = &step.when;
        let members = when.member.as_ref().unwrap_or(&self.members);
        let member = self
            .environment
            .choose(members, &mut self.turn, &mut self.rng);
        let member = self.next_member.take().unwrap_or(member);
        let name = step.session();
        let login = matches!(step.op, Op::Login { .. });
        let token = if login || when.anonymous {
            None
        } else {
            borrowed.or_else(|| {
                self.sessions
                    .get(name)
                    .and_then(|session| session.token.as_ref())
            })
        };
        let timeout = Duration::from_millis(when.timeout_ms.unwrap_or(TIMEOUT_MS));
        let relative = when.at_revision.map(|it| self.revisions.resolve(it));
        let revision = self.resume_at.filter(|_| when.resume).or(relative);
        let resolved = revision.map(|revision| with_revision(&step.op, revision));
        self.caller.unread = Duration::from_millis(when.unread_ms.unwrap_or(0));
        self.caller.keeps_stream = when.keep_stream;
        let call = CallParams {
            member,
            op: resolved.as_ref().unwrap_or(&step.op),
            token,
            timeout,
        };
        if let Some(issue) = &when.issue {
            let completed = self.caller.issue(call, issue).await;
            if completed.token.is_some() {
                let session = self.sessions.entry(name.to_owned()).or_default();
                session.token.clone_from(&completed.token);
            }
            return completed;
        }
        let transport = if when.json {
            CallTransport::Json
        } else {
            CallTransport::Grpc
        };
        if let Some(count) = when.in_flight {
            let decision = |it: &CompletedCall| retry_decision(call.op, &it.outcome);
            let is_due =
                |it: &u64| self.copies.get(it).map(decision) != Some(RetryDecision::Accept);
            let offsets = Vec::from_iter((0..count).filter(is_due));
            let all = self.caller.call_many(transport, call, &offsets).await;
            all.iter()
                .for_each(|it| self.revisions.observe(call.op, &it.outcome));
            self.copies.extend(offsets.into_iter().zip(all));
            let worst = self.copies.values().max_by_key(|it| decision(it));
            return worst.expect("`in_flight` is at least 1").clone();
        }
        let completed = self.caller.call_over(transport, call).await;
        self.revisions.observe(call.op, &completed.outcome);
        self.resume_at = resume::next_revision(call.op, &completed.outcome).or(self.resume_at);
        if login {
            let session = self.sessions.entry(name.to_owned()).or_default();
            session.login = Some(step.op.clone());
            session.login_member.clone_from(&when.member);
            session.relogin_is_futile = false;
            if completed.token.is_some() {
                session.token.clone_from(&completed.token);
                session.issued.clone_from(&completed.token);
            } else if let Some((forgery, issued)) = when.forge_token.zip(session.issued.as_ref())
                && is_permanent_rejection(&completed.outcome)
            {
                session.token = issued.forge(forgery, completed.number);
            }
        }
        completed
    }
}

/// Returns whether a login was rejected for a reason that a retry cannot fix.
fn is_permanent_rejection(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Refused { code, .. } if code != "Unavailable")
}

/// Returns a step that sends the operation `login`, to get a new token for `step`. The new step copies the `session`,
/// `member` and `timeout_ms` fields of `step`.
fn relogin_step(step: &PlanStep, login: Op) -> PlanStep {
    let mut relogin = PlanStep::plain(login);
    relogin.when.session.clone_from(&step.when.session);
    relogin.when.member.clone_from(&step.when.member);
    relogin.when.timeout_ms = step.when.timeout_ms;
    relogin
}
