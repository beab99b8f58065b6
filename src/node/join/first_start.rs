//! The first start of a member that founds a cluster with others. Its data may also be lost, with votes and acknowledgements on which
//! the others rely: a majority that it completes then would not know what clients were told of. So it waits until as many members as
//! make a majority with it have said that they do not know it, or have no data either.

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

/// How often the log says for whom the member waits.
const REMINDER: Duration = Duration::from_secs(5);

/// What others ask whoever has no data.
const MEMBERS: &str = "/gatehousepb.Peer/Members";

/// Asks the other members until enough of them have answered. Tells `waits` for whom it waits, whenever that changes, and an empty
/// text when it is over.
///
/// # Errors
/// [`MemberError::CannotJoin`] if one knows this member from before.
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

/// Whether a member that answered so knows this one from before: by where clients reach it, which it makes known at its start.
fn is_known(answer: &MembersResponse, config: &Config) -> Result<bool, String> {
    if answer.cluster_id != config.cluster_id {
        return Err(another_cluster(config.cluster_id, answer.cluster_id));
    }
    let has_run =
        |member: &rpc::Member| member.id == config.member_id && !member.client_ur_ls.is_empty();
    Ok(answer.members.iter().any(has_run))
}

/// What other members hear from one that waits: it knows nobody.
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
