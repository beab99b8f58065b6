//! Sends a client's calls through the real gRPC client, records their start and end in the history, and classifies
//! their outcome.
//!
//! This module never retries. A retry by the client is a new call, with its own number in the history.

mod cluster_report;
pub mod decode;
mod election;
mod election_revisions;
mod health;
mod http_exchange;
mod json;
mod kept_stream;
mod key_value;
mod lease;
mod lock;
mod maintenance;
mod member;
mod metrics;
mod observe;
mod outcome;
mod password;
mod pipeline;
mod reply;
mod request;
mod v2;
mod watch;

use election_revisions::ElectionLeaderKeyCreateRevisions;
use json::CallChannel;
pub(crate) use json::CallTransport;
pub use member::{peer_urls, split_peer_urls};
pub use metrics::fetch_metrics;
pub use outcome::code_name;
pub use password::is_logged_as;

use crate::environment::ClientEnvironment;
use crate::plan::ExternalJwt;
use crate::token::ClientToken;
use gatehouse::pb::etcdserverpb::auth_client::AuthClient;
use gatehouse::pb::etcdserverpb::cluster_client::ClusterClient;
use gatehouse::pb::etcdserverpb::kv_client::KvClient;
use gatehouse::pb::etcdserverpb::lease_client::LeaseClient;
use gatehouse::pb::etcdserverpb::maintenance_client::MaintenanceClient;
use gatehouse::pb::etcdserverpb::watch_client::WatchClient;
use gatehouse::pb::etcdserverpb::{
    HashKvRequest, HashKvResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse, WatchRequest,
    WatchResponse,
};
use gatehouse::pb::v3electionpb::election_client::ElectionClient;
use gatehouse::pb::v3lockpb::lock_client::LockClient;
use gatehouse::platform::{Channel, is_unsent};
use gatehouse_judge::record::{HistoryEventKind, Op, Outcome, Reply};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tonic::metadata::{AsciiMetadataKey, AsciiMetadataValue};
use tonic::{Code, Request, Status};

/// The result of sending a call: the reply, and the token if the operation was a login.
type SendResult = Result<(Reply, Option<AsciiMetadataValue>), Status>;

/// The parameters of one call.
#[derive(Clone, Copy, Debug)]
pub struct CallParams<'c> {
    /// Number of the member to send the call to, starting at 1.
    pub member: u64,
    /// The operation to send.
    pub op: &'c Op,
    /// The token to attach, if any.
    pub token: Option<&'c ClientToken>,
    /// Timeout of the whole call.
    pub timeout: Duration,
}

/// A finished call and its outcome.
#[derive(Clone, Debug)]
pub struct CompletedCall {
    /// The call's number in the history.
    pub number: u64,
    /// The outcome as the client saw it: success, a definite error, or unknown.
    pub outcome: Outcome,
    /// The token, if the call was a successful login.
    pub token: Option<ClientToken>,
}

/// A client that holds connections to the members and records each of its calls in the history.
pub struct RecordingClient {
    name: String,
    environment: Arc<dyn ClientEnvironment>,
    /// The CN of the client's certificate.
    certificate: Option<String>,
    channels: Arc<Mutex<BTreeMap<u64, Channel>>>,
    election_revisions: Arc<Mutex<ElectionLeaderKeyCreateRevisions>>,
    /// Highest number of calls that this client has had in flight at once.
    ///
    /// The history records each concurrent call under its own client name (`a`, `a#2` and so on). This is therefore
    /// also the number of names used so far.
    max_concurrent_calls: u64,
    /// Time for which the client leaves the stream of a new watch unread.
    pub(crate) unread: Duration,
    /// Whether a renewal or a watch uses the kept stream of its kind, and leaves it open.
    pub(crate) keeps_stream: bool,
    kept_stream: Option<KeptStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>>,
    kept_watch_stream: Option<KeptStream<WatchRequest, WatchResponse>>,
}

