//! The crash that a run's name selects, as in `1@12n2`.

use crate::run::cluster::Effect;
use crate::run::context::RunContext;
use gatehouse_madsim::MachineRunState;
use std::sync::Arc;
use std::time::Duration;

/// Time between the power cut and the restart. It is short, so that the rest of the race meets a starting member.
pub(super) const CRASH_DOWNTIME: Duration = Duration::from_millis(10);

/// Returns the function that crashes a member. It spawns its task only when it is called, because an earlier task would
/// change the run before the crash.
pub(in crate::run) fn trigger(context: &Arc<RunContext>) -> Box<dyn Fn(u64)> {
    let context = Arc::downgrade(context);
    Box::new(move |member| {
        if let Some(context) = context.upgrade() {
            let clients = context.cluster.clients().clone();
            clients.spawn(crash_and_restart(context, member));
        }
    })
}

pub(super) async fn crash_and_restart(context: Arc<RunContext>, member: u64) {
    let cluster = &context.cluster;
    // A member that one of the plan's faults has stopped stays down.
    if let Some(MachineRunState::Up | MachineRunState::Paused) = cluster.run_state(member) {
        let outage = cluster.begin(None, Effect::PoweredOff(member));
        tokio::time::sleep(CRASH_DOWNTIME).await;
        cluster.end(outage);
    }
}
