//! First start of a member that bootstraps a cluster with other members.
//!
//! A member without data may have run before and lost its data, including votes and acknowledgements that its peers
//! rely on. A quorum that includes such a member could lose acknowledged writes. The member therefore asks its peers
//! whether it has run before. It starts once enough peers to form a quorum with it have answered no, or have no data
//! themselves.

use super::{fetch_members, lost_data_message, other_initial_members};
use crate::config::{Config, Member as ConfigMember, RollingUpgradeConfig};
use crate::node::failure::MemberError;
use crate::node::histories::history_of;
use crate::node::peer::service::cluster_mismatch_message;
use crate::node::peer::timeouts::PeerTimeouts;
use crate::pb::etcdserverpb as rpc;
use crate::pb::gatehousepb::{MembersRequest, MembersResponse};
use crate::platform::ClientTls;
use axum::Router;
use axum::extract::Request as HttpRequest;
use axum::response::{IntoResponse as _, Response as HttpResponse};
use futures_util::future::join_all;
use std::future::ready;
use std::time::Duration;
use tokio::time::Instant;
use tonic::server::Grpc;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;

/// Interval at which this member logs the peers that it is still waiting for before its first start.
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(5);

/// gRPC path of the `Members` RPC. This is the only RPC from peers that a member answers while it has no data and is
/// waiting for its first start.
const MEMBERS_RPC_PATH: &str = "/gatehousepb.Peer/Members";

/// Polls the peers until enough of them confirm that this member has never run before. Whenever the set of peers that
/// have not confirmed yet changes, `on_wait` is called with a status message. When the wait is over, `on_wait` is
/// called with an empty string.
///
/// # Errors
/// Returns [`MemberError::CannotJoin`] if a peer reports that this member has run before, or was restored from a backup.
pub async fn confirm_first_start(
    config: &Config,
    version_config: RollingUpgradeConfig,
    tls: Option<&ClientTls>,
    mut on_wait: impl FnMut(&str),
) -> Result<(), MemberError> {
    let mut silent: Vec<&ConfigMember> = other_initial_members(config).collect();
    let mut missing = config.members.len() / 2;
    let mut last_logged: Option<Instant> = None;
    let mut last_status = String::new();
    let timeouts = PeerTimeouts::new(config);
    loop {
        let answers = join_all(
            silent
                .iter()
                .map(|other| fetch_members(other, version_config.version, timeouts, tls)),
        )
        .await;
        let mut reasons = Vec::new();
        let answers = silent.into_iter().zip(answers);
        silent = Vec::new();
        for (other, answer) in answers {
            match answer.and_then(|known| obstacle(&known, other, config)) {
                Ok(Some(reason)) => return Err(MemberError::CannotJoin { reason }),
                Ok(None) => missing = missing.saturating_sub(1),
                Err(reason) => {
                    reasons.push(format!("{}: {reason}", other.name));
                    silent.push(other);
                }
            }
        }
        if missing == 0 {
            if !last_status.is_empty() {
                on_wait("");
            }
            return Ok(());
        }
        let mut names: Vec<_> = silent.iter().map(|other| other.name.as_str()).collect();
        names.sort_unstable();
        let names = names.join(", ");
        let text = format!(
            "this member has no data, and waits for {missing} of the peers {names} to confirm that it has not run before"
        );
        if text != last_status {
            on_wait(&text);
            last_status.clone_from(&text);
        }
        if last_logged.is_none_or(|at| at.elapsed() >= WAIT_LOG_INTERVAL) {
            tracing::warn!(reasons = reasons.join("; "), "{text}");
            last_logged = Some(Instant::now());
        }
        tokio::time::sleep(config.heartbeat).await;
    }
}

/// Returns the reason why this member must not start without data, if the `answer` of `peer` has one. A member publishes
/// its client URLs when it starts, so it has run before if the list contains client URLs for it.
fn obstacle(
    answer: &Response<MembersResponse>,
    peer: &ConfigMember,
    config: &Config,
) -> Result<Option<String>, String> {
    let (is_restored, answer) = (history_of(answer.metadata()).origin != 0, answer.get_ref());
    if answer.cluster_id != config.cluster_id {
        return Err(cluster_mismatch_message(
            config.cluster_id,
            answer.cluster_id,
        ));
    }
    let has_run =
        |member: &rpc::Member| member.id == config.member_id && !member.client_ur_ls.is_empty();
    Ok(match answer.members.iter().any(has_run) {
        true => Some(lost_data_message(config.member_id)),
        false => is_restored.then(|| {
            format!(
                "{} was restored from a backup, and this member has no data: restore it from the same backup",
                peer.name
            )
        }),
    })
}

/// Returns the router that serves the peer port before this member's first start. During that time, the member is
/// waiting for its peers to confirm that it has never run before. The router answers the `Members` RPC with an empty
/// list, and rejects all other RPCs as unavailable.
pub fn first_start_peer_router(cluster_id: u64) -> Router {
    let members = move |request: HttpRequest| async move {
        let empty = MembersResponse {
            cluster_id,
            members: Vec::new(),
        };
        let answer = tower::service_fn(move |_: Request<MembersRequest>| {
            ready(Ok::<_, Status>(Response::new(empty.clone())))
        });
        let codec = ProstCodec::<MembersResponse, MembersRequest>::default();
        Grpc::new(codec)
            .unary(answer, request)
            .await
            .into_response()
    };
    Router::new()
        .route(MEMBERS_RPC_PATH, axum::routing::post(members))
        .fallback(|| ready(unavailable_response()))
}

fn unavailable_response() -> HttpResponse {
    Status::unavailable("the member is waiting for its peers before its first start")
        .into_http::<axum::body::Body>()
}
