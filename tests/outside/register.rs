//! Uses the checker and the simulated cluster from a crate outside the workspace.
//!
//! One client writes while another reads from a member that was partitioned from its peers. The checker accepts the
//! history with a linearizable read after the partition heals, and reports a violation for a stale serializable read.

use gatehouse_judge::linearizability::{History, check};
use gatehouse_judge::objects::RegisterResponse::{Done, Value};
use gatehouse_judge::objects::{Register, RegisterCall};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_madsim::Cluster;
use gatehouse_madsim::pb::etcdserverpb as pb;
use madsim::runtime::Handle;
use pb::kv_client::KvClient;

async fn judged(serializable: bool) -> Verdict {
    // Clients must run on a simulated node that has an IP address.
    let node = Handle::current()
        .create_node()
        .ip([10, 0, 0, 1].into())
        .build();
    node.spawn(run(serializable)).await.expect("the run ends")
}

async fn run(serializable: bool) -> Verdict {
    let etcd = Cluster::new(3).start(&Handle::current()).await;
    let behind = if etcd.leader() == Some(3) { 2 } else { 3 };
    let mut history = History::new();
    for value in ["1", "2"] {
        let call = history.invoke("writer", RegisterCall::write("a", value));
        let request = pb::PutRequest {
            key: "a".into(),
            value: value.into(),
            ..Default::default()
        };
        let mut client = KvClient::new(etcd.tonic_channel_to(5 - behind));
        client.put(request).await.expect("a majority is there");
        history.answer(call, Done);
        if value == "1" {
            let read = get(&etcd, behind, false).await;
            assert_eq!(read, "1");
            (1..=3)
                .filter(|peer| *peer != behind)
                .for_each(|peer| etcd.cut(behind, peer));
        }
    }
    if !serializable {
        (1..=3)
            .filter(|peer| *peer != behind)
            .for_each(|peer| etcd.join(behind, peer));
    }
    let call = history.invoke("reader", RegisterCall::read("a"));
    let value = get(&etcd, behind, serializable).await;
    history.answer(call, Value(value.as_str().into()));
    check(&Register::default(), &history)
}

async fn get(etcd: &gatehouse_madsim::Members, member: u64, serializable: bool) -> String {
    let request = pb::RangeRequest {
        key: "a".into(),
        serializable,
        ..Default::default()
    };
    loop {
        let mut client = KvClient::new(etcd.tonic_channel_to(member));
        if let Ok(answer) = client.range(request.clone()).await {
            let pair = answer.into_inner().kvs.pop().expect("it was written");
            return String::from_utf8_lossy(&pair.value).into_owned();
        }
    }
}

#[madsim::test]
async fn history_checker_accepts_a_linearizable_read() {
    let verdict = judged(false).await;
    assert_eq!(verdict.kind, VerdictKind::Ok, "{}", verdict.sentence);
}

#[madsim::test]
async fn history_checker_reports_a_stale_serializable_read_as_a_violation() {
    let verdict = judged(true).await;
    assert_eq!(verdict.kind, VerdictKind::Violation);
    assert!(
        verdict.sentence.contains("reader: read 1"),
        "{}",
        verdict.sentence
    );
}
