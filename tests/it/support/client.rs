//! Raw gRPC client that sends exactly what a test specifies, without retries or automatic logins.

use gatehouse::internal::platform::{Channel, ChannelOptions, with_deadline};
use gatehouse::pb::{etcdserverpb as pb, v3electionpb, v3lockpb};
use pb::auth_client::AuthClient;
use pb::cluster_client::ClusterClient;
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use pb::maintenance_client::MaintenanceClient;
use pb::watch_client::WatchClient;
use std::time::Duration;
use tokio::time::timeout;
use tonic::{Request, Status};
use v3electionpb::election_client::ElectionClient;
use v3lockpb::lock_client::LockClient;

/// Default timeout for a single call.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// gRPC connection to one member, with an optional credential.
#[derive(Clone)]
pub(crate) struct GrpcTestClient {
    channel: Channel,
    /// The auth token to send, if any. The first element is the gRPC metadata key, and the second element is the token.
    token: Option<(&'static str, String)>,
    timeout: Duration,
}

/// Runs a future to completion on a new single-threaded runtime.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap()
        .block_on(future)
}

/// Returns the numeric gRPC code and the message of an error, or `None` on success.
pub(crate) fn grpc_error<T>(response: Result<T, Status>) -> Option<(i32, String)> {
    response
        .err()
        .map(|status| (i32::from(status.code()), status.message().to_owned()))
}

