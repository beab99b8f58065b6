//! The second half of a run: the faults are healed, and from now on the cluster owes progress. On every voter a fresh login and a
//! permitted write must succeed within [`Limits::service`]; then all voters must reach one applied index, at which their hashes are
//! read for the judge, and learners must catch up with that index. The plan's costs stay in force, and the limits grow with them.
//!
//! A member that has been removed, or whose data is damaged or gone, owes nothing. `docs/server.md`: "A member that was removed
//! stops by itself"; "It refuses to start with a damaged or outdated store"; "A member that has lost its data directory cannot start
//! again under its old identity".

use crate::run::cluster::client_keepalive;
use crate::run::world::World;
use gatehouse::pb::etcdserverpb::HashKvResponse;
use gatehouse_clients::calls::{Call, Called, Caller, code_name};
use gatehouse_clients::plan::{Issue, Liveness, Plan, SignedTokens, Tokens};
use gatehouse_clients::token::Token;
use gatehouse_judge::record::{Op, Outcome, What};
use gatehouse_judge::words;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use tonic::Status;

/// Time from healing to service with election timeouts of up to a second. Measured over 20 seeds for each kind of fault: at worst
/// 3.0 s to the first write when both ends of a connection ping.
const RECOVERY_MS: u64 = 5_000;

/// Time in which members that answer must be seen at one applied index. The index moves while short-lived tokens are used and links
/// are slow: within 7 s, one of 6,000 generated plans had no such moment.
const SAME_INDEX_MS: u64 = 60_000;

/// Time after which a single call is repeated.
const CALL_MS: u64 = 2_000;

/// Longest mean round trip that the limits above include, milliseconds.
const INCLUDED_ROUND_TRIP_MS: u64 = 100;

/// Round trips, each with a sync, of a login and a write on a new connection to a follower.
const CALL_ROUND_TRIPS: u64 = 8;

/// Round trips to reconnect, elect a leader and find the end of a follower's log, and then make those calls.
const RECOVERY_ROUND_TRIPS: u64 = 12 + CALL_ROUND_TRIPS;

/// Time limits of the final check, in virtual time.
#[derive(Clone, Copy)]
struct Limits {
    /// From healing until a member serves.
    service: Duration,
    /// Until all members have been seen at one applied index.
    same_index: Duration,
    /// For one call.
    call: Duration,
}

impl Limits {
    fn of(plan: &Plan) -> Limits {
        let latency = plan.network.latency_ms;
        let is_far = latency.low + latency.high > INCLUDED_ROUND_TRIP_MS;
        let round_trip = plan.sync_ms() + if is_far { plan.round_trip_ms() } else { 0 };
        // A member may have to fetch everything, in a snapshot whose parts take a round trip each, apply it, and compact it.
        let work = plan.total_work();
        let parts = work.bytes / plan.cluster.snapshot_part_bytes as u64;
        let parts = if is_far { parts } else { 0 };
        let catch_up = 2 * plan.transfer_ms(work) + 3 * plan.apply_ms(work) + parts * round_trip;
        let recovery = RECOVERY_MS.max(RECOVERY_MS * plan.cluster.election_ms / 1_000);
        let service = recovery + RECOVERY_ROUND_TRIPS * round_trip + catch_up;
        // A client may first have to notice that its own connection is dead.
        let service = Duration::from_millis(service) + 2 * client_keepalive(plan);
        Limits {
            service,
            same_index: Duration::from_millis(SAME_INDEX_MS).max(2 * service),
            call: Duration::from_millis(CALL_MS + CALL_ROUND_TRIPS * round_trip),
        }
    }
}

/// Pause between two tries.
const PAUSE: Duration = Duration::from_millis(50);

const INVALID_TOKEN: &str = "etcdserver: invalid auth token";

/// A login while the cluster has as many tokens as it may have.
const TOO_MANY: &str = "etcdserver: too many requests";

