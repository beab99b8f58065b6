//! Waits for a lock or for the leadership of an election. The wait runs in its own task, so that it can delete the
//! queue key when the client disconnects. A leftover key would block all later waiters.

use super::super::Api;
use super::super::call::CallContext;
use super::super::error::{ApiError, LockOrElectionError};
use super::entry::{LockQueueEntry, LockQueuePosition, queue_range};
use crate::audit::AuditedRequestResources;
use crate::node::NodeError;
use crate::pb::etcdserverpb::{LeaseGrantRequest, ResponseHeader};
use crate::planted::{Bug, planted};
use crate::preemption;
use crate::state::{ApplyError, Caller, KeyAndRangeEnd, Op, State};
use bytes::Bytes;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// TTL, in seconds, of the lease that the server creates for a Lock or Campaign request without a lease. etcd uses the
/// same TTL. The server renews this lease only while the request is waiting.
const IMPLICIT_LEASE_TTL: i64 = 60;

/// Interval at which the server renews the lease that it has created for a Lock or Campaign request without a lease.
/// The renewals stop when the request stops waiting.
const IMPLICIT_LEASE_RENEW_INTERVAL: Duration = Duration::from_secs(20);

pub(super) struct LockOrCampaignRequest {
    pub(super) name: Bytes,
    /// Value to store under the key that represents the client in the queue of the lock or election.
    pub(super) value: Bytes,
    /// Id of the lease to which the client's key in the lock queue is attached. If it is 0, the server grants a new
    /// lease for that key.
    pub(super) lease: i64,
}

/// Result of a successful Lock or Campaign call. It names the key that holds the lock or the leadership of the
/// election, and the lease that the key is attached to.
pub(super) struct AcquiredLock {
    pub(super) header: ResponseHeader,
    pub(super) key: Bytes,
    /// Revision at which the key that holds the lock was created.
    pub(super) create_revision: i64,
    pub(super) lease: i64,
}

/// Reply from the background task of a lock request to the handler of the client's RPC.
///
/// The reply holds the result of waiting for the lock, and a confirmation channel. The handler uses the channel to
/// confirm that it has received the result. If the client has disconnected, the channel is dropped without a
/// confirmation.
struct LockAcquisitionReply {
    result: Result<AcquiredLock, ApiError>,
    receipt: oneshot::Sender<()>,
}

/// Sends `result`, the outcome of waiting for a lock, to the handler of the client's RPC. Returns true if the handler
/// received the result, and false if the client has disconnected.
async fn send_reply(
    reply: oneshot::Sender<LockAcquisitionReply>,
    result: Result<AcquiredLock, ApiError>,
) -> bool {
    let (receipt, confirmed) = oneshot::channel();
    // If the client has disconnected, the reply is dropped and the confirmation below fails.
    let _ = reply.send(LockAcquisitionReply { result, receipt });
    confirmed.await.is_ok()
}

/// Background task that waits for a lock, or for the leadership of an election, on behalf of one client call.
struct LockAcquisitionTask {
    api: Arc<Api>,
    call: CallContext,
    caller: Caller,
    request: LockOrCampaignRequest,
}

impl Api {
    /// Waits until the client holds the lock, or until it has won the election. The wait has no deadline, but it ends
    /// if the client disconnects.
    ///
    /// # Errors
    /// - Returns any error of the transaction that adds the client's key to the queue of waiting clients.
    /// - Returns [`LockOrElectionError::SessionExpired`] if that key is deleted during the wait.
    /// - Returns the error of [`crate::state::State::permit_waiting`] if the client loses its permission.
    /// - Returns [`ApplyError::InvalidAuthToken`] if the key that signed the client's JWT is removed, or if the JWT is
    ///   from an identity provider and expires.
    pub(super) async fn acquire(
        self: &Arc<Self>,
        call: &CallContext,
        request: LockOrCampaignRequest,
    ) -> Result<AcquiredLock, ApiError> {
        call.audit()
            .describe(|| AuditedRequestResources::range(&queue_range(&request.name)));
        let caller = self.resolve(call, self.node.view()).await?.caller;
        let attempt = LockAcquisitionTask {
            api: Arc::clone(self),
            call: call.clone(),
            caller,
            request,
        };
        let (reply, reply_receiver) = oneshot::channel();
        preemption::spawn(attempt.run(reply));
        let reply = call.audit().record_if_cancelled(reply_receiver).await;
        // The task always replies, unless the member stops.
        let LockAcquisitionReply { result, receipt } = reply.map_err(|_| NodeError::Stopped)?;
        // The task waits for this confirmation to decide whether to keep the key.
        let _ = receipt.send(());
        result
    }
}

