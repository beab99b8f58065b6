//! Implements [`ClientEnvironment`], the clients' interface to the cluster, for a real cluster.

use crate::members::AdminClient;
use crate::namespace::{PlanNamespace, ROOT};
use crate::revisions;
use gatehouse::platform::{Channel, random_bytes};
use gatehouse_judge::record::{AuthStatus, Event, HistoryEventKind, IssuedJwt, Op, Outcome, Reply};
use gatehouse_plans::environment::ClientEnvironment;
use gatehouse_plans::labels::PlanStepProgressByLabel;
use gatehouse_plans::plan::{ExternalJwt, MemberRole, MemberSelector as Chosen, Plan};
use gatehouse_plans::rng::Rng;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;
use tonic::metadata::AsciiMetadataValue;

/// The raft ID that plans use for a machine that is not a member. Real IDs are 64-bit hashes or random numbers.
const NON_MEMBER_ID: u64 = 1;

/// The state of the cluster before a plan's first step.
pub(crate) struct ClusterStateBeforePlan {
    pub(crate) revision: i64,
    pub(crate) has_root: bool,
    /// The peer URL that the test plan's MemberAdd calls use, or an empty string if the plan has no such call.
    ///
    /// The URL belongs to an existing member. A MemberAdd call therefore fails even if the caller is authorised, and
    /// the cluster's membership stays unchanged.
    pub(crate) taken_peer_url: String,
}

/// The history events that were recorded during a test plan, and the number of calls among them.
#[derive(Default)]
pub(crate) struct HistoryEventsAndCallCount {
    pub(crate) events: Vec<Event>,
    pub(crate) calls: u64,
}

/// The [`ClientEnvironment`] for a real cluster, as opposed to a simulated one. The clients of one test plan reach the
/// cluster through it.
pub(crate) struct LiveClusterEnvironment {
    plan: Arc<Plan>,
    seed: u64,
    labels: PlanStepProgressByLabel,
    members: Arc<AdminClient>,
    names: PlanNamespace,
    before: ClusterStateBeforePlan,
    /// Whether the plan's setup has finished.
    is_setup_done: AtomicBool,
    passwords: Mutex<BTreeMap<String, String>>,
    start: Instant,
    recorded: Mutex<HistoryEventsAndCallCount>,
}

impl LiveClusterEnvironment {
    pub(crate) fn new(
        (plan, seed): (Arc<Plan>, u64),
        members: Arc<AdminClient>,
        names: PlanNamespace,
        before: ClusterStateBeforePlan,
    ) -> LiveClusterEnvironment {
        let root_password_id = plan.setup.iter().find_map(|step| match &step.op {
            Op::UserAdd { user, password } if user == ROOT => Some(password.to_string()),
            _ => None,
        });
        let passwords = root_password_id.map(|id| (id, members.password().to_owned()));
        LiveClusterEnvironment {
            labels: PlanStepProgressByLabel::new(&plan),
            plan,
            seed,
            members,
            names,
            before,
            is_setup_done: AtomicBool::new(false),
            passwords: Mutex::new(passwords.into_iter().collect()),
            start: Instant::now(),
            recorded: Mutex::default(),
        }
    }

    /// Records root's login before the plan, if it returned a JWT. The set-up sends that token, and the checker would
    /// otherwise judge its calls by the rules for simple tokens. Returns whether there is such a JWT.
    pub(crate) fn record_jwt_of_setup(&self) -> bool {
        let token = self.members.token();
        let Some(jwt) = token.and_then(|token| self.signed(0, token.to_str().ok()?, false)) else {
            return false;
        };
        let (user, password) = (ROOT.into(), "root-1".into());
        let call = self.invoke("setup", 1, None, &Op::Login { user, password });
        let outcome = Outcome::Ok(Box::default());
        self.event(HistoryEventKind::Return { call, outcome });
        self.event(HistoryEventKind::Signed(Box::new(IssuedJwt {
            call,
            ..jwt
        })));
        true
    }

    /// Records that the set-up has finished. During the set-up, calls without a token are sent as root; from now on
    /// they are sent anonymously.
    pub(crate) fn finish_setup(&self) {
        self.is_setup_done.store(true, Ordering::Relaxed);
    }

    /// Removes and returns the events recorded so far, which form the plan's history. An event that is recorded after
    /// this call is not part of the history.
    pub(crate) fn take_recorded(&self) -> HistoryEventsAndCallCount {
        std::mem::take(&mut self.lock_recorded())
    }

    fn lock_recorded(&self) -> MutexGuard<'_, HistoryEventsAndCallCount> {
        // Every update is a single push, so a poisoned lock still holds consistent data.
        self.recorded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, recorded: &mut HistoryEventsAndCallCount, what: HistoryEventKind) {
        let at_us = u64::try_from(self.start.elapsed().as_micros()).unwrap_or(u64::MAX);
        recorded.events.push(Event { at_us, what });
    }

    /// Returns whether `op` is a set-up step that is unnecessary because the cluster already has a `root` user. Such a
    /// step either creates the user `root` or grants it the role `root`.
    fn is_redundant_root_setup(&self, op: &Op) -> bool {
        let is_about_root = match op {
            Op::UserAdd { user, .. } => user == ROOT,
            Op::GrantRole { user, role } => user == ROOT && role == ROOT,
            _ => false,
        };
        is_about_root && self.before.has_root && !self.is_setup_done.load(Ordering::Relaxed)
    }

    fn followers(&self) -> Vec<u64> {
        let leader = self.members.leader();
        let all = 1..=self.members.count();
        let followers: Vec<u64> = all.filter(|member| leader != Some(*member)).collect();
        if followers.is_empty() {
            vec![1]
        } else {
            followers
        }
    }
}

