//! Admin client of the cluster: endpoints, leader tracking and requests with retries.

use crate::error::LiveError;
use crate::namespace::ROOT;
use futures_util::future::join_all;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions, ClientTls, with_deadline};
use pb::auth_client::AuthClient;
use pb::maintenance_client::MaintenanceClient;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Code, Request, Response, Status};

/// Timeout for connecting to a member, and for a status request.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Total time for which an admin request is retried. The time is long enough for a leader election or for a member's
/// restart.
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Shortest delay between two attempts of a request.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(2);

/// Longest delay between two attempts of a request.
const RETRY_DELAY_MAX: Duration = Duration::from_millis(25);

/// A member's client URL, and the `host:port` address in it.
#[derive(Clone, Debug)]
pub(crate) struct MemberEndpoint {
    pub(crate) url: String,
    pub(crate) address: String,
}

/// The raft IDs of the members and the current leader, as reported in the latest Status responses.
#[derive(Default)]
struct LeaderInfo {
    ids: Vec<Option<u64>>,
    leader: Option<u64>,
    /// Whether the cluster has a leader. The leader may be a member that is not in `--endpoints`.
    has_leader: bool,
}

/// Client that sends requests to the cluster's members as root.
pub(crate) struct AdminClient {
    endpoints: Vec<MemberEndpoint>,
    pub(crate) channels: Vec<Channel>,
    tls: Option<ClientTls>,
    password: String,
    token: Mutex<Option<AsciiMetadataValue>>,
    leader_info: Mutex<LeaderInfo>,
    is_abandoned: AtomicBool,
}

pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // No code panics while it holds one of these locks.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl AdminClient {
    /// Creates the client without sending any request.
    pub(crate) fn new(
        endpoints: Vec<MemberEndpoint>,
        tls: Option<ClientTls>,
        password: String,
    ) -> AdminClient {
        let channels = endpoints
            .iter()
            .map(|endpoint| open_channel(endpoint, tls.clone()));
        AdminClient {
            channels: channels.collect(),
            leader_info: Mutex::new(LeaderInfo {
                ids: vec![None; endpoints.len()],
                ..LeaderInfo::default()
            }),
            endpoints,
            tls,
            password,
            token: Mutex::default(),
            is_abandoned: AtomicBool::new(false),
        }
    }

    /// Makes all requests stop retrying, because a member is known to be gone for good.
    pub(crate) fn abandon(&self) {
        self.is_abandoned.store(true, Ordering::Relaxed);
    }

    /// Returns whether [`AdminClient::abandon`] has been called.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.is_abandoned.load(Ordering::Relaxed)
    }

    /// Returns whether a failed request that was first sent at `start` may be sent again.
    fn may_retry(&self, start: Instant, timeout: Duration) -> bool {
        start.elapsed() < timeout && !self.is_abandoned()
    }

    /// Returns the number of members. Members are numbered from 1.
    pub(crate) fn count(&self) -> u64 {
        self.endpoints.len() as u64
    }

    /// Maps a member number from a test plan to a member of this cluster. Numbers above the cluster's size wrap around.
    pub(crate) fn wrap_member(&self, member: u64) -> u64 {
        member.saturating_sub(1) % self.count() + 1
    }

    pub(crate) fn url(&self, member: u64) -> &str {
        &self.endpoints[self.index_of(member)].url
    }

    fn index_of(&self, member: u64) -> usize {
        usize::try_from(self.wrap_member(member) - 1).unwrap_or_default()
    }

    /// Opens a new gRPC channel to a member. The admin client does not send its own requests over this channel.
    pub(crate) fn connect(&self, member: u64) -> Channel {
        open_channel(&self.endpoints[self.index_of(member)], self.tls.clone())
    }

    pub(crate) fn password(&self) -> &str {
        &self.password
    }

    /// Returns root's token, or `None` while authentication is off.
    pub(crate) fn token(&self) -> Option<AsciiMetadataValue> {
        locked(&self.token).clone()
    }

    /// Returns the member number of the last known leader.
    pub(crate) fn leader(&self) -> Option<u64> {
        locked(&self.leader_info).leader
    }

    /// Returns whether the cluster had a leader at the last status response.
    pub(crate) fn has_leader(&self) -> bool {
        locked(&self.leader_info).has_leader
    }

    /// Returns the id that a member reported in its status, if it has responded.
    pub(crate) fn id_of(&self, member: u64) -> Option<u64> {
        locked(&self.leader_info).ids[self.index_of(member)]
    }

    /// Returns the distinct versions that the members report, separated by commas. That of a member that does not
    /// respond is `unknown`.
    pub(crate) async fn versions(&self) -> String {
        let versions = join_all((1..=self.count()).map(|member| self.status(member))).await;
        let versions = versions.into_iter();
        let versions = versions.map(|version| version.unwrap_or_else(|_| "unknown".to_owned()));
        Vec::from_iter(versions.collect::<BTreeSet<String>>()).join(", ")
    }

    /// Polls all members for the current leader, forever.
    pub(crate) async fn track_leader(&self) {
        loop {
            self.refresh_leader().await;
            sleep(LEADER_POLL_INTERVAL).await;
        }
    }

    /// Asks all members for the current leader. Unreachable members are ignored.
    pub(crate) async fn refresh_leader(&self) {
        join_all((1..=self.count()).map(|member| self.status(member))).await;
    }

    /// Returns the channels to all members, beginning with the last known leader, which responds soonest.
    fn channels_from_leader(&self) -> Vec<Channel> {
        let mut channels = self.channels.clone();
        channels.rotate_left(self.index_of(self.leader().unwrap_or(1)));
        channels
    }

    /// Requests a member's status, and records its id and the leader that it reports. Returns its version.
    async fn status(&self, member: u64) -> Result<String, Status> {
        let index = self.index_of(member);
        let channel = self.channels[index].clone();
        let response = with_deadline(CONNECT_TIMEOUT, pb::StatusRequest {}, |request| async {
            let request = with_token(request, self.token());
            MaintenanceClient::new(channel).status(request).await
        });
        let response = response.await?.into_inner();
        let mut info = locked(&self.leader_info);
        info.ids[index] = response.header.map(|header| header.member_id);
        let leader = info.ids.iter().position(|id| *id == Some(response.leader));
        info.leader = leader.map(|index| index as u64 + 1);
        info.has_leader = response.leader != 0;
        Ok(response.version)
    }

    /// Waits until every member responds. If `timeout` elapses first, returns an error that holds the member number of
    /// one unresponsive member.
    pub(crate) async fn wait_until_all_serve(&self, timeout: Duration) -> Result<(), u64> {
        let start = Instant::now();
        for member in 1..=self.count() {
            while let Err(status) = self.status(member).await {
                // An auth error proves that the member is serving.
                if matches!(status.code(), Code::InvalidArgument | Code::Unauthenticated) {
                    break;
                }
                if !self.may_retry(start, timeout) {
                    return Err(member);
                }
                sleep(retry_delay(start.elapsed())).await;
            }
        }
        Ok(())
    }

    /// Logs in as root. Returns whether authentication is enabled.
    pub(crate) async fn log_in(&self) -> Result<bool, LiveError> {
        let request = pb::AuthenticateRequest {
            name: ROOT.to_owned(),
            password: self.password.clone(),
        };
        *locked(&self.token) = None;
        let start = Instant::now();
        let channels = self.channels_from_leader();
        let mut members = (0..channels.len()).cycle();
        loop {
            let channel = channels[members.next().unwrap_or_default()].clone();
            let response = with_deadline(REQUEST_TIMEOUT, request.clone(), |request| async {
                AuthClient::new(channel).authenticate(request).await
            });
            match response.await {
                Ok(response) => {
                    let token = response.into_inner().token.parse();
                    let unusable = |_| {
                        LiveError::Cluster("the auth token is not a valid header value".to_owned())
                    };
                    *locked(&self.token) = Some(token.map_err(unusable)?);
                    return Ok(true);
                }
                Err(status) if status.message().contains("authentication is not enabled") => {
                    return Ok(false);
                }
                Err(status) if is_transient(&status) && self.may_retry(start, RETRY_TIMEOUT) => {
                    sleep(retry_delay(start.elapsed())).await;
                }
                Err(status) => {
                    return Err(LiveError::request_failed("logging in as root", &status));
                }
            }
        }
    }

    /// Sends a request as root, trying the members in turn until one responds. Because of retries, the request may take
    /// effect twice.
    pub(crate) async fn request<M, R, F>(
        &self,
        what: &str,
        message: M,
        call: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<R, LiveError>
    where
        M: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let channels = self.channels_from_leader();
        self.request_via(&channels, what, message, call).await
    }

    /// Sends a request as root over the given `channels`, trying them in turn until a member responds. Because of these
    /// retries, the request may take effect twice.
    pub(crate) async fn request_via<M, R, F>(
        &self,
        channels: &[Channel],
        what: &str,
        message: M,
        call: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<R, LiveError>
    where
        M: Clone,
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let start = Instant::now();
        let mut members = channels.iter().cycle();
        loop {
            let channel = members
                .next()
                .expect("there is at least one member")
                .clone();
            let response = with_deadline(REQUEST_TIMEOUT, message.clone(), |request| {
                call(channel, with_token(request, self.token()))
            });
            let status = match response.await {
                Ok(response) => return Ok(response.into_inner()),
                Err(status) => status,
            };
            if !self.may_retry(start, RETRY_TIMEOUT) {
                return Err(LiveError::request_failed(what, &status));
            }
            if needs_login(&status) {
                self.log_in().await?;
            } else if !is_transient(&status) {
                return Err(LiveError::request_failed(what, &status));
            }
            sleep(retry_delay(start.elapsed())).await;
        }
    }
}