/// A signed token that was given just before the last late change of auth.
const OLD_REVISION: &str = "etcdserver: revision of auth store is old";

/// How long a token lives that is signed for the proof: longer than that, whatever the members' clocks have come to show.
const ISSUED_TTL_S: u64 = 3_600;

/// Why progress was not proven.
#[derive(PartialEq)]
pub(crate) enum Failure {
    /// What was not achieved in time, in one sentence.
    Late(String),
    /// The plan's own limit of tokens keeps a proof from logging in. `docs/etcd-users.md`: "At that limit, a login that does not
    /// end one of its own user's tokens is refused with `too many requests`."
    NoRoom,
}

/// Proves that every member serves again, and reads their hashes.
///
/// # Errors
/// What was not achieved in time.
pub(crate) async fn prove(world: &Arc<World>) -> Result<(), Failure> {
    let healed = Instant::now();
    let members: Vec<_> = (1..=world.cluster.size())
        .map(|member| {
            let world = Arc::clone(world);
            world
                .cluster
                .clients()
                .clone()
                .spawn(async move { Prover::new(&world, member, healed).serve().await })
        })
        .collect();
    let mut token = None;
    let mut failures = Vec::new();
    for member in members {
        // Each proof ends by itself at the bound, so all are awaited: none is cut off in the middle of a call.
        match member.await {
            Ok(Ok(login)) => token = login.or(token),
            Ok(Err(failure)) => failures.push(failure),
            Err(error) => failures.push(Failure::Late(format!(
                "a proof of liveness ended early: {error}"
            ))),
        }
    }
    // A member that is stuck comes before one that could not be tried.
    match failures
        .into_iter()
        .min_by_key(|failure| *failure == Failure::NoRoom)
    {
        Some(failure) => Err(failure),
        None => {
            let world = Arc::clone(world);
            let clients = world.cluster.clients().clone();
            let probed = clients.spawn(async move { probe(&world, token).await });
            probed
                .await
                .unwrap_or_else(|error| Err(format!("reading the hashes ended early: {error}")))
                .map_err(Failure::Late)
        }
    }
}

/// The client that proves one member's service.
struct Prover {
    world: Arc<World>,
    member: u64,
    user: Option<Liveness>,
    caller: Caller,
    healed: Instant,
    limits: Limits,
}

impl Prover {
    fn new(world: &Arc<World>, member: u64, healed: Instant) -> Prover {
        Prover {
            world: Arc::clone(world),
            member,
            user: world.plan.liveness.clone(),
            caller: world.caller(format!("liveness-{member}"), None),
            healed,
            limits: Limits::of(&world.plan),
        }
    }

    async fn serve(mut self) -> Result<Option<Token>, Failure> {
        let key = match &self.user {
            None => "liveness".to_owned(),
            Some(user) => user.key.clone(),
        };
        let put = Op::Put {
            key: key.into(),
            value: format!("n{}", self.member).into(),
            prev_kv: false,
            lease: 0,
        };
        loop {
            let mut token = None;
            if let Some(user) = self.user.clone() {
                let op = match self.outside_issuer() {
                    Some(_) => Op::AuthStatus {},
                    None => login(&user),
                };
                match self.until_done(&op, None).await? {
                    Some(called) => token = called.token,
                    None => return Ok(None),
                }
            }
            let called = self.until_done(&put, token.as_ref()).await?;
            if called.is_none_or(|called| matches!(called.outcome, Outcome::Ok(_))) {
                return Ok(token);
            }
        }
    }

    /// How long a login may be overtaken by those of the other proofs. Where a user may not have a token for each of them, they
    /// end each other's, and that goes on for as long as several are left. `docs/etcd-users.md`: "The next login ends the
    /// token of this user that has been unused for longest".
    fn patience(&self) -> Duration {
        if self.world.plan.tokens.per_user_max < self.world.cluster.size() {
            self.limits.same_index
        } else {
            self.limits.service
        }
    }