impl LockAcquisitionTask {
    async fn run(self, reply: oneshot::Sender<LockAcquisitionReply>) {
        let granted = match self.request.lease {
            0 => match self.grant().await {
                Ok(lease) => Some(lease),
                Err(error) => {
                    send_reply(reply, Err(error)).await;
                    return;
                }
            },
            _ => None,
        };
        let lease = granted.unwrap_or(self.request.lease);
        let (api, queue) = (&self.api, queue_range(&self.request.name));
        let entry = api
            .join_queue(&self.call, queue, lease, self.request.value.clone())
            .await;
        let (entry, must_clean_up) = match entry {
            Ok((entry, header)) => {
                let must_clean_up = self
                    .wait_and_reply(&entry, header, lease, granted, reply)
                    .await;
                (Some(entry), must_clean_up)
            }
            Err(error) => {
                send_reply(reply, Err(error)).await;
                (None, true)
            }
        };
        match (granted, entry) {
            (_, Some(_)) if !must_clean_up => {}
            // The server granted this lease, and no client knows its id. Revoking the lease also deletes the key. If
            // the write of the key is still in flight, the revocation makes that write fail.
            (Some(lease), _) => {
                api.propose_until_applied(None, Caller::INTERNAL, Op::LeaseRevoke(lease))
                    .await;
            }
            (None, Some(entry)) => api.leave_queue(&self.call, &entry).await,
            // It may be unknown whether the key was written. The client can retry with the same lease, or revoke the
            // lease.
            (None, None) => {}
        }
    }

    async fn grant(&self) -> Result<i64, ApiError> {
        let request = LeaseGrantRequest {
            id: 0,
            ttl: IMPLICIT_LEASE_TTL,
        };
        Ok(self.api.lease_grant(&self.call, request).await?.id)
    }

    /// Waits until `entry` is first in the queue of clients that wait for the lock. Then sends the result to the
    /// handler of the client's RPC.
    ///
    /// Returns true if cleanup is needed, because the client did not get the lock. The caller must then remove `entry`
    /// from the queue.
    async fn wait_and_reply(
        &self,
        entry: &LockQueueEntry,
        header: Option<ResponseHeader>,
        lease: i64,
        granted: Option<i64>,
        mut reply: oneshot::Sender<LockAcquisitionReply>,
    ) -> bool {
        let api = &self.api;
        let validity = (self.call.token_validity())
            .filter(|_| !planted(Bug::ProviderTokenE))
            .unwrap_or_default();
        let invalid_token = || ApiError::from(ApplyError::InvalidAuthToken);
        let waited = match header {
            Some(header) => Ok(header),
            None => tokio::select! {
                biased;
                () = reply.closed() => return true,
                () = validity.ended() => Err(invalid_token()),
                error = self.wait_for_denial(entry) => Err(error),
                // The clock may have jumped past the expiry without waking the branch above.
                waited = self.wait_until_first(entry) => validity.check().map_err(|_| invalid_token()).and(waited),
                never = self.renew(entry, granted) => match never {},
                error = api.interrupted(self.call.needs_leader()) => Err(error.into()),
            },
        };
        let has_failed = waited.is_err();
        let result = waited.map(|header| AcquiredLock {
            header,
            key: entry.key.clone(),
            create_revision: entry.create_revision,
            lease,
        });
        !send_reply(reply, result).await || has_failed
    }

