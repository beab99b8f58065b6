//! The liveness check, which runs after all faults are healed and verifies that the cluster makes progress again.
//!
//! On every voter, a fresh login and a permitted write must succeed within [`LivenessCheckTimeouts::service`]. All voters must
//! then reach the same applied index, and the hashes of their state at that index are recorded for the checker. All
//! learners must catch up with that index. The plan's simulated costs (latency, bandwidth, disk sync time and CPU time)
//! still apply, and the time limits grow with them.
//!
//! A member that was removed must stop instead. One whose data is damaged or lost is exempt. `docs/running.md`: "A removed
//! member stops by itself"; "It refuses to start with a damaged or outdated store"; "A member that has lost its
//! data directory cannot start again under its old identity".

use super::{no_progress, plan_mistakes, state_difference};
use crate::run::cluster::{SimulatedCluster, client_keepalive};
use crate::run::context::RunContext;
use gatehouse::pb::etcdserverpb::HashKvResponse;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{HistoryEventKind, Op, Outcome};
use gatehouse_judge::subjects::Subjects;
use gatehouse_judge::verdict::Verdict;
use gatehouse_judge::words;
use gatehouse_plans::calls::{CallParams, CompletedCall, RecordingClient, code_name};
use gatehouse_plans::plan::{ExternalJwt, JwtConfig, LivenessCheck, Plan};
use gatehouse_plans::token::ClientToken;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tonic::Status;

/// Additional time for etcd to recover. It promises no bound, and repeats some steps only after a timeout of 5 to 10 s.
const ETCD_RECOVERY: Duration = Duration::from_secs(30);

/// Time limit for all members to report the same applied index at the end of a run, in milliseconds. A shorter limit
/// applies if a member stops responding.
///
/// The limit is generous because the applied index can keep advancing: log entries refresh and expire short-lived auth
/// tokens. On a slow network, the members then take a long time to reach the same index. A limit of 7 s failed one of
/// 6,000 generated plans.
const SAME_INDEX_MS: u64 = 60_000;

/// Base timeout of a single call of the liveness check, in milliseconds. Extra time is added if the plan has a slow
/// network or slow disks. A call that times out is retried.
const CALL_MS: u64 = 2_000;

/// Number of network round trips that a client needs to connect to a follower, log in and write a key. The time limits
/// of the liveness check allow for one disk sync in each of these round trips.
const CALL_ROUND_TRIPS: u64 = 8;

/// Time limits of the liveness check, in virtual time.
#[derive(Clone, Copy)]
pub(crate) struct LivenessCheckTimeouts {
    /// Maximum time that a member may take to serve requests again, counted from the moment at which all faults were
    /// healed.
    pub(crate) service: Duration,
    /// Maximum time that the liveness check waits for all members to report the same applied index.
    pub(crate) same_index: Duration,
    pub(crate) call: Duration,
}

impl LivenessCheckTimeouts {
    pub(crate) fn of(plan: &Plan) -> LivenessCheckTimeouts {
        // The constants already cover the round trips of a local network.
        let is_high_latency = plan.long_round_trip_ms().is_some();
        let round_trip = plan.sync_ms()
            + if is_high_latency {
                plan.round_trip_ms()
            } else {
                0
            };
        // A client may first have to detect that its own connection is dead.
        let service =
            Duration::from_millis(plan.time_limits().recovery_ms) + 2 * client_keepalive(plan);
        LivenessCheckTimeouts {
            service,
            same_index: Duration::from_millis(SAME_INDEX_MS).max(2 * service),
            call: Duration::from_millis(CALL_MS + CALL_ROUND_TRIPS * round_trip),
        }
    }
}

/// Delay before the liveness check retries a failed attempt.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(50);

const INVALID_TOKEN: &str = "etcdserver: invalid auth token";

/// etcd's error message for a JWT with an outdated auth revision. The liveness check can receive this error if a
/// delayed auth change takes effect just after the check has obtained its JWT.
const OLD_REVISION: &str = "etcdserver: revision of auth store is old";

/// TTL in seconds of the JWTs that the liveness check signs itself. It is long enough that they do not expire during
/// the check, even if member clocks are skewed.
const ISSUED_TTL_S: u64 = 3_600;

