//! Validates the fields that say how a step is sent, such as `in_flight` and `json`.

use super::{CheckResult, invalid};
use crate::plan::{ClientSpec, ExpectedOutcome, PlanStep};
use gatehouse_judge::record::{Op, V2Ask};

/// Maximum number of calls that one step sends at once.
const IN_FLIGHT_MAX: u64 = 1_000;

/// Time that a watch needs to catch up after `unread_ms`, in milliseconds. The history does not record the pause, so the
/// checker expects all events by the end of the watch.
const CATCH_UP_MS: u64 = 1_500;

/// Validates those fields of `step`. `client` is `None` for a set-up step.
pub(super) fn check(field: &str, step: &PlanStep, client: Option<&ClientSpec>) -> CheckResult {
    let when = &step.when;
    if let Some(count) = when.in_flight {
        let field = format!("{field}, in_flight");
        if !(1..=IN_FLIGHT_MAX).contains(&count) {
            return invalid(field, format!("must be 1 to {IN_FLIGHT_MAX}, not {count}"));
        }
        if client.is_none() {
            return invalid(field, "not allowed in set-up steps");
        }
        if !step.can_pipeline() {
            return invalid(
                field,
                "only key-value calls, `lease-grant`, `lease-keep-alive` and `status` can be sent concurrently",
            );
        }
        if let Op::LeaseGrant { lease, .. } | Op::LeaseKeepAlive { lease } = step.op
            && (lease < 0 || lease.checked_add_unsigned(count).is_none())
        {
            return invalid(
                field,
                format!(
                    "the {count} consecutive lease IDs starting at {lease} must all be positive and fit in i64"
                ),
            );
        }
    }
    if when.concurrent && (when.in_flight.is_some() || when.keep_stream || when.resume) {
        let problem = "cannot be combined with `in_flight`, `keep_stream` or `resume`";
        return invalid(format!("{field}, concurrent"), problem);
    }
    if when.keep_stream
        && (when.in_flight.is_some()
            || step.op.has_options()
            || !matches!(step.op, Op::LeaseKeepAlive { .. } | Op::Watch { .. }))
    {
        let problem = "needs a `watch`, or a `lease-keep-alive` without `in_flight`";
        return invalid(format!("{field}, keep_stream"), problem);
    }
    if when.resume && !step.op.is_watch() {
        return invalid(format!("{field}, resume"), "only a watch can be resumed");
    }
    if when.expect.is_some_and(ExpectedOutcome::needs_watch) && !step.op.is_watch() {
        return invalid(
            format!("{field}, expect"),
            "only a watch can be cancelled or stay open",
        );
    }
    let has_revision = step.op.is_get()
        || step.op.is_watch() && !when.resume
        || matches!(
            step.op,
            Op::Compact { .. } | Op::Txn { .. } | Op::HashKv {} | Op::HashKvAt { .. }
        );
    if when.at_revision.is_some() && !has_revision {
        let problem = "needs a compaction, a read, a transaction, a hash of keys, or a watch without `resume`";
        return invalid(format!("{field}, at_revision"), problem);
    }
    let for_ms = step.op.as_watch().map_or(0, |watch| watch.for_ms);
    if when.unread_ms > for_ms.checked_sub(CATCH_UP_MS) {
        let problem = format!("needs a watch whose `for_ms` is at least {CATCH_UP_MS} ms longer");
        return invalid(format!("{field}, unread_ms"), problem);
    }
    if when.json && !step.has_json_form() {
        return invalid(
            format!("{field}, json"),
            "the JSON gateway has no path for `get` with `in_parts`, health checks and the v2 API",
        );
    }
    if when.json && client.is_some_and(|client| client.certificate.is_some()) {
        return invalid(
            format!("{field}, json"),
            "cannot be used by a client that sets `certificate`, because the JSON gateway rejects a client \
             certificate that names a user",
        );
    }
    check_v2_key(field, &step.op)
}

fn check_v2_key(field: &str, op: &Op) -> CheckResult {
    match op {
        Op::V2 { ask, .. } if v2_key(ask).is_some_and(|key| !is_clean_path(key)) => {
            let problem = "a v2 key must begin with `/`, and have no `.`, `..` or empty segment";
            invalid(format!("{field}, ask"), problem)
        }
        _ => Ok(()),
    }
}

fn v2_key(ask: &V2Ask) -> Option<&str> {
    use V2Ask::{Delete, Get, GetRecursive, Put, Watch, WatchHistory, WatchRecursive};
    match ask {
        Put { key, .. }
        | Get { key, .. }
        | Delete { key, .. }
        | GetRecursive { key }
        | Watch { key }
        | WatchRecursive { key }
        | WatchHistory { key } => Some(key),
        _ => None,
    }
}

/// Whether a member serves `key` without redirecting to another path.
fn is_clean_path(key: &str) -> bool {
    let mut segments = key.split_terminator('/').skip(1);
    key.starts_with('/') && !segments.any(|it| matches!(it, "" | "." | ".."))
}
