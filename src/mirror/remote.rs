//! The mirror's gRPC client for the source or the destination cluster.

use super::error::{MirrorError, is_auth_error, strip_control_chars};
use super::lease_observation::LeaseObservation;
use super::settings::{ClientTlsFiles, MirrorConnectionSettings, MirrorCredentials};
use crate::pb::{etcdserverpb as pb, mvccpb};
use crate::platform::{
    Channel, ChannelOptions, ClientTls, Keepalive, TlsError, TlsFiles, TlsVersionsAndCipherSuites,
    with_deadline,
};
use bytes::Bytes;
use pb::auth_client::AuthClient;
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use pb::maintenance_client::MaintenanceClient;
use pb::watch_client::WatchClient;
use pb::watch_request::RequestUnion;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::{OnceCell, mpsc};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::AsciiMetadataValue;
use tonic::{Request, Response, Status, Streaming};

pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(15);

/// Timeout for connecting to a member. It is generous because the cluster may be in a distant data centre.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Keep-alive ping settings for the mirror's connection to the source cluster. The interval is long, because etcd
/// treats frequent pings as abuse.
///
/// Only this connection sends pings, because only it has an open watch stream. etcd objects to pings on a connection
/// without open calls, such as the one to the destination cluster.
const SOURCE_KEEPALIVE: Keepalive = Keepalive {
    interval: Duration::from_secs(10),
    timeout: Duration::from_secs(10),
};

/// The release of etcd that every release of Gatehouse names in its status.
const GATEHOUSE_VERSION: &str = "3.6.0";

/// Number of times that the mirror logs in again for one call. Auth may be changing at that moment.
const LOGINS_PER_CALL_MAX: u32 = 2;

/// The result of a login, which concurrent calls share. It has no token if authentication was off.
type Login = Arc<OnceCell<Option<AsciiMetadataValue>>>;

/// gRPC client for the mirror's source or destination cluster. It sends requests to one member at a time.
pub(super) struct ClusterClient {
    members: Vec<(String, Channel)>,
    /// Position in `members` of the cluster member to which this client currently sends its requests.
    current: usize,
    credentials: Option<MirrorCredentials>,
    login: Mutex<Login>,
}

impl ClusterClient {
    /// Creates a client, but does not connect yet. Set `has_stream` if the client will keep a watch stream open. The
    /// client then sends keep-alive pings.
    pub(super) fn new(
        connection: &MirrorConnectionSettings,
        has_stream: bool,
    ) -> Result<ClusterClient, TlsError> {
        let tls = connection.tls.clone().map(client_tls).transpose()?;
        let options = ChannelOptions {
            connect_timeout: CONNECT_TIMEOUT,
            keepalive: has_stream.then_some(SOURCE_KEEPALIVE),
        };
        let members = connection.members.iter();
        let members = members.map(|(url, address)| {
            let channel = Channel::secured(address.as_str(), options, tls.clone());
            (url.clone(), channel)
        });
        Ok(ClusterClient {
            members: members.collect(),
            current: 0,
            credentials: connection.login.clone(),
            login: Mutex::default(),
        })
    }

    /// Switches to the next member for subsequent requests.
    pub(super) fn switch_member(&mut self) {
        self.current = (self.current + 1) % self.members.len();
    }

    /// Logs in and stores the token, if a user is configured.
    pub(super) async fn log_in(&mut self) -> Result<(), MirrorError> {
        self.login = Mutex::default();
        let result = self.token(&self.latest_login(None)).await;
        result.map_err(|status| self.classify_error(&status))?;
        Ok(())
    }

    /// Returns the latest login. If that is `rejected`, it is first replaced by one that has yet to be made.
    fn latest_login(&self, rejected: Option<&Login>) -> Login {
        let mut login = self.login.lock().unwrap_or_else(PoisonError::into_inner);
        if rejected.is_some_and(|rejected| Arc::ptr_eq(rejected, &login)) {
            *login = Login::default();
        }
        Arc::clone(&login)
    }

    async fn token(&self, login: &Login) -> Result<Option<AsciiMetadataValue>, Status> {
        login.get_or_try_init(|| self.authenticate()).await.cloned()
    }

