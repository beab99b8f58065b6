//! Waits for a lock or for the leadership of an election. The wait runs in its own task, so that it can delete the
//! queue key when the client disconnects. A leftover key would block all later waiters.

use super::super::Api;
use super::super::call::Call;
use super::super::error::{ApiError, QueueError};
use super::place::{Place, Standing, queue};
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

/// TTL in seconds of the lease that is granted to a client that supplies none. The value is etcd's. The lease is
/// renewed only while the call waits.
const TTL: i64 = 60;

/// Interval at which a waiting call renews the lease that was granted for it.
const RENEWAL: Duration = Duration::from_secs(20);

/// A request to acquire a lock or to campaign in an election.
pub(super) struct Wish {
    /// Name of the lock or election.
    pub(super) name: Bytes,
    /// Value to store in the client's queue key.
    pub(super) value: Bytes,
    /// Lease to attach the key to, or 0 to have the server grant one.
    pub(super) lease: i64,
}

/// A held lock or won election: the client's queue key and its lease.
pub(super) struct Turn {
    pub(super) header: ResponseHeader,
    pub(super) key: Bytes,
    /// Revision at which the key was created.
    pub(super) created: i64,
    pub(super) lease: i64,
}

/// The result of an acquire task, with a channel on which the RPC handler confirms receipt. The channel is dropped
/// unused if the client has just disconnected.
struct Answer {
    turn: Result<Turn, ApiError>,
    taken: oneshot::Sender<()>,
}

/// Sends the result to the RPC handler. Returns whether the handler received it, which it does not if the client has
/// disconnected.
async fn answered(answer: oneshot::Sender<Answer>, turn: Result<Turn, ApiError>) -> bool {
    let (taken, confirmed) = oneshot::channel();
    // If the client has disconnected, the reply is dropped and the confirmation below fails.
    let _ = answer.send(Answer { turn, taken });
    confirmed.await.is_ok()
}

/// Background task that waits in a lock or election queue on behalf of one call.
struct Attempt {
    api: Arc<Api>,
    call: Call,
    caller: Caller,
    wish: Wish,
}

impl Api {
    /// Waits until the caller holds the lock or leads the election. The wait has no deadline and ends if the client
    /// disconnects.
    ///
    /// # Errors
    /// Returns any error from the transaction that joins the queue, or [`QueueError::SessionExpired`] if the key is
    /// deleted during the wait. Returns the error from [`crate::state::State::permit_waiting`] if the caller loses its
    /// permission.
    pub(super) async fn turn(self: &Arc<Self>, call: &Call, wish: Wish) -> Result<Turn, ApiError> {
        let caller = self.resolve(call, self.node.view()).await?.caller;
        let attempt = Attempt {
            api: Arc::clone(self),
            call: call.clone(),
            caller,
            wish,
        };
        let (answer, answered) = oneshot::channel();
        tokio::spawn(attempt.run(answer));
        // The task always replies, unless the member stops.
        let Answer { turn, taken } = answered.await.map_err(|_| NodeError::Stopped)?;
        // The task waits for this confirmation to decide whether to keep the key.
        let _ = taken.send(());
        turn
    }
}

impl Attempt {
    async fn run(self, answer: oneshot::Sender<Answer>) {
        let granted = match self.wish.lease {
            0 => match self.grant().await {
                Ok(lease) => Some(lease),
                Err(error) => {
                    answered(answer, Err(error)).await;
                    return;
                }
            },
            _ => None,
        };
        let lease = granted.unwrap_or(self.wish.lease);
        let (api, queue) = (&self.api, queue(&self.wish.name));
        let place = api
            .take_place(&self.call, queue, lease, self.wish.value.clone())
            .await;
        let (place, ended) = match place {
            Ok((place, header)) => {
                let ended = self.stand(&place, header, lease, granted, answer).await;
                (Some(place), ended)
            }
            Err(error) => {
                answered(answer, Err(error)).await;
                (None, true)
            }
        };
        match (granted, place) {
            (_, Some(_)) if !ended => {}
            // No client knows this lease. Revoking it also deletes the key, or prevents a write in flight from creating
            // it.
            (Some(lease), _) => {
                api.insist(None, Op::LeaseRevoke(lease), |_| Ok(Caller::INTERNAL))
                    .await;
            }
            (None, Some(place)) => api.give_up(&self.call, &self.caller, &place).await,
            // It may be unknown whether the key was written. The client can retry with the same lease, or revoke the
            // lease.
            (None, None) => {}
        }
    }

