//! The cluster under test. It is either the user's (`--endpoints`) or a local one (`--server`). A local cluster is
//! replaced by a fresh one whenever a plan leaves it damaged, and after a fixed number of plans.

use crate::error::LiveError;
use crate::faults::{FaultCommands, FaultInjector, LocalClusterFaultKind};
use crate::interrupt::InterruptFlag;
use crate::local::{LocalCluster, MemberExit, ServerConfig};
use crate::members::AdminClient;
use crate::namespace::{PlanNamespace, RUN_PREFIX};
use crate::runner::{PlanResult, PlanRunner};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::random_u64;

use gatehouse_judge::black_box::{RuleSet, crash_finding};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_plans::fuzz::SharedOrDisposableCluster;
use gatehouse_plans::plan::Plan;
use pb::cluster_client::ClusterClient;
use pb::maintenance_client::MaintenanceClient;

use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// Time within which the members of a new local cluster must serve requests.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum number of attempts to start a local cluster. An attempt can fail because another program takes a chosen port
/// before the member listens on it.
const START_ATTEMPTS: u32 = 3;

/// Number of plans after which a local cluster is replaced. This bounds the members' history, files and memory, and
/// with them the time that a restart or a snapshot takes, however long the run is.
const PLANS_PER_CLUSTER: u64 = 500;

/// Interval at which the processes of a local cluster are checked for an exit.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The cluster to test, as selected by `--endpoints` or `--server`.
#[derive(Clone)]
pub(crate) enum ClusterUnderTestSpec {
    /// A running cluster, with the shell commands that inject faults into it.
    Endpoints(Arc<AdminClient>, FaultCommands),
    /// A server program to run, with the kinds of faults that generated plans may contain.
    Server(ServerConfig, Vec<LocalClusterFaultKind>),
}

impl ClusterUnderTestSpec {
    /// Returns whether the cluster is disposable or shared. A local cluster that this program starts is disposable. A
    /// running cluster at `--endpoints` is shared.
    pub(crate) fn cluster_use(&self) -> SharedOrDisposableCluster {
        match self {
            ClusterUnderTestSpec::Endpoints(..) => SharedOrDisposableCluster::Shared,
            ClusterUnderTestSpec::Server(..) => SharedOrDisposableCluster::Disposable,
        }
    }
}

/// The cluster under test, on which plans run one after another.
pub(crate) struct TestCluster {
    choice: ClusterUnderTestSpec,
    pub(crate) runner: PlanRunner,
    /// Tasks that track the leader and watch the server processes. They end when this value is dropped.
    background: JoinSet<()>,
    /// Prefix of the namespaces of all plans.
    prefix: String,
    /// Number of plans that have been started on this cluster.
    plans: u64,
    /// Whether the last plan left the cluster in a state in which no further plan can run.
    is_damaged: bool,
}

impl TestCluster {
    /// Connects to the cluster, after starting it if it is a local one. If `rules` is `None`, detects the rule set.
    pub(crate) async fn open(
        choice: ClusterUnderTestSpec,
        rules: Option<RuleSet>,
        interrupt: InterruptFlag,
    ) -> Result<TestCluster, LiveError> {
        let (members, faults, mut background) = match &choice {
            ClusterUnderTestSpec::Endpoints(members, commands) => {
                let faults = FaultInjector::Commands(commands.clone());
                (Arc::clone(members), faults, JoinSet::new())
            }
            ClusterUnderTestSpec::Server(config, kinds) => {
                let (local, members, background) = start_local(config).await?;
                let faults = FaultInjector::Local(local, kinds.clone());
                (members, faults, background)
            }
        };
        let initial = members.read_auth_state().await?;
        let is_detected = rules.is_none();
        let rules = match rules {
            Some(rules) => rules,
            None => members.detect_rules().await?,
        };
        let tracked = Arc::clone(&members);
        background.spawn(async move { tracked.track_leader().await });
        Ok(TestCluster {
            runner: PlanRunner {
                cluster_use: choice.cluster_use(),
                members,
                initial,
                faults,
                interrupt,
                rules,
                may_mix_etcd_releases: matches!(choice, ClusterUnderTestSpec::Endpoints(..))
                    && !(is_detected && rules == RuleSet::Gatehouse),
            },
            choice,
            background,
            prefix: format!("{RUN_PREFIX}{:08x}", random_u64() >> 32),
            plans: 0,
            is_damaged: false,
        })
    }

    /// Returns whether another test plan can run. A damaged local cluster is replaced, so the result is always true for
    /// a local cluster. A cluster at `--endpoints` cannot be replaced, so the result is false once it is down or has
    /// diverged.
    pub(crate) fn can_continue(&self) -> bool {
        !self.is_damaged || self.local().is_some()
    }

