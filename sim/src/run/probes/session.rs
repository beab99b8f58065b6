//! Sends requests as the user of the liveness check, without recording them in the history.

use super::liveness::{LivenessCheckTimeouts, RETRY_DELAY, log_in};
use crate::run::context::RunContext;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::Channel;
use gatehouse_clients::environment::ClientEnvironment as _;
use gatehouse_clients::token::ClientToken;
use pb::cluster_client::ClusterClient;
use pb::kv_client::KvClient;
use pb::maintenance_client::MaintenanceClient;
use pb::request_op::Request as TxnOp;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Request, Status};

/// Errors after which the session logs in again.
const CREDENTIAL_ERRORS: [&str; 3] = [
    "etcdserver: user name is empty",
    "etcdserver: invalid auth token",
    "etcdserver: revision of auth store is old",
];

/// A request in the form in which it is sent, so that it can be malformed.
#[derive(Clone, Debug)]
pub(super) enum RawRequest {
    KeyValue(TxnOp),
    RangeStream(pb::RangeRequest),
    MemberAdd(pb::MemberAddRequest),
    MemberUpdate(pb::MemberUpdateRequest),
    Snapshot,
}

/// Connections to the members, and a token with the role `root`.
pub(super) struct RootSession {
    context: Arc<RunContext>,
    channels: BTreeMap<u64, Channel>,
    token: Option<ClientToken>,
}

impl RootSession {
    pub(super) fn new(context: &Arc<RunContext>) -> RootSession {
        RootSession {
            context: Arc::clone(context),
            channels: BTreeMap::new(),
            token: None,
        }
    }

    /// Sends `request` to `member` until the response is neither a temporary error nor a rejected token. Returns the
    /// bytes of the backup for a Snapshot call, and no bytes for other calls.
    ///
    /// # Errors
    /// Returns the member's error, or the last temporary error once the time limit has passed.
    pub(super) async fn send(
        &mut self,
        member: u64,
        request: &RawRequest,
    ) -> Result<Vec<u8>, Status> {
        let (start, limits) = (
            Instant::now(),
            LivenessCheckTimeouts::of(&self.context.plan),
        );
        loop {
            let sent = timeout(limits.service, self.send_once(member, request.clone())).await;
            let status =
                match sent.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response"))) {
                    Err(status) if start.elapsed() < limits.same_index => status,
                    result => return result,
                };
            if CREDENTIAL_ERRORS.contains(&status.message())
                && let Some(user) = &self.context.plan.liveness
            {
                self.token = log_in(&self.context, member, user).await;
            } else if matches!(status.code(), Code::Unavailable | Code::DeadlineExceeded) {
                self.channels.remove(&member);
                sleep(RETRY_DELAY).await;
            } else {
                return Err(status);
            }
        }
    }

    async fn send_once(&mut self, member: u64, request: RawRequest) -> Result<Vec<u8>, Status> {
        let connect = || self.context.connect(member, None);
        let channel = self.channels.entry(member).or_insert_with(connect).clone();
        let (mut kv, mut cluster) = (
            KvClient::new(channel.clone()),
            ClusterClient::new(channel.clone()),
        );
        match request {
            RawRequest::KeyValue(TxnOp::RequestRange(message)) => {
                drop(kv.range(self.with_token(message)).await?)
            }
            RawRequest::KeyValue(TxnOp::RequestPut(message)) => {
                drop(kv.put(self.with_token(message)).await?)
            }
            RawRequest::KeyValue(TxnOp::RequestDeleteRange(message)) => {
                kv.delete_range(self.with_token(message)).await?;
            }
            RawRequest::KeyValue(TxnOp::RequestTxn(message)) => {
                drop(kv.txn(self.with_token(message)).await?)
            }
            RawRequest::RangeStream(message) => {
                let mut parts = kv
                    .range_stream(self.with_token(message))
                    .await?
                    .into_inner();
                parts.message().await?;
            }
            RawRequest::MemberAdd(message) => {
                drop(cluster.member_add(self.with_token(message)).await?)
            }
            RawRequest::MemberUpdate(message) => {
                drop(cluster.member_update(self.with_token(message)).await?)
            }
            RawRequest::Snapshot => {
                return download(channel, self.with_token(pb::SnapshotRequest {})).await;
            }
        }
        Ok(Vec::new())
    }

    fn with_token<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.text.clone());
        }
        request
    }
}

/// Downloads a backup, and checks that each chunk announces the number of bytes that follow it.
async fn download(
    channel: Channel,
    request: Request<pb::SnapshotRequest>,
) -> Result<Vec<u8>, Status> {
    let mut chunks = MaintenanceClient::new(channel)
        .snapshot(request)
        .await?
        .into_inner();
    let (mut bytes, mut announced_sizes) = (Vec::new(), Vec::new());
    while let Some(chunk) = chunks.message().await? {
        bytes.extend_from_slice(&chunk.blob);
        announced_sizes.push(bytes.len() as u64 + chunk.remaining_bytes);
    }
    match announced_sizes
        .iter()
        .find(|size| **size != bytes.len() as u64)
    {
        Some(size) => Err(Status::data_loss(format!(
            "{size} bytes were announced, but {} were sent",
            bytes.len()
        ))),
        None => Ok(bytes),
    }
}