    async fn grant(&self) -> Result<i64, ApiError> {
        let request = LeaseGrantRequest { id: 0, ttl: TTL };
        Ok(self.api.lease_grant(&self.call, request).await?.id)
    }

    /// Waits until the entry is first and sends the result. Returns true if the client did not get the lock, so that
    /// the entry must be removed.
    async fn stand(
        &self,
        place: &Place,
        header: Option<ResponseHeader>,
        lease: i64,
        granted: Option<i64>,
        mut answer: oneshot::Sender<Answer>,
    ) -> bool {
        let api = &self.api;
        let waited = match header {
            Some(header) => Ok(header),
            None => tokio::select! {
                biased;
                () = answer.closed() => return true,
                waited = self.wait(place) => waited,
                never = self.renew(granted) => match never {},
                why = api.interrupted(self.call.needs_leader()) => Err(why.into()),
            },
        };
        let is_refused = waited.is_err();
        let turn = waited.map(|header| Turn {
            header,
            key: place.key.clone(),
            created: place.created,
            lease,
        });
        !answered(answer, turn).await || is_refused
    }

    /// Waits until the entry is first in the queue, and confirms that with a quorum read.
    async fn wait(&self, place: &Place) -> Result<ResponseHeader, ApiError> {
        let api = &self.api;
        loop {
            self.wait_here(place).await?;
            // This member may be lagging and the entry may already be gone, so confirm with a ReadIndex.
            let deadline = Instant::now() + api.node.config().request_timeout();
            match api.node.barrier(deadline).await {
                Ok(view) => {
                    view.state
                        .permit_waiting(&self.caller, &place.queue, &place.key)?;
                    return match place.standing(&view)? {
                        Standing::After(_) if !planted(Bug::LockForWhoeverWakes) => continue,
                        Standing::First | Standing::After(_) => Ok(api.view_header(&view)),
                        Standing::Lost => Err(QueueError::SessionExpired.into()),
                    };
                }
                Err(NodeError::Stopped) => return Err(NodeError::Stopped.into()),
                Err(_) => sleep(api.node.config().election).await,
            }
        }
    }

    /// Waits until the entry is first in the queue according to this member's local state.
    async fn wait_here(&self, place: &Place) -> Result<(), ApiError> {
        loop {
            // Each iteration opens new watches before it reads the queue. It therefore misses no change and does not
            // need to read the events.
            let stream = self.api.node.watches().stream();
            stream.hear_of_auth();
            let watch = |key: &Bytes| stream.open(Caller::INTERNAL, RawRange::single(key), 0).1;
            watch(&place.key)?;
            let mut watched = None;
            loop {
                let view = stream.view();
                view.state
                    .permit_waiting(&self.caller, &place.queue, &place.key)?;
                match place.standing(&view)? {
                    Standing::First => return Ok(()),
                    Standing::Lost => return Err(QueueError::SessionExpired.into()),
                    Standing::After(key) if watched.as_ref() == Some(&key) => break,
                    Standing::After(key) => {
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

    /// Keeps renewing the lease that was granted for the call, even if the client's token becomes invalid.
    async fn renew(&self, granted: Option<i64>) -> Infallible {
        let Some(lease) = granted else {
            return pending().await;
        };
        loop {
            sleep(RENEWAL).await;
            // A failed renewal is retried before the lease expires. If the lease does expire, the waiter gets an error.
            let _ = self
                .api
                .propose_apart(None, Caller::INTERNAL, Op::LeaseRenew(lease))
                .await;
        }
    }
}
