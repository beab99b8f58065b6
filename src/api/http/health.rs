//! HTTP health endpoints: etcd's legacy `/health`, and `/livez` and `/readyz` with their named checks.

use super::response::{json, not_found_response, plain};
use crate::api::service::Api;
use crate::api::service::health::{HealthCheck, HealthProbe};
use crate::api::service::startup::STILL_STARTING_REASON;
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
        .route("/livez/{check}", any(live_check))
        .route("/readyz", any(ready))
        .route("/readyz/{check}", any(ready_check))
}

struct QueryString(String);

impl QueryString {
    fn new(RawQuery(query): RawQuery) -> QueryString {
        QueryString(query.unwrap_or_default())
    }

    fn has(&self, name: &str, value: Option<&str>) -> bool {
        let mut pairs = form_urlencoded::parse(self.0.as_bytes());
        pairs.any(|(key, given)| key == name && value.is_none_or(|value| given == value))
    }
}

async fn health(State(api): State<Arc<Api>>, query: RawQuery) -> Response {
    let query = QueryString::new(query);
    let reason = match check_health(&api, &query).await {
        Ok(()) => String::new(),
        Err(reason) => reason,
    };
    api.record_health_result(reason.is_empty());
    let (status, healthy) = match reason.is_empty() {
        true => (StatusCode::OK, "true"),
        false => (StatusCode::SERVICE_UNAVAILABLE, "false"),
    };
    let health = serde_json::json!({ "health": healthy, "reason": reason });
    json(status, &health)
}

async fn check_health(api: &Api, query: &QueryString) -> Result<(), String> {
    let has_caught_up = api.has_caught_up();
    for (alarm, name) in [(Alarm::NoSpace, "NOSPACE"), (Alarm::Corrupt, "CORRUPT")] {
        if has_caught_up && api.is_alarm_active(alarm) && !query.has("exclude", Some(name)) {
            return Err(format!("ALARM {name}"));
        }
    }
    let serializable = query.has("serializable", Some("true"));
    if !serializable && !api.has_leader() {
        return Err("RAFT NO LEADER".to_owned());
    }
    if !has_caught_up {
        return Err(format!("RANGE ERROR:{STILL_STARTING_REASON}"));
    }
    let read = match serializable {
        true => HealthCheck::SerializableRead,
        false => HealthCheck::LinearizableRead,
    };
    let read = api.check(read).await;
    read.map_err(|error| format!("RANGE ERROR:{error}"))
}

async fn live(State(api): State<Arc<Api>>, query: RawQuery) -> Response {
    run_health_checks(&api, HealthProbe::Live, None, &QueryString::new(query)).await
}

async fn ready(State(api): State<Arc<Api>>, query: RawQuery) -> Response {
    run_health_checks(&api, HealthProbe::Ready, None, &QueryString::new(query)).await
}

async fn live_check(api: State<Arc<Api>>, name: Path<String>, query: RawQuery) -> Response {
    report_single_check(&api, HealthProbe::Live, &name, &QueryString::new(query)).await
}

async fn ready_check(api: State<Arc<Api>>, name: Path<String>, query: RawQuery) -> Response {
    report_single_check(&api, HealthProbe::Ready, &name, &QueryString::new(query)).await
}

async fn report_single_check(
    api: &Api,
    probe: HealthProbe,
    name: &str,
    query: &QueryString,
) -> Response {
    let mut checks = probe.checks().iter();
    match checks.find(|check| check.name() == name) {
        Some(check) => run_health_checks(api, probe, Some(*check), query).await,
        None => not_found_response(),
    }
}

/// Runs the health checks of the endpoint `probe` (`/livez` or `/readyz`) and builds the response. If `only` is set,
/// just that check runs. A failed check does not stop the others, so that the response lists every failure.
async fn run_health_checks(
    api: &Api,
    probe: HealthProbe,
    only: Option<HealthCheck>,
    query: &QueryString,
) -> Response {
    let (mut lines, mut status) = (String::new(), StatusCode::OK);
    let checks = probe.checks().iter().copied();
    for check in checks.filter(|check| only.is_none_or(|only| only == *check)) {
        let name = check.name();
        let line = if query.has("exclude", Some(name)) {
            format!("[+]{name} excluded: ok")
        } else {
            match api.run_and_record_check(probe, check).await {
                Ok(()) => format!("[+]{name} ok"),
                Err(reason) => {
                    status = StatusCode::SERVICE_UNAVAILABLE;
                    format!("[-]{name} failed: {reason}")
                }
            }
        };
        writeln!(lines, "{line}").expect("writing to a String cannot fail");
    }
    if status != StatusCode::OK {
        return plain(status, lines);
    }
    if !query.has("verbose", None) {
        lines.clear();
    }
    plain(status, lines + "ok\n")
}