    /// How tokens are signed for a member that cannot sign them itself.
    fn outside_issuer(&self) -> Option<&SignedTokens> {
        let signed = self.world.plan.cluster.signed_tokens.as_ref();
        signed.filter(|signed| signed.verify_only.contains(&self.member))
    }

    /// Repeats a call until it is done, or the member is lost. A login while auth is off is as done as it can be.
    async fn until_done(
        &mut self,
        op: &Op,
        token: Option<&Token>,
    ) -> Result<Option<Called>, Failure> {
        while self.world.cluster.owes_service(self.member) {
            let call = Call {
                member: self.member,
                op,
                token,
                timeout: self.limits.call,
            };
            let called = match (self.outside_issuer(), op, &self.user) {
                (Some(_), Op::AuthStatus {}, Some(user)) => {
                    self.caller.issue(call, &issue(user)).await
                }
                _ => self.caller.call(call).await,
            };
            let last = match &called.outcome {
                Outcome::Ok(_) => return Ok(Some(called)),
                Outcome::Refused { message, .. }
                    if message == "etcdserver: authentication is not enabled" =>
                {
                    return Ok(Some(called));
                }
                // Other proofs log in as the same user, and may have made room for themselves at the limit of its tokens.
                // Whether this token could end is the judge's question; here a new login must do.
                Outcome::Refused { message, .. }
                    if (message == INVALID_TOKEN || message == OLD_REVISION)
                        && token.is_some()
                        && self.healed.elapsed() < self.patience() =>
                {
                    sleep(PAUSE).await;
                    return Ok(Some(called));
                }
                Outcome::Refused { code, message } | Outcome::Unknown { code, message } => {
                    format!("{code} \"{message}\"")
                }
            };
            if self.healed.elapsed() >= self.limits.service {
                let is_limited = self.world.plan.tokens.total_max < Tokens::default().total_max;
                if is_limited && matches!(op, Op::Login { .. }) && last.contains(TOO_MANY) {
                    return Err(Failure::NoRoom);
                }
                return Err(Failure::Late(format!(
                    "n{} does not serve \"{}\" {} s after everything was healed; call {} was the last to fail: {last}",
                    self.member,
                    words::describe_op(op),
                    self.limits.service.as_secs(),
                    called.number
                )));
            }
            sleep(PAUSE).await;
        }
        Ok(None)
    }
}

/// Reads every member's hashes at one applied index, not necessarily at one time: the cluster has work of its own (it
/// reports and expires tokens), so an index may be over before the last member has been asked. All are asked at once, since
/// asking is itself a use of a token, which the cluster reports.
async fn probe(world: &Arc<World>, mut token: Option<Token>) -> Result<(), String> {
    let mut seen: BTreeMap<u64, BTreeMap<u64, HashKvResponse>> = BTreeMap::new();
    let (start, limits) = (Instant::now(), Limits::of(&world.plan));
    // When all members were last known to answer.
    let mut alive = start;
    let mut callers: BTreeMap<u64, Caller> = BTreeMap::new();
    loop {
        let mut last = Vec::new();
        let (mut answered, mut refused) = (0, None);
        // One may be lost only now.
        let all = 1..=world.cluster.size();
        let members: Vec<u64> = all
            .filter(|member| world.cluster.owes_service(*member))
            .collect();
        let by_member = members.iter().map(|member| {
            let caller = callers.remove(member);
            (*member, caller.unwrap_or_else(|| prober(world)))
        });
        for asked in ask_all(by_member, token.as_ref(), limits.call) {
            let (member, caller, hashes) = asked
                .await
                .map_err(|error| format!("reading the hashes ended early: {error}"))?;
            callers.insert(member, caller);
            match hashes {
                Ok(hashes) => {
                    last.push(format!("n{member} {}", hashes.applied_index));
                    answered += 1;
                    let at_index = seen.entry(hashes.applied_index).or_default();
                    at_index.insert(member, hashes);
                }
                Err(status) => {
                    let (code, message) = (code_name(&status), status.message());
                    last.push(format!("n{member}: {code} \"{message}\""));
                    // Without one: auth may have been off at the last login, and be on now.
                    let needs_login = message == INVALID_TOKEN || token.is_none();
                    refused = needs_login.then_some(member).or(refused);
                }
            }
        }
        let is_whole = |(_, probes): &(&u64, &BTreeMap<u64, HashKvResponse>)| {
            members.iter().all(|member| probes.contains_key(member))
        };
        if let Some((index, probes)) = seen.iter().find(is_whole) {
            for (member, hashes) in probes {
                world.recorder.event(probed(*member, hashes));
            }
            return await_learners(world, *index, limits.service).await;
        }
        if answered == members.len() {
            alive = Instant::now();
        }
        if alive.elapsed() >= limits.service || start.elapsed() >= limits.same_index {
            return Err(format!(
                "the members were not seen at one applied index within {} s without work ({})",
                start.elapsed().as_secs(),
                last.join(", ")
            ));
        }
        if let (Some(member), Some(user)) = (refused, &world.plan.liveness) {
            token = log_in(world, member, user).await;
        }
        sleep(PAUSE).await;
    }
}

