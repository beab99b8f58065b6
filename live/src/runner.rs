//! Runs one test plan on a real cluster: the set-up, the clients and faults, and the check of the history.

use crate::admin::InitialAuthState;
use crate::agreement::{Disagreement, MEMBER_AGREEMENT};
use crate::error::LiveError;
use crate::faults::{FaultInjector, inject};
use crate::interrupt::InterruptFlag;
use crate::key_writers;
use crate::members::{AdminClient, RETRY_TIMEOUT};
use crate::namespace::PlanNamespace;
use crate::restarts;
use crate::revisions::ClusterToPlanRevisionMap;
use crate::site::{ClusterStateBeforePlan, LiveClusterEnvironment};
use gatehouse_judge::black_box::{RuleSet, ToleratedServerBehaviour};
use gatehouse_judge::record::{Event, Header, History, Op};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_judge::{Diagnosis, Effort, judge};
use gatehouse_plans::client::{self, SetupFailure};
use gatehouse_plans::environment::ClientEnvironment;
use gatehouse_plans::fuzz::SharedOrDisposableCluster;
use gatehouse_plans::plan::Plan;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Stack size of the checker thread, in bytes. The search for a linearization recurses deeply.
const CHECKER_STACK_BYTES: usize = 64 << 20;

/// Interval at which a running plan checks whether Ctrl-C or SIGTERM has been received.
const INTERRUPT_POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) struct PlanResult {
    pub(crate) verdict: Verdict,
    /// One finding for each cause, with the most severe first.
    pub(crate) findings: Vec<Verdict>,
    /// Number of calls that showed each behaviour which the rule set tolerates.
    pub(crate) tolerated: BTreeMap<ToleratedServerBehaviour, u64>,
    pub(crate) calls: u64,
    pub(crate) elapsed: Duration,
    pub(crate) history: History,
    /// Whether a member is down, so that no further plan can run.
    pub(crate) is_cluster_down: bool,
}

/// A failure that is detected while a plan runs, such as a timeout. Other failures are found later, when the checker
/// examines the history.
struct RunFailure {
    verdict: Verdict,
    /// Whether a member has stopped serving requests.
    is_down: bool,
}

pub(crate) struct PlanRunner {
    pub(crate) members: Arc<AdminClient>,
    pub(crate) initial: InitialAuthState,
    pub(crate) faults: FaultInjector,
    pub(crate) interrupt: InterruptFlag,
    pub(crate) rules: RuleSet,
    pub(crate) cluster_use: SharedOrDisposableCluster,
    /// Whether the cluster may have members of several etcd releases, also beside the given endpoints.
    pub(crate) may_mix_etcd_releases: bool,
}

impl PlanRunner {
    /// Runs a plan with the key and name prefixes in `names`. Then removes the plan's data from the cluster and checks
    /// the recorded history.
    pub(crate) async fn run_plan(
        &self,
        plan: Arc<Plan>,
        seed: u64,
        names: PlanNamespace,
    ) -> Result<PlanResult, LiveError> {
        let start = Instant::now();
        let is_disposable = self.cluster_use == SharedOrDisposableCluster::Disposable;
        let names = names.with_roles_of(&plan);
        let names = if is_disposable {
            names.with_open_ranges()
        } else {
            names
        };
        let before = self.prepare(&plan, &names).await?;
        let base = before.revision;
        let members = Arc::clone(&self.members);
        let site =
            LiveClusterEnvironment::new((Arc::clone(&plan), seed), members, names.clone(), before);
        let uses_jwts = site.record_jwt_of_setup();
        let site = Arc::new(site);
        let mut outcome = self.execute(&site).await;
        if uses_jwts
            && let Ok(Some(failure)) = &mut outcome
            && failure.verdict.kind == VerdictKind::Undecided
        {
            failure
                .verdict
                .add_remark("the cluster issues JWTs, but only simple tokens can be checked");
        }
        let recorded = site.take_recorded();
        if let Ok(None) = outcome {
            outcome = Ok(self.compare_members(&names, &recorded.events).await);
        }
        let mut is_cluster_down = matches!(&outcome, Ok(Some(run_failure)) if run_failure.is_down);
        // Remove the plan's data even if the run failed.
        let revision_map = match &outcome {
            // No other client writes to a disposable cluster.
            Ok(_) if is_disposable => Some(Ok(ClusterToPlanRevisionMap {
                base,
                foreign: Vec::new(),
            })),
            Ok(_) => Some(self.members.revisions(base, &names).await),
            Err(_) => None,
        };
        // A disposable cluster that is down is replaced, not cleaned.
        if !(is_disposable && is_cluster_down) {
            match self.clean(&plan, &names).await {
                Err(failure) if is_cluster_down || is_disposable => {
                    eprintln!("{failure}");
                    is_cluster_down = true;
                }
                cleaned => cleaned?,
            }
        }
        let run_failure = outcome?.map(|run_failure| run_failure.verdict);
        let mut events = recorded.events;
        match revision_map {
            // Responses cannot be compared with each other without knowing which revisions other clients wrote.
            Some(Err(_)) if is_cluster_down => restarts::discard_all_outcomes(&mut events),
            Some(revisions) => revisions?.convert_events(&mut events),
            None => {}
        }
        restarts::discard_stale_local_reads(&mut events);
        let history = self.history(&plan, seed, events, run_failure.unwrap_or_default());
        let (mut report, history) = check_history(history).await?;
        // A lack of progress after a violation may be its consequence.
        report.findings.retain(|it| it.kind == report.verdict.kind);
        Ok(PlanResult {
            verdict: report.verdict,
            findings: report.findings,
            tolerated: report.tolerated,
            calls: recorded.calls,
            elapsed: start.elapsed(),
            history,
            is_cluster_down,
        })
    }

