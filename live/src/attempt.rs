//! Runs one plan on the cluster, from setup to verdict.

use crate::comeback;
use crate::failure::Failure;
use crate::faults::{Commands, strike};
use crate::interrupt::Interrupt;
use crate::members::{Members, PATIENCE};
use crate::names::Names;
use crate::site::Live;
use crate::store::Found;
use gatehouse_clients::client::{self, SetupFailure};
use gatehouse_clients::plan::Plan;
use gatehouse_clients::site::Site;
use gatehouse_judge::record::{Event, Header, History};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_judge::verdict_of;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Stack size of the checker thread, in bytes. The search for an order recurses deeply.
const JUDGE_STACK: usize = 64 << 20;

/// Interval at which a running plan checks for an interrupt.
const LOOK: Duration = Duration::from_millis(50);

/// Result of running one plan.
pub(crate) struct Attempt {
    pub(crate) verdict: Verdict,
    pub(crate) calls: u64,
    pub(crate) took: Duration,
    pub(crate) history: History,
    /// Whether a member is down, so that no further plan can run.
    pub(crate) is_last: bool,
}

/// A failure detected while running a plan, as opposed to one that the checker finds in the history.
struct Objection {
    verdict: Verdict,
    /// Whether a member has stopped serving requests.
    is_down: bool,
}

/// Runs plans on one cluster.
pub(crate) struct Ground {
    pub(crate) members: Arc<Members>,
    pub(crate) found: Found,
    pub(crate) commands: Commands,
    pub(crate) interrupt: Interrupt,
}

impl Ground {
    /// Runs a plan in the namespace `names`, removes its data from the cluster, and checks its history.
    pub(crate) async fn attempt(
        &self,
        plan: Arc<Plan>,
        seed: u64,
        names: Names,
    ) -> Result<Attempt, Failure> {
        let start = Instant::now();
        let (members, found) = (Arc::clone(&self.members), &self.found);
        let base = self.prepare(&names).await?;
        let live = Live::new(
            (Arc::clone(&plan), seed),
            Arc::clone(&members),
            names.clone(),
            (base, found.has_root),
        );
        let live = Arc::new(live);
        let ended = self.play(&live).await;
        let notes = live.take();
        let is_last = matches!(&ended, Ok(Some(objection)) if objection.is_down);
        // Remove the plan's data even if the run failed.
        let settled = match &ended {
            Ok(_) => Some(members.revisions(base, &names).await),
            Err(_) => None,
        };
        match self.clean(&names).await {
            Err(failure) if is_last => eprintln!("{failure}"),
            cleaned => cleaned?,
        }
        let objection = ended?.map(|objection| objection.verdict);
        let mut events = notes.events;
        match settled {
            // Responses cannot be compared with each other without knowing which revisions other clients wrote.
            Some(Err(_)) if is_last => comeback::forget_all(&mut events),
            Some(revisions) => {
                revisions?.settle(&mut events);
                comeback::forget(&mut events);
            }
            None => {}
        }
        let history = self.history(&plan, seed, events, objection.as_ref());
        let (verdict, history) = judged(history).await?;
        Ok(Attempt {
            verdict,
            calls: notes.calls,
            took: start.elapsed(),
            history,
            is_last,
        })
    }

    /// Returns a `Stuck` result if a member has stopped serving, to explain why a plan could not run.
    pub(crate) async fn outage(&self, plan: &Plan, seed: u64) -> Option<Attempt> {
        let member = self.members.all_serve(Duration::ZERO).await.err()?;
        let verdict = self.down(member).verdict;
        Some(Attempt {
            history: self.history(plan, seed, Vec::new(), Some(&verdict)),
            verdict,
            calls: 0,
            took: Duration::ZERO,
            is_last: true,
        })
    }

    /// Brings the cluster into the state in which plans start, and returns its revision. On failure, restores the
    /// original authentication setting.
    async fn prepare(&self, names: &Names) -> Result<i64, Failure> {
        let prepared = async {
            self.members.open(&self.found).await?;
            self.members.catch_up().await?;
            self.members.revision().await
        };
        let prepared = prepared.await;
        if prepared.is_err() {
            self.clean(names).await?;
        }
        prepared
    }

