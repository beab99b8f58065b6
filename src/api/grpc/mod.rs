//! The gRPC transport layer. It turns request metadata into a [`CallContext`], invokes the service and converts errors to a
//! gRPC status. The RPCs themselves are implemented in `service`.

mod call_metrics;
mod health;
mod interruptible;
mod request_memory;
mod response_body;
mod status;
mod token;

pub(super) use request_memory::RequestMemory;
pub(super) use response_body::{EncodedMessages, JsonCall, take_messages};
pub(super) use status::http_status;

use super::service::Api;
use super::service::call::{CallContext, CallFailure, CallMetadata, ClientLibrary};
use super::service::error::ApiError;
use super::service::keep_alive::keep_alive_responses;
use super::service::watch::{WatchCancelReason, WatchResponseWithCancelReason, WatchStreamHandler};
use crate::audit::ClientAddressAndProtocol;
use crate::metrics::GrpcMethodId;
use crate::pb::{etcdserverpb as pb, v3electionpb, v3lockpb};
use crate::platform::{
    CallTimeout, ClientAddress, CommonName, ConnectionId, Delivery, ExtraCall, NamelessCertificate,
    Redirectable, RequestRouter,
};
use crate::state::RpcAuthorisationRequirement;
use call_metrics::{
    CLIENT_VERSION_KEY, ResponseStream, record_end, record_requests, record_start,
    record_stream_end,
};
use futures_util::future::pending;
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _, try_unfold, unfold};
use health::HealthService;
use interruptible::interruptible_stream;
use prost::Message;
use request_memory::{CallMemory, ReservingService, decoded_overhead};
use response_body::with_messages;
use std::sync::Arc;
use token::{token_header, token_text};
use tokio::time::Instant;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request, Response, Status, Streaming};
use tonic_health::pb::health_server::HealthServer;

/// Number of bytes by which an incoming gRPC message may exceed `max_request_bytes`. The margin exists because
/// `max_request_bytes` limits the size of the raft log entry that a request produces, not the size of the gRPC message.
/// etcd allows the same margin.
const WIRE_OVERHEAD_BYTES: usize = 512 * 1024;

/// Metadata key that a client sets to `true` to have its calls rejected by a member that has no leader.
const LEADER_KEY: &str = "hasleader";

/// Builds the router for a member's gRPC services. Each call is subject to the client's deadline (`grpc-timeout`).
pub(super) fn router(api: Arc<Api>) -> RequestRouter {
    let message_bytes_max = api.request_bytes_max().saturating_add(WIRE_OVERHEAD_BYTES);
    let kv = pb::kv_server::KvServer::new(KvService(Arc::clone(&api)));
    let watch = pb::watch_server::WatchServer::new(WatchService(Arc::clone(&api)));
    let lease = pb::lease_server::LeaseServer::new(LeaseService(Arc::clone(&api)));
    let auth = pb::auth_server::AuthServer::new(AuthService(Arc::clone(&api)));
    let lock = v3lockpb::lock_server::LockServer::new(LockService(Arc::clone(&api)));
    let election = ElectionService(Arc::clone(&api));
    let election = v3electionpb::election_server::ElectionServer::new(election);
    let cluster = pb::cluster_server::ClusterServer::new(ClusterService(Arc::clone(&api)));
    let health = HealthServer::new(HealthService(Arc::clone(&api)));
    let maintenance =
        pb::maintenance_server::MaintenanceServer::new(MaintenanceService(Arc::clone(&api)));
    macro_rules! limited {
        ($service:ident) => {
            ReservingService {
                service: $service.max_decoding_message_size(message_bytes_max),
                api: Arc::clone(&api),
                message_bytes_max,
            }
        };
    }
    RequestRouter::default()
        .with_service(limited!(kv))
        .with_service(limited!(watch))
        .with_service(limited!(lease))
        .with_service(limited!(lock))
        .with_service(limited!(election))
        .with_service(limited!(auth))
        .with_service(limited!(cluster))
        .with_service(limited!(maintenance))
        .with_service(limited!(health))
}

/// Extracts the request id, the credentials and the options from a request.
fn call_metadata<M>(request: &Request<M>) -> CallMetadata {
    read_metadata(request.metadata(), request.extensions())
}

