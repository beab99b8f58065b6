//! Injects the faults and compactions of a mirror's run. Each fault ends by itself.

use super::context::{CALL_TIMEOUT, MirrorContext, now};
use crate::run::cluster::{Effect, NetworkEffect};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::links::{self, LinkFault};
use gatehouse::platform::with_deadline;
use gatehouse_judge::record::FaultEvent;
use gatehouse_plans::plan::{MirrorFault, MirrorFaultKind, MirrorSide};
use madsim::task::NodeId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Injects `fault` and ends it. `member` is the member that it hits, if it needs one.
pub(super) async fn run(
    context: Arc<MirrorContext>,
    fault: MirrorFault,
    member: u64,
    mirror: NodeId,
) {
    sleep(Duration::from_millis(fault.at_ms)).await;
    let (members, side) = (
        &context.cluster(fault.cluster).members,
        fault.cluster.name(),
    );
    let duration = Duration::from_millis(fault.for_ms);
    let last = async |what: &str| {
        context.recorder.fault(FaultEvent::MirrorFault { what });
        sleep(duration).await;
        context
            .recorder
            .fault(FaultEvent::MirrorFaultEnded { what });
    };
    match fault.kind {
        MirrorFaultKind::Compact => {
            sleep(duration).await;
            let revision = context.with_history(fault.cluster, |history| history.revision());
            compact(&context, fault.cluster, revision).await;
        }
        MirrorFaultKind::KillMember => {
            let effect = members.begin(None, Effect::PoweredOff(member));
            last(&format!("power cut of n{member} of the {side}")).await;
            members.end(effect);
        }
        MirrorFaultKind::IsolateMember => {
            let effect = members.begin(None, Effect::Network(NetworkEffect::Isolated(member)));
            last(&format!("isolation of n{member} of the {side}")).await;
            members.end(effect);
        }
        MirrorFaultKind::Partition | MirrorFaultKind::BlockResponses => {
            let is_both_ways = fault.kind == MirrorFaultKind::Partition;
            let nodes = (1..=members.size()).map(|member| members.machine(member).node());
            let responses = nodes.clone().map(|node| (node, mirror));
            let requests = nodes.filter(|_| is_both_ways).map(|node| (mirror, node));
            let cut = links::begin(LinkFault::Cut(responses.chain(requests).collect()));
            let kind = if is_both_ways { "" } else { "one-way " };
            last(&format!(
                "{kind}partition between the {side} and the mirror"
            ))
            .await;
            links::end(cut);
        }
        MirrorFaultKind::KillMirror => {
            context.mirror_faults().kill(mirror);
            last("outage of the mirror").await;
            context.mirror_faults().end_kill(mirror);
        }
        MirrorFaultKind::PauseMirror => {
            let process = context.mirror_faults().pause(mirror);
            last("pause of the mirror").await;
            context.mirror_faults().end_pause(mirror, process);
        }
    }
}

/// Compacts the source at each `interval`, up to the revision that it had one interval earlier, until the clients stop.
pub(super) async fn compact_routinely(context: Arc<MirrorContext>, interval: Duration) {
    let end = now() + Duration::from_millis(context.spec.duration_ms);
    while now() + interval < end {
        let revision = context.with_history(MirrorSide::Source, |history| history.revision());
        sleep(interval).await;
        compact(&context, MirrorSide::Source, revision).await;
    }
}

/// Compacts a cluster up to a revision that the simulator has recorded.
async fn compact(context: &MirrorContext, side: MirrorSide, revision: i64) {
    context.with_history(side, |history| {
        history.compacted = history.compacted.max(revision)
    });
    let (cluster, side) = (context.cluster(side), side.name());
    context
        .recorder
        .fault(FaultEvent::MirrorCompaction { side, revision });
    let request = pb::CompactionRequest {
        revision,
        physical: false,
    };
    let session = cluster.session(&cluster.channels[0]);
    let send = async |request| session.kv().compact(session.authorise(request)).await;
    // The compaction fails if the member is down, which is just another schedule.
    let _ = with_deadline(CALL_TIMEOUT, request, send).await;
}