/// Returns the delay before the next attempt of a request whose first attempt began `elapsed` ago. The delay grows, so
/// that a short outage costs little time and a long one causes few requests.
fn retry_delay(elapsed: Duration) -> Duration {
    (elapsed / 4).clamp(RETRY_DELAY_MIN, RETRY_DELAY_MAX)
}

fn open_channel(endpoint: &MemberEndpoint, tls: Option<ClientTls>) -> Channel {
    let options = ChannelOptions {
        connect_timeout: CONNECT_TIMEOUT,
        // etcd treats frequent pings as abuse. A client that times out reconnects instead.
        keepalive: None,
    };
    Channel::secured(endpoint.address.as_str(), options, tls)
}

/// Attaches an auth token to `request`, if there is one.
pub(crate) fn with_token<M>(
    mut request: Request<M>,
    token: Option<AsciiMetadataValue>,
) -> Request<M> {
    if let Some(token) = token {
        request.metadata_mut().insert("token", token);
    }
    request
}

/// Returns whether the error is transient, so that a retry or another member may succeed.
fn is_transient(status: &Status) -> bool {
    matches!(
        status.code(),
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::ResourceExhausted
    )
}

/// Returns whether the error means that root's token is invalid, stale or missing.
fn needs_login(status: &Status) -> bool {
    let texts = [
        "invalid auth token",
        "revision of auth store is old",
        "user name is empty",
    ];
    texts.iter().any(|text| status.message().contains(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_delay_grows_with_the_outage_up_to_a_limit() {
        let delays = [0, 40, 30_000].map(|ms| retry_delay(Duration::from_millis(ms)).as_millis());
        assert_eq!(delays, [2, 10, 25]);
    }
}
