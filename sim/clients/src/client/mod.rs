//! Runs the clients of a plan. Each client runs its steps in order, with one call in flight unless a step sets
//! `in_flight`. A client without `retry` never resends a call: a hidden retry would turn a lost response into a
//! duplicate that the checker cannot see.

mod resume;
mod retry;

use crate::calls::{Call, Called, Caller, Transport};
use crate::chance::{Purpose, Rng};
use crate::plan::{DEFAULT_SESSION, Members, Step, TIMEOUT_MS};
use crate::site::Site;
use crate::token::Token;
use gatehouse_judge::record::{Op, Outcome};
use gatehouse_judge::words;
use retry::{Advice, advise};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Maximum number of attempts that a retrying client makes for one step.
const ATTEMPTS_MAX: u32 = 20;

/// Backoff between two attempts. It is short compared with an election, so that a measured gap in service is caused by
/// the cluster and not by the client.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A client's login session: the current token, and the login needed to get a new one.
#[derive(Default)]
struct Session {
    token: Option<Token>,
    login: Option<Op>,
    /// The member that the login step named, if any. Not every member can sign JWTs.
    giver: Option<Members>,
    /// Whether a step used up its attempts because every new token was rejected. This happens when the clocks of the
    /// signing and verifying members differ by more than the token TTL. The client then stops renewing this session's
    /// token.
    is_in_vain: bool,
}

/// The state of one client while it runs its steps.
struct Client {
    site: Arc<dyn Site>,
    caller: Caller,
    members: Members,
    retry: bool,
    turn: usize,
    rng: Rng,
    sessions: BTreeMap<String, Session>,
    /// Revision at which the client's last watch would resume.
    resume_at: Option<i64>,
}

/// Runs all steps of the client at index `planned` in the plan. `name` is the client's name in the history, and
/// `number`, which starts at 1, selects its random stream.
pub async fn run(site: Arc<dyn Site>, planned: usize, name: String, number: u64) {
    let plan = Arc::clone(site.plan());
    let planned = &plan.clients[planned];
    let mut client = Client {
        caller: Caller::new(&site, name, planned.certificate.as_deref()),
        members: planned.member.clone(),
        retry: planned.retry,
        turn: 0,
        rng: Rng::new(site.seed(), Purpose::Client(number)),
        sessions: BTreeMap::new(),
        resume_at: None,
        site,
    };
    for step in &planned.steps {
        for _ in 0..step.times() {
            client.step(step).await;
        }
    }
}

impl Client {
    async fn step(&mut self, step: &Step) {
        let site = Arc::clone(&self.site);
        let (labels, when) = (site.labels(), &step.when);
        if let Some(label) = &when.wait_for_start {
            labels.wait_sent(label).await;
        }
        if let Some(label) = &when.wait_for {
            labels.wait_returned(label).await;
        }
        let borrowed = match &when.use_token_of {
            Some(label) => match labels.wait_returned(label).await {
                Some(token) => Some(token),
                None => return labels.returned(when.label.as_ref(), None),
            },
            None => None,
        };
        if let Some(pause) = when.after_ms {
            sleep(Duration::from_millis(
                self.rng.between(pause.low, pause.high),
            ))
            .await;
        }
        if let Op::MemberRemove { old: member }
        | Op::MemberPromote { new: member }
        | Op::AlarmRaise { of: member }
        | Op::AlarmDisarm { of: member }
        | Op::MoveLeader { to: member } = &step.op
            && site.id_of(*member).is_none()
        {
            // The member has not been added, so it has no ID to put in the request. Skip the step.
            return labels.returned(when.label.as_ref(), None);
        }
        labels.sent(when.label.as_ref());
        let called = self.perform(step, borrowed).await;
        if let Some(expected) = when.expect
            && !expected.met_by(&called.outcome)
        {
            let sentence = format!(
                "client \"{}\", call {}: the scenario expects \"{}\" of {}, and it was {}",
                self.caller.name(),
                called.number,
                expected.name(),
                words::describe_op(&step.op),
                words::outcome(&called.outcome)
            );
            site.unmet(called.number, sentence);
        }
        labels.returned(when.label.as_ref(), called.token);
    }

    /// Makes the step's call, and retries it if the client has `retry` set.
    async fn perform(&mut self, step: &Step, borrowed: Option<Token>) -> Called {
        let name = step.when.session.as_deref().unwrap_or(DEFAULT_SESSION);
        let own_session = borrowed.is_none() && !step.when.anonymous;
        let mut called = self.once(step, borrowed.as_ref()).await;
        let is_in_vain = self.sessions.get(name).is_some_and(|s| s.is_in_vain);
        let mut attempts = 1;
        while self.retry && step.when.in_flight.is_none() && attempts < ATTEMPTS_MAX {
            match advise(&step.op, &called.outcome) {
                Advice::Accept => break,
                Advice::Repeat => {}
                Advice::LoginFirst if own_session && !is_in_vain => {
                    let Some(login) = self
                        .sessions
                        .get(name)
                        .and_then(|session| session.login.clone())
                    else {
                        break;
                    };
                    sleep(RETRY_PAUSE).await;
                    let mut again = login_again(step, login);
                    if self.site.plan().cluster.signed_tokens.is_some() {
                        let session = self.sessions.get(name);
                        again.when.member = session.and_then(|session| session.giver.clone());
                    }
                    let renewed = self.once(&again, None).await;
                    if is_final(&renewed.outcome) {
                        break;
                    }
                }
                Advice::LoginFirst => break,
            }
            sleep(RETRY_PAUSE).await;
            called = self.once(step, borrowed.as_ref()).await;
            attempts += 1;
        }
        if attempts == ATTEMPTS_MAX
            && advise(&step.op, &called.outcome) == Advice::LoginFirst
            && let Some(session) = self.sessions.get_mut(name)
        {
            session.is_in_vain = true;
        }
        called
    }