impl ClientEnvironment for LiveClusterEnvironment {
    fn plan(&self) -> &Arc<Plan> {
        &self.plan
    }

    fn seed(&self) -> u64 {
        self.seed
    }

    fn labels(&self) -> &PlanStepProgressByLabel {
        &self.labels
    }

    fn invoke(&self, client: &str, member: u64, token: Option<u64>, op: &Op) -> u64 {
        let mut recorded = self.lock_recorded();
        recorded.calls += 1;
        let call = recorded.calls;
        let what = HistoryEventKind::Invoke {
            call,
            client: client.into(),
            member,
            token,
            op: Box::new(op.clone()),
        };
        self.push(&mut recorded, what);
        call
    }

    fn event(&self, what: HistoryEventKind) {
        self.push(&mut self.lock_recorded(), what);
    }

    /// Does nothing. This method is called when a step's outcome differs from the step's `expect` field. Those
    /// expectations are written for the simulated cluster and need not hold for a real one.
    fn unmet(&self, _call: u64, _sentence: String) {}

    fn connect(&self, member: u64, _certificate: Option<&str>) -> Channel {
        self.members.connect(member)
    }

    fn has_leader(&self) -> bool {
        self.members.has_leader()
    }

    fn choose(&self, members: &Chosen, turn: &mut usize, rng: &mut Rng) -> u64 {
        let any = |rng: &mut Rng| rng.between(1, self.members.count());
        match members {
            Chosen::One(member) => self.members.wrap_member(*member),
            Chosen::Rotate(list) => {
                let member = list[*turn % list.len()];
                *turn += 1;
                self.members.wrap_member(member)
            }
            // Set-up steps run one after another, and the leader completes each in half as many network hops.
            Chosen::Named(MemberRole::Any) if !self.is_setup_done.load(Ordering::Relaxed) => {
                self.members.leader().unwrap_or_else(|| any(rng))
            }
            // A plan that refers to the member of a fault is rejected when it is loaded.
            Chosen::Named(MemberRole::Any) | Chosen::HitBy { .. } | Chosen::Client(_) => any(rng),
            Chosen::Named(MemberRole::Leader) => self.members.leader().unwrap_or_else(|| any(rng)),
            Chosen::Named(MemberRole::Follower) => {
                rng.pick(&self.followers()).copied().unwrap_or(1)
            }
            Chosen::Named(MemberRole::LastFollower) => {
                self.followers().last().copied().unwrap_or(1)
            }
        }
    }

    fn relogin_pause(&self) -> Option<std::time::Duration> {
        // A rejected token, unlike an unavailable member, is no reason to wait for an election.
        Some(std::time::Duration::from_millis(5))
    }

    fn id_of(&self, member: u64) -> Option<u64> {
        if member > self.plan.cluster.members {
            return Some(NON_MEMBER_ID);
        }
        self.members.id_of(member)
    }

    fn peer_url(&self, _member: u64) -> String {
        self.before.taken_peer_url.clone()
    }

    fn password(&self, id: &str) -> String {
        let mut passwords = self
            .passwords
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let generate = || {
            random_bytes::<16>()
                .iter()
                .fold(String::new(), |mut text, byte| {
                    let _ = write!(text, "{byte:02x}");
                    text
                })
        };
        passwords
            .entry(id.to_owned())
            .or_insert_with(generate)
            .clone()
    }

    /// Returns placeholder claims if `token` looks like a JWT, that is, if it has three parts separated by dots.
    /// Returns `None` otherwise. The claims are placeholders because only the cluster can verify the real ones.
    fn signed(&self, call: u64, token: &str, is_forged: bool) -> Option<IssuedJwt> {
        (token.split('.').count() == 3).then(|| IssuedJwt {
            call,
            user: "".into(),
            revision: 0,
            expires_us: 0,
            forged: is_forged,
        })
    }

    fn issue(&self, _status: AuthStatus, _issue: &ExternalJwt) -> Option<String> {
        None
    }

    fn token_of_nobody(&self) -> Option<AsciiMetadataValue> {
        let is_setup_done = self.is_setup_done.load(Ordering::Relaxed);
        self.members.token().filter(|_| !is_setup_done)
    }

    fn outward<'o>(&self, op: &'o Op) -> Cow<'o, Op> {
        if self.is_redundant_root_setup(op) {
            return Cow::Owned(Op::UserGet { user: ROOT.into() });
        }
        let mut op = self.names.add_prefixes(op);
        revisions::convert_op_to_cluster(self.before.revision, &mut op);
        Cow::Owned(op)
    }

    fn inward(&self, op: &Op, reply: Reply) -> Reply {
        self.names.strip_prefixes(op, reply)
    }
}
