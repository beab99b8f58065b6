//! Begins and ends the part of a run in which members of etcd stall, and crashes them at the end of a stall.

use super::scheduled_crash::{CRASH_DOWNTIME, crash_and_restart};
use crate::run::cluster::{EtcdMembers, StallInjector};
use crate::run::context::RunContext;
use gatehouse_madsim::MachineRunState;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

const RESUME_POLL_INTERVAL: Duration = Duration::from_millis(5);

pub(in crate::run) fn start(context: &Arc<RunContext>) {
    if let Some(members) = context.cluster.etcd()
        && !context.plan.stalls.is_empty()
    {
        let weak = Arc::downgrade(context);
        let crash = Box::new(move |member, delay| {
            if let Some(context) = weak.upgrade() {
                let clients = context.cluster.clients().clone();
                clients.spawn(crash_after(context, member, delay));
            }
        });
        let run = (&context.plan, context.seed);
        members.start_stalls(StallInjector::new(
            run,
            &context.labels,
            &context.recorder,
            crash,
        ));
    }
}

/// Returns when the stalls that have begun are over, and the members that crashed have restarted.
pub(in crate::run) async fn finish(context: &RunContext) {
    if let Some(end) = context.cluster.etcd().and_then(EtcdMembers::stop_stalls) {
        sleep_until(end.max(Instant::now()) + RESUME_POLL_INTERVAL + 2 * CRASH_DOWNTIME).await;
    }
}

/// The plan's faults take precedence: the crash waits for the end of a pause, and a kill replaces it.
async fn crash_after(context: Arc<RunContext>, member: u64, delay: Duration) {
    let members = context.cluster.etcd().expect("only etcd stalls");
    let process = members.process_number(member);
    sleep(delay).await;
    while members.may_stall() && context.cluster.run_state(member) == Some(MachineRunState::Paused)
    {
        sleep(RESUME_POLL_INTERVAL).await;
    }
    if members.process_number(member) == process {
        crash_and_restart(context, member).await;
    }
}
