//! The checks that need more than the history: they look at the members, mostly after the faults are healed.
//!
//! [`run`] makes the optional ones, which a plan lists in `checks`. Their requests change nothing, and are not recorded.

mod backups;
pub(super) mod calm_period;
mod invalid_requests;
pub(super) mod liveness;
mod metrics;
pub(super) mod no_progress;
mod plan_mistakes;
pub(super) mod resources;
pub(super) mod server_log;
mod session;
mod state_difference;

use super::context::RunContext;
use gatehouse_judge::property::Property;
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::ExtraCheck;
use gatehouse_plans::rng::{Rng, RngPurpose};
use session::RootSession;
use std::sync::Arc;

/// Makes the checks that need a running cluster, and then the check that stops a member.
pub(super) async fn run(context: Arc<RunContext>) -> Result<(), Verdict> {
    let mut voters = context.cluster.voters();
    let (mut session, checks) = (RootSession::new(&context), &context.plan.checks);
    let rng = &mut Rng::new(context.seed, RngPurpose::ExtraChecks);
    if checks.contains(&ExtraCheck::Metrics) {
        for member in &voters {
            let checked = metrics::check(&context, *member).await;
            checked.map_err(violation_of(Property::P27, *member))?;
        }
    }
    // A member may notice damage only when a backup reads it. `docs/running.md`: "It refuses to start with a damaged or
    // outdated store".
    voters.retain(|member| !context.cluster.has_damaged_disk(*member));
    let Some(&member) = rng.pick(&voters) else {
        return Ok(());
    };
    if checks.contains(&ExtraCheck::InvalidRequests) {
        let checked = invalid_requests::check(&mut session, member, rng).await;
        checked.map_err(violation_of(Property::P28, member))?;
    }
    if checks.contains(&ExtraCheck::Backups) {
        let checked = backups::check(&context, &mut session, member, rng).await;
        checked.map_err(violation_of(Property::P26, member))?;
    }
    Ok(())
}

fn violation_of(property: Property, member: u64) -> impl Fn(String) -> Verdict {
    move |sentence| Verdict::violation(property, sentence).about_member(member)
}
