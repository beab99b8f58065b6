//! Varies how the steps of a generated plan are sent: through the JSON gateway, as several concurrent calls, or on one
//! stream.

use crate::plan::ClientSpec;
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Probability that a generated plan uses an optional way of sending calls. There are two such ways, and each is chosen
/// independently with this probability:
///
/// - some calls go through the JSON gateway;
/// - some calls are sent concurrently.
const SEED_SHARE: f64 = 0.15;

pub(super) fn vary(clients: &mut [ClientSpec], rng: &mut Rng) {
    let (uses_json, pipelines) = (rng.chance(SEED_SHARE), rng.chance(SEED_SHARE));
    for client in clients {
        for step in &mut client.steps {
            if uses_json && step.has_json_form() && client.certificate.is_none() && rng.chance(0.4)
            {
                step.when.json = true;
            }
            // Concurrent calls are not retried, so leave out the retrying clients, whose calls the plan expects to
            // succeed.
            if pipelines
                && !client.retry
                && step.op.is_data()
                && rng.chance(0.15)
                && !step.when.concurrent
            {
                step.when.in_flight = Some(rng.between(2, 8));
            }
        }
    }
}

/// Lets half of the clients send their renewals on one keep-alive stream.
pub(super) fn keep_streams(clients: &mut [ClientSpec], rng: &mut Rng) {
    for client in clients.iter_mut().filter(|_| rng.chance(0.5)) {
        for step in &mut client.steps {
            step.when.keep_stream = matches!(step.op, Op::LeaseKeepAlive { .. })
                && step.when.in_flight.is_none()
                && !step.when.concurrent;
        }
    }
}
