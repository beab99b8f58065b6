//! First start of a member that bootstraps a cluster with other members.
//!
//! A member without data may have run before and lost its data, including votes and acknowledgements that its peers
//! rely on. A quorum that includes such a member could lose acknowledged writes. The member therefore asks its peers
//! whether it has run before. If one of them has data, it starts once enough peers for a quorum have answered no. If none
//! has, it waits for all, because a silent peer may hold the only copy of the cluster's data.

use super::{fetch_members, lost_data_message, members_router, other_initial_members, reason_of};
use crate::config::{Config, Member as ConfigMember, OptionalMemberConfig};
use crate::node::failure::MemberError;
use crate::node::histories::history_of;
use crate::node::peer::service::cluster_mismatch_message;
use crate::node::peer::timeouts::PeerTimeouts;
use crate::pb::etcdserverpb as rpc;
use crate::pb::gatehousepb::MembersResponse;
use crate::platform::ClientTls;
use axum::Router;
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Response;

/// Interval at which this member logs the peers that it is still waiting for before its first start.
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Polls the peers until enough of them confirm that this member has never run before. Whenever the set of peers that
/// have not confirmed yet changes, `on_wait` is called with a status message. When the wait is over, `on_wait` is
/// called with an empty string.
///
/// # Errors
/// Returns [`MemberError::CannotJoin`] if a peer reports that this member has run before, or was restored from a backup.
pub(crate) async fn confirm_first_start(
    config: &Config,
    extras: &OptionalMemberConfig,
    tls: Option<&ClientTls>,
    mut on_wait: impl FnMut(&str),
) -> Result<(), MemberError> {
    let mut silent: Vec<&ConfigMember> = other_initial_members(config).collect();
    let mut needs_all = !extras.forms_with_quorum;
    let mut last_logged: Option<Instant> = None;
    let mut last_status = String::new();
    let timeouts = PeerTimeouts::new(config);
    loop {
        let answers = join_all(
            silent
                .iter()
                .map(|other| fetch_members(other, extras.age.version, timeouts, tls)),
        )
        .await;
        let mut reasons = Vec::new();
        let answers = silent.into_iter().zip(answers);
        silent = Vec::new();
        for (other, answer) in answers {
            let answer = answer.map_err(|status| reason_of(&status));
            let has_data = (answer.as_ref()).is_ok_and(|it| !it.get_ref().members.is_empty());
            match answer.and_then(|known| obstacle(&known, other, config)) {
                Ok(Some(reason)) => return Err(MemberError::CannotJoin { reason }),
                Ok(None) => needs_all &= !has_data,
                Err(reason) => {
                    reasons.push(format!("{}: {reason}", other.name));
                    silent.push(other);
                }
            }
        }
        let dispensable = if needs_all {
            0
        } else {
            (config.members.len() - 1) / 2
        };
        let missing = silent.len().saturating_sub(dispensable);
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

/// Returns the router for the peer port of a member that has no data. It lists no members.
pub(crate) fn first_start_peer_router(cluster_id: u64) -> Router {
    members_router(move || {
        Ok(Response::new(MembersResponse {
            cluster_id,
            members: Vec::new(),
        }))
    })
}