/// A stream that stays open between steps.
struct KeptStream<Request, Response> {
    /// The member, the token's login and the transport. A call that differs in any of them needs another stream.
    route: (u64, Option<u64>, CallTransport),
    first_call: u64,
    renewals: u64,
    requests: tokio::sync::mpsc::Sender<Request>,
    responses: tonic::Streaming<Response>,
}

impl RecordingClient {
    /// Creates a client called `name`, which connects on first use. `certificate` is the CN of its client certificate,
    /// and is ignored unless the cluster uses TLS.
    pub fn new(
        environment: &Arc<dyn ClientEnvironment>,
        name: impl Into<String>,
        certificate: Option<&str>,
    ) -> RecordingClient {
        let name = name.into();
        let certificate = certificate.filter(|_| environment.plan().cluster.tls);
        let client = RecordingClient {
            name,
            environment: Arc::clone(environment),
            certificate: certificate.map(ToOwned::to_owned),
            channels: Arc::default(),
            election_revisions: Arc::default(),
            max_concurrent_calls: 1,
            unread: Duration::ZERO,
            keeps_stream: false,
            kept_stream: None,
            kept_watch_stream: None,
        };
        client.record_certificate(&client.name);
        client
    }

    /// Records that the calls of the client `name` without a token are those of the user in this client's certificate.
    fn record_certificate(&self, name: &str) {
        if let Some(user) = &self.certificate
            && !self.environment.plan().cluster.ignores_certificate_names
        {
            self.environment.event(HistoryEventKind::Certified {
                client: name.into(),
                user: user.as_str().into(),
            });
        }
    }

    /// Returns the client's name in the history.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Makes a call over gRPC and waits for it to finish.
    pub async fn call(&mut self, call: CallParams<'_>) -> CompletedCall {
        self.call_over(CallTransport::Grpc, call).await
    }

    /// Makes a call over `transport` and waits for it to finish.
    pub(crate) async fn call_over(
        &mut self,
        transport: CallTransport,
        call: CallParams<'_>,
    ) -> CompletedCall {
        let op = lock(&self.election_revisions).fill_in_revision(call.op);
        let call = CallParams { op: &op, ..call };
        let token = call.token.map(|token| token.login);
        let number = self
            .environment
            .invoke(&self.name, call.member, token, call.op);
        let result = match call.op {
            Op::LeaseKeepAlive { lease } if self.keeps_stream => {
                let renewed = self.renew_on_kept_stream(transport, number, call, *lease);
                renewed.await.map(|reply| (reply, None))
            }
            op if self.keeps_stream
                && let Some(watch) = op.as_watch() =>
            {
                let watched = self.watch_on_kept_stream(transport, number, call, watch);
                watched.await.map(|reply| (reply, None))
            }
            _ => {
                let channel = self.channel(call.member);
                self.send(channel, transport, number, call).await
            }
        };
        match &result {
            Ok((reply, _)) => lock(&self.election_revisions).record_campaign(&op, reply),
            Err(status) => self.disconnect_on_timeout(call.member, status),
        }
        self.record_end(number, call, result)
    }

    /// Records in the history that the call with this `number` has ended with `result`. Returns the finished call.
    fn record_end(&self, number: u64, call: CallParams<'_>, result: SendResult) -> CompletedCall {
        let (outcome, token) = match result {
            Ok((reply, token)) => (Outcome::Ok(Box::new(reply)), token),
            Err(status) => (outcome::classify(&status), None),
        };
        tracing::debug!(
            // The target is fixed so that log filters do not depend on this module's path.
            target: "gatehouse_sim::calls",
            client = self.name,
            call = number,
            member = call.member,
            op = ?call.op,
            outcome = ?outcome,
            "call"
        );
        self.environment.event(HistoryEventKind::Return {
            call: number,
            outcome: outcome.clone(),
        });
        let take = |text| record_token(number, text, false, &*self.environment);
        CompletedCall {
            number,
            outcome,
            token: token.map(take),
        }
    }

