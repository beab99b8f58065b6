//! First start of a member that bootstraps a cluster with other members.
//!
//! A member without data may have lost it, including votes and acknowledgements that its peers rely on. A quorum that
//! includes such a member could lose acknowledged writes. The member therefore waits until enough peers to form a
//! quorum with it report that they do not know it, or have no data either.

use super::{ask, lost, others};
use crate::config::{Age, Config, Member as ConfigMember};
use crate::node::failure::MemberError;
use crate::node::peer::service::another_cluster;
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

/// Interval between log messages that list the peers this member waits for.
const REMINDER: Duration = Duration::from_secs(5);

/// Path of the only peer RPC that a member without data answers.
const MEMBERS: &str = "/gatehousepb.Peer/Members";

/// Polls the peers until enough of them confirm that this member has not run before. Calls `waits` with a status
/// message whenever the set of awaited peers changes, and with an empty string when the wait is over.
///
/// # Errors
/// Returns [`MemberError::CannotJoin`] if a peer reports that this member has run before.
pub async fn ask_others(
    config: &Config,
    age: Age,
    tls: Option<&ClientTls>,
    mut waits: impl FnMut(&str),
) -> Result<(), MemberError> {
    let mut silent: Vec<&ConfigMember> = others(config).collect();
    let mut missing = config.members.len() / 2;
    let mut reminded: Option<Instant> = None;
    let mut said = String::new();
    let timeouts = PeerTimeouts::new(config);
    loop {
        let answers = join_all(
            silent
                .iter()
                .map(|other| ask(other, age.version, timeouts, tls)),
        )
        .await;
        let mut reasons = Vec::new();
        let answers = silent.into_iter().zip(answers);
        silent = Vec::new();
        for (other, answer) in answers {
            match answer.and_then(|known| is_known(&known, config)) {
                Ok(true) => {
                    let reason = lost(config.member_id);
                    return Err(MemberError::CannotJoin { reason });
                }
                Ok(false) => missing = missing.saturating_sub(1),
                Err(reason) => {
                    reasons.push(format!("{}: {reason}", other.name));
                    silent.push(other);
                }
            }
        }
        if missing == 0 {
            if !said.is_empty() {
                waits("");
            }
            return Ok(());
        }
        let mut names: Vec<_> = silent.iter().map(|other| other.name.as_str()).collect();
        names.sort_unstable();
        let names = names.join(", ");
        let text = format!(
            "this member has no data, and waits for {missing} of {names} to say whether they know it"
        );
        if text != said {
            waits(&text);
            said.clone_from(&text);
        }
        if reminded.is_none_or(|at| at.elapsed() >= REMINDER) {
            tracing::warn!(reasons = reasons.join("; "), "{text}");
            reminded = Some(Instant::now());
        }
        tokio::time::sleep(config.heartbeat).await;
    }
}

/// Whether a peer's response shows that this member has run before, because it contains the client URLs that the member
/// publishes at startup.
fn is_known(answer: &MembersResponse, config: &Config) -> Result<bool, String> {
    if answer.cluster_id != config.cluster_id {
        return Err(another_cluster(config.cluster_id, answer.cluster_id));
    }
    let has_run =
        |member: &rpc::Member| member.id == config.member_id && !member.client_ur_ls.is_empty();
    Ok(answer.members.iter().any(has_run))
}

/// Returns the peer router of a member that waits before its first start. It reports an empty member list and rejects
/// all other calls as unavailable.
pub fn blank_answers(cluster_id: u64) -> Router {
    let members = move |request: HttpRequest| async move {
        let nobody = MembersResponse {
            cluster_id,
            members: Vec::new(),
        };
        let answer = tower::service_fn(move |_: Request<MembersRequest>| {
            ready(Ok::<_, Status>(Response::new(nobody.clone())))
        });
        let codec = ProstCodec::<MembersResponse, MembersRequest>::default();
        Grpc::new(codec)
            .unary(answer, request)
            .await
            .into_response()
    };
    Router::new()
        .route(MEMBERS, axum::routing::post(members))
        .fallback(|| ready(waiting()))
}

fn waiting() -> HttpResponse {
    Status::unavailable("the member waits for others before its first start")
        .into_http::<axum::body::Body>()
}