/// The part of [`call_metadata`] that is compiled only once, and not for each type of request.
fn read_metadata(metadata: &MetadataMap, extensions: &Extensions) -> CallMetadata {
    let text = |key: &str| metadata.get(key).and_then(|value| value.to_str().ok());
    let token = token_header(metadata.as_ref()).map(|value| token_text(value).to_owned());
    let memory = extensions.get::<CallMemory>();
    CallMetadata {
        request_bytes: memory.map_or(0, CallMemory::bytes),
        memory: memory.map(CallMemory::guard),
        id: text("x-request-id").map(ToOwned::to_owned),
        token,
        certificate: extensions.get::<CommonName>().cloned(),
        has_nameless_certificate: extensions.get::<NamelessCertificate>().is_some(),
        needs_leader: text(LEADER_KEY) == Some("true"),
        is_before_3_6: matches!(text(CLIENT_VERSION_KEY), Some("3.4" | "3.5")),
        library: match text("user-agent").unwrap_or_default() {
            agent if agent.contains("grpc-java") => ClientLibrary::Java,
            agent if agent.contains("grpc-go") && text(CLIENT_VERSION_KEY).is_none() => {
                ClientLibrary::PlainGo
            }
            _ => ClientLibrary::Other,
        },
        is_extra: extensions.get::<ExtraCall>().is_some(),
        client_deadline: CallTimeout::of(extensions)
            .and_then(|limit| Instant::now().checked_add(limit)),
        origin: call_origin(extensions),
        connection: ConnectionId::of(extensions),
        delivery: Delivery::of(extensions),
        is_json: extensions.get::<JsonCall>().is_some(),
        is_redirectable: extensions.get::<Redirectable>().is_some(),
    }
}

/// Reserves the memory that `request` has gained by being decoded.
fn reserve_decoded<M: 'static>(request: &Request<M>) -> Result<(), Status> {
    match (
        decoded_overhead(request.get_ref()),
        request.extensions().get::<CallMemory>(),
    ) {
        (bytes @ 1.., Some(memory)) => memory.add(bytes),
        _ => Ok(()),
    }
}

/// Returns the client address and the protocol of a call, for the audit log. The JSON gateway attaches both to the
/// requests that it forwards. Any other request comes directly from a gRPC client.
fn call_origin(extensions: &Extensions) -> ClientAddressAndProtocol {
    let forwarded = extensions.get::<ClientAddressAndProtocol>().cloned();
    forwarded.unwrap_or_else(|| ClientAddressAndProtocol {
        client: extensions.get::<ClientAddress>().cloned(),
        ..ClientAddressAndProtocol::default()
    })
}

/// Logs the outcome of a call and converts its error to a gRPC status.
fn finish<R>(api: &Api, call: &CallContext, answer: Result<R, ApiError>) -> Result<R, Status> {
    api.finish(call, answer)
        .map_err(|failure| match failure.error {
            ApiError::Learner if call.is_before_3_6 => status::learner_before_3_6(),
            _ => failure_to_status(failure),
        })
}

/// Ends a unary call like [`finish`]. The memory of a large response stays reserved until it is sent.
fn respond<R: Message + Default + Send + 'static>(
    api: &Api,
    call: &CallContext,
    answer: Result<R, ApiError>,
) -> Result<Response<R>, Status> {
    let reserved = |message: R| {
        api.reserve_built(call, message.encoded_len())
            .map(|()| message)
    };
    let message = finish(api, call, answer.and_then(reserved))?;
    let Some(memory) = call.response_memory.get().cloned() else {
        return Ok(Response::new(message));
    };
    let messages = stream::iter([Ok(message)]).inspect(move |_| {
        let _kept = &memory;
    });
    Ok(with_messages(R::default(), messages))
}

fn failure_to_status(failure: CallFailure) -> Status {
    status::status(&failure.error, &failure.request_id)
}

/// Starts a streaming call and checks that this member can serve it.
async fn open_stream(
    api: &Api,
    rpc: &'static str,
    presented: CallMetadata,
) -> Result<CallContext, Status> {
    let call = api.begin(rpc, presented);
    match api.admit(&call).await {
        Ok(()) => Ok(call),
        Err(error) => finish(api, &call, Err(error)),
    }
}