/// Runs the liveness check at the end of a run, after all faults are healed. It checks that every voter serves requests
/// again. Then it records a hash of each member's state, all taken at the same applied index.
///
/// # Errors
/// Returns an error if a step does not succeed within its time limit, or if the plan itself prevents the check.
pub(crate) async fn check(context: &Arc<RunContext>) -> Result<(), Verdict> {
    let healed_at = Instant::now();
    let members: Vec<_> = (1..=context.cluster.size())
        .map(|member| {
            let context = Arc::clone(context);
            context.cluster.clients().clone().spawn(async move {
                LivenessCheckClient::new(&context, member, healed_at)
                    .log_in_and_write()
                    .await
            })
        })
        .collect();
    let mut token = None;
    let mut failure = Verdict::default();
    let timed_out = |sentence| no_progress::finding(context, sentence);
    for member in members {
        // Every task stops at its own deadline. Await all of them, so that none is aborted in the middle of a call.
        match member.await {
            Ok(Ok(login)) => token = login.or(token),
            Ok(Err(found)) => failure = failure.or(found),
            Err(error) => {
                failure = failure.or(timed_out(format!(
                    "a task of the liveness check failed: {error}"
                )))
            }
        }
    }
    if !failure.is_ok() {
        return Err(failure);
    }
    // etcd's hashes name no applied index. Each member's read of all keys is checked instead.
    if context.cluster.etcd().is_some() {
        return read_at_learners(context, token, healed_at).await;
    }
    let (clients, context) = (context.cluster.clients(), Arc::clone(context));
    let probed = clients.spawn(async move { record_hashes(&context, token).await });
    probed.await.unwrap_or_else(|error| {
        Err(timed_out(format!(
            "cannot read the members' state hashes: {error}"
        )))
    })
}

/// Checks that every running learner serves a serializable read.
async fn read_at_learners(
    context: &Arc<RunContext>,
    token: Option<ClientToken>,
    healed_at: Instant,
) -> Result<(), Verdict> {
    let (clients, context) = (context.cluster.clients(), Arc::clone(context));
    let reads = clients.spawn(async move {
        let machines = 1..=context.cluster.size();
        for learner in machines.filter(|member| context.cluster.is_running_learner(*member)) {
            let mut client = LivenessCheckClient::new(&context, learner, healed_at);
            client.is_due = SimulatedCluster::is_running_learner;
            client
                .call_with_retries(&get_all(true), token.as_ref())
                .await?;
        }
        Ok(())
    });
    // The task is never aborted, and its panic would end the whole simulation.
    reads.await.unwrap_or(Ok(()))
}

/// Client that the liveness check uses to test one member. After all faults are healed, it checks that the member
/// serves a login and a write.
struct LivenessCheckClient {
    context: Arc<RunContext>,
    member: u64,
    user: Option<LivenessCheck>,
    caller: RecordingClient,
    healed_at: Instant,
    limits: LivenessCheckTimeouts,
    /// Returns whether a member still has to serve this client.
    is_due: fn(&SimulatedCluster, u64) -> bool,
}

impl LivenessCheckClient {
    fn new(context: &Arc<RunContext>, member: u64, healed_at: Instant) -> LivenessCheckClient {
        let mut limits = LivenessCheckTimeouts::of(&context.plan);
        if context.cluster.etcd().is_some() {
            limits.service += ETCD_RECOVERY;
        }
        LivenessCheckClient {
            context: Arc::clone(context),
            member,
            user: context.plan.liveness.clone(),
            caller: context.new_client(format!("liveness-{member}"), None),
            healed_at,
            limits,
            is_due: SimulatedCluster::must_serve,
        }
    }

    async fn log_in_and_write(mut self) -> Result<Option<ClientToken>, Verdict> {
        let key = match &self.user {
            None => "liveness".to_owned(),
            Some(user) => user.key.clone(),
        };
        let put = Op::put(key, format!("n{}", self.member));
        loop {
            let mut token = None;
            if let Some(user) = self.user.clone() {
                let op = match self.external_jwt_config() {
                    Some(_) => Op::AuthStatus {},
                    None => login_op(&user),
                };
                match self.call_with_retries(&op, None).await? {
                    Some(completed) => token = completed.token,
                    None => return Ok(None),
                }
            }
            let is_done = |completed: Option<CompletedCall>| {
                completed.is_none_or(|completed| matches!(completed.outcome, Outcome::Ok(_)))
            };
            if is_done(self.call_with_retries(&put, token.as_ref()).await?)
                && (self.context.cluster.etcd().is_none()
                    || is_done(
                        self.call_with_retries(&get_all(false), token.as_ref())
                            .await?,
                    ))
            {
                return Ok(token);
            }
        }
    }

