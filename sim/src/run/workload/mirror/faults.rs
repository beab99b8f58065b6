//! Injects the faults and compactions of a mirror's run. Each fault ends by itself.

use super::context::{CALL_TIMEOUT, MirrorContext};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::with_deadline;
use gatehouse_clients::plan::{MirrorFault, MirrorFaultKind};
use gatehouse_madsim::MachineRunState;
use madsim::net::NetSim;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use pb::kv_client::KvClient;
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
    switch(&context, &fault, member, mirror, true);
    sleep(Duration::from_millis(fault.for_ms)).await;
    switch(&context, &fault, member, mirror, false);
    if fault.kind == MirrorFaultKind::Compact {
        compact(&context, &fault).await;
    }
}

fn switch(context: &MirrorContext, fault: &MirrorFault, member: u64, mirror: NodeId, is_on: bool) {
    let (cluster, side) = (context.cluster(fault.cluster), fault.cluster.name());
    let (members, handle, net) = (&cluster.members, Handle::current(), NetSim::current());
    // The cluster's own methods would record a fault without saying which cluster it hits.
    let machine = members.machine(member);
    let what = match fault.kind {
        MirrorFaultKind::Compact => return,
        MirrorFaultKind::KillMember => {
            if machine.condition() != MachineRunState::Down {
                machine.cut_power();
            }
            if !is_on {
                machine.start();
            }
            format!("power cut of n{member} of the {side}")
        }
        MirrorFaultKind::IsolateMember => {
            match is_on {
                true => net.clog_node(machine.node()),
                false => net.unclog_node(machine.node()),
            }
            format!("isolation of n{member} of the {side}")
        }
        MirrorFaultKind::Partition | MirrorFaultKind::BlockResponses => {
            let set = if is_on {
                NetSim::clog_link
            } else {
                NetSim::unclog_link
            };
            let is_both_ways = fault.kind == MirrorFaultKind::Partition;
            for (member, _) in (1..).zip(&cluster.channels) {
                let node = members.machine(member).node();
                set(&net, node, mirror);
                if is_both_ways {
                    set(&net, mirror, node);
                }
            }
            let kind = if is_both_ways { "" } else { "one-way " };
            format!("{kind}partition between the {side} and the mirror")
        }
        MirrorFaultKind::KillMirror => {
            (if is_on { Handle::kill } else { Handle::restart })(&handle, mirror);
            "outage of the mirror".to_owned()
        }
        MirrorFaultKind::PauseMirror => {
            (if is_on { Handle::pause } else { Handle::resume })(&handle, mirror);
            "pause of the mirror".to_owned()
        }
    };
    let verb = if is_on { "begins" } else { "ends" };
    context.recorder.fault(format!("{what} {verb}"));
}

/// Compacts a cluster up to the latest revision that the simulator has recorded.
async fn compact(context: &MirrorContext, fault: &MirrorFault) {
    let revision = context.with_history(fault.cluster, |history| {
        history.compacted = history.revision();
        history.compacted
    });
    let side = fault.cluster.name();
    context
        .recorder
        .fault(format!("compact the {side} at revision {revision}"));
    let request = pb::CompactionRequest {
        revision,
        physical: false,
    };
    let mut client = KvClient::new(context.cluster(fault.cluster).channels[0].clone());
    // The compaction fails if the member is down, which is just another schedule.
    let _ = with_deadline(CALL_TIMEOUT, request, |request| client.compact(request)).await;
}
