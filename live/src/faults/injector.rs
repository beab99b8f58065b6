//! Waits for the start of each fault of a plan, and then injects it in the way that the cluster allows.

use super::commands::FaultCommands;
use super::local::{self, LocalClusterFaultContext, LocalClusterFaultKind};
use crate::error::LiveError;
use crate::local::LocalCluster;
use crate::members::AdminClient;
use gatehouse_plans::environment::ClientEnvironment;
use gatehouse_plans::plan::{Fault, FaultKind, RandomRange};
use gatehouse_plans::rng::{Rng, RngPurpose};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::sleep;

/// Injects faults into the cluster under test, either with shell commands or directly.
#[derive(Clone)]
pub(crate) enum FaultInjector {
    /// The shell commands from `--on`.
    Commands(FaultCommands),
    /// Injects faults into a local cluster, with process signals and a TCP proxy between the members. The list holds
    /// the kinds of faults that generated plans may contain.
    Local(Arc<LocalCluster>, Vec<LocalClusterFaultKind>),
}

impl FaultInjector {
    /// Generates random faults for the plan with this seed.
    pub(crate) fn generate_faults(&self, seed: u64) -> Vec<Fault> {
        match self {
            FaultInjector::Commands(commands) => commands.generate_faults(seed),
            FaultInjector::Local(cluster, kinds) => local::generate(seed, kinds, cluster.count()),
        }
    }

    /// Returns the names of the kinds of faults in `faults` that cannot be injected.
    pub(crate) fn unsupported_faults(&self, faults: &[Fault]) -> Vec<String> {
        let name = |fault: &Fault| {
            let json = serde_json::to_value(&fault.kind).ok()?;
            Some(json.get("kind")?.as_str()?.to_owned())
        };
        let unsupported = faults.iter().filter(|fault| !self.supports(&fault.kind));
        let names: BTreeSet<String> = unsupported.filter_map(name).collect();
        names.into_iter().collect()
    }

    fn supports(&self, kind: &FaultKind) -> bool {
        match self {
            FaultInjector::Commands(commands) => commands.supports(kind),
            FaultInjector::Local(..) => local::supports(kind),
        }
    }
}

/// Injects a fault at its scheduled time, and later ends it. `number` is the fault's position in its plan, and
/// `is_over` becomes true when the plan's clients have finished. A fault that has been injected is always ended, even
/// if the plan has finished in the meantime.
pub(crate) async fn inject(
    site: Arc<dyn ClientEnvironment>,
    members: Arc<AdminClient>,
    injector: FaultInjector,
    (fault, number): (Fault, u64),
    mut is_over: watch::Receiver<bool>,
) -> Result<(), LiveError> {
    if !injector.supports(&fault.kind) {
        return Ok(());
    }
    let mut rng = Rng::new(site.seed().wrapping_add(number), RngPurpose::Faults);
    let mut random_duration =
        |span: RandomRange| Duration::from_millis(rng.between(span.low, span.high));
    let (at, duration) = (
        random_duration(fault.when.at_ms),
        fault.when.for_ms.map(&mut random_duration),
    );
    let wait_for_start = async {
        if let Some(label) = &fault.when.wait_for_start {
            site.labels().wait_sent(label).await;
        }
        if let Some(label) = &fault.when.wait_for {
            site.labels().wait_returned(label).await;
        }
        if !at.is_zero() {
            sleep(at).await;
        }
    };
    tokio::select! {
        biased;
        _ = is_over.wait_for(|is_over| *is_over) => return Ok(()),
        () = wait_for_start => {}
    }
    match &injector {
        FaultInjector::Commands(commands) => {
            let end = local::wait_for_end(duration, &mut is_over);
            commands
                .inject(&*site, &members, (&fault.kind, number), end, &mut rng)
                .await
        }
        FaultInjector::Local(cluster, _) => {
            let local_fault = LocalClusterFaultContext {
                site: &*site,
                cluster,
                number,
                duration,
                is_over,
                rng,
            };
            local_fault.inject(&fault.kind).await
        }
    }
}