    /// Returns how long this client keeps logging in again when its auth token is rejected. The time counts from the
    /// moment at which all faults were healed.
    ///
    /// The time is longer if the plan allows fewer tokens per user than there are members. The liveness check runs one
    /// client per member, all as the same user. These clients then evict each other's tokens, even on a correct
    /// cluster.
    ///
    /// `docs/auth.md` describes the eviction: "A further login invalidates the user's least recently used token".
    fn relogin_timeout(&self) -> Duration {
        if self.context.plan.tokens.per_user_max < self.context.cluster.size() {
            self.limits.same_index
        } else {
            self.limits.service
        }
    }

    /// Returns the JWT settings if this client has to sign its own JWT instead of logging in. That is the case if the
    /// member under test can verify JWTs but has no key to sign them. Otherwise returns `None`.
    fn external_jwt_config(&self) -> Option<&JwtConfig> {
        let signed = self.context.plan.cluster.signed_tokens.as_ref();
        signed.filter(|signed| signed.verify_only.contains(&self.member))
    }

    /// Disarms the NOSPACE alarms that the plan has left, as an operator would. The checker judges whether they were justified.
    async fn disarm_alarms(&mut self, token: Option<&ClientToken>) {
        for of in 1..=self.context.cluster.size() {
            let (member, op, timeout) = (self.member, &Op::AlarmDisarm { of }, self.limits.call);
            self.caller
                .call(CallParams {
                    member,
                    op,
                    token,
                    timeout,
                })
                .await;
        }
    }

    /// Sends `op` to this client's member, retries until the call succeeds, and returns the completed call. Two errors
    /// also end the retries and are returned as a completed call:
    ///
    /// - "authentication is not enabled";
    /// - a rejected auth token, after which the caller logs in again.
    ///
    /// Returns `None` if the member no longer has to serve requests, for example because it was removed from the
    /// cluster.
    async fn call_with_retries(
        &mut self,
        op: &Op,
        token: Option<&ClientToken>,
    ) -> Result<Option<CompletedCall>, Verdict> {
        while (self.is_due)(&self.context.cluster, self.member) {
            let call = CallParams {
                member: self.member,
                op,
                token,
                timeout: self.limits.call,
            };
            let completed = match (self.external_jwt_config(), op, &self.user) {
                (Some(_), Op::AuthStatus {}, Some(user)) => {
                    self.caller.issue(call, &jwt_params(user)).await
                }
                _ => self.caller.call(call).await,
            };
            let last_error = match &completed.outcome {
                Outcome::Ok(_) => return Ok(Some(completed)),
                Outcome::Refused { message, .. }
                    if message == "etcdserver: authentication is not enabled" =>
                {
                    return Ok(Some(completed));
                }
                // The other liveness clients log in as the same user and may have evicted this token at the per-user
                // limit. The checker decides whether the rejection was legitimate; here it is enough to log in again.
                Outcome::Refused { message, .. }
                    if (message == INVALID_TOKEN || message == OLD_REVISION)
                        && token.is_some()
                        && self.healed_at.elapsed() < self.relogin_timeout() =>
                {
                    sleep(RETRY_DELAY).await;
                    return Ok(Some(completed));
                }
                Outcome::Refused { code, message } | Outcome::Unknown { code, message } => {
                    format!("{code} \"{message}\"")
                }
            };
            if self.healed_at.elapsed() >= self.limits.service {
                if let Outcome::Refused { message, .. } = &completed.outcome {
                    plan_mistakes::check(&self.context.plan, op, message)?;
                    if message.ends_with(plan_mistakes::NO_SPACE)
                        && self.context.cluster.etcd().is_some()
                    {
                        plan_mistakes::check_etcd_quota(
                            &self.context,
                            &mut self.caller,
                            token,
                            self.limits.call,
                        )
                        .await?;
                    }
                }
                let sentence = format!(
                    "n{} did not serve \"{}\" within {} s after all faults were healed; the last attempt, call {}, failed with {last_error}",
                    self.member,
                    words::describe_op(op),
                    self.limits.service.as_secs(),
                    completed.number
                );
                let subjects = Subjects::at(&[self.member], None).with_related([completed.number]);
                return Err(no_progress::finding(&self.context, sentence).about(subjects));
            }
            if last_error.contains(plan_mistakes::NO_SPACE) {
                self.disarm_alarms(token).await;
            }
            sleep(RETRY_DELAY).await;
        }
        Ok(None)
    }
}