    /// Makes one attempt at the step: a single call, or `in_flight` concurrent calls. For concurrent calls, returns the
    /// first that does not meet the step's expectation, or else the last.
    async fn once(&mut self, step: &Step, borrowed: Option<&Token>) -> Called {
        let when = &step.when;
        let members = when.member.as_ref().unwrap_or(&self.members);
        let member = self.site.choose(members, &mut self.turn, &mut self.rng);
        let name = when.session.as_deref().unwrap_or(DEFAULT_SESSION);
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
        let resumed = self.resume_at.filter(|_| when.resume);
        let resumed = resumed.map(|revision| resume::starting_at(&step.op, revision));
        let call = Call {
            member,
            op: resumed.as_ref().unwrap_or(&step.op),
            token,
            timeout,
        };
        if let Some(issue) = &when.issue {
            let called = self.caller.issue(call, issue).await;
            if called.token.is_some() {
                let session = self.sessions.entry(name.to_owned()).or_default();
                session.token.clone_from(&called.token);
            }
            return called;
        }
        let transport = if when.json {
            Transport::Json
        } else {
            Transport::Grpc
        };
        if let Some(count) = when.in_flight {
            let mut all = self.caller.call_many(transport, call, count).await;
            let unmet = all.iter().position(|called| {
                when.expect
                    .is_some_and(|expected| !expected.met_by(&called.outcome))
            });
            return all.swap_remove(unmet.unwrap_or(all.len() - 1));
        }
        let called = self.caller.call_over(transport, call).await;
        self.resume_at = resume::next_revision(call.op, &called.outcome).or(self.resume_at);
        if login {
            let session = self.sessions.entry(name.to_owned()).or_default();
            session.login = Some(step.op.clone());
            session.giver.clone_from(&when.member);
            session.is_in_vain = false;
            if called.token.is_some() {
                session.token.clone_from(&called.token);
            }
        }
        called
    }
}

/// Returns whether a login was rejected for a reason that a retry cannot fix.
fn is_final(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Refused { code, .. } if code != "Unavailable")
}

/// Returns the login step that renews the session of `step`, with the same member and timeout as `step`.
fn login_again(step: &Step, login: Op) -> Step {
    let mut again = Step::plain(login);
    again.when.session.clone_from(&step.when.session);
    again.when.member.clone_from(&step.when.member);
    again.when.timeout_ms = step.when.timeout_ms;
    again
}

/// The reason why a plan's set-up did not finish.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetupFailure {
    /// A step was rejected, which indicates a mistake in the plan or a bug in the server.
    Refused(String),
    /// The cluster did not elect a leader or complete a step in time.
    Stuck(String),
}

/// Timeout of the whole set-up. No fault is injected during the set-up, so a healthy cluster needs only one election
/// and a few round trips.
const SETUP_LIMIT: Duration = Duration::from_secs(60);

/// Runs the plan's set-up steps in order, retrying each until it succeeds.
///
/// # Errors
/// Returns an error if a step is rejected or the set-up times out.
pub async fn set_up(site: Arc<dyn Site>) -> Result<(), SetupFailure> {
    let plan = Arc::clone(site.plan());
    let start = tokio::time::Instant::now();
    while !site.has_leader() {
        if start.elapsed() > SETUP_LIMIT {
            return Err(SetupFailure::Stuck("no leader was elected".to_owned()));
        }
        sleep(Duration::from_millis(10)).await;
    }
    let mut client = Client {
        caller: Caller::new(&site, "setup", None),
        members: Members::default(),
        retry: false,
        turn: 0,
        rng: Rng::new(site.seed(), Purpose::Client(0)),
        sessions: BTreeMap::new(),
        resume_at: None,
        site: Arc::clone(&site),
    };
    for step in &plan.setup {
        let mut maybe_done = false;
        loop {
            let called = client.once(step, None).await;
            match &called.outcome {
                Outcome::Ok(_) => {
                    site.labels()
                        .returned(step.when.label.as_ref(), called.token.clone());
                    break;
                }
                // An earlier attempt with an unknown outcome took effect, so the retry is rejected as a duplicate.
                Outcome::Refused { code, .. } if code != "Unavailable" && maybe_done => {
                    site.labels().returned(step.when.label.as_ref(), None);
                    break;
                }
                Outcome::Refused { code, message } if code != "Unavailable" => {
                    let refusal = format!(
                        "call {}: set-up step \"{}\" was refused: {message}",
                        called.number,
                        words::describe_op(&step.op)
                    );
                    return Err(SetupFailure::Refused(refusal));
                }
                Outcome::Refused { .. } => {}
                Outcome::Unknown { .. } => maybe_done = true,
            }
            if start.elapsed() > SETUP_LIMIT {
                return Err(SetupFailure::Stuck(format!(
                    "set-up step \"{}\" was never done",
                    words::describe_op(&step.op)
                )));
            }
            sleep(RETRY_PAUSE).await;
        }
    }
    Ok(())
}