    async fn authenticate(&self) -> Result<Option<AsciiMetadataValue>, Status> {
        let Some(credentials) = &self.credentials else {
            return Ok(None);
        };
        let request = pb::AuthenticateRequest {
            name: credentials.name.clone(),
            password: credentials.password.clone().unwrap_or_default(),
        };
        let mut client = AuthClient::new(self.channel());
        match with_deadline(CALL_TIMEOUT, request, |it| client.authenticate(it)).await {
            Ok(response) => response.into_inner().token.parse().map(Some).map_err(|_| {
                Status::invalid_argument("the token from the login is not a valid header value")
            }),
            Err(status) if status.message().contains("authentication is not enabled") => Ok(None),
            Err(status) => Err(status),
        }
    }

    fn needs_login(&self, status: &Status) -> bool {
        self.credentials.is_some() && is_auth_error(status.message())
    }

    fn channel(&self) -> Channel {
        self.members[self.current].1.clone()
    }

    pub(super) async fn range(
        &self,
        range: pb::RangeRequest,
    ) -> Result<pb::RangeResponse, MirrorError> {
        let response = self.send_range(range, usize::MAX).await;
        response.map_err(|status| self.classify_error(&status))
    }

    /// Returns `None` without receiving the response if that has more than `bytes_max` bytes.
    pub(super) async fn range_within(
        &self,
        range: pb::RangeRequest,
        bytes_max: usize,
    ) -> Result<Option<pb::RangeResponse>, MirrorError> {
        // The second message is etcd's, for a response of more than 2 GiB.
        let too_large = ["message length too large", "send message larger than max"];
        match self.send_range(range, bytes_max).await {
            Ok(response) => Ok(Some(response)),
            Err(status) if too_large.iter().any(|it| status.message().contains(it)) => Ok(None),
            Err(status) => Err(self.classify_error(&status)),
        }
    }

    async fn send_range(
        &self,
        range: pb::RangeRequest,
        bytes_max: usize,
    ) -> Result<pb::RangeResponse, Status> {
        let response = self.call_member(range, |channel, request| async move {
            let mut client = KvClient::new(channel).max_decoding_message_size(bytes_max);
            client.range(request).await
        });
        response.await
    }

    /// Reads one key at `revision`, where 0 means the latest revision.
    pub(super) async fn get(
        &self,
        key: &Bytes,
        revision: i64,
    ) -> Result<Option<mvccpb::KeyValue>, MirrorError> {
        let request = pb::RangeRequest {
            key: key.clone(),
            revision,
            ..Default::default()
        };
        Ok(self.range(request).await?.kvs.pop())
    }

    /// Returns the header of a linearizable read of `key`, which has the cluster's id and current revision.
    pub(super) async fn header(&self, key: &Bytes) -> Result<pb::ResponseHeader, MirrorError> {
        let request = pb::RangeRequest {
            key: key.clone(),
            count_only: true,
            ..Default::default()
        };
        Ok(self.range(request).await?.header.unwrap_or_default())
    }

    /// Returns the raft term if the member reports the leader's remaining TTLs. Returns `None` if it may not, or if the user
    /// may not ask.
    ///
    /// A follower of etcd passes the call on to the leader. A follower of Gatehouse answers itself, and can report too much
    /// time after a restart or a partition.
    pub(super) async fn term_with_exact_ttls(&self) -> Option<u64> {
        let status = self.status().await?;
        let is_leader = status.header?.member_id == status.leader;
        (is_leader || status.version != GATEHOUSE_VERSION).then_some(status.raft_term)
    }

    /// Whether the member is known to send a progress notification only after all earlier events.
    pub(super) async fn has_ordered_progress(&self) -> bool {
        let status = self.status().await;
        status.is_some_and(|status| orders_progress(&status.version))
    }

    async fn status(&self) -> Option<pb::StatusResponse> {
        let response = self.call_member(pb::StatusRequest {}, |channel, request| async move {
            // etcd may allow this call only to root, so a denial is no reason to log in.
            match MaintenanceClient::new(channel).status(request).await {
                Err(status) if status.message().contains("permission denied") => {
                    Ok(Response::new(None))
                }
                response => response.map(|it| it.map(Some)),
            }
        });
        response.await.ok()?
    }

    pub(super) async fn txn(&self, txn: pb::TxnRequest) -> Result<pb::TxnResponse, MirrorError> {
        let response = self.call_member(txn, |channel, request| async move {
            let mut client = KvClient::new(channel).max_decoding_message_size(usize::MAX);
            client.txn(request).await
        });
        response
            .await
            .map_err(|status| self.classify_error(&status))
    }