macro_rules! calls {
    ($pb:ident; $($(#[$doc:meta])* $name:ident: $client:ident, $request:ident => $response:ident;)*) => {
        impl GrpcTestClient {
            $(
                $(#[$doc])*
                pub(crate) async fn $name(&self, message: $pb::$request) -> Result<$pb::$response, Status> {
                    let mut client = $client::new(self.channel.clone());
                    let call = async |mut request: Request<$pb::$request>| {
                        self.attach_token(&mut request);
                        client.$name(request).await
                    };
                    Ok(with_deadline(self.timeout, message, call).await?.into_inner())
                }
            )*
        }
    };
}

calls! { v3lockpb;
    lock: LockClient, LockRequest => LockResponse;
    unlock: LockClient, UnlockRequest => UnlockResponse;
}

calls! { v3electionpb;
    campaign: ElectionClient, CampaignRequest => CampaignResponse;
    proclaim: ElectionClient, ProclaimRequest => ProclaimResponse;
    leader: ElectionClient, LeaderRequest => LeaderResponse;
    resign: ElectionClient, ResignRequest => ResignResponse;
}

calls! { pb;
    range: KvClient, RangeRequest => RangeResponse;
    put: KvClient, PutRequest => PutResponse;
    delete_range: KvClient, DeleteRangeRequest => DeleteRangeResponse;
    txn: KvClient, TxnRequest => TxnResponse;
    compact: KvClient, CompactionRequest => CompactionResponse;
    auth_enable: AuthClient, AuthEnableRequest => AuthEnableResponse;
    auth_disable: AuthClient, AuthDisableRequest => AuthDisableResponse;
    auth_status: AuthClient, AuthStatusRequest => AuthStatusResponse;
    authenticate: AuthClient, AuthenticateRequest => AuthenticateResponse;
    user_add: AuthClient, AuthUserAddRequest => AuthUserAddResponse;
    user_get: AuthClient, AuthUserGetRequest => AuthUserGetResponse;
    user_list: AuthClient, AuthUserListRequest => AuthUserListResponse;
    user_delete: AuthClient, AuthUserDeleteRequest => AuthUserDeleteResponse;
    user_change_password: AuthClient, AuthUserChangePasswordRequest => AuthUserChangePasswordResponse;
    user_grant_role: AuthClient, AuthUserGrantRoleRequest => AuthUserGrantRoleResponse;
    user_revoke_role: AuthClient, AuthUserRevokeRoleRequest => AuthUserRevokeRoleResponse;
    role_add: AuthClient, AuthRoleAddRequest => AuthRoleAddResponse;
    role_get: AuthClient, AuthRoleGetRequest => AuthRoleGetResponse;
    role_list: AuthClient, AuthRoleListRequest => AuthRoleListResponse;
    role_delete: AuthClient, AuthRoleDeleteRequest => AuthRoleDeleteResponse;
    role_grant_permission: AuthClient, AuthRoleGrantPermissionRequest => AuthRoleGrantPermissionResponse;
    role_revoke_permission: AuthClient, AuthRoleRevokePermissionRequest => AuthRoleRevokePermissionResponse;
    status: MaintenanceClient, StatusRequest => StatusResponse;
    alarm: MaintenanceClient, AlarmRequest => AlarmResponse;
    hash: MaintenanceClient, HashRequest => HashResponse;
    hash_kv: MaintenanceClient, HashKvRequest => HashKvResponse;
    defragment: MaintenanceClient, DefragmentRequest => DefragmentResponse;
    move_leader: MaintenanceClient, MoveLeaderRequest => MoveLeaderResponse;
    downgrade: MaintenanceClient, DowngradeRequest => DowngradeResponse;
    lease_grant: LeaseClient, LeaseGrantRequest => LeaseGrantResponse;
    lease_revoke: LeaseClient, LeaseRevokeRequest => LeaseRevokeResponse;
    lease_time_to_live: LeaseClient, LeaseTimeToLiveRequest => LeaseTimeToLiveResponse;
    lease_leases: LeaseClient, LeaseLeasesRequest => LeaseLeasesResponse;
    member_list: ClusterClient, MemberListRequest => MemberListResponse;
    member_add: ClusterClient, MemberAddRequest => MemberAddResponse;
    member_remove: ClusterClient, MemberRemoveRequest => MemberRemoveResponse;
    member_update: ClusterClient, MemberUpdateRequest => MemberUpdateResponse;
    member_promote: ClusterClient, MemberPromoteRequest => MemberPromoteResponse;
}

impl GrpcTestClient {
    /// Creates a client for `address` that sends no credential.
    pub(crate) fn anonymous(address: &str) -> GrpcTestClient {
        GrpcTestClient::from_channel(Channel::new(address, ChannelOptions::default()))
    }

    /// Creates a client that uses an existing channel and sends no credential.
    pub(crate) fn from_channel(channel: Channel) -> GrpcTestClient {
        GrpcTestClient {
            channel,
            token: None,
            timeout: CALL_TIMEOUT,
        }
    }

    pub(crate) fn with_timeout(self, timeout: Duration) -> GrpcTestClient {
        GrpcTestClient { timeout, ..self }
    }

    /// Returns a client on the same connection that sends `token` under the metadata key `key`.
    pub(crate) fn with_token(&self, key: &'static str, token: &str) -> GrpcTestClient {
        GrpcTestClient {
            token: Some((key, token.to_owned())),
            ..self.clone()
        }
    }

    /// Logs in and returns a client on the same connection that sends the resulting token.
    pub(crate) async fn logged_in(&self, name: &str, password: &str) -> GrpcTestClient {
        let token = self.login(name, password).await.unwrap();
        self.with_token("token", &token)
    }

    /// Calls Authenticate and returns the token.
    pub(crate) async fn login(&self, name: &str, password: &str) -> Result<String, Status> {
        let request = pb::AuthenticateRequest {
            name: name.to_owned(),
            password: password.to_owned(),
        };
        Ok(self.authenticate(request).await?.token)
    }

    /// Writes one key.
    pub(crate) async fn set(&self, key: &str, value: &str) -> Result<pb::PutResponse, Status> {
        let (key, value) = (key.to_owned().into(), value.to_owned().into());
        self.put(pb::PutRequest {
            key,
            value,
            ..Default::default()
        })
        .await
    }

    /// Sets `key` to `1`, and physically compacts the history before that write.
    pub(crate) async fn set_and_compact(&self, key: &str) {
        let revision = self.set(key, "1").await.unwrap().header.unwrap().revision;
        let physical = true;
        self.compact(pb::CompactionRequest { revision, physical })
            .await
            .unwrap();
    }

    /// Reads one key.
    pub(crate) async fn get(&self, key: &str) -> Result<Option<String>, Status> {
        let request = pb::RangeRequest {
            key: key.to_owned().into(),
            ..Default::default()
        };
        let found = self.range(request).await?.kvs.into_iter().next();
        Ok(found.map(|kv| String::from_utf8(kv.value.to_vec()).unwrap()))
    }

    /// Calls the RangeStream RPC and waits for the first response on its stream.
    pub(crate) async fn range_stream(&self, range: pb::RangeRequest) -> Result<(), Status> {
        let mut client = KvClient::new(self.channel.clone());
        let responses = client.range_stream(self.request(range)).await?;
        first_message(responses.into_inner()).await.map(drop)
    }

    /// Calls the RangeStream RPC and returns the stream of its responses.
    pub(crate) async fn range_chunks(
        &self,
        range: pb::RangeRequest,
    ) -> Result<tonic::Streaming<pb::RangeStreamResponse>, Status> {
        let mut client = KvClient::new(self.channel.clone());
        Ok(client.range_stream(self.request(range)).await?.into_inner())
    }

    /// Calls the Observe RPC of etcd's Election service for the election `name`. The returned stream reports the
    /// current leader of that election, and then each later leader.
    pub(crate) async fn observe(
        &self,
        name: &str,
    ) -> Result<tonic::Streaming<v3electionpb::LeaderResponse>, Status> {
        let name = name.to_owned().into();
        let mut client = ElectionClient::new(self.channel.clone());
        let request = self.request(v3electionpb::LeaderRequest { name });
        Ok(client.observe(request).await?.into_inner())
    }

    /// Calls the Snapshot RPC and waits for the first chunk of the response.
    pub(crate) async fn snapshot(&self) -> Result<(), Status> {
        first_message(self.snapshot_chunks().await?).await.map(drop)
    }

    /// Calls the Snapshot RPC and returns the stream of its responses.
    pub(crate) async fn snapshot_chunks(
        &self,
    ) -> Result<tonic::Streaming<pb::SnapshotResponse>, Status> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        let request = self.request(pb::SnapshotRequest {});
        Ok(client.snapshot(request).await?.into_inner())
    }

    /// Renews a lease once.
    pub(crate) async fn lease_keep_alive(
        &self,
        id: i64,
    ) -> Result<pb::LeaseKeepAliveResponse, Status> {
        first_message(self.keep_alive_stream(vec![id]).await?).await
    }

    /// Sends one keep-alive request for each lease in `ids` on a single stream, and returns the response stream.
    pub(crate) async fn keep_alive_stream(
        &self,
        ids: Vec<i64>,
    ) -> Result<tonic::Streaming<pb::LeaseKeepAliveResponse>, Status> {
        let messages =
            tokio_stream::iter(ids.into_iter().map(|id| pb::LeaseKeepAliveRequest { id }));
        let mut client = LeaseClient::new(self.channel.clone());
        Ok(client
            .lease_keep_alive(self.request(messages))
            .await?
            .into_inner())
    }

    /// Creates a watch, returns the first response and closes the stream.
    pub(crate) async fn watch(
        &self,
        create: pb::WatchCreateRequest,
    ) -> Result<pb::WatchResponse, Status> {
        let create = pb::watch_request::RequestUnion::CreateRequest(create);
        let mut responses = self.watch_responses(vec![create], 1).await?;
        Ok(responses.remove(0))
    }

    /// Sends `messages` on one watch stream and returns the first `count` responses.
    pub(crate) async fn watch_responses(
        &self,
        messages: Vec<pb::watch_request::RequestUnion>,
        count: usize,
    ) -> Result<Vec<pb::WatchResponse>, Status> {
        let messages = messages.into_iter().map(|union| pb::WatchRequest {
            request_union: Some(union),
        });
        let mut client = WatchClient::new(self.channel.clone());
        let request = self.request(tokio_stream::iter(messages.collect::<Vec<_>>()));
        let mut stream = client.watch(request).await?.into_inner();
        let mut responses = Vec::new();
        while responses.len() < count {
            let response = timeout(self.timeout, stream.message()).await;
            let response = response.map_err(|_| Status::deadline_exceeded("no answer"))??;
            responses.push(response.ok_or_else(|| Status::aborted("the stream has ended"))?);
        }
        Ok(responses)
    }

    /// Sends `creates` on a new watch stream, and returns the stream once all its watches exist.
    pub(crate) async fn open_watches(
        &self,
        creates: Vec<pb::WatchCreateRequest>,
    ) -> Result<tonic::Streaming<pb::WatchResponse>, Status> {
        let count = creates.len();
        let messages = creates.into_iter().map(|create| pb::WatchRequest {
            request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)),
        });
        let request = self.request(tokio_stream::iter(messages.collect::<Vec<_>>()));
        let mut client =
            WatchClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX);
        let mut stream = client.watch(request).await?.into_inner();
        for _ in 0..count {
            let response = stream.message().await?.unwrap_or_default();
            if !response.created || response.canceled {
                return Err(Status::aborted(response.cancel_reason));
            }
        }
        Ok(stream)
    }

    fn request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        self.attach_token(&mut request);
        request
    }

    fn attach_token<M>(&self, request: &mut Request<M>) {
        if let Some((key, token)) = &self.token {
            request.metadata_mut().insert(*key, token.parse().unwrap());
        }
    }
}

async fn first_message<M>(mut responses: tonic::Streaming<M>) -> Result<M, Status> {
    let response = responses.message().await?;
    response.ok_or_else(|| Status::unavailable("the stream has no answer"))
}
