//! Tests of requests to cancel a watch that is open, has ended, was rejected or never existed.

use crate::client::{GrpcTestClient, block_on};
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::set_up_auth;
use crate::harness::{GatehouseCluster, WAIT_TIMEOUT};
use crate::rng::Rng;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions};
use pb::watch_client::WatchClient;
use pb::watch_request::RequestUnion;
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;

pub(crate) struct WatchSession {
    requests: mpsc::UnboundedSender<pb::WatchRequest>,
    responses: tonic::Streaming<pb::WatchResponse>,
}

impl WatchSession {
    pub(crate) async fn open(address: &str, token: Option<&str>) -> WatchSession {
        let (requests, receiver) = mpsc::unbounded_channel();
        // etcd starts its response only when it has a message.
        let request_union = Some(rejected_create());
        requests.send(pb::WatchRequest { request_union }).unwrap();
        let mut request = tonic::Request::new(UnboundedReceiverStream::new(receiver));
        if let Some(token) = token {
            request
                .metadata_mut()
                .insert("token", token.parse().unwrap());
        }
        let mut client = WatchClient::new(Channel::new(address, ChannelOptions::default()));
        let responses = client.watch(request).await.unwrap().into_inner();
        let mut session = WatchSession {
            requests,
            responses,
        };
        session.next().await;
        session
    }

    pub(crate) fn send(&self, request: RequestUnion) {
        let request_union = Some(request);
        self.requests
            .send(pb::WatchRequest { request_union })
            .unwrap();
    }

    /// Returns the next response, without its header.
    pub(crate) async fn next(&mut self) -> pb::WatchResponse {
        let response = tokio::time::timeout(WAIT_TIMEOUT, self.responses.message()).await;
        pb::WatchResponse {
            header: None,
            ..response.unwrap().unwrap().unwrap()
        }
    }

    /// Cancels a watch, and returns the response if there is one. A later request shows that none will come.
    async fn cancel(&mut self, watch_id: i64) -> Option<pb::WatchResponse> {
        self.send(RequestUnion::CancelRequest(pb::WatchCancelRequest {
            watch_id,
        }));
        self.send(rejected_create());
        let response = Some(self.next().await).filter(|response| !response.created)?;
        assert!(self.next().await.created);
        Some(response)
    }
}

pub(crate) fn create(watch_id: i64, start_revision: i64) -> RequestUnion {
    RequestUnion::CreateRequest(pb::WatchCreateRequest {
        key: "foo".into(),
        watch_id,
        start_revision,
        ..Default::default()
    })
}

fn rejected_create() -> RequestUnion {
    RequestUnion::CreateRequest(pb::WatchCreateRequest {
        key: "foo".into(),
        range_end: "a".into(),
        ..Default::default()
    })
}

/// Sends random requests with few ids on one stream, and returns each with its responses.
async fn random_session(address: &str, seed: u64) -> Vec<String> {
    let (mut session, mut rng) = (WatchSession::open(address, None).await, Rng::new(seed));
    let mut lines = Vec::new();
    for _ in 0..40 {
        let id = rng.pick(&[-1, 0, 1, 2, 3, 4]);
        if rng.chance(50) {
            lines.push(format!("cancel {id}: {:?}", session.cancel(id).await));
            continue;
        }
        let start = rng.pick(&[0, 1]);
        session.send(create(id.max(0), start));
        let response = session.next().await;
        lines.push(format!("create {id} from {start}: {response:?}"));
        if start == 1 && !response.canceled {
            lines.push(format!("compacted: {:?}", session.next().await));
        }
    }
    lines
}

#[test]
fn creating_and_cancelling_open_and_compacted_watches_gets_the_responses_of_etcd() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let (etcd, cluster) = (EtcdCluster::start(), GatehouseCluster::start_in_memory(&[]));
    let sessions = |address: String| {
        block_on(async {
            GrpcTestClient::anonymous(&address)
                .set_and_compact("foo")
                .await;
            let sessions = (0..20).map(|seed| random_session(&address, seed));
            futures_util::future::join_all(sessions).await.concat()
        })
    };
    let (expected, actual) = (sessions(etcd.address()), sessions(cluster.addresses()));
    for (expected, actual) in expected.iter().zip(&actual) {
        assert_eq!(actual, expected);
    }
}

#[test]
fn cancelling_a_watch_that_lost_its_permission_gets_one_response() {
    let cluster = GatehouseCluster::start_in_memory(&["--bcrypt-cost=4"]);
    let address = cluster.addresses();
    let (root, _) = set_up_auth(&address);
    block_on(async {
        let token = GrpcTestClient::anonymous(&address)
            .login("alice", "alicepw")
            .await;
        let mut session = WatchSession::open(&address, Some(&token.unwrap())).await;
        session.send(create(7, 0));
        assert!(!session.next().await.canceled);
        assert_eq!(root.run("user revoke-role alice reader").code, 0);
        assert!(
            session
                .next()
                .await
                .cancel_reason
                .contains("permission denied")
        );
        let cancelled = pb::WatchResponse {
            watch_id: 7,
            canceled: true,
            ..Default::default()
        };
        assert_eq!(session.cancel(7).await, Some(cancelled));
        assert_eq!(session.cancel(7).await, None);
    });
}