    /// Returns the state of a lease, or `None` if the lease has expired or been revoked.
    pub(super) async fn lease(&self, id: i64) -> Result<Option<LeaseObservation>, MirrorError> {
        let sent = Instant::now();
        let request = pb::LeaseTimeToLiveRequest { id, keys: false };
        let response = self.call_member(request, |channel, request| async move {
            LeaseClient::new(channel).lease_time_to_live(request).await
        });
        let response = response
            .await
            .map_err(|status| self.classify_error(&status))?;
        Ok(LeaseObservation::new(sent, &response))
    }

    /// Grants a lease with the given id, and returns the cluster's revision. Returns `None` if the lease already exists.
    pub(super) async fn grant(&self, id: i64, ttl: i64) -> Result<Option<i64>, MirrorError> {
        let request = pb::LeaseGrantRequest { id, ttl };
        let response = self.call_member(request, |channel, request| async move {
            LeaseClient::new(channel).lease_grant(request).await
        });
        match response.await {
            Ok(response) => Ok(Some(response.header.unwrap_or_default().revision)),
            Err(status) if status.message().contains("lease already exists") => Ok(None),
            Err(status) => Err(self.classify_error(&status)),
        }
    }

    /// Renews leases and returns the id and new TTL of each. A TTL of 0 means that the lease no longer exists.
    pub(super) async fn renew(&self, ids: Vec<i64>) -> Result<Vec<(i64, i64)>, MirrorError> {
        let renewed = self.call_member(ids, |channel, request| async move {
            let request = request.map(|ids| {
                let ids = ids.into_iter().map(|id| pb::LeaseKeepAliveRequest { id });
                tokio_stream::iter(ids.collect::<Vec<_>>())
            });
            let mut client = LeaseClient::new(channel);
            let mut responses = client.lease_keep_alive(request).await?.into_inner();
            let mut renewed = Vec::new();
            while let Some(response) = responses.message().await? {
                renewed.push((response.id, response.ttl));
            }
            Ok(Response::new(renewed))
        });
        renewed.await.map_err(|status| self.classify_error(&status))
    }

    /// Opens a watch stream with etcd's "require leader" option. The stream then fails if the member that serves it has
    /// no raft leader any more.
    pub(super) async fn watch(
        &self,
        create: pb::WatchCreateRequest,
    ) -> Result<OpenWatch<'_>, MirrorError> {
        let opened = self.with_login(|token| async {
            let opened = tokio::time::timeout(CALL_TIMEOUT, self.open_watch(create.clone(), token));
            let timed_out = |_| Err(Status::deadline_exceeded("timed out opening the watch"));
            opened.await.unwrap_or_else(timed_out)
        });
        opened.await.map_err(|status| self.classify_error(&status))
    }

    /// Opens a watch stream, and waits until the member has accepted the watch.
    async fn open_watch(
        &self,
        create: pb::WatchCreateRequest,
        token: Option<AsciiMetadataValue>,
    ) -> Result<OpenWatch<'_>, Status> {
        let (requests, receiver) = mpsc::channel(1);
        // This cannot fail, because the channel is empty and has a receiver.
        let _ = requests.try_send(pb::WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(create)),
        });
        let mut request = with_token(Request::new(ReceiverStream::new(receiver)), token);
        let yes = AsciiMetadataValue::from_static("true");
        request.metadata_mut().insert("hasleader", yes);
        let client = WatchClient::new(self.channel());
        // A single response can be huge, because one transaction may delete a million keys.
        let mut client = client.max_decoding_message_size(usize::MAX);
        let mut responses = client.watch(request).await?.into_inner();
        Ok(OpenWatch {
            remote: self,
            requests,
            first: Some(next_response(&mut responses).await?),
            responses,
        })
    }

    /// Prefixes an error message with the URL of the member that this client currently uses.
    pub(super) fn with_endpoint(&self, text: &str) -> String {
        format!(
            "{}: {}",
            self.members[self.current].0,
            strip_control_chars(text)
        )
    }

    /// Converts a gRPC status to a mirror error of one of three classes: transient, permanent, or "revision compacted".
    pub(super) fn classify_error(&self, status: &Status) -> MirrorError {
        MirrorError::from_status(status.code(), status.message(), |text| {
            self.with_endpoint(text)
        })
    }

    pub(super) async fn call_member<M: Clone, R, F>(
        &self,
        message: M,
        call: impl Fn(Channel, Request<M>) -> F,
    ) -> Result<R, Status>
    where
        F: Future<Output = Result<Response<R>, Status>>,
    {
        let response = self.with_login(|token| {
            let send = |request| call(self.channel(), with_token(request, token));
            with_deadline(CALL_TIMEOUT, message.clone(), send)
        });
        response.await.map(Response::into_inner)
    }

    /// Makes a call with the current token. After an auth error, the call has had no effect, and is repeated after a new
    /// login.
    async fn with_login<R, F>(
        &self,
        call: impl Fn(Option<AsciiMetadataValue>) -> F,
    ) -> Result<R, Status>
    where
        F: Future<Output = Result<R, Status>>,
    {
        let (mut login, mut logins_left) = (self.latest_login(None), LOGINS_PER_CALL_MAX);
        loop {
            match call(self.token(&login).await?).await {
                Err(status) if logins_left > 0 && self.needs_login(&status) => {
                    (login, logins_left) = (self.latest_login(Some(&login)), logins_left - 1);
                }
                response => return response,
            }
        }
    }
}

