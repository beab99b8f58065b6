//! Decides where the goroutines of etcd stall and where a member crashes, by the `[[stall]]` sections of a plan.
//!
//! Every choice is a function of the seed, the site and the pass. So the run stays the same if a section that selects
//! sites at random is replaced by sections that name them, which is how a plan is minimised.

use crate::etcd::process::StallDecision;
use crate::run::recorder::HistoryRecorder;
use gatehouse_judge::record::{FaultEvent, StallFault};
use gatehouse_plans::labels::PlanStepProgressByLabel;
use gatehouse_plans::plan::{InjectedStall, Plan, Stall};
use gatehouse_plans::rng::{Rng, RngPurpose};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Sleep of a goroutine that waits for the crash of its member.
const UNTIL_KILLED: Duration = Duration::from_hours(24);

/// Kills the current process of a member after a delay, and restarts it.
type CrashTrigger = Box<dyn Fn(u64, Duration) + Send>;

/// The stalls of one run.
pub(crate) struct StallInjector {
    plan: Arc<Plan>,
    seed: u64,
    labels: PlanStepProgressByLabel,
    recorder: HistoryRecorder,
    crash: CrashTrigger,
    /// For each member and site, the sections that can still stall there, with the passes that each has counted.
    passes: BTreeMap<(u64, String), Vec<(usize, u64)>>,
    /// The members whose current process waits for its crash.
    pub(super) dying: BTreeSet<u64>,
    /// The time at which all stalls so far are over.
    pub(super) end: Instant,
    /// No stall begins after this time, so that the clients can finish within the plan's limit.
    last_start: Instant,
}

impl StallInjector {
    pub(crate) fn new(
        (plan, seed): (&Arc<Plan>, u64),
        labels: &PlanStepProgressByLabel,
        recorder: &HistoryRecorder,
        crash: CrashTrigger,
    ) -> StallInjector {
        StallInjector {
            plan: Arc::clone(plan),
            seed,
            labels: labels.clone(),
            recorder: recorder.clone(),
            crash,
            passes: BTreeMap::new(),
            dying: BTreeSet::new(),
            end: Instant::now(),
            last_start: Instant::now() + Duration::from_millis(plan.limit_ms / 2),
        }
    }

    /// Counts a pass of `site` by `member`, and injects the stall that is due there. The result is in true time.
    pub(super) fn decide(&mut self, member: u64, site: &str) -> StallDecision {
        let (stalls, seed) = (&self.plan.stalls, self.seed);
        let passes = self.passes.entry((member, site.to_owned()));
        let passes = passes.or_insert_with(|| {
            let selected = (0..stalls.len()).filter(|section| {
                let stall = &stalls[*section];
                stall.covers(member, site) && rng(seed, site, *section as u64).chance(stall.share)
            });
            selected.map(|section| (section, 0)).collect()
        });
        if passes.is_empty() || Instant::now() > self.last_start {
            return StallDecision::Never;
        }
        let is_dying = self.dying.contains(&member);
        let mut due = None;
        passes.retain_mut(|(section, count)| {
            let Stall {
                from,
                until,
                until_start,
                skip,
                times,
                crash,
                ..
            } = &stalls[*section];
            let is_over = (until_start.as_ref()).is_some_and(|label| self.labels.is_sent(label));
            if !is_over && self.labels.is_between(from.as_deref(), until.as_deref()) {
                if *count >= *skip && !(*crash && is_dying) {
                    due.get_or_insert((*section, *count));
                }
                *count += 1;
            }
            *count < skip.saturating_add(*times)
        });
        StallDecision::Sleep(due.map_or(Duration::ZERO, |(section, pass)| {
            self.inject(InjectedStall::new(section, member, site, pass))
        }))
    }

    fn inject(&mut self, stall: InjectedStall) -> Duration {
        let (Stall { ms, crash, .. }, member) = (&self.plan.stalls[stall.section], stall.member);
        let ms = rng(self.seed, &stall.site, member << 32 | stall.pass).between(ms.low, ms.high);
        // `explore` lists the sites with stalls of no length.
        if ms > 0 || *crash {
            let fault = StallFault::new(member, stall.site.as_str(), ms, *crash);
            self.recorder.fault(FaultEvent::Stall(fault));
        }
        self.recorder.note_stall(stall);
        let length = Duration::from_millis(ms);
        self.end = self.end.max(Instant::now() + length);
        if !crash {
            return length;
        }
        self.dying.insert(member);
        (self.crash)(member, length);
        UNTIL_KILLED
    }
}

fn rng(seed: u64, site: &str, number: u64) -> Rng {
    Rng::new(
        seed,
        RngPurpose::Stall(xxh3_64_with_seed(site.as_bytes(), number)),
    )
}
