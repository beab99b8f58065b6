//! A client channel that uses one member at a time, and moves to the next member after a failure.
//!
//! An open TCP connection does not show that a member works: a paused member still accepts connections, and a member
//! that is cut off from its peers still answers pings. The channel therefore probes a member before it uses it, and
//! observes how each call ends. It never resends a call, because the member may have executed it.

use crate::call_log;
use crate::settings::KEEPALIVE;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions, with_deadline};
use http_body_util::BodyExt as _;
use madsim::rand::Rng as _;
use pb::kv_client::KvClient;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tonic::body::Body;
use tonic::{Code, Status};

/// A channel to several members. Clones share the connections and the choice of a member.
#[derive(Clone)]
pub(crate) struct Failover(Arc<Mutex<Rotation>>);

#[derive(Default)]
struct Rotation {
    options: ChannelOptions,
    /// Whether the channel leaves a member whose idle connection has closed. A [`Channel`] with a keepalive pings while
    /// it is idle too, so a client that has switched those pings off must not profit from them.
    notices_idle_failure: bool,
    /// The members, in the order in which they are tried.
    endpoints: Vec<Endpoint>,
    /// Whether the first member has passed its probe, and is in use.
    is_settled: bool,
    /// Whether the first call has chosen the member to start with, which depends on the seed.
    has_started: bool,
}

#[derive(Clone)]
struct Endpoint {
    address: String,
    channel: Channel,
}

/// Moves the channel away from a member if a call to it fails. A call that is dropped before its status arrives counts
/// as failed, because that is how a timeout in the caller looks from here.
struct CallGuard {
    failover: Failover,
    /// The member that has the call, until the call is finished.
    address: Option<String>,
}

impl Failover {
    pub(crate) fn new(options: ChannelOptions, notices_idle_failure: bool) -> Failover {
        Failover(Arc::new(Mutex::new(Rotation {
            options,
            notices_idle_failure,
            ..Rotation::default()
        })))
    }

    /// Adds the member at `address` (`host:port`), unless the channel has it already.
    pub(crate) fn insert(&self, address: String) {
        let mut rotation = self.rotation();
        if rotation.position(&address).is_none() {
            let channel = Channel::new(&address, rotation.options);
            rotation.endpoints.push(Endpoint { address, channel });
        }
    }

    #[cfg(feature = "etcd-client")]
    pub(crate) fn remove(&self, address: &str) {
        let mut rotation = self.rotation();
        rotation.endpoints.retain(|known| known.address != address);
        rotation.is_settled = false;
    }

    /// Sends `request` to one member, once.
    pub(crate) async fn send(
        self,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, Status> {
        let machine = call_log::machine_name();
        let method = call_log::rpc_name(&request);
        let call = format!("{machine}: {method} (not sent yet)");
        let Endpoint { address, channel } =
            call_log::record_if_dropped(&call, self.select()).await?;
        let mut guard = self.guard(address.clone());
        let response = call_log::send(address, channel, request).await?;
        // An early error has its status in the headers. Every other call has it in the trailers.
        guard.observe(response.headers());
        Ok(response.map(|body| {
            Body::new(body.map_frame(move |frame| {
                if let Some(trailers) = frame.trailers_ref() {
                    guard.observe(trailers);
                }
                frame
            }))
        }))
    }

    /// Returns the member in use, or else the next member that has a leader. If no member has one, a member that
    /// responds is preferred, because it can still serve watches and serializable reads.
    async fn select(&self) -> Result<Endpoint, Status> {
        let candidates = {
            let mut rotation = self.rotation();
            let Some(first) = rotation.endpoints.first() else {
                return Err(Status::unavailable("the client has no endpoints"));
            };
            if rotation.is_settled
                && (first.channel.is_connected() || !rotation.notices_idle_failure)
            {
                return Ok(first.clone());
            }
            if !std::mem::replace(&mut rotation.has_started, true) {
                let start = madsim::rand::thread_rng().gen_range(0..rotation.endpoints.len());
                rotation.endpoints.rotate_left(start);
            }
            rotation.endpoints.clone()
        };
        let mut fallback = &candidates[0];
        for candidate in &candidates {
            let mut guard = self.guard(candidate.address.clone());
            match probe(candidate.channel.clone()).await {
                Err(status) if status.message() == "etcdserver: no leader" => fallback = candidate,
                Err(status) if is_member_failure(status.code()) => {}
                // With auth enabled, a working member denies the probe.
                _ => {
                    guard.finish(false);
                    self.rotation().settle_on(&candidate.address);
                    return Ok(candidate.clone());
                }
            }
        }
        Ok(fallback.clone())
    }

    fn guard(&self, address: String) -> CallGuard {
        CallGuard {
            failover: self.clone(),
            address: Some(address),
        }
    }

    fn rotation(&self) -> MutexGuard<'_, Rotation> {
        // The state is valid between any two statements.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Rotation {
    fn position(&self, address: &str) -> Option<usize> {
        self.endpoints
            .iter()
            .position(|known| known.address == address)
    }

    fn settle_on(&mut self, address: &str) {
        if let Some(position) = self.position(address) {
            self.endpoints.rotate_left(position);
            self.is_settled = true;
        }
    }

    /// Moves on from the member at `address`, unless another call has done so.
    fn leave(&mut self, address: &str) {
        if self.position(address) == Some(0) {
            self.endpoints.rotate_left(1);
            self.is_settled = false;
        }
    }
}

impl CallGuard {
    /// Acts on the call's status at once, because a caller may keep a failed stream while it opens the next one.
    fn observe(&mut self, headers: &http::HeaderMap) {
        if let Some(status) = Status::from_header_map(headers) {
            self.finish(is_member_failure(status.code()));
        }
    }

    fn finish(&mut self, has_failed: bool) {
        if let Some(address) = self.address.take()
            && has_failed
        {
            self.failover.rotation().leave(&address);
        }
    }
}

impl Drop for CallGuard {
    fn drop(&mut self) {
        self.finish(true);
    }
}

/// Whether another member might not fail with `code`. Lock and Election report all their errors as `Unknown`.
fn is_member_failure(code: Code) -> bool {
    matches!(
        code,
        Code::Unavailable | Code::DeadlineExceeded | Code::Unknown
    )
}

/// Makes a local read that a member rejects if it has no leader.
async fn probe(channel: Channel) -> Result<(), Status> {
    let read = pb::RangeRequest {
        key: "\0".into(),
        serializable: true,
        ..pb::RangeRequest::default()
    };
    with_deadline(KEEPALIVE, read, |mut request| async {
        let yes = tonic::metadata::MetadataValue::from_static("true");
        request.metadata_mut().insert("hasleader", yes);
        KvClient::new(channel).range(request).await.map(drop)
    })
    .await
}
