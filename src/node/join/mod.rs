//! The questions that a member asks its peers before it serves for the first time. If it joins a running cluster, it fetches
//! the cluster id and its own id. If it begins a history, as a new, restored or forced member, it verifies that its peers
//! hold no other one.

pub(super) mod first_start;
pub(super) mod recovered_start;

use super::failure::MemberError;
use super::peer::timeouts::PeerTimeouts;
use super::versions::handshake;
use crate::config::{Config, Member as ConfigMember};
use crate::pb::etcdserverpb as rpc;
use crate::pb::gatehousepb::peer_client::PeerClient;
use crate::pb::gatehousepb::{MembersRequest, MembersResponse};
use crate::platform::{ClientTls, REPLACE, address_in};
use crate::state::Version;
use axum::Router;
use axum::extract::Request as HttpRequest;
use axum::response::IntoResponse as _;
use std::future::ready;
use tokio::time::Instant;
use tonic::server::Grpc;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

const MEMBERS_RPC_PATH: &str = "/gatehousepb.Peer/Members";

/// The reason for an address that answers gRPC calls, but lacks the peer protocol.
const NOT_A_PEER: &str = "this is not the peer address of a Gatehouse member. If it is one of etcd: Gatehouse and etcd \
    cannot form a cluster. Remove this member's entry from etcd with `etcdctl member remove ID` (`etcdctl member list` \
    shows it as unstarted), and move the data as docs/moving.md describes";

/// Fetches the cluster id and this member's id from the peers and stores them in `config`.
///
/// # Errors
/// Returns [`MemberError::CannotJoin`] if no peer supplies the ids within the request timeout.
pub(crate) async fn fetch_ids(
    config: &mut Config,
    version: Version,
    tls: Option<&ClientTls>,
) -> Result<(), MemberError> {
    let is_own = |member: &&ConfigMember| member.name == config.name;
    let own = config.members.iter().find(is_own);
    let own = own.map_or_else(String::new, |own| own.peer_address.clone());
    let others = config.members.iter();
    let others = others.filter(|member| member.peer_address != own);
    let others: Vec<ConfigMember> = others.cloned().collect();
    let deadline = Instant::now() + config.request_timeout();
    if others.is_empty() {
        let reason = "--initial-cluster names no other member".to_owned();
        return Err(MemberError::CannotJoin { reason });
    }
    loop {
        let mut reasons = Vec::new();
        for other in &others {
            match fetch_members(other, version, PeerTimeouts::new(config), tls)
                .await
                .map_err(|status| reason_of(&status))
                .and_then(|response| find_own_ids(response.get_ref(), &own))
            {
                Ok((cluster_id, member_id)) => {
                    (config.cluster_id, config.member_id) = (cluster_id, member_id);
                    return Ok(());
                }
                Err(error) => reasons.push(format!("{}: {error}", other.peer_address)),
            }
        }
        if Instant::now() >= deadline {
            let reason = reasons.join("; ");
            return Err(MemberError::CannotJoin { reason });
        }
        tokio::time::sleep(config.heartbeat).await;
    }
}

/// Whether this member's peers could tell that it has run before, if it later restarted without its data.
///
/// Peers can tell only from the client URLs that a member publishes at startup. The result is therefore true only if
/// this member has peers and advertises client URLs.
pub(super) fn is_recognisable_by_peers(config: &Config) -> bool {
    config.members.len() > 1 && !config.advertise_client.is_empty()
}

/// Returns the members in the configured initial cluster (`--initial-cluster`), except this member.
fn other_initial_members(config: &Config) -> impl Iterator<Item = &ConfigMember> {
    let others = config.members.iter();
    others.filter(|member| member.id != config.member_id)
}

/// Returns the error message for a member that has run before and has lost its data.
fn lost_data_message(member_id: u64) -> String {
    format!(
        "member {member_id:016x} has run before, and its data is not here: correct --data-dir, or {REPLACE}"
    )
}

async fn fetch_members(
    member: &ConfigMember,
    version: Version,
    timeouts: PeerTimeouts,
    tls: Option<&ClientTls>,
) -> Result<Response<MembersResponse>, Status> {
    let addresses = member.peer_addresses().map(str::to_owned).collect();
    let mut client = PeerClient::new(timeouts.channel(addresses, tls.cloned()));
    let mut request = Request::new(MembersRequest {});
    request.set_timeout(timeouts.first_response);
    handshake::attach_version(version, request.metadata_mut());
    client.members(request).await
}

/// Describes the failure of [`fetch_members`].
fn reason_of(status: &Status) -> String {
    match status.code() {
        tonic::Code::Unimplemented => NOT_A_PEER.to_owned(),
        _ => status.message().to_owned(),
    }
}

/// Returns the router for the peer port of a member that is asking its own peers. It gives `answer` to the `Members` RPC, and
/// rejects all others as unavailable.
fn members_router(
    answer: impl Fn() -> Result<Response<MembersResponse>, Status> + Clone + Send + Sync + 'static,
) -> Router {
    let members = move |request: HttpRequest| async move {
        let service = tower::service_fn(move |_: Request<MembersRequest>| ready(answer()));
        let codec = ProstCodec::<MembersResponse, MembersRequest>::default();
        let response = Grpc::new(codec).unary(service, request).await;
        response.into_response()
    };
    let unavailable = || {
        let status =
            Status::unavailable("the member is waiting for its peers before its first start");
        ready(status.into_http::<axum::body::Body>())
    };
    Router::new()
        .route(MEMBERS_RPC_PATH, axum::routing::post(members))
        .fallback(unavailable)
}

/// Finds the cluster id and this member's id in the member list that a peer has returned, and returns them in that
/// order. This member is recognised in the list by its peer addresses. `own` holds those addresses, separated by
/// commas.
fn find_own_ids(response: &MembersResponse, own: &str) -> Result<(u64, u64), String> {
    let is_own = |member: &&rpc::Member| {
        let mut urls = member.peer_ur_ls.iter();
        urls.any(|url| address_in(url).is_some_and(|at| own.split(',').any(|own| own == at)))
    };
    match response.members.iter().find(is_own) {
        None => Err(format!(
            "the cluster has no member with the peer address {own}: add this member to the cluster before starting it"
        )),
        // A member with a name has run before. It has lost votes and acknowledgements that its peers rely on.
        Some(member) if !member.name.is_empty() => Err(lost_data_message(member.id)),
        Some(member) => Ok((response.cluster_id, member.id)),
    }
}
