//! Clusters whose members report nothing to the history, for the mirror and for greedy clients.

use crate::run::recorder::HistoryRecorder;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::Channel;
use gatehouse_clients::plan::Plan;
use gatehouse_judge::record::{HistoryEventKind, Op, Outcome, Reply};
use gatehouse_madsim::{Cluster, Machine, Members};
use madsim::runtime::{Handle, NodeHandle};
use pb::kv_client::KvClient;
use std::time::Duration;
use tokio::time::sleep;

/// Starts a cluster of the plan's size and timeouts in the network `10.0.NETWORK.0`.
pub(crate) async fn start_members(plan: &Plan, network: u8) -> Members {
    let size = u8::try_from(plan.cluster.members).expect("a validated plan has at most 7 members");
    let [heartbeat, election] =
        [plan.cluster.heartbeat_ms, plan.cluster.election_ms].map(Duration::from_millis);
    let cluster = Cluster::new(size)
        .network([10, 0, network])
        .without_client_urls();
    cluster
        .pace(heartbeat, election)
        .start(&Handle::current())
        .await
}

/// Puts a key, and records the call in the history file. A history without calls would be undecided.
pub(crate) async fn record_first_put(recorder: &HistoryRecorder, channel: Channel) {
    let op = Op::Put {
        key: "first".into(),
        value: "1".into(),
        prev_kv: false,
        lease: 0,
    };
    let put = pb::PutRequest {
        key: "first".into(),
        value: "1".into(),
        ..Default::default()
    };
    let call = recorder.invoke("setup", 1, None, &op);
    let mut client = KvClient::new(channel);
    let outcome = match client.put(put).await {
        Ok(response) => Outcome::Ok(Box::new(Reply {
            revision: response.into_inner().header.unwrap_or_default().revision,
            ..Reply::default()
        })),
        Err(status) => Outcome::Unknown {
            code: "Unknown".into(),
            message: status.message().into(),
        },
    };
    recorder.event(HistoryEventKind::Return { call, outcome });
}

/// Frees the memory of all machines. madsim would leak it.
pub(crate) async fn shut_down(clients: &NodeHandle, clusters: &[&Members]) {
    Handle::current().kill(clients.id());
    let machines = || {
        clusters.iter().flat_map(|members| {
            (1..=members.endpoints().len() as u64).map(|member| members.machine_of(member))
        })
    };
    machines().for_each(Machine::cut_power);
    // The executor drops killed tasks only when it next runs.
    sleep(Duration::from_millis(1)).await;
    machines().for_each(|machine| machine.disk().wipe());
}