fn with_token<M>(mut request: Request<M>, token: Option<AsciiMetadataValue>) -> Request<M> {
    if let Some(token) = token {
        request.metadata_mut().insert("token", token);
    }
    request
}

/// A stream with one watch. Unread responses wait in the cluster, under the flow control of HTTP/2.
pub(super) struct OpenWatch<'a> {
    remote: &'a ClusterClient,
    requests: mpsc::Sender<pb::WatchRequest>,
    /// The response to the creation, until it is read.
    first: Option<pb::WatchResponse>,
    responses: Streaming<pb::WatchResponse>,
}

impl OpenWatch<'_> {
    pub(super) fn request_progress(&self) {
        // If the channel is full, the previous request is still pending and is sufficient.
        let _ = self.requests.try_send(pb::WatchRequest {
            request_union: Some(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})),
        });
    }

    /// Returns the next response. Dropping the future loses no response.
    pub(super) async fn next(&mut self) -> Result<pb::WatchResponse, MirrorError> {
        if let Some(first) = self.first.take() {
            return Ok(first);
        }
        let (remote, response) = (self.remote, next_response(&mut self.responses).await);
        response.map_err(|status| match remote.needs_login(&status) {
            // The next attempt logs in again.
            true => MirrorError::Transient(remote.with_endpoint(status.message())),
            false => remote.classify_error(&status),
        })
    }
}

/// A response that cancels the watch is an error, unless the cause is a compaction.
async fn next_response(
    responses: &mut Streaming<pb::WatchResponse>,
) -> Result<pb::WatchResponse, Status> {
    let response = responses.message().await?;
    let response = response.ok_or_else(|| Status::unavailable("the watch stream was closed"))?;
    match response.cancel_reason.as_str() {
        _ if !response.canceled || response.compact_revision != 0 => Ok(response),
        // etcd 3.4 sends no reason.
        "" => Err(Status::unavailable(
            "the server cancelled the watch without giving a reason",
        )),
        reason if reason.contains("permission denied") => Err(Status::permission_denied(reason)),
        reason => Err(Status::unavailable(reason)),
    }
}

/// Whether the etcd release `version` never lets a progress notification overtake events.
fn orders_progress(version: &str) -> bool {
    let numbers: Result<Vec<u32>, _> = version.split('.').map(str::parse).collect();
    match numbers.as_deref() {
        Ok([3, 4, patch]) => *patch >= 31,
        Ok([3, 5, patch]) => *patch >= 13,
        Ok([major, minor, _]) => (*major, *minor) >= (3, 6),
        _ => false,
    }
}

fn client_tls(trust: ClientTlsFiles) -> Result<ClientTls, TlsError> {
    let ClientTlsFiles {
        authority,
        client_certificate: own,
    } = trust;
    match own {
        None => ClientTls::without_client_cert(authority),
        Some((certificate, key)) => ClientTls::load(TlsFiles {
            certificate,
            key,
            authority: Some(authority),
            rules: TlsVersionsAndCipherSuites::default(),
        }),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn mirror_recognises_this_release_of_gatehouse() {
        assert_eq!(
            crate::state::Version::CURRENT.etcd(),
            super::GATEHOUSE_VERSION
        );
    }

    #[test]
    fn progress_notifications_are_trusted_only_from_fixed_releases() {
        let fixed = ["3.4.31", "3.5.13", "3.6.0", "4.0.0"];
        let others = ["3.3.99", "3.4.30", "3.5.12", "3.6.0-alpha.0", ""];
        assert_eq!(fixed.map(super::orders_progress), [true; 4]);
        assert_eq!(others.map(super::orders_progress), [false; 5]);
    }
}
