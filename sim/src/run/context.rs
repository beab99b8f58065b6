//! State shared by the clients and faults of one run: the plan, the cluster, the history recorder and the progress of
//! labelled steps.

use crate::run::cluster::SimulatedCluster;
use crate::run::credentials::{password, tls};
use crate::run::holds::Holds;
use crate::run::recorder::{self, HistoryRecorder};
use gatehouse::platform::Channel;
use gatehouse_judge::record::{AuthStatus, HistoryEventKind, IssuedJwt, Op};
use gatehouse_plans::calls::RecordingClient;
use gatehouse_plans::environment::{ClientEnvironment, ClientHolds, FinishedStep};
use gatehouse_plans::labels::PlanStepProgressByLabel;
use gatehouse_plans::plan::{ExternalJwt, MemberRole, MemberSelector, Plan};
use gatehouse_plans::rng::Rng;
use std::sync::{Arc, OnceLock};

/// A raft ID that no etcd member has, because their IDs are hashes.
const UNKNOWN_MEMBER_ID: u64 = 1;

/// State shared by all clients and faults of one run.
pub(crate) struct RunContext {
    /// Plan being run: a scenario or a generated plan.
    pub(crate) plan: Arc<Plan>,
    /// Seed for all random choices of the run, such as a delay for which the plan gives only a range.
    pub(crate) seed: u64,
    /// Simulated members and the network that connects them to each other and to the clients.
    pub(crate) cluster: SimulatedCluster,
    pub(crate) recorder: HistoryRecorder,
    /// Tracks which labelled steps have started and finished. A step in a plan can have a `label`, so that other steps
    /// and faults can wait for it.
    pub(crate) labels: PlanStepProgressByLabel,
    /// Set when the clients start, if the run has holds or an order.
    pub(crate) holds: OnceLock<Arc<Holds>>,
}

impl RunContext {
    /// Creates a client called `name`. If the cluster uses TLS, the client's certificate has `user` as its CN.
    pub(crate) fn new_client(
        self: &Arc<Self>,
        name: impl Into<String>,
        user: Option<&str>,
    ) -> RecordingClient {
        RecordingClient::new(&self.client_environment(), name, user)
    }

    /// Returns this context as a [`ClientEnvironment`], the trait through which the simulated clients access the run.
    pub(crate) fn client_environment(self: &Arc<Self>) -> Arc<dyn ClientEnvironment> {
        Arc::clone(self) as Arc<dyn ClientEnvironment>
    }

    /// Starts the plan's holds and its order. They need the hooks of Gatehouse.
    pub(crate) fn start_holds(self: &Arc<Self>) {
        let context = Arc::downgrade(self);
        let choose = move |members: &_, turn: &mut _, rng: &mut _| {
            context
                .upgrade()
                .map_or(1, |it| it.choose(members, turn, rng))
        };
        if self.cluster.etcd().is_none()
            && let Some(holds) =
                Holds::install(&self.plan, self.seed, &self.recorder, Box::new(choose))
        {
            self.holds.get_or_init(|| holds);
        }
    }

    /// Chooses one member according to the selector `members`, and returns that member's number.
    ///
    /// If the selector is a list, successive calls go through the list round-robin. `turn` holds the current position
    /// in the list, and this function increments it.
    pub(crate) fn choose(&self, members: &MemberSelector, turn: &mut usize, rng: &mut Rng) -> u64 {
        let size = self.cluster.size();
        match members {
            MemberSelector::One(member) => *member,
            MemberSelector::Rotate(list) => {
                let member = list[*turn % list.len()];
                *turn += 1;
                member
            }
            // A valid plan has the name of a client only in a group, whose members are chosen without it.
            MemberSelector::Named(MemberRole::Any) | MemberSelector::Client(_) => {
                let any = 1..=size;
                let any: Vec<u64> = any.filter(|member| self.is_eligible(*member)).collect();
                rng.pick(&any).copied().unwrap_or(1)
            }
            MemberSelector::Named(MemberRole::Leader) => {
                // Always use the RNG, so that later random values do not depend on whether there is a leader.
                let any = rng.between(1, size);
                self.recorder.leader().unwrap_or(any)
            }
            MemberSelector::Named(MemberRole::Follower) => {
                let followers = self.followers();
                rng.pick(&followers).copied().unwrap_or(1)
            }
            MemberSelector::Named(MemberRole::LastFollower) => {
                self.followers().last().copied().unwrap_or(1)
            }
            MemberSelector::HitBy { fault } => self.fault_target(
                *fault,
                &self.plan.fault_target(*fault).unwrap_or_default(),
                rng,
            ),
        }
    }

