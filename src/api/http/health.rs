//! HTTP health endpoints: etcd's legacy `/health`, and `/livez` and `/readyz` with their named checks.

use super::answer::{json, plain, unknown};
use crate::api::service::Api;
use crate::api::service::health::{Check, Probe};
use crate::api::service::startup::STARTING;
use crate::state::Alarm;
use axum::Router;
use axum::extract::{Path, RawQuery, State};
use axum::response::Response;
use axum::routing::any;
use http::StatusCode;
use std::fmt::Write as _;
use std::sync::Arc;

pub(super) fn routes() -> Router<Arc<Api>> {
    Router::new()
        .route("/health", any(health))
        .route("/livez", any(live))
        .route("/livez/{check}", any(one_of_live))
        .route("/readyz", any(ready))
        .route("/readyz/{check}", any(one_of_ready))
}

/// Raw query string of a request URL.
struct Query(String);

impl Query {
    fn new(RawQuery(query): RawQuery) -> Query {
        Query(query.unwrap_or_default())
    }

    fn has(&self, name: &str, value: Option<&str>) -> bool {
        let mut pairs = form_urlencoded::parse(self.0.as_bytes());
        pairs.any(|(key, given)| key == name && value.is_none_or(|value| given == value))
    }
}

async fn health(State(api): State<Arc<Api>>, query: RawQuery) -> Response {
    let query = Query::new(query);
    let reason = match unhealthy(&api, &query).await {
        Ok(()) => String::new(),
        Err(reason) => reason,
    };
    api.answered_health(reason.is_empty());
    let (status, healthy) = match reason.is_empty() {
        true => (StatusCode::OK, "true"),
        false => (StatusCode::SERVICE_UNAVAILABLE, "false"),
    };
    let health = serde_json::json!({ "health": healthy, "reason": reason });
    json(status, &health)
}

async fn unhealthy(api: &Api, query: &Query) -> Result<(), String> {
    let has_caught_up = api.has_caught_up();
    for (alarm, name) in [(Alarm::NoSpace, "NOSPACE"), (Alarm::Corrupt, "CORRUPT")] {
        if has_caught_up && api.sounds(alarm) && !query.has("exclude", Some(name)) {
            return Err(format!("ALARM {name}"));
        }
    }
    let serializable = query.has("serializable", Some("true"));
    if !serializable && !api.has_leader() {
        return Err("RAFT NO LEADER".to_owned());
    }
    if !has_caught_up {
        return Err(format!("RANGE ERROR:{STARTING}"));
    }
    let read = match serializable {
        true => Check::SerializableRead,
        false => Check::LinearizableRead,
    };
    let read = api.check(read).await;
    read.map_err(|error| format!("RANGE ERROR:{error}"))
}

async fn live(State(api): State<Arc<Api>>, query: RawQuery) -> Response {
    report(&api, Probe::Live, None, &Query::new(query)).await
}

async fn ready(State(api): State<Arc<Api>>, query: RawQuery) -> Response {
    report(&api, Probe::Ready, None, &Query::new(query)).await
}

async fn one_of_live(api: State<Arc<Api>>, name: Path<String>, query: RawQuery) -> Response {
    one(&api, Probe::Live, &name, &Query::new(query)).await
}

async fn one_of_ready(api: State<Arc<Api>>, name: Path<String>, query: RawQuery) -> Response {
    one(&api, Probe::Ready, &name, &Query::new(query)).await
}

async fn one(api: &Api, probe: Probe, name: &str, query: &Query) -> Response {
    let mut checks = probe.checks().iter();
    match checks.find(|check| check.name() == name) {
        Some(check) => report(api, probe, Some(*check), query).await,
        None => unknown(),
    }
}

/// Runs all checks of `probe`, or just `only`. It continues after a failure, so that the response lists every failed
/// check.
async fn report(api: &Api, probe: Probe, only: Option<Check>, query: &Query) -> Response {
    let (mut lines, mut status) = (String::new(), StatusCode::OK);
    let checks = probe.checks().iter().copied();
    for check in checks.filter(|check| only.is_none_or(|only| only == *check)) {
        let name = check.name();
        let line = if query.has("exclude", Some(name)) {
            format!("[+]{name} excluded: ok")
        } else {
            match api.probe(probe, check).await {
                Ok(()) => format!("[+]{name} ok"),
                Err(reason) => {
                    status = StatusCode::SERVICE_UNAVAILABLE;
                    format!("[-]{name} failed: {reason}")
                }
            }
        };
        writeln!(lines, "{line}").expect("a text takes everything");
    }
    if status != StatusCode::OK {
        return plain(status, lines);
    }
    if !query.has("verbose", None) {
        lines.clear();
    }
    plain(status, lines + "ok\n")
}