/// Waits until every learner has applied `index`. Learners are not asked for more, because of `docs/behaviours.md`: "Until then it
/// answers only Status and serializable reads".
async fn await_learners(world: &World, index: u64, limit: Duration) -> Result<(), String> {
    let start = Instant::now();
    let lags = |member: &u64| {
        world.cluster.is_running_learner(*member) && world.recorder.applied_index(*member) < index
    };
    while let Some(learner) = (1..=world.cluster.size()).find(lags) {
        if start.elapsed() >= limit {
            let seconds = limit.as_secs();
            return Err(format!(
                "the learner n{learner} has not applied index {index} {seconds} s after the voters"
            ));
        }
        sleep(PAUSE).await;
    }
    Ok(())
}

fn prober(world: &Arc<World>) -> Caller {
    world.caller("liveness", None)
}

type Asked = (u64, Caller, Result<HashKvResponse, Status>);

/// Asks every member for its hashes, each over connections of its own.
fn ask_all(
    callers: impl Iterator<Item = (u64, Caller)>,
    token: Option<&Token>,
    timeout: Duration,
) -> Vec<JoinHandle<Asked>> {
    let asked = callers.map(|(member, mut caller)| {
        let token = token.cloned();
        tokio::spawn(async move {
            let hashes = caller.hashes(member, token.as_ref(), timeout).await;
            (member, caller, hashes)
        })
    });
    asked.collect()
}

async fn log_in(world: &Arc<World>, member: u64, user: &Liveness) -> Option<Token> {
    let is_signed = world.plan.cluster.signed_tokens.is_some();
    let op = if is_signed {
        Op::AuthStatus {}
    } else {
        login(user)
    };
    let call = Call {
        member,
        op: &op,
        token: None,
        timeout: Limits::of(&world.plan).call,
    };
    let mut prober = prober(world);
    if is_signed {
        // One token for all members, whose clocks may differ by more than a login's lives.
        prober.issue(call, &issue(user)).await.token
    } else {
        prober.call(call).await.token
    }
}

fn issue(user: &Liveness) -> Issue {
    Issue {
        user: user.user.clone(),
        ttl_s: ISSUED_TTL_S,
        ..Issue::default()
    }
}

fn login(user: &Liveness) -> Op {
    Op::Login {
        user: user.user.as_str().into(),
        password: user.password.as_str().into(),
    }
}

fn probed(member: u64, hashes: &HashKvResponse) -> What {
    What::Probe {
        member,
        index: hashes.applied_index,
        kv_hash: hashes.hash,
        auth_hash: hashes.auth_hash,
        digest: hashes.digest,
    }
}
