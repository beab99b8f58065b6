//! Runs the set-up steps of a plan.

use super::{ClientRunner, LoginSession, RETRY_PAUSE};
use crate::calls::RecordingClient;
use crate::environment::ClientEnvironment;
use crate::plan::{MemberRole, MemberSelector, PlanStep, TIMEOUT_MS, batches};
use futures_util::future::join_all;
use gatehouse_judge::record::Outcome;
use gatehouse_judge::{Refusal, words};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// The reason why a plan's set-up did not finish.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetupFailure {
    /// A step was rejected, which indicates a mistake in the plan or a bug in the server.
    Refused(String),
    /// The cluster did not elect a leader or complete a step in time.
    Stuck(String),
}

/// Timeout for all set-up steps of a plan together. No fault is injected during the set-up, so a healthy cluster needs
/// only one leader election and a few round trips. A slow plan and injected delays extend it.
const SETUP_TIMEOUT: Duration = Duration::from_secs(60);

/// The sessions of the clients that have a `user`, by the clients' names.
#[derive(Clone, Default)]
pub struct Logins(pub(super) Arc<BTreeMap<String, BTreeMap<String, LoginSession>>>);

/// Runs the plan's set-up steps in order, and then the logins of its clients. Each call is retried until it succeeds.
///
/// # Errors
/// Returns an error if a step is rejected or the set-up times out.
pub async fn set_up(environment: Arc<dyn ClientEnvironment>) -> Result<Logins, SetupFailure> {
    let plan = Arc::clone(environment.plan());
    let start = tokio::time::Instant::now();
    let limits = plan.time_limits();
    let planned =
        Duration::from_millis(limits.recovery_ms + plan.setup_calls() * limits.response_ms);
    let is_overdue = || start.elapsed() > SETUP_TIMEOUT.max(planned) + environment.injected_delay();
    while !environment.has_leader() {
        if is_overdue() {
            return Err(SetupFailure::Stuck("no leader was elected".to_owned()));
        }
        sleep(Duration::from_millis(10)).await;
    }
    let caller = RecordingClient::new(&environment, "setup", None);
    let mut client = ClientRunner::new(Arc::clone(&environment), caller, 0);
    for batch in batches(&plan.setup) {
        let mut lanes = client.lanes(batch);
        let runs = std::iter::once(&mut client).chain(&mut lanes).zip(batch);
        let runs = runs.map(|(lane, step)| lane.set_up(step, limits.response_ms, &is_overdue));
        join_all(runs)
            .await
            .into_iter()
            .collect::<Result<(), _>>()?;
        client.join(lanes);
    }
    let mut logins = BTreeMap::new();
    for planned in &plan.clients {
        let Some(login) = planned.user.as_ref().and_then(|user| plan.login_of(user)) else {
            continue;
        };
        let step = PlanStep::plain(login);
        client.members = plan.login_members(&planned.member);
        for name in planned.names() {
            client.caller = RecordingClient::new(&environment, &name, None);
            (client.turn, client.sessions) = (0, BTreeMap::new());
            client
                .set_up(&step, limits.response_ms, &is_overdue)
                .await?;
            logins.insert(name, client.sessions.clone());
        }
    }
    Ok(Logins(Arc::new(logins)))
}

impl ClientRunner {
    async fn set_up(
        &mut self,
        step: &PlanStep,
        response_ms: u64,
        is_overdue: &impl Fn() -> bool,
    ) -> Result<(), SetupFailure> {
        let environment = Arc::clone(&self.environment);
        let is_final = |code: &str| !matches!(code, "Unavailable" | "DeadlineExceeded");
        let (mut step, mut maybe_done) = (step.clone(), false);
        loop {
            let delayed = environment.injected_delay();
            let completed = self.attempt(&step, None).await;
            match &completed.outcome {
                Outcome::Ok(_) => {
                    environment
                        .labels()
                        .returned(step.when.label.as_ref(), completed.token.clone());
                    return Ok(());
                }
                // The leader has changed since the client chose it.
                Outcome::Refused { message, .. }
                    if step.when.member == Some(MemberSelector::Named(MemberRole::Leader))
                        && Refusal::from_message(message) == Some(Refusal::NotLeader) => {}
                // An earlier attempt with an unknown outcome took effect, so the retry is rejected as a duplicate.
                Outcome::Refused { code, .. } if is_final(code) && maybe_done => {
                    environment
                        .labels()
                        .returned(step.when.label.as_ref(), None);
                    return Ok(());
                }
                Outcome::Refused { code, message } if is_final(code) => {
                    let refusal = format!(
                        "call {}: set-up step \"{}\" was refused: {message}",
                        completed.number,
                        words::describe_op(&step.op)
                    );
                    return Err(SetupFailure::Refused(refusal));
                }
                outcome => {
                    maybe_done |= matches!(outcome, Outcome::Unknown { .. });
                    // The step's own timeout may be too short for the plan's network, disks and windows.
                    let timeout_ms = step.when.timeout_ms.unwrap_or(TIMEOUT_MS);
                    let delayed = environment.injected_delay().saturating_sub(delayed);
                    let delayed_ms = u64::try_from(delayed.as_millis()).unwrap_or(0);
                    step.when.timeout_ms = Some(timeout_ms.max(response_ms) + delayed_ms);
                }
            }
            if is_overdue() {
                return Err(SetupFailure::Stuck(format!(
                    "set-up step \"{}\" did not succeed before the timeout",
                    words::describe_op(&step.op)
                )));
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
