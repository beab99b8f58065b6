//! Sequences of random steps, in which every response has one right value (P34).
//!
//! A sequence follows a plan's run, in a simulation of its own with the same seed, tuning values and planted bug. It has
//! its own cluster with random flags, and one client whose calls rarely overlap, so a small sequential model predicts
//! each response. That covers the calls, flags and operator's actions which a history cannot express.

mod accounts;
mod alarms;
mod backups;
mod checked;
mod client;
mod cluster;
mod elections;
mod file_faults;
mod files;
mod formats;
mod health;
mod jwt;
mod jwt_model;
mod key_model;
mod keys;
mod learners;
mod limits;
mod peers;
mod random;
mod reconnections;
mod recoveries;
mod restarts;
mod slow_watches;
mod space;
mod store_edits;
mod v2;
mod v2_access;
mod v2_model;
mod watches;

use crate::support::captured_log::CapturedLog;
use checked::Checked;
use cluster::SequenceCluster;
use gatehouse_judge::property::Property;
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::{ExtraCheck, Plan};
use gatehouse_plans::rng::{Rng, RngPurpose};
use madsim::runtime::Runtime;
pub use recoveries::RECOVERY_SEEDS;
use tracing::{Dispatch, Level};

/// The property that a failed sequence violates.
pub const SEQUENCES: &str = Property::P34.id();

/// Returns the result of one sequence, and a random number that depends on everything that happened in it.
pub(super) fn simulate(
    check: ExtraCheck,
    plan: &Plan,
    seed: u64,
    output: Option<Dispatch>,
) -> (Result<(), Verdict>, u64) {
    let log = CapturedLog::default();
    let level = match check {
        ExtraCheck::JwtSequence | ExtraCheck::PeerSequence => Level::DEBUG,
        _ => Level::INFO,
    };
    let _guard = tracing::dispatcher::set_default(&log.subscriber(level, output));
    let plan = plan.clone();
    let runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
    let (handle, node) = (runtime.handle().clone(), runtime.create_node());
    let client = node.name("client").ip([10, 0, 1, 1].into()).build();
    let sequence = client.spawn(async move {
        let name = serde_json::json!(check);
        let cluster = &mut SequenceCluster::new(name.as_str().unwrap_or_default());
        let rng = &mut Rng::new(seed, RngPurpose::Sequence);
        let checked = match check {
            ExtraCheck::KeySequence => keys::run(cluster, rng).await,
            ExtraCheck::V2Sequence => v2_sequence(cluster, rng).await,
            ExtraCheck::AlarmSequence => alarms::run(cluster, rng).await,
            ExtraCheck::RestartSequence => restarts::run(cluster, rng).await,
            ExtraCheck::FileSequence => files::run(cluster, rng).await,
            ExtraCheck::JwtSequence => jwt::run(cluster, rng, &log).await,
            ExtraCheck::ElectionSequence => election_sequence(cluster, rng).await,
            ExtraCheck::SpaceSequence => space::run(cluster, rng, &plan).await,
            ExtraCheck::PeerSequence => peer_sequence(cluster, rng, &log).await,
            ExtraCheck::BackupSequence => backups::run(cluster, rng).await,
            ExtraCheck::LimitSequence => limits::run(cluster, rng).await,
            ExtraCheck::RecoverySequence => recoveries::run(cluster, seed).await,
            _ => unreachable!("the check is not a sequence"),
        };
        cluster.finish(checked).await.map_err(|mut finding| {
            finding.explanation.extend(log.tail());
            finding
        })
    });
    runtime.block_on(async {
        // The task is never aborted, and its panic ends the simulation.
        let checked = sequence.await.unwrap_or(Ok(()));
        handle.kill(client.id());
        tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        (checked, madsim::rand::random())
    })
}

async fn v2_sequence(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    let mut model = v2::run(cluster, rng).await?;
    v2_access::run(cluster, &mut model, rng).await
}

async fn peer_sequence(cluster: &mut SequenceCluster, rng: &mut Rng, log: &CapturedLog) -> Checked {
    peers::run(cluster, rng, log).await?;
    peers::learner::run(cluster, rng, log).await
}

async fn election_sequence(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    elections::run(cluster, rng).await?;
    accounts::run(cluster, rng).await?;
    reconnections::run(cluster, rng).await
}