fn get_all(serializable: bool) -> Op {
    Op::Get {
        key: "\0".into(),
        range_end: "\0".into(),
        serializable,
        limit: 0,
        revision: 0,
        count_only: false,
        in_parts: false,
        options: None,
    }
}

/// Records in the history a hash of each voter's state, all taken at the same applied index. Then waits until the
/// learners have applied that index too.
///
/// The applied index can keep advancing, because the cluster proposes log entries to refresh and expire auth tokens.
/// Even the hash queries cause such entries, because they use a token.
///
/// The function therefore queries all voters repeatedly and keeps every answer. It stops once some index has a hash
/// from every voter.
async fn record_hashes(
    context: &Arc<RunContext>,
    mut token: Option<ClientToken>,
) -> Result<(), Verdict> {
    let timed_out = |sentence| no_progress::finding(context, sentence);
    let mut hashes_by_index: BTreeMap<u64, BTreeMap<u64, HashKvResponse>> = BTreeMap::new();
    let (start, limits) = (Instant::now(), LivenessCheckTimeouts::of(&context.plan));
    // Last time at which all members responded.
    let mut all_responded_at = start;
    let mut callers: BTreeMap<u64, RecordingClient> = BTreeMap::new();
    loop {
        let mut statuses = Vec::new();
        let (mut answered, mut login_member) = (0, None);
        // Recompute the list in every round, since a member can go out of service at any time.
        let members = context.cluster.voters();
        let by_member = members.iter().map(|member| {
            let caller = callers.remove(member);
            (*member, caller.unwrap_or_else(|| hash_client(context)))
        });
        for task in request_hashes(by_member, token.as_ref(), limits.call) {
            let (member, caller, hashes) = task.await.map_err(|error| {
                timed_out(format!("cannot read the members' state hashes: {error}"))
            })?;
            callers.insert(member, caller);
            match hashes {
                Ok(hashes) => {
                    statuses.push(format!("n{member} {}", hashes.applied_index));
                    answered += 1;
                    let at_index = hashes_by_index.entry(hashes.applied_index).or_default();
                    at_index.insert(member, hashes);
                }
                Err(status) => {
                    let (code, message) = (code_name(&status), status.message());
                    statuses.push(format!("n{member}: {code} \"{message}\""));
                    if all_responded_at.elapsed() >= limits.service {
                        plan_mistakes::check(&context.plan, &Op::HashKv {}, message)?;
                    }
                    // A missing token also needs a login: auth may have been enabled since the last attempt.
                    let needs_login = message == INVALID_TOKEN || token.is_none();
                    login_member = needs_login.then_some(member).or(login_member);
                }
            }
        }
        let is_complete = |(_, probes): &(&u64, &BTreeMap<u64, HashKvResponse>)| {
            members.iter().all(|member| probes.contains_key(member))
        };
        if let Some((index, probes)) = hashes_by_index.iter().find(is_complete) {
            for (member, hashes) in probes {
                context.recorder.event(probe_event(*member, hashes));
                if let Some((first, expected)) = probes.first_key_value()
                    && (expected.auth_hash, expected.hash) != (hashes.auth_hash, hashes.hash)
                {
                    state_difference::annotate(&context.recorder, [*first, *member]);
                }
            }
            return await_learners(context, *index, limits.service)
                .await
                .map_err(timed_out);
        }
        if answered == members.len() {
            all_responded_at = Instant::now();
        }
        if all_responded_at.elapsed() >= limits.service || start.elapsed() >= limits.same_index {
            return Err(timed_out(format!(
                "the members did not report the same applied index within {} s after the workload ended ({})",
                start.elapsed().as_secs(),
                statuses.join(", ")
            )));
        }
        if let (Some(member), Some(user)) = (login_member, &context.plan.liveness) {
            token = log_in(context, member, user).await;
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Waits until every learner has applied the log entry at `index`.
///
/// The liveness check requires nothing else of a learner, because a learner does not serve writes before it is
/// promoted. `docs/running.md` says: "A learner answers only Status, Snapshot and serializable reads".
async fn await_learners(context: &RunContext, index: u64, limit: Duration) -> Result<(), String> {
    let start = Instant::now();
    let lags = |member: &u64| {
        context.cluster.is_running_learner(*member)
            && context.recorder.applied_index(*member) < index
    };
    while let Some(learner) = (1..=context.cluster.size()).find(lags) {
        if start.elapsed() >= limit {
            let seconds = limit.as_secs();
            return Err(format!(
                "learner n{learner} did not apply log index {index} within {seconds} s after the voters had applied it"
            ));
        }
        sleep(RETRY_DELAY).await;
    }
    Ok(())
}

/// Checks that every removed member stops. A spare machine that never managed to join has nothing to stop.
pub(crate) async fn check_removed_members(context: &RunContext) -> Result<(), Verdict> {
    let (start, limit) = (
        Instant::now(),
        LivenessCheckTimeouts::of(&context.plan).service,
    );
    let (cluster, recorder) = (&context.cluster, &context.recorder);
    // The cluster forgets the address of a removed member, so that member has to ask.
    let can_reach_a_member = |member| {
        let runs = |peer| cluster.must_serve(peer) || cluster.is_running_learner(peer);
        let is_initial = |peer| peer <= context.plan.cluster.members;
        let knows = |peer| recorder.knows(member, peer).unwrap_or(is_initial(peer));
        (1..=cluster.size()).any(|peer| runs(peer) && knows(peer))
    };
    let is_running = |member: &u64| {
        recorder.is_removed(*member)
            && recorder.has_started(*member)
            && !cluster.is_out_of_service(*member)
            && can_reach_a_member(*member)
    };
    while let Some(member) = (1..=context.cluster.size()).find(is_running) {
        if start.elapsed() >= limit {
            let seconds = limit.as_secs();
            let sentence = format!(
                "n{member} was removed, and still runs {seconds} s after the cluster has recovered"
            );
            return Err(Verdict::violation(Property::P17, sentence).about_member(member));
        }
        sleep(RETRY_DELAY).await;
    }
    Ok(())
}

fn hash_client(context: &Arc<RunContext>) -> RecordingClient {
    context.new_client("liveness", None)
}

type HashResponse = (u64, RecordingClient, Result<HashKvResponse, Status>);

/// Spawns one task per member that requests the hashes of that member's state. Each task uses its own connections.
fn request_hashes(
    callers: impl Iterator<Item = (u64, RecordingClient)>,
    token: Option<&ClientToken>,
    timeout: Duration,
) -> Vec<JoinHandle<HashResponse>> {
    let tasks = callers.map(|(member, mut caller)| {
        let token = token.cloned();
        tokio::spawn(async move {
            let hashes = caller.hashes(member, token.as_ref(), timeout).await;
            (member, caller, hashes)
        })
    });
    tasks.collect()
}

/// Returns a token for `user` from `member`, or `None` if the attempt fails.
pub(crate) async fn log_in(
    context: &Arc<RunContext>,
    member: u64,
    user: &LivenessCheck,
) -> Option<ClientToken> {
    let uses_jwt = context.plan.cluster.signed_tokens.is_some();
    let op = if uses_jwt {
        Op::AuthStatus {}
    } else {
        login_op(user)
    };
    let call = CallParams {
        member,
        op: &op,
        token: None,
        timeout: LivenessCheckTimeouts::of(&context.plan).call,
    };
    let mut client = hash_client(context);
    if uses_jwt {
        // Sign one long-lived JWT for all members, because their clocks may differ by more than the TTL of a login's
        // JWT.
        client.issue(call, &jwt_params(user)).await.token
    } else {
        client.call(call).await.token
    }
}

fn jwt_params(user: &LivenessCheck) -> ExternalJwt {
    ExternalJwt {
        user: user.user.clone(),
        ttl_s: ISSUED_TTL_S,
        ..ExternalJwt::default()
    }
}

fn login_op(user: &LivenessCheck) -> Op {
    Op::Login {
        user: user.user.as_str().into(),
        password: user.password.as_str().into(),
    }
}

fn probe_event(member: u64, hashes: &HashKvResponse) -> HistoryEventKind {
    HistoryEventKind::Probe {
        member,
        index: hashes.applied_index,
        kv_hash: hashes.hash,
        auth_hash: hashes.auth_hash,
        digest: hashes.digest,
    }
}