    /// Checks that the members agree after a plan whose history is `events`.
    async fn compare_members(&self, names: &PlanNamespace, events: &[Event]) -> Option<RunFailure> {
        let Ok(disagreement) = self
            .members
            .find_disagreement(names, !self.may_mix_etcd_releases)
            .await
        else {
            let sentence =
                "the members could not be compared after the plan, because one did not respond";
            return Some(run_failure(
                VerdictKind::Undecided,
                MEMBER_AGREEMENT,
                sentence.to_owned(),
            ));
        };
        let Disagreement { mut verdict, key } = disagreement?;
        if let Some(key) = key {
            let (text, writers) = key_writers::describe(&key, events);
            verdict.add_remark(&text);
            verdict.subjects.related_calls = writers;
        }
        let is_down = true;
        Some(RunFailure { verdict, is_down })
    }

    /// Checks whether a member has stopped serving requests, which would explain why `plan` could not run. If so,
    /// returns a result for the plan with the verdict `Stuck`. Returns `None` if every member responds.
    pub(crate) async fn check_outage(&self, plan: &Plan, seed: u64) -> Option<PlanResult> {
        let member = self
            .members
            .wait_until_all_serve(Duration::ZERO)
            .await
            .err()?;
        Some(self.outage(plan, seed, self.member_down(member).verdict))
    }

    /// Returns the result of a plan that has no calls, because the cluster was down.
    pub(crate) fn outage(&self, plan: &Plan, seed: u64, failure: Verdict) -> PlanResult {
        let history = self.history(plan, seed, Vec::new(), failure);
        let report = judge(&history, Effort::Full);
        PlanResult {
            verdict: report.verdict,
            findings: report.findings,
            tolerated: report.tolerated,
            calls: 0,
            elapsed: Duration::ZERO,
            history,
            is_cluster_down: true,
        }
    }

    /// Prepares the cluster for a test plan, and returns the cluster's state.
    ///
    /// The method disables authentication if root is the only user. It then waits until every member is up to date. If
    /// a step fails, the original authentication setting is restored.
    async fn prepare(
        &self,
        plan: &Plan,
        names: &PlanNamespace,
    ) -> Result<ClusterStateBeforePlan, LiveError> {
        let prepared = async {
            self.members
                .disable_auth_unless_shared(&self.initial)
                .await?;
            let revision = self.members.catch_up().await?;
            // The previous plan's faults may have changed the leader.
            self.members.refresh_leader().await;
            let adds_member = operations(plan).any(|op| matches!(op, Op::MemberAdd { .. }));
            Ok(ClusterStateBeforePlan {
                revision,
                has_root: self.initial.has_root,
                taken_peer_url: match adds_member {
                    true => self.members.any_peer_url().await?,
                    false => String::new(),
                },
            })
        };
        let prepared = prepared.await;
        if prepared.is_err() {
            self.clean(plan, names).await?;
        }
        prepared
    }

    /// Removes a plan's data. On failure, tells the user how to clean up manually.
    async fn clean(&self, plan: &Plan, names: &PlanNamespace) -> Result<(), LiveError> {
        let granted = operations(plan).filter_map(|op| match op {
            Op::LeaseGrant { lease, .. } => Some(names.lease(*lease)),
            _ => None,
        });
        let granted: BTreeSet<i64> = granted.collect();
        let cleaned = self.members.clean(&self.initial, names, &granted).await;
        if cleaned.is_err() && self.cluster_use == SharedOrDisposableCluster::Shared {
            let initial_state = if self.initial.is_auth_enabled {
                "on"
            } else {
                "off"
            };
            eprintln!(
                "cleanup failed: run with --clean to remove the plan's data, and check that authentication is \
                 {initial_state}, as it was before"
            );
        }
        cleaned
    }

