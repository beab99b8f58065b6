//! The greedy clients. They ignore their responses, and keep their connections open until the run ends.

use crate::support::session::{Session, put, watch};
use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt as _};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_plans::plan::GreedyKind;
use http_body_util::StreamBody;
use pb::lease_client::LeaseClient;
use pb::watch_client::WatchClient;
use std::future::pending;
use tonic::codegen::{Bytes, http};
use tonic::{Response, Status, Streaming};
use tower::ServiceExt as _;

/// The length that an unfinished put announces.
const UNFINISHED_BYTES: u32 = 1_000_000;

/// Makes the `count` requests of one connection.
pub(super) async fn run(session: Session, kind: GreedyKind, count: usize) {
    let session = &session;
    let watches = |request| {
        let requests = session.request(stream::repeat(request).take(count));
        async {
            WatchClient::new(session.channel.clone())
                .watch(requests)
                .await
        }
    };
    match kind {
        GreedyKind::Renewals => {
            let renewals = stream::repeat(pb::LeaseKeepAliveRequest { id: 1 }).take(count);
            let mut leases = LeaseClient::new(session.channel.clone());
            read_all(leases.lease_keep_alive(session.request(renewals)).await).await;
        }
        GreedyKind::ResumedWatches => read_all(watches(watch("quiet", 1)).await).await,
        GreedyKind::UnreadWatches => keep(watches(watch("watched", 0)).await).await,
        _ => drop(join_all((0..count).map(|_| call(session, kind))).await),
    }
}

async fn call(session: &Session, kind: GreedyKind) {
    match kind {
        GreedyKind::UnfinishedPuts => keep(unfinished_put(session).await).await,
        GreedyKind::LargePuts => drop(session.put("greedy", 200_000).await),
        GreedyKind::Logins => drop(session.log_in("greedy", "wrong").await),
        GreedyKind::CostlyTxns => drop(session.kv().txn(session.request(costly_txn())).await),
        GreedyKind::UnreadRanges => {
            keep(
                session
                    .kv()
                    .range_stream(session.request(bulk_range()))
                    .await,
            )
            .await;
        }
        GreedyKind::UnreadBackups => {
            let request = session.request(pb::SnapshotRequest {});
            keep(session.maintenance().snapshot(request).await).await;
        }
        _ => drop(session.kv().put(session.request(put("greedy", 1))).await),
    }
}

pub(super) fn bulk_range() -> pb::RangeRequest {
    pb::RangeRequest {
        key: "bulk/".into(),
        range_end: "bulk0".into(),
        ..Default::default()
    }
}

fn costly_txn() -> pb::TxnRequest {
    let pb::RangeRequest { key, range_end, .. } = bulk_range();
    let compare = pb::Compare {
        result: pb::compare::CompareResult::NotEqual.into(),
        target: pb::compare::CompareTarget::Value.into(),
        target_union: Some(pb::compare::TargetUnion::Value("other".into())),
        key,
        range_end,
    };
    let request = Some(pb::request_op::Request::RequestPut(put("greedy", 1)));
    pb::TxnRequest {
        compare: vec![compare],
        success: vec![pb::RequestOp { request }],
        failure: Vec::new(),
    }
}

async fn unfinished_put(session: &Session) -> impl Sized {
    let prefix = Bytes::from([&[0][..], &UNFINISHED_BYTES.to_be_bytes()].concat());
    let frames = stream::iter([Ok::<_, Status>(hyper::body::Frame::data(prefix))]);
    let body = tonic::body::Body::new(StreamBody::new(frames.chain(stream::pending())));
    let mut request = http::Request::new(body);
    *request.method_mut() = http::Method::POST;
    *request.uri_mut() = http::Uri::from_static("/etcdserverpb.KV/Put");
    *request.headers_mut() = session.request(()).into_parts().0.into_headers();
    session.channel.clone().oneshot(request).await
}

async fn read_all<T>(opened: Result<Response<Streaming<T>>, Status>) {
    if let Ok(mut responses) = opened.map(Response::into_inner) {
        while let Ok(Some(_)) = responses.message().await {}
    }
}

async fn keep<T>(_response: T) {
    pending().await
}
