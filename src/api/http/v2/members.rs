//! `/v2/members`, `/v2/machines` and `/v2/stats`: member discovery and statistics. They are read-only, because
//! membership is changed through the v3 API.

use super::error::error_message;
use super::request::{V2HandlerState, is_get, not_allowed};
use crate::api::http::response::{json, plain};
use crate::api::service::v2::statistics::V2FollowerStats;
use crate::state::MemberRecord;
use axum::extract::{Request, State};
use axum::response::Response;
use http::StatusCode;
use serde_json::{Map, Value, json as object};

pub(super) async fn machines(State(v2): State<V2HandlerState>, request: Request) -> Response {
    let (head, _) = request.into_parts();
    if !is_get(&head) && head.method != http::Method::HEAD {
        return not_allowed("GET,HEAD");
    }
    let members = v2.api.v2_members();
    let urls = members
        .into_iter()
        .flat_map(|(_, member)| member.client_urls);
    let urls: Vec<String> = urls.collect();
    v2.with_cluster_id(plain(StatusCode::OK, urls.join(", ")))
}

pub(super) async fn members(State(v2): State<V2HandlerState>, request: Request) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    let members = v2.api.v2_members().into_iter();
    let members: Vec<Value> = members.map(|(id, record)| member(id, &record)).collect();
    v2.with_cluster_id(json(StatusCode::OK, &object!({ "members": members })))
}

pub(super) async fn leader(State(v2): State<V2HandlerState>, request: Request) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    let (leader, _) = v2.api.v2_leader();
    let members = v2.api.v2_members();
    let found = members.iter().find(|(id, _)| *id == leader);
    v2.with_cluster_id(match found {
        Some((id, record)) => json(StatusCode::OK, &member(*id, record)),
        None => error_message(StatusCode::SERVICE_UNAVAILABLE, "During election"),
    })
}

pub(super) async fn unknown_member_path(
    State(v2): State<V2HandlerState>,
    request: Request,
) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    v2.with_cluster_id(error_message(StatusCode::NOT_FOUND, "Not found"))
}

fn member(id: u64, member: &MemberRecord) -> Value {
    object!({
        "id": format!("{id:x}"),
        "name": member.name,
        "peerURLs": member.peer_urls,
        "clientURLs": member.client_urls,
    })
}

pub(super) async fn self_statistics(
    State(v2): State<V2HandlerState>,
    request: Request,
) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    let (leader, own_id) = v2.api.v2_leader();
    let members = v2.api.v2_members();
    let known = members.into_iter().find(|(id, _)| *id == own_id);
    let name = known.map(|(_, member)| member.name).unwrap_or_default();
    let state = if leader == own_id {
        "StateLeader"
    } else {
        "StateFollower"
    };
    let stats = v2.api.v2_self_stats();
    let statistics = object!({
        "name": name,
        "id": format!("{own_id:x}"),
        "state": state,
        "startTime": stats.started,
        "leaderInfo": {
            "leader": format!("{leader:x}"),
            "uptime": stats.leader_uptime,
            "startTime": stats.leader_since,
        },
        "recvAppendRequestCnt": stats.appends_received,
        "sendAppendRequestCnt": stats.appends_sent,
    });
    v2.with_cluster_id(json(StatusCode::OK, &statistics))
}

pub(super) async fn leader_statistics(
    State(v2): State<V2HandlerState>,
    request: Request,
) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    let (leader, own_id) = v2.api.v2_leader();
    if leader != own_id {
        return v2.with_cluster_id(error_message(StatusCode::FORBIDDEN, "not current leader"));
    }
    let follower = |(id, stats): (u64, V2FollowerStats)| {
        let latency = stats.latency.into_iter();
        let latency: Map<String, Value> = latency
            .map(|(name, millis)| (name.to_owned(), millis.into()))
            .collect();
        let counts = object!({ "success": stats.answered, "fail": stats.lost });
        let encoded = object!({ "latency": latency, "counts": counts });
        (format!("{id:x}"), encoded)
    };
    let followers = v2.api.v2_follower_stats().into_iter().map(follower);
    let followers: Map<String, Value> = followers.collect();
    let statistics = object!({ "leader": format!("{own_id:x}"), "followers": followers });
    v2.with_cluster_id(json(StatusCode::OK, &statistics))
}

pub(super) async fn store_statistics(
    State(v2): State<V2HandlerState>,
    request: Request,
) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    let stats = v2.api.v2_store_stats().into_iter();
    let stats = stats.map(|(name, number)| (name, number.into()));
    v2.with_cluster_id(json(StatusCode::OK, &Value::Object(stats.collect())))
}