    /// Removes a plan's data. On failure, tells the user how to clean up manually.
    async fn clean(&self, names: &Names) -> Result<(), Failure> {
        let cleaned = self.members.clean(&self.found, names).await;
        if cleaned.is_err() {
            let found = if self.found.is_on { "on" } else { "off" };
            eprintln!(
                "could not clean up: --clean removes the plan's data; check that authentication is {found}, as it was before"
            );
        }
        cleaned
    }

    fn history(
        &self,
        plan: &Plan,
        seed: u64,
        events: Vec<Event>,
        objection: Option<&Verdict>,
    ) -> History {
        let mut header = Header::new(&plan.name, self.members.count());
        header.seed = seed;
        let mut history = History { header, events };
        history.events.push(history.ending(objection));
        history
    }

    fn down(&self, member: u64) -> Objection {
        let sentence = format!("n{member} ({}) does not serve", self.members.url(member));
        Objection {
            is_down: true,
            ..objection(VerdictKind::Stuck, "P17", sentence)
        }
    }

    /// Runs the plan's setup, clients and faults. Returns the failure that the run itself detected, if any.
    async fn play(&self, live: &Arc<Live>) -> Result<Option<Objection>, Failure> {
        let site = || Arc::clone(live) as Arc<dyn Site>;
        let plan = live.plan();
        match client::set_up(site()).await {
            Ok(()) => {}
            Err(SetupFailure::Refused(sentence)) => {
                return Ok(Some(objection(VerdictKind::Undecided, "setup", sentence)));
            }
            Err(SetupFailure::Stuck(sentence)) => {
                return Ok(Some(objection(VerdictKind::Stuck, "P17", sentence)));
            }
        }
        live.begin();
        let mut faults = JoinSet::new();
        let (over, is_over) = watch::channel(false);
        for (number, fault) in (1..).zip(&plan.faults) {
            let (members, commands) = (Arc::clone(&self.members), self.commands.clone());
            let fault = (fault.clone(), number);
            faults.spawn(strike(site(), members, commands, fault, is_over.clone()));
        }
        let mut clients = JoinSet::new();
        let planned = plan.clients.iter().enumerate();
        let named = planned.flat_map(|(planned, client)| {
            client.names().into_iter().map(move |name| (planned, name))
        });
        for (number, (planned, name)) in (1..).zip(named) {
            clients.spawn(client::run(site(), planned, name, number));
        }
        let limit = Duration::from_millis(plan.limit_ms);
        let in_time = timeout(limit, async {
            while !self.interrupt.came() {
                match timeout(LOOK, clients.join_next()).await {
                    Ok(None) => break,
                    Ok(Some(Err(error))) => return Err(Failure::Cluster(error.to_string())),
                    Ok(Some(Ok(()))) | Err(_) => {}
                }
            }
            Ok(())
        });
        let in_time = in_time.await;
        clients.shutdown().await;
        over.send_replace(true);
        // Wait for active faults, so that each one runs its recovery command.
        while let Some(done) = faults.join_next().await {
            done.map_err(|error| Failure::Cluster(error.to_string()))??;
        }
        if let Err(member) = self.members.all_serve(PATIENCE).await {
            return Ok(Some(self.down(member)));
        }
        let Ok(ended) = in_time else {
            let sentence = format!("the plan was not over after {} s", limit.as_secs());
            return Ok(Some(objection(VerdictKind::Stuck, "P17", sentence)));
        };
        ended.map(|()| None)
    }
}

fn objection(kind: VerdictKind, property: &str, sentence: String) -> Objection {
    Objection {
        verdict: Verdict {
            kind,
            property: Some(property.to_owned()),
            sentence,
            calls: Vec::new(),
            explanation: Vec::new(),
        },
        is_down: false,
    }
}

/// Runs the checker on a thread with a stack large enough for its search.
async fn judged(history: History) -> Result<(Verdict, History), Failure> {
    let (tell, told) = tokio::sync::oneshot::channel();
    let judge = move || {
        let verdict = verdict_of(&history);
        // Sending cannot fail while the caller awaits the receiver.
        let _ = tell.send((verdict, history));
    };
    let thread = thread::Builder::new()
        .name("judge".to_owned())
        .stack_size(JUDGE_STACK);
    thread.spawn(judge)?;
    told.await
        .map_err(|_| Failure::Cluster("the judge panicked; see stderr".to_owned()))
}