/// Returns the `GrpcMethodId` for an RPC, given the names of the service and the RPC. The metrics use this value to count
/// the RPC's calls. The lookup happens at compile time.
macro_rules! method {
    ($pb:ident::$server:ident, $rpc:literal) => {
        const { GrpcMethodId::of($pb::$server::SERVICE_NAME, $rpc) }
    };
}

/// Implements a gRPC service. For each unary RPC, the macro generates a handler that calls the `Api` method of the same
/// name. Handlers for streaming RPCs must be written by hand, in the macro's optional second block.
macro_rules! unary_service {
    ($service:ident, $pb:ident::$server:ident::$protocol:ident { $($call:ident $rpc:literal ($request:ident) $response:ident;)* } $({ $($other:item)* })?) => {
        #[doc = concat!("gRPC implementation of etcd's service `", stringify!($protocol), "`.")]
        #[derive(Clone)]
        struct $service(Arc<Api>);

        #[tonic::async_trait]
        impl $pb::$server::$protocol for $service {
            $(async fn $call(
                &self,
                request: Request<$pb::$request>,
            ) -> Result<Response<$pb::$response>, Status> {
                // Fails to compile unless the `RpcAuthorisationRequirement` table defines who may call this RPC.
                const _: RpcAuthorisationRequirement = RpcAuthorisationRequirement::of($rpc);
                let handling = record_start(&self.0, method!($pb::$server, $rpc), &request);
                if let Err(status) = reserve_decoded(&request) {
                    return record_end(handling, Err(status));
                }
                let call = self.0.begin($rpc, call_metadata(&request));
                let answer = match self.0.admit(&call).await {
                    Ok(()) => self.0.$call(&call, request.into_inner()).await,
                    Err(error) => Err(error),
                };
                record_end(handling, respond(&self.0, &call, answer))
            })*

            $($($other)*)?
        }
    };
}

unary_service!(KvService, pb::kv_server::Kv {
    range "Range" (RangeRequest) RangeResponse;
    put "Put" (PutRequest) PutResponse;
    delete_range "DeleteRange" (DeleteRangeRequest) DeleteRangeResponse;
    txn "Txn" (TxnRequest) TxnResponse;
    compact "Compact" (CompactionRequest) CompactionResponse;
} {
    type RangeStreamStream = ResponseStream<pb::RangeStreamResponse>;

    async fn range_stream(
        &self,
        request: Request<pb::RangeRequest>,
    ) -> Result<Response<Self::RangeStreamStream>, Status> {
        let handling = record_start(&self.0, method!(pb::kv_server, "RangeStream"), &request);
        let opened = async || -> Result<Response<Self::RangeStreamStream>, Status> {
            let api = Arc::clone(&self.0);
            let call = open_stream(&api, "RangeStream", call_metadata(&request)).await?;
            let parts = api.range_stream(&call, request.into_inner()).await;
            let parts = finish(&api, &call, parts)?;
            let parts = unfold(parts, |mut parts| async move {
                Some((parts.next().await.transpose()?, parts))
            });
            let answers = parts.map(move |part| {
                let part = part.or_else(|error| finish(&api, &call, Err(error)))?;
                let range_response = Some(part);
                Ok(pb::RangeStreamResponse { range_response })
            });
            let answers: Self::RangeStreamStream = Box::pin(answers);
            Ok(Response::new(answers))
        };
        record_stream_end(handling, opened().await)
    }
});

#[derive(Clone)]
struct WatchService(Arc<Api>);

#[tonic::async_trait]
impl pb::watch_server::Watch for WatchService {
    type WatchStream = ResponseStream<pb::WatchResponse>;

