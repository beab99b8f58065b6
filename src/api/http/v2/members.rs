//! `/v2/members`, `/v2/machines` and `/v2/stats`: member discovery and statistics. They are read-only, because
//! membership is changed through the v3 API.

use super::error::message;
use super::request::{V2, is_get, not_allowed};
use crate::api::http::answer::{json, plain};
use crate::api::service::v2::statistics::FollowerNumbers;
use crate::state::MemberRecord;
use axum::extract::{Request, State};
use axum::response::Response;
use http::StatusCode;
use serde_json::{Map, Value, json as object};

pub(super) async fn machines(State(v2): State<V2>, request: Request) -> Response {
    let (head, _) = request.into_parts();
    if !is_get(&head) && head.method != http::Method::HEAD {
        return not_allowed("GET,HEAD");
    }
    let members = v2.api.v2_members();
    let urls = members
        .into_iter()
        .flat_map(|(_, member)| member.client_urls);
    let urls: Vec<String> = urls.collect();
    v2.marked(plain(StatusCode::OK, urls.join(", ")))
}

pub(super) async fn members(State(v2): State<V2>, request: Request) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    let members = v2.api.v2_members().into_iter();
    let members: Vec<Value> = members.map(|(id, record)| member(id, &record)).collect();
    v2.marked(json(StatusCode::OK, &object!({ "members": members })))
}

pub(super) async fn leader(State(v2): State<V2>, request: Request) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    let (leader, _) = v2.api.v2_leader();
    let members = v2.api.v2_members();
    let found = members.iter().find(|(id, _)| *id == leader);
    v2.marked(match found {
        Some((id, record)) => json(StatusCode::OK, &member(*id, record)),
        None => message(StatusCode::SERVICE_UNAVAILABLE, "During election"),
    })
}

pub(super) async fn other(State(v2): State<V2>, request: Request) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    v2.marked(message(StatusCode::NOT_FOUND, "Not found"))
}

fn member(id: u64, member: &MemberRecord) -> Value {
    object!({
        "id": format!("{id:x}"),
        "name": member.name,
        "peerURLs": member.peer_urls,
        "clientURLs": member.client_urls,
    })
}

pub(super) async fn own_statistics(State(v2): State<V2>, request: Request) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    let (leader, own) = v2.api.v2_leader();
    let members = v2.api.v2_members();
    let known = members.into_iter().find(|(id, _)| *id == own);
    let name = known.map(|(_, member)| member.name).unwrap_or_default();
    let state = if leader == own {
        "StateLeader"
    } else {
        "StateFollower"
    };
    let numbers = v2.api.v2_own_numbers();
    let statistics = object!({
        "name": name,
        "id": format!("{own:x}"),
        "state": state,
        "startTime": numbers.started,
        "leaderInfo": {
            "leader": format!("{leader:x}"),
            "uptime": numbers.leads_for,
            "startTime": numbers.leads_since,
        },
        "recvAppendRequestCnt": numbers.appends_received,
        "sendAppendRequestCnt": numbers.appends_sent,
    });
    v2.marked(json(StatusCode::OK, &statistics))
}

pub(super) async fn leader_statistics(State(v2): State<V2>, request: Request) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    let (leader, own) = v2.api.v2_leader();
    if leader != own {
        return v2.marked(message(StatusCode::FORBIDDEN, "not current leader"));
    }
    let follower = |(id, numbers): (u64, FollowerNumbers)| {
        let latency = numbers.latency.into_iter();
        let latency: Map<String, Value> = latency
            .map(|(name, millis)| (name.to_owned(), millis.into()))
            .collect();
        let counts = object!({ "success": numbers.answered, "fail": numbers.lost });
        let shown = object!({ "latency": latency, "counts": counts });
        (format!("{id:x}"), shown)
    };
    let followers = v2.api.v2_followers().into_iter().map(follower);
    let followers: Map<String, Value> = followers.collect();
    let statistics = object!({ "leader": format!("{own:x}"), "followers": followers });
    v2.marked(json(StatusCode::OK, &statistics))
}

pub(super) async fn store_statistics(State(v2): State<V2>, request: Request) -> Response {
    if !is_get(&request.into_parts().0) {
        return not_allowed("GET");
    }
    let numbers = v2.api.v2_numbers().into_iter();
    let numbers = numbers.map(|(name, number)| (name, number.into()));
    v2.marked(json(StatusCode::OK, &Value::Object(numbers.collect())))
}
