//! Limits the bytes of a plan, so that a member accepts each request, and a run fits into memory.

use super::value::{CheckResult, invalid};
use crate::plan::{Plan, PlanStep};
use gatehouse_judge::operations::{leaf_ops, may_write};
use gatehouse_judge::record::{Op, V2Ask};

/// Maximum size of a request. A member rejects one above 1.5 MiB itself, but gRPC does not deliver one above 2 MiB.
const REQUEST_BYTES_MAX: u64 = 2_000_000;

/// Maximum size of the texts of a step that go into HTTP headers, where their encoding can make them three times as long.
const HEADER_BYTES_MAX: u64 = 16 << 10;

/// Maximum size of all steps, each counted once. It leaves room in the file of a plan that the simulator writes.
const STEPS_BYTES_MAX: u64 = 3 << 20;

/// Maximum size of all requests, with their repetitions. Each member keeps several copies of a write.
const SENT_BYTES_MAX: u64 = 32 << 20;

/// Maximum size of the responses that can be in flight together.
const RESPONSE_BYTES_MAX: u64 = 256 << 20;

impl Plan {
    pub(super) fn check_size(&self) -> CheckResult {
        let (mut all, mut stored, mut largest) = (0, 0, 0);
        for (field, step) in self.steps() {
            let size = bytes(&step.op);
            limit(&field, "the request has", size, REQUEST_BYTES_MAX)?;
            let headers = self.header_bytes(step);
            limit(&field, "its HTTP headers need", headers, HEADER_BYTES_MAX)?;
            all += size;
            stored += size * u64::from(may_write(&step.op));
            largest = largest.max(size);
        }
        let mut sent = self.setup.iter().map(|it| bytes(&it.op)).sum::<u64>();
        for client in &self.clients {
            let each = client.steps.iter().map(|it| bytes(&it.op) * it.calls());
            sent += client.copies.unwrap_or(1) * each.sum::<u64>();
        }
        let response_bytes = |step: &PlanStep| {
            let each = leaf_ops(&step.op).map(|op| match op {
                Op::Get {
                    count_only: true, ..
                } => 0,
                // An event can have the previous value too.
                Op::Watch(_) | Op::Observe { .. } => 2 * sent,
                Op::V2 { ask, .. } if ask.is_read() => stored,
                Op::Get { range_end, .. } | Op::Delete { range_end, .. }
                    if !range_end.is_empty() =>
                {
                    stored
                }
                Op::Get { .. }
                | Op::Delete { prev_kv: true, .. }
                | Op::Put { prev_kv: true, .. } => largest,
                _ => 0,
            });
            each.sum::<u64>() * step.when.in_flight.unwrap_or(1)
        };
        let peak = |steps: &[PlanStep]| {
            let batches = crate::plan::batches(steps);
            batches
                .map(|it| it.iter().map(response_bytes).sum::<u64>())
                .max()
        };
        let (in_setup, mut responses) = (peak(&self.setup), 0);
        for client in &self.clients {
            responses += client.copies.unwrap_or(1) * peak(&client.steps).unwrap_or(0);
        }
        let (field, responses) = ("client, steps", responses.max(in_setup.unwrap_or(0)));
        limit(field, "the steps have", all, STEPS_BYTES_MAX)?;
        limit(field, "all repetitions together send", sent, SENT_BYTES_MAX)?;
        limit(
            field,
            "concurrent reads can return",
            responses,
            RESPONSE_BYTES_MAX,
        )
    }

    fn header_bytes(&self, step: &PlanStep) -> u64 {
        match (&step.op, &step.when.issue) {
            (_, Some(issued)) => bytes(&issued.user),
            (Op::Login { user, .. }, _) if self.cluster.signed_tokens.is_some() => bytes(user),
            (
                Op::V2 {
                    ask: V2Ask::Put { value, .. },
                    ..
                },
                _,
            ) => bytes(&step.op) - bytes(value),
            (Op::V2 { .. }, _) => bytes(&step.op),
            _ => 0,
        }
    }
}

/// Returns the size of `value` in a history, which is at least its size in a request.
fn bytes(value: &impl serde::Serialize) -> u64 {
    serde_json::to_vec(value).map_or(0, |json| json.len() as u64)
}

fn limit(field: &str, subject: &str, bytes: u64, max: u64) -> CheckResult {
    match bytes > max {
        true => invalid(
            field,
            format!("{subject} {bytes} bytes, the limit is {max}"),
        ),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plan_with_too_many_bytes_is_rejected() {
        let put = |bytes, more| {
            format!(
                "{{ do = 'put', key = 'k', value = '{}'{more} }}",
                "v".repeat(bytes)
            )
        };
        let long = "u".repeat(20_000);
        let reads = "{ do = 'get', key = 'a', range_end = 'z', in_flight = 1000 }";
        for (steps, problem) in [
            (put(3_000_000, ""), "the request has"),
            (
                [put(1_600_000, ""), put(1_600_000, "")].join(","),
                "the steps have",
            ),
            (put(1_000_000, ", repeat = 40"), "all repetitions together"),
            (format!("{}, {reads}", put(300_000, "")), "concurrent reads"),
            (
                put(1_000_000, ", repeat = 30")
                    + &", { do = 'watch', key = 'k', for_ms = 9, concurrent = true }".repeat(9),
                "concurrent reads",
            ),
            (
                format!("{{ do = 'login', user = '{long}', password = 'p' }}"),
                "its HTTP headers",
            ),
            (
                format!("{{ do = 'v2', ask.get.key = '/{long}' }}"),
                "its HTTP headers",
            ),
        ] {
            let text = format!(
                "version = 1\nname = 'p'\ncluster.signed_tokens = {{}}\nclient = [{{ name = 'c', steps = [{steps}] }}]"
            );
            let error = toml::from_str::<Plan>(&text).unwrap().check().unwrap_err();
            assert!(error.problem.starts_with(problem), "{error}");
        }
    }
}