    /// Returns the member that the fault with this number hits. The first call chooses it among `members`.
    pub(crate) fn fault_target(
        &self,
        fault: usize,
        members: &MemberSelector,
        rng: &mut Rng,
    ) -> u64 {
        let candidate = self.choose_once(members, rng);
        self.recorder.fault_target_or(fault, candidate)
    }

    /// Chooses a member for a fault.
    pub(crate) fn choose_once(&self, members: &MemberSelector, rng: &mut Rng) -> u64 {
        match members {
            // A client rotates through a list of members. A fault happens only once, so it picks one of them at random.
            MemberSelector::Rotate(list) => rng.one_of(list),
            members => self.choose(members, &mut 0, rng),
        }
    }

    /// Returns the members that may be the target of a call or fault, without the current leader. In a single-member
    /// cluster, the only member is returned even if it is the leader.
    fn followers(&self) -> Vec<u64> {
        let leader = self.recorder.leader();
        let all = (1..=self.cluster.size()).filter(|member| self.is_eligible(*member));
        all.filter(|member| self.cluster.size() == 1 || leader != Some(*member))
            .collect()
    }

    /// Whether `member` may be chosen as the target of a call or fault. This depends on whether the plan has spares,
    /// which are machines that can join the cluster during a run.
    ///
    /// - Without spares, every member may be chosen, because clients cannot know which members are down.
    /// - With spares, the member must have been added to the cluster and must still take part in the run. A spare that
    ///   starts before it is added, or is removed before it has joined, may wait for ever, and so would its clients.
    fn is_eligible(&self, member: u64) -> bool {
        let cluster = &self.plan.cluster;
        let has_been_added = member <= cluster.members || self.recorder.raft_id(member).is_some();
        let cannot_join = self.recorder.is_removed(member) && !self.recorder.has_started(member);
        cluster.spares == 0
            || (has_been_added && !cannot_join && !self.cluster.is_out_of_service(member))
    }
}

impl ClientEnvironment for RunContext {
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
        let call = self.recorder.invoke(client, member, token, op);
        if let Some(holds) = self.holds.get() {
            holds.invoked(client, member, call);
        }
        call
    }

    fn note_kept_stream(&self, first: u64, position: u64, call: u64) {
        self.recorder.note_kept_stream(first, position, call);
    }

    fn holds(&self) -> Option<&dyn ClientHolds> {
        Some(&**self.holds.get()?)
    }

    fn event(&self, what: HistoryEventKind) {
        self.recorder.event(what);
    }

    fn unmet(&self, call: u64, sentence: String) {
        self.recorder.unmet_expectation(call, sentence);
    }

    fn note_step(&self, step: FinishedStep) {
        self.recorder.note_step(step);
    }

    fn note_skipped(&self, step: String) {
        self.recorder.note_omitted(step);
    }

    fn connect(&self, member: u64, certificate: Option<&str>) -> Channel {
        let uses_tls = self.plan.cluster.tls;
        self.cluster
            .connect(member, uses_tls.then(|| tls::for_client(certificate)))
    }

    fn is_simulated(&self) -> bool {
        true
    }

    fn is_simulated_etcd(&self) -> bool {
        self.cluster.etcd().is_some()
    }

    fn injected_delay(&self) -> std::time::Duration {
        self.recorder.delayed_time()
    }

    fn has_leader(&self) -> bool {
        self.recorder.leader().is_some()
    }

    fn choose(&self, members: &MemberSelector, turn: &mut usize, rng: &mut Rng) -> u64 {
        RunContext::choose(self, members, turn, rng)
    }

    fn id_of(&self, member: u64) -> Option<u64> {
        // etcd's rules can check the permission of a call that names an unknown member.
        let unknown = self.cluster.etcd().map(|_| UNKNOWN_MEMBER_ID);
        self.recorder.raft_id(member).or(unknown)
    }

    fn member_added(&self, member: u64, id: u64) {
        if self.cluster.etcd().is_some() {
            self.recorder.member_added(member, id);
        }
    }

    fn peer_url(&self, member: u64) -> String {
        recorder::peer_url(member)
    }

    fn password(&self, id: &str) -> String {
        password::password(id)
    }

    fn signed(&self, call: u64, token: &str, is_forged: bool) -> Option<IssuedJwt> {
        self.recorder.note_token(token);
        self.cluster.jwt_keys().decode(call, token, is_forged)
    }

    fn issue(&self, status: AuthStatus, issue: &ExternalJwt) -> Option<String> {
        self.cluster.jwt_keys().issue(status, issue)
    }
}