    /// Obtains a JWT without a login: reads the auth revision from a member, then signs a JWT with that revision on the
    /// client side. The result has no token if the member returned no auth revision.
    pub async fn issue(&mut self, call: CallParams<'_>, issue: &ExternalJwt) -> CompletedCall {
        let called = self.call(call).await;
        let auth_status = match &called.outcome {
            Outcome::Ok(reply) => reply.auth,
            _ => None,
        };
        let text = auth_status.and_then(|auth_status| self.environment.issue(auth_status, issue));
        let token = text.map(|text| {
            let text = text.parse().expect("a JWT is a valid ASCII header value");
            record_token(called.number, text, issue.forged, &*self.environment)
        });
        CompletedCall { token, ..called }
    }

    /// Reads a member's key-value hashes (HashKV). The call is not recorded in the history, because it inspects the
    /// member's state and is not part of the workload.
    ///
    /// # Errors
    /// Returns the member's error, or a transport error or timeout.
    pub async fn hashes(
        &mut self,
        member: u64,
        token: Option<&ClientToken>,
        timeout: Duration,
    ) -> Result<HashKvResponse, Status> {
        let mut client = MaintenanceClient::new(self.channel(member));
        // A negative revision makes the hash cover the old versions of the keys too.
        let mut request = Request::new(HashKvRequest { revision: -1 });
        request.set_timeout(timeout);
        attach_token(&mut request, token.map(|token| token.text.clone()));
        let result = await_with_timeout(timeout, client.hash_kv(request)).await;
        if let Err(status) = &result {
            self.disconnect_on_timeout(member, status);
        }
        result
    }

    fn channel(&mut self, member: u64) -> Channel {
        let connect = || {
            self.environment
                .connect(member, self.certificate.as_deref())
                .named(&self.name)
        };
        lock(&self.channels)
            .entry(member)
            .or_insert_with(connect)
            .clone()
    }

    /// Drops the connection to `member` if `status` is a timeout, because the connection may be dead. The next call
    /// opens a new one.
    fn disconnect_on_timeout(&mut self, member: u64, status: &Status) {
        if status.code() == Code::DeadlineExceeded && !is_unsent(status) {
            lock(&self.channels).remove(&member);
            (self.kept_stream, self.kept_watch_stream) = (None, None);
        }
    }

    async fn send(
        &self,
        channel: Channel,
        transport: CallTransport,
        number: u64,
        call: CallParams<'_>,
    ) -> SendResult {
        let wire = self.call_context(channel, transport, number, call);
        let op = self.environment.outward(call.op);
        wire.before_arrival().await;
        let result = wire.send(&op).await;
        wire.before_response().await;
        let (reply, token) = result?;
        Ok((self.environment.inward(call.op, reply), token))
    }

    fn call_context<'c>(
        &'c self,
        http: Channel,
        transport: CallTransport,
        number: u64,
        call: CallParams<'c>,
    ) -> CallContext<'c> {
        // Like etcd's client, this one accepts a response of any size.
        let (channel, any) = (CallChannel(http.clone(), transport), usize::MAX);
        CallContext {
            kv: KvClient::new(channel.clone()).max_decoding_message_size(any),
            leases: LeaseClient::new(channel.clone()).max_decoding_message_size(any),
            locks: LockClient::new(channel.clone()).max_decoding_message_size(any),
            elections: ElectionClient::new(channel.clone()).max_decoding_message_size(any),
            watches: WatchClient::new(channel.clone()).max_decoding_message_size(any),
            cluster: ClusterClient::new(channel.clone()).max_decoding_message_size(any),
            maintenance: MaintenanceClient::new(channel.clone()).max_decoding_message_size(any),
            auth: AuthClient::new(channel).max_decoding_message_size(any),
            http,
            transport,
            number,
            token: call.token,
            timeout: call.timeout,
            unread: self.unread,
            environment: &*self.environment,
        }
    }
}

