//! Sends requests as the user of the liveness check, without recording them in the history.

use super::liveness::{LivenessCheckTimeouts, RETRY_DELAY, log_in};
use crate::run::context::RunContext;
use crate::support::session::Session;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::Channel;
use gatehouse_plans::environment::ClientEnvironment as _;
use pb::cluster_client::ClusterClient;
use pb::request_op::Request as TxnOp;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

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

/// Provides a [`Session`] of root on each member, and repeats requests after temporary errors.
pub(super) struct RootSession {
    context: Arc<RunContext>,
    channels: BTreeMap<u64, Channel>,
    token: Option<String>,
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
                let token = log_in(&self.context, member, user).await;
                self.token = token.and_then(|it| Some(it.text.to_str().ok()?.to_owned()));
            } else if matches!(
                status.code(),
                Code::Unavailable | Code::DeadlineExceeded | Code::Aborted
            ) {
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
        let token = self.token.clone();
        let session = Session { channel, token };
        let (mut kv, mut cluster) = (session.kv(), ClusterClient::new(session.channel.clone()));
        match request {
            RawRequest::KeyValue(TxnOp::RequestRange(message)) => {
                drop(kv.range(session.request(message)).await?)
            }
            RawRequest::KeyValue(TxnOp::RequestPut(message)) => {
                drop(kv.put(session.request(message)).await?)
            }
            RawRequest::KeyValue(TxnOp::RequestDeleteRange(message)) => {
                kv.delete_range(session.request(message)).await?;
            }
            RawRequest::KeyValue(TxnOp::RequestTxn(message)) => {
                drop(kv.txn(session.request(message)).await?)
            }
            RawRequest::RangeStream(message) => {
                let mut parts = kv
                    .range_stream(session.request(message))
                    .await?
                    .into_inner();
                parts.message().await?;
            }
            RawRequest::MemberAdd(message) => {
                drop(cluster.member_add(session.request(message)).await?)
            }
            RawRequest::MemberUpdate(message) => {
                drop(cluster.member_update(session.request(message)).await?)
            }
            RawRequest::Snapshot => return session.backup().await,
        }
        Ok(Vec::new())
    }
}