    /// Waits for an auth change that denies the wait. Unlike a view, this shows one that the same batch undoes. A snapshot
    /// with auth changes can hide one, and ends the wait too.
    async fn wait_for_denial(&self, entry: &LockQueueEntry) -> ApiError {
        let waiter = (
            self.caller.clone(),
            entry.queue_range.clone(),
            entry.key.clone(),
        );
        let permit = move |state: &State| state.permit_waiting(&waiter.0, &waiter.1, &waiter.2);
        let check = permit.clone();
        let changes = (self.api.node.auth_changes()).subscribe(move |state| check(state).is_err());
        let Some(state) = changes.after(0).await else {
            pending::<!>().await
        };
        (permit(&state).err()).map_or(ApiError::StreamInterrupted, ApiError::from)
    }

    /// Waits until `entry` is first in the queue of clients that wait for the lock. Because the local state may be
    /// stale, the position is then confirmed with a linearizable read.
    async fn wait_until_first(&self, entry: &LockQueueEntry) -> Result<ResponseHeader, ApiError> {
        let api = &self.api;
        loop {
            self.wait_until_first_locally(entry).await?;
            // This member may be lagging and the entry may already be gone, so confirm with a ReadIndex.
            let deadline = Instant::now() + api.node.config().request_timeout();
            match api.node.barrier(deadline).await {
                Ok(view) => {
                    view.state
                        .permit_waiting(&self.caller, &entry.queue_range, &entry.key)?;
                    return match entry.position(&view)? {
                        LockQueuePosition::After(_) => continue,
                        LockQueuePosition::First => Ok(api.view_header(&view)),
                        LockQueuePosition::Deleted => {
                            Err(LockOrElectionError::SessionExpired.into())
                        }
                    };
                }
                Err(NodeError::Stopped) => return Err(NodeError::Stopped.into()),
                Err(_) => sleep(api.node.config().election).await,
            }
        }
    }

    /// Waits until `entry` is first in the queue of clients that wait for the lock. Only this member's local state is
    /// consulted, so the result may be stale.
    async fn wait_until_first_locally(&self, entry: &LockQueueEntry) -> Result<(), ApiError> {
        loop {
            // Each iteration opens new watches before it reads the queue. It therefore misses no change and does not
            // need to read the events.
            let stream = self.api.node.watches().stream();
            stream.hear_of_auth();
            let watch = |key: &Bytes| {
                stream
                    .open(Caller::INTERNAL, KeyAndRangeEnd::single(key), 0)
                    .1
            };
            watch(&entry.key)?;
            let mut watched = None;
            loop {
                let view = stream.view();
                view.state
                    .permit_waiting(&self.caller, &entry.queue_range, &entry.key)?;
                match entry.position(&view)? {
                    LockQueuePosition::First => return Ok(()),
                    LockQueuePosition::Deleted => {
                        return Err(LockOrElectionError::SessionExpired.into());
                    }
                    LockQueuePosition::After(key) if watched.as_ref() == Some(&key) => break,
                    LockQueuePosition::After(key) => {
                        watch(&key)?;
                        watched = Some(key);
                    }
                }
            }
            stream.wait().await;
        }
    }

    /// Keeps renewing the lease that the server created for a lock request without a lease. Never returns.
    ///
    /// `granted` is the id of that lease. It is `None` if the client supplied its own lease, and then nothing is
    /// renewed. The renewals continue even if the client's auth token expires.
    async fn renew(&self, entry: &LockQueueEntry, granted: Option<i64>) -> ! {
        let Some(lease) = granted else {
            pending::<!>().await
        };
        loop {
            sleep(IMPLICIT_LEASE_RENEW_INTERVAL).await;
            // The barrier reveals a revocation that this member has missed, which ends the wait.
            let node = &self.api.node;
            let Ok(view) = node
                .barrier(Instant::now() + node.config().request_timeout())
                .await
            else {
                continue;
            };
            if view
                .state
                .permit_waiting(&self.caller, &entry.queue_range, &entry.key)
                .is_err()
            {
                continue;
            }
            drop(view);
            // A failed renewal is retried before the lease expires. If the lease does expire, the waiter gets an error.
            let _ = self
                .api
                .propose_detached(None, Caller::INTERNAL, Op::LeaseRenew(lease))
                .await;
        }
    }
}