    fn history(&self, plan: &Plan, seed: u64, events: Vec<Event>, ending: Verdict) -> History {
        let mut header = Header::new(&plan.name, self.members.count());
        header.seed = seed;
        header.rules = Some(self.rules);
        let mut history = History { header, events };
        history.finish(ending);
        history
    }

    fn member_down(&self, member: u64) -> RunFailure {
        let sentence = format!(
            "n{member} ({}) is not serving requests",
            self.members.url(member)
        );
        RunFailure {
            is_down: true,
            verdict: Verdict::stuck(sentence).about_member(member),
        }
    }

    /// Runs the plan's set-up, clients and faults. Returns `Some` if the run failed in a way that is evident without
    /// the checker, for example because it timed out or a member is down.
    async fn execute(
        &self,
        live: &Arc<LiveClusterEnvironment>,
    ) -> Result<Option<RunFailure>, LiveError> {
        let site = || Arc::clone(live) as Arc<dyn ClientEnvironment>;
        let plan = live.plan();
        let logins = match client::set_up(site()).await {
            Ok(logins) => logins,
            Err(SetupFailure::Refused(sentence)) => {
                return Ok(Some(run_failure(VerdictKind::Undecided, "setup", sentence)));
            }
            Err(SetupFailure::Stuck(sentence)) => {
                return Ok(Some(run_failure(VerdictKind::Stuck, "P17", sentence)));
            }
        };
        live.finish_setup();
        let mut faults = JoinSet::new();
        let (finished_tx, finished_rx) = watch::channel(false);
        for (number, fault) in (1..).zip(&plan.faults) {
            let (members, injector) = (Arc::clone(&self.members), self.faults.clone());
            let fault = (fault.clone(), number);
            faults.spawn(inject(
                site(),
                members,
                injector,
                fault,
                finished_rx.clone(),
            ));
        }
        let mut clients = JoinSet::new();
        let planned = plan.clients.iter().enumerate();
        let named = planned.flat_map(|(planned, client)| {
            client.names().into_iter().map(move |name| (planned, name))
        });
        for (number, (planned, name)) in (1..).zip(named) {
            clients.spawn(client::run(site(), planned, name, number, logins.clone()));
        }
        let limit = Duration::from_millis(plan.limit_ms);
        let in_time = timeout(limit, async {
            while !self.interrupt.is_set() {
                match timeout(INTERRUPT_POLL_INTERVAL, clients.join_next()).await {
                    Ok(None) => break,
                    Ok(Some(Err(error))) => return Err(LiveError::Cluster(error.to_string())),
                    Ok(Some(Ok(()))) | Err(_) => {}
                }
            }
            Ok(())
        });
        let in_time = in_time.await;
        clients.shutdown().await;
        finished_tx.send_replace(true);
        // Wait for active faults, so that each one runs its recovery command.
        let mut ended = Ok(());
        while let Some(done) = faults.join_next().await {
            ended =
                ended.and(done.unwrap_or_else(|error| Err(LiveError::Cluster(error.to_string()))));
        }
        ended?;
        if let Err(member) = self.members.wait_until_all_serve(RETRY_TIMEOUT).await {
            return Ok(Some(self.member_down(member)));
        }
        let Ok(result) = in_time else {
            let sentence = format!("the plan did not finish within {} s", limit.as_secs());
            return Ok(Some(run_failure(VerdictKind::Stuck, "P17", sentence)));
        };
        result.map(|()| None)
    }
}

/// Returns the operations of all steps of `plan`.
pub(crate) fn operations(plan: &Plan) -> impl Iterator<Item = &Op> {
    let client_steps = plan.clients.iter().flat_map(|client| &client.steps);
    plan.setup.iter().chain(client_steps).map(|step| &step.op)
}

fn run_failure(kind: VerdictKind, property: &str, sentence: String) -> RunFailure {
    RunFailure {
        verdict: Verdict::new(kind, property, sentence),
        is_down: false,
    }
}

/// Runs the checker on a thread whose stack is large enough for the recursive search for a linearization. If the
/// checker panics, the verdict is `Undecided`, so that the history is kept.
async fn check_history(history: History) -> Result<(Diagnosis, History), LiveError> {
    let (sender, receiver) = tokio::sync::oneshot::channel();
    let check = move || {
        let report = catch_unwind(AssertUnwindSafe(|| judge(&history, Effort::Full)));
        let report = report.unwrap_or_else(|_| {
            let sentence = "the checker panicked; see stderr".to_owned();
            Diagnosis {
                verdict: Verdict::undecided("judge", sentence),
                ..Diagnosis::default()
            }
        });
        // Sending cannot fail while the caller awaits the receiver.
        let _ = sender.send((report, history));
    };
    let thread = thread::Builder::new()
        .name("judge".to_owned())
        .stack_size(CHECKER_STACK_BYTES);
    thread.spawn(check)?;
    receiver
        .await
        .map_err(|_| LiveError::Cluster("the checker panicked; see stderr".to_owned()))
}