    /// Runs and checks one plan. First replaces a local cluster that the previous plan has damaged, or that has run
    /// [`PLANS_PER_CLUSTER`] plans.
    pub(crate) async fn run_plan(
        &mut self,
        plan: &Arc<Plan>,
        seed: u64,
    ) -> Result<PlanResult, LiveError> {
        if (self.is_damaged || self.plans >= PLANS_PER_CLUSTER) && self.local().is_some() {
            self.replace().await?;
        }
        self.plans += 1;
        let names = PlanNamespace::new(&format!("{}/{}", self.prefix, self.plans));
        let result = self.runner.run_plan(Arc::clone(plan), seed, names).await;
        let mut run = match result {
            Err(LiveError::Cluster(reason)) if self.local().is_some() => {
                let failure = Verdict::stuck(format!("the cluster became unusable: {reason}"));
                self.runner.outage(plan, seed, failure)
            }
            // A member that never served is a wrong endpoint. A member that stops after the first plan is a finding.
            Err(failure @ LiveError::Cluster(_)) if self.plans > 1 => {
                self.runner.check_outage(plan, seed).await.ok_or(failure)?
            }
            result => result?,
        };

        self.is_damaged = run.is_cluster_down;
        if let Some(local) = self.local().cloned() {
            self.is_damaged = self.is_damaged || !self.has_initial_members_and_no_alarm().await;
            if let Some(exit) = local.exited_members().into_iter().next() {
                self.is_damaged = true;
                record_crash(&mut run, exit);
            }
        }
        Ok(run)
    }

    /// Stops the background tasks, and removes the cluster if it is a local one.
    pub(crate) async fn close(mut self) {
        self.background.shutdown().await;
    }

    fn local(&self) -> Option<&Arc<LocalCluster>> {
        match &self.runner.faults {
            FaultInjector::Local(local, _) => Some(local),
            FaultInjector::Commands(_) => None,
        }
    }

    async fn replace(&mut self) -> Result<(), LiveError> {
        self.background.shutdown().await;
        if let Some(local) = self.local() {
            for member in 1..=local.count() {
                local.kill(member).await;
            }
        }
        let (rules, interrupt) = (self.runner.rules, self.runner.interrupt.clone());
        *self = TestCluster::open(self.choice.clone(), Some(rules), interrupt).await?;
        Ok(())
    }

    /// Returns whether the cluster still has its initial number of members and has no active alarm. A server that
    /// wrongly allows a call may have changed its membership or raised an alarm.
    async fn has_initial_members_and_no_alarm(&self) -> bool {
        let admin = &self.runner.members;
        let request = pb::MemberListRequest { linearizable: true };
        let list = admin.request("listing the members", request, |channel, request| async {
            ClusterClient::new(channel).member_list(request).await
        });
        let request = pb::AlarmRequest::default();
        let alarms = admin.request("listing the alarms", request, |channel, request| async {
            MaintenanceClient::new(channel).alarm(request).await
        });
        tokio::try_join!(list, alarms).is_ok_and(|(list, alarms)| {
            list.members.len() as u64 == admin.count() && alarms.alarms.is_empty()
        })
    }
}

/// Starts a local cluster and waits until all members serve requests.
///
/// Returns the cluster, its admin client and a background task. The task watches the member processes. If one of them
/// exits by itself, the task tells the admin client to stop retrying its requests.
async fn start_local(
    config: &ServerConfig,
) -> Result<(Arc<LocalCluster>, Arc<AdminClient>, JoinSet<()>), LiveError> {
    let mut attempts = 1;
    loop {
        let local = Arc::new(LocalCluster::start(config).await?);
        let password = format!("{:016x}{:016x}", random_u64(), random_u64());
        let members = Arc::new(AdminClient::new(local.endpoints(), None, password));
        let mut background = JoinSet::new();
        let (watched, admin) = (Arc::downgrade(&local), Arc::clone(&members));
        background.spawn(async move {
            let is_intact = |local: Arc<LocalCluster>| local.exited_members().is_empty();
            while watched.upgrade().is_some_and(is_intact) {
                sleep(EXIT_POLL_INTERVAL).await;
            }
            admin.abandon();
        });
        let Err(member) = members.wait_until_all_serve(START_TIMEOUT).await else {
            return Ok((local, members, background));
        };
        let (problem, log) = match local.exited_members().into_iter().next() {
            Some(exit) => (
                format!("n{} ended with {}", exit.member, exit.status),
                exit.log,
            ),
            None => {
                let seconds = START_TIMEOUT.as_secs();
                let problem = format!("n{member} did not serve requests within {seconds} s");
                (problem, local.log_tail(member))
            }
        };
        let is_port_taken = log.iter().any(|line| line.contains("already in use"));
        if !is_port_taken || attempts == START_ATTEMPTS {
            let log = match log.is_empty() {
                true => "its log is empty".to_owned(),
                false => format!("its log ends with:\n    {}", log.join("\n    ")),
            };
            let program = config.program.display();
            return Err(LiveError::Server(format!(
                "{program} did not start: {problem}; {log}"
            )));
        }
        attempts += 1;
    }
}

/// Adds a member's crash to the result of the plan during which it happened. The crash becomes the plan's verdict,
/// unless the checker has found a violation.
fn record_crash(run: &mut PlanResult, exit: MemberExit) {
    let (member, status) = (exit.member, exit.status);
    let log = exit
        .log
        .into_iter()
        .map(|line| format!("n{member}: {line}"));
    let crash = Verdict::stuck(format!("n{member} ended by itself, with {status}"));
    let crash = crash_finding(crash.about_member(member).with_explanation(log.collect()));
    if run.verdict.kind != VerdictKind::Violation {
        run.history.events.pop();
        run.history.finish(crash.clone());
        run.findings.clear();
        run.verdict = crash.clone();
    }
    run.findings.push(crash);
}
