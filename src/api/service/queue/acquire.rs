//! Waits for a lock or for the leadership of an election. The wait runs in its own task, so that it can delete the
//! queue key when the client disconnects. A leftover key would block all later waiters.

use super::super::Api;
use super::super::call::CallContext;
use super::super::error::{ApiError, LockOrElectionError};
use super::entry::{QueueEntry, QueuePosition, queue_range};
use crate::node::NodeError;
use crate::pb::etcdserverpb::{LeaseGrantRequest, ResponseHeader};
use crate::planted::{Bug, planted};
use crate::state::{Caller, Op, RawRange};
use bytes::Bytes;
use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// TTL in seconds of the lease that the server grants when a Lock or Campaign request has no lease. The value is the
/// same as in etcd. The server renews this lease only while the call waits.
const IMPLICIT_LEASE_TTL: i64 = 60;

/// Interval at which a waiting Lock or Campaign call renews the lease that the server granted because the request had
/// none.
const IMPLICIT_LEASE_RENEW_INTERVAL: Duration = Duration::from_secs(20);

/// A request to acquire a lock or to campaign in an election.
pub(super) struct AcquireRequest {
    /// Name of the lock or election.
    pub(super) name: Bytes,
    /// Value to store in the client's queue key.
    pub(super) value: Bytes,
    /// Lease to attach the key to, or 0 to have the server grant one.
    pub(super) lease: i64,
}

/// A lock that a client holds, or an election that it has won, identified by the client's key and that key's lease.
pub(super) struct AcquiredLock {
    pub(super) header: ResponseHeader,
    pub(super) key: Bytes,
    /// Revision at which the key was created.
    pub(super) create_revision: i64,
    pub(super) lease: i64,
}

/// Message from the task that waits for a lock to the RPC handler: the result, and a channel on which the handler
/// confirms receipt. If the client has just disconnected, the channel is dropped without a confirmation.
struct AcquireReply {
    result: Result<AcquiredLock, ApiError>,
    receipt: oneshot::Sender<()>,
}

/// Sends the result of a lock wait to the RPC handler and returns whether the handler received it. Returns false if the
/// client has disconnected.
async fn send_reply(
    reply: oneshot::Sender<AcquireReply>,
    result: Result<AcquiredLock, ApiError>,
) -> bool {
    let (receipt, confirmed) = oneshot::channel();
    // If the client has disconnected, the reply is dropped and the confirmation below fails.
    let _ = reply.send(AcquireReply { result, receipt });
    confirmed.await.is_ok()
}

/// Background task that waits in a lock or election queue on behalf of one call.
struct AcquireTask {
    api: Arc<Api>,
    call: CallContext,
    caller: Caller,
    request: AcquireRequest,
}

impl Api {
    /// Waits until the caller holds the lock or leads the election. The wait has no deadline and ends if the client
    /// disconnects.
    ///
    /// # Errors
    /// Returns any error from the transaction that joins the queue, or [`LockOrElectionError::SessionExpired`] if the key is
    /// deleted during the wait. Returns the error from [`crate::state::State::permit_waiting`] if the caller loses its
    /// permission.
    pub(super) async fn acquire(
        self: &Arc<Self>,
        call: &CallContext,
        request: AcquireRequest,
    ) -> Result<AcquiredLock, ApiError> {
        let caller = self.resolve(call, self.node.view()).await?.caller;
        let attempt = AcquireTask {
            api: Arc::clone(self),
            call: call.clone(),
            caller,
            request,
        };
        let (reply, reply_receiver) = oneshot::channel();
        tokio::spawn(attempt.run(reply));
        // The task always replies, unless the member stops.
        let AcquireReply { result, receipt } =
            reply_receiver.await.map_err(|_| NodeError::Stopped)?;
        // The task waits for this confirmation to decide whether to keep the key.
        let _ = receipt.send(());
        result
    }
}

impl AcquireTask {
    async fn run(self, reply: oneshot::Sender<AcquireReply>) {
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
            // No client knows this lease. Revoking it also deletes the key, or prevents a write in flight from creating
            // it.
            (Some(lease), _) => {
                api.propose_until_applied(None, Op::LeaseRevoke(lease), |_| Ok(Caller::INTERNAL))
                    .await;
            }
            (None, Some(entry)) => api.leave_queue(&self.call, &self.caller, &entry).await,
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

    /// Waits until `entry` is first in the lock's queue and sends the result to the RPC handler. Returns true if the
    /// client did not get the lock; `entry` must then be removed from the queue.
    async fn wait_and_reply(
        &self,
        entry: &QueueEntry,
        header: Option<ResponseHeader>,
        lease: i64,
        granted: Option<i64>,
        mut reply: oneshot::Sender<AcquireReply>,
    ) -> bool {
        let api = &self.api;
        let waited = match header {
            Some(header) => Ok(header),
            None => tokio::select! {
                biased;
                () = reply.closed() => return true,
                waited = self.wait_until_first(entry) => waited,
                never = self.renew(granted) => match never {},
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

    /// Waits until `entry` is first in the lock's queue, and confirms that with a linearizable read.
    async fn wait_until_first(&self, entry: &QueueEntry) -> Result<ResponseHeader, ApiError> {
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
                        QueuePosition::After(_) if !planted(Bug::LockForWhoeverWakes) => continue,
                        QueuePosition::First | QueuePosition::After(_) => {
                            Ok(api.view_header(&view))
                        }
                        QueuePosition::Deleted => Err(LockOrElectionError::SessionExpired.into()),
                    };
                }
                Err(NodeError::Stopped) => return Err(NodeError::Stopped.into()),
                Err(_) => sleep(api.node.config().election).await,
            }
        }
    }

    /// Waits until the entry is first in the queue according to this member's local state.
    async fn wait_until_first_locally(&self, entry: &QueueEntry) -> Result<(), ApiError> {
        loop {
            // Each iteration opens new watches before it reads the queue. It therefore misses no change and does not
            // need to read the events.
            let stream = self.api.node.watches().stream();
            stream.hear_of_auth();
            let watch = |key: &Bytes| stream.open(Caller::INTERNAL, RawRange::single(key), 0).1;
            watch(&entry.key)?;
            let mut watched = None;
            loop {
                let view = stream.view();
                view.state
                    .permit_waiting(&self.caller, &entry.queue_range, &entry.key)?;
                match entry.position(&view)? {
                    QueuePosition::First => return Ok(()),
                    QueuePosition::Deleted => {
                        return Err(LockOrElectionError::SessionExpired.into());
                    }
                    QueuePosition::After(key) if watched.as_ref() == Some(&key) => break,
                    QueuePosition::After(key) => {
                        watch(&key)?;
                        watched = Some(key);
                    }
                }
            }
            stream.wait().await;
            if planted(Bug::LockForWhoeverWakes) {
                return Ok(());
            }
        }
    }

    /// Keeps renewing the lease that the server granted for this lock wait, if any. Renewal continues even if the
    /// client's token becomes invalid.
    async fn renew(&self, granted: Option<i64>) -> Infallible {
        let Some(lease) = granted else {
            return pending().await;
        };
        loop {
            sleep(IMPLICIT_LEASE_RENEW_INTERVAL).await;
            // A failed renewal is retried before the lease expires. If the lease does expire, the waiter gets an error.
            let _ = self
                .api
                .propose_detached(None, Caller::INTERNAL, Op::LeaseRenew(lease))
                .await;
        }
    }
}