    async fn watch(
        &self,
        request: Request<Streaming<pb::WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let handling = record_start(&self.0, method!(pb::watch_server, "Watch"), &request);
        let opened = async || -> Result<Response<Self::WatchStream>, Status> {
            let presented = call_metadata(&request);
            let call = open_stream(&self.0, "Watch", presented.clone()).await?;
            call.audit().discard();
            let method = method!(pb::watch_server, "Watch");
            let memory = request.extensions().get::<CallMemory>().cloned();
            let messages = record_requests(&self.0, method, request.into_inner());
            let messages = unfold(Some(messages), |messages| async move {
                let Some(mut messages) = messages else {
                    return pending().await;
                };
                match messages.try_next().await {
                    Ok(Some(message)) => Some((Some(message), Some(messages))),
                    // The client has half-closed the stream but still receives responses.
                    Ok(None) => Some((None, None)),
                    Err(_) => None,
                }
            });
            let begin = move |api: &Api| api.begin("Watch", presented.clone());
            let session = WatchStreamHandler::new(Arc::clone(&self.0), Box::pin(messages), begin);
            let answers = try_unfold((session, memory), |(mut session, memory)| async move {
                match session.next().await.map_err(failure_to_status)? {
                    Some(answer) => Ok(Some((to_watch_response(answer), (session, memory)))),
                    None => memory
                        .and_then(|memory| memory.rejection())
                        .map_or(Ok(None), Err),
                }
            });
            let answers = interruptible_stream(&self.0, call.needs_leader(), Box::pin(answers));
            Ok(Response::new(answers))
        };
        record_stream_end(handling, opened().await)
    }
}

/// Converts a watch response to its wire form. The cancel reason is formatted the way Go prints a gRPC status.
fn to_watch_response(answer: WatchResponseWithCancelReason) -> pb::WatchResponse {
    let mut message = answer.message;
    message.cancel_reason = match answer.reason {
        None => String::new(),
        Some(WatchCancelReason::Text(text)) => text.to_owned(),
        Some(WatchCancelReason::Error(failure)) => {
            let status = failure_to_status(*failure);
            format!(
                "rpc error: code = {:?} desc = {}",
                status.code(),
                status.message()
            )
        }
    };
    message
}

unary_service!(LeaseService, pb::lease_server::Lease {
    lease_grant "LeaseGrant" (LeaseGrantRequest) LeaseGrantResponse;
    lease_revoke "LeaseRevoke" (LeaseRevokeRequest) LeaseRevokeResponse;
    lease_time_to_live "LeaseTimeToLive" (LeaseTimeToLiveRequest) LeaseTimeToLiveResponse;
    lease_leases "LeaseLeases" (LeaseLeasesRequest) LeaseLeasesResponse;
} {
    type LeaseKeepAliveStream = ResponseStream<pb::LeaseKeepAliveResponse>;

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        let handling = record_start(&self.0, method!(pb::lease_server, "LeaseKeepAlive"), &request);
        let opened = async || -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
            let presented = call_metadata(&request);
            let opened = open_stream(&self.0, "LeaseKeepAlive", presented.clone()).await?;
            opened.audit().discard();
            let requests = record_requests(&self.0, method!(pb::lease_server, "LeaseKeepAlive"), request.into_inner());
            // The first error ends the stream.
            let answers = keep_alive_responses(Arc::clone(&self.0), presented, requests, failure_to_status);
            let answers = interruptible_stream(&self.0, opened.needs_leader(), Box::pin(answers));
            Ok(Response::new(answers))
        };
        record_stream_end(handling, opened().await)
    }
});

unary_service!(LockService, v3lockpb::lock_server::Lock {
    lock "Lock" (LockRequest) LockResponse;
    unlock "Unlock" (UnlockRequest) UnlockResponse;
});

unary_service!(ElectionService, v3electionpb::election_server::Election {
    campaign "Campaign" (CampaignRequest) CampaignResponse;
    proclaim "Proclaim" (ProclaimRequest) ProclaimResponse;
    leader "Leader" (LeaderRequest) LeaderResponse;
    resign "Resign" (ResignRequest) ResignResponse;
} {
    type ObserveStream = ResponseStream<v3electionpb::LeaderResponse>;

    async fn observe(
        &self,
        request: Request<v3electionpb::LeaderRequest>,
    ) -> Result<Response<Self::ObserveStream>, Status> {
        let handling = record_start(&self.0, method!(v3electionpb::election_server, "Observe"), &request);
        let opened = async || -> Result<Response<Self::ObserveStream>, Status> {
            let call = open_stream(&self.0, "Observe", call_metadata(&request)).await?;
            let observation = self.0.observe(&call, request.into_inner()).await;
            let observation = finish(&self.0, &call, observation)?;
            let answers = try_unfold(observation, |mut observation| async move {
                let answer = observation.next().await.map_err(failure_to_status)?;
                Ok(answer.map(|answer| (answer, observation)))
            });
            let answers = interruptible_stream(&self.0, call.needs_leader(), Box::pin(answers));
            Ok(Response::new(answers))
        };
        record_stream_end(handling, opened().await)
    }
});