/// The gRPC clients, token and timeout with which one call is sent.
struct CallContext<'c> {
    kv: KvClient<CallChannel>,
    leases: LeaseClient<CallChannel>,
    locks: LockClient<CallChannel>,
    elections: ElectionClient<CallChannel>,
    watches: WatchClient<CallChannel>,
    cluster: ClusterClient<CallChannel>,
    maintenance: MaintenanceClient<CallChannel>,
    auth: AuthClient<CallChannel>,
    /// Channel for plain HTTP requests.
    http: Channel,
    transport: CallTransport,
    number: u64,
    token: Option<&'c ClientToken>,
    timeout: Duration,
    unread: Duration,
    /// The environment of the run. It maps the plan's password placeholders to actual passwords, and the plan's member
    /// numbers to raft IDs.
    environment: &'c dyn ClientEnvironment,
}

/// Returns a `ClientToken` for `text`, the auth token that call number `call` produced. If the token is a JWT, also
/// records its claims in the history.
fn record_token(
    call: u64,
    text: AsciiMetadataValue,
    is_forged: bool,
    environment: &dyn ClientEnvironment,
) -> ClientToken {
    let signed = text.to_str().ok();
    let signed = signed.and_then(|text| environment.signed(call, text, is_forged));
    if let Some(signed) = signed {
        environment.event(HistoryEventKind::Signed(Box::new(signed)));
    }
    ClientToken { login: call, text }
}

fn attach_token<T>(request: &mut Request<T>, token: Option<AsciiMetadataValue>) {
    if let Some(token) = token {
        let name = AsciiMetadataKey::from_static("token");
        request.metadata_mut().insert(name, token);
    }
}

impl CallContext<'_> {
    /// Waits while the run holds the request.
    async fn before_arrival(&self) {
        if let Some(holds) = self.environment.holds() {
            holds.before_arrival(self.number).await;
        }
    }

    /// Waits while the run holds the response. Only the first response of a stream can be held.
    async fn before_response(&self) {
        if let Some(holds) = self.environment.holds() {
            holds.before_response(self.number).await;
        }
    }

    /// Returns the timeout that the server gets for a stream. It must not expire before the client stops listening, even
    /// if the member's clock runs fast.
    fn stream_timeout(&self, listening: Duration) -> Duration {
        self.timeout.saturating_add(listening.saturating_mul(2))
    }

    /// Wraps `message` in a request with the call's timeout, request ID and token.
    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(self.timeout);
        request
            .metadata_mut()
            .insert("x-request-id", AsciiMetadataValue::from(self.number));
        let own = self.token.map(|token| token.text.clone());
        attach_token(
            &mut request,
            own.or_else(|| self.environment.token_of_nobody()),
        );
        request
    }

    /// Waits for the response to the gRPC `call`, and returns the response's protobuf message. Fails if the call's
    /// timeout elapses first.
    async fn await_response<R>(
        &self,
        call: impl Future<Output = Result<tonic::Response<R>, Status>>,
    ) -> Result<R, Status> {
        await_with_timeout(self.timeout, call).await
    }
}

/// Extra time that the client waits after a call's deadline, so that the gRPC channel can report its own timeout first.
/// The channel's error is more useful, because only the channel knows whether the request was sent.
const DEADLINE_GRACE: Duration = Duration::from_millis(20);

/// Awaits a whole gRPC call, including body and trailers, with a timeout.
///
/// The server's helper `platform::with_deadline` cannot replace this function. It takes an async closure, and the
/// compiler cannot prove that such a closure is `Send` when it borrows its arguments.
async fn await_with_timeout<R>(
    timeout: Duration,
    call: impl Future<Output = Result<tonic::Response<R>, Status>>,
) -> Result<R, Status> {
    let timed_out = || Err(Status::deadline_exceeded("the call's deadline passed"));
    let result = tokio::time::timeout(timeout.saturating_add(DEADLINE_GRACE), call).await;
    result
        .unwrap_or_else(|_| timed_out())
        .map(tonic::Response::into_inner)
}

/// Locks what a client shares with its [lanes](RecordingClient::lane).
fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}