unary_service!(AuthService, pb::auth_server::Auth {
    auth_enable "AuthEnable" (AuthEnableRequest) AuthEnableResponse;
    auth_disable "AuthDisable" (AuthDisableRequest) AuthDisableResponse;
    auth_status "AuthStatus" (AuthStatusRequest) AuthStatusResponse;
    authenticate "Authenticate" (AuthenticateRequest) AuthenticateResponse;
    user_add "UserAdd" (AuthUserAddRequest) AuthUserAddResponse;
    user_get "UserGet" (AuthUserGetRequest) AuthUserGetResponse;
    user_list "UserList" (AuthUserListRequest) AuthUserListResponse;
    user_delete "UserDelete" (AuthUserDeleteRequest) AuthUserDeleteResponse;
    user_change_password "UserChangePassword" (AuthUserChangePasswordRequest) AuthUserChangePasswordResponse;
    user_grant_role "UserGrantRole" (AuthUserGrantRoleRequest) AuthUserGrantRoleResponse;
    user_revoke_role "UserRevokeRole" (AuthUserRevokeRoleRequest) AuthUserRevokeRoleResponse;
    role_add "RoleAdd" (AuthRoleAddRequest) AuthRoleAddResponse;
    role_get "RoleGet" (AuthRoleGetRequest) AuthRoleGetResponse;
    role_list "RoleList" (AuthRoleListRequest) AuthRoleListResponse;
    role_delete "RoleDelete" (AuthRoleDeleteRequest) AuthRoleDeleteResponse;
    role_grant_permission "RoleGrantPermission" (AuthRoleGrantPermissionRequest) AuthRoleGrantPermissionResponse;
    role_revoke_permission "RoleRevokePermission" (AuthRoleRevokePermissionRequest) AuthRoleRevokePermissionResponse;
});

unary_service!(ClusterService, pb::cluster_server::Cluster {
    member_add "MemberAdd" (MemberAddRequest) MemberAddResponse;
    member_remove "MemberRemove" (MemberRemoveRequest) MemberRemoveResponse;
    member_update "MemberUpdate" (MemberUpdateRequest) MemberUpdateResponse;
    member_list "MemberList" (MemberListRequest) MemberListResponse;
    member_promote "MemberPromote" (MemberPromoteRequest) MemberPromoteResponse;
});

unary_service!(MaintenanceService, pb::maintenance_server::Maintenance {
    status "Status" (StatusRequest) StatusResponse;
    alarm "Alarm" (AlarmRequest) AlarmResponse;
    hash "Hash" (HashRequest) HashResponse;
    hash_kv "HashKV" (HashKvRequest) HashKvResponse;
    defragment "Defragment" (DefragmentRequest) DefragmentResponse;
    move_leader "MoveLeader" (MoveLeaderRequest) MoveLeaderResponse;
    downgrade "Downgrade" (DowngradeRequest) DowngradeResponse;
} {
    type SnapshotStream = ResponseStream<pb::SnapshotResponse>;

    async fn snapshot(
        &self,
        request: Request<pb::SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let handling = record_start(&self.0, method!(pb::maintenance_server, "Snapshot"), &request);
        let opened = async || -> Result<Response<Self::SnapshotStream>, Status> {
            let api = Arc::clone(&self.0);
            let call = open_stream(&api, "Snapshot", call_metadata(&request)).await?;
            let pieces = api.snapshot(&call, request.into_inner()).await;
            let pieces = finish(&api, &call, pieces)?;
            let call = Arc::new(call);
            let answers = try_unfold(pieces, move |mut pieces| {
                let (api, call) = (Arc::clone(&api), Arc::clone(&call));
                async move {
                    let piece = pieces.next().await;
                    let piece = piece.or_else(|error| finish(&api, &call, Err(error)))?;
                    Ok(piece.map(|piece| (piece, pieces)))
                }
            });
            let answers: Self::SnapshotStream = Box::pin(answers);
            Ok(Response::new(answers))
        };
        record_stream_end(handling, opened().await)
    }
});
