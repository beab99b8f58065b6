//! Pipelined calls: many calls in flight on one connection, or many keep-alives on one stream.
//!
//! In a history, each client has at most one call in flight. The second concurrent call of client `a` is therefore
//! recorded under the name `a#2`, and so on.

use super::{CallParams, CallTransport, CompletedCall, RecordingClient, reply};
use futures_util::future::join_all;
use futures_util::stream;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::calls::notes;
use gatehouse_judge::record::{Op, Reply};
use std::sync::Arc;
use tokio::time::{Instant, timeout};
use tonic::{Code, Status, Streaming};

impl RecordingClient {
    /// Sends one copy of `call` for each of `offsets` concurrently, and waits for all of them. A copy of a lease call adds
    /// its offset to the lease ID.
    pub(crate) async fn call_many(
        &mut self,
        transport: CallTransport,
        call: CallParams<'_>,
        offsets: &[u64],
    ) -> Vec<CompletedCall> {
        let ops = Vec::from_iter(offsets.iter().map(|it| with_lease_offset(call.op, *it)));
        let token = call.token.map(|token| token.login);
        let mut calls = Vec::with_capacity(ops.len());
        for (lane, op) in (1..).zip(&ops) {
            let client = self.concurrent_call_client_name(lane);
            calls.push((
                self.environment.invoke(&client, call.member, token, op),
                CallParams { op, ..call },
            ));
        }
        let channel = self.channel(call.member);
        let completed = if let Op::LeaseKeepAlive { .. } = call.op {
            self.renew_on_one_stream(channel, transport, &calls).await
        } else {
            let (this, channel) = (&*self, &channel);
            join_all(calls.iter().map(|(number, call)| async move {
                let result = this.send(channel.clone(), transport, *number, *call).await;
                let error = result.as_ref().err().cloned();
                (this.record_end(*number, *call, result), error)
            }))
            .await
        };
        for error in completed.iter().filter_map(|(_, error)| error.as_ref()) {
            self.disconnect_on_timeout(call.member, error);
        }
        completed
            .into_iter()
            .map(|(finished, _)| finished)
            .collect()
    }

    /// Returns a client for the concurrent call at the position `lane`. It uses the connections of this one.
    pub(crate) fn lane(&mut self, lane: u64) -> RecordingClient {
        // Each earlier name needs its certificate too.
        for earlier in self.max_concurrent_calls + 1..lane {
            self.concurrent_call_client_name(earlier);
        }
        let name = self.concurrent_call_client_name(lane);
        RecordingClient {
            certificate: self.certificate.clone(),
            channels: Arc::clone(&self.channels),
            election_revisions: Arc::clone(&self.election_revisions),
            ..RecordingClient::new(&self.environment, name, None)
        }
    }

    /// Returns the client name under which the history records one of several concurrent calls. `lane` is the call's
    /// position among those calls, counting from 1. For the client `a`, the names are `a`, `a#2`, `a#3` and so on.
    ///
    /// On the first use of a name, the history also gets an event that links the name to this client's TLS certificate.
    fn concurrent_call_client_name(&mut self, lane: u64) -> String {
        if lane == 1 {
            return self.name.clone();
        }
        let name = format!("{}#{lane}", self.name);
        if lane > self.max_concurrent_calls {
            self.record_certificate(&name);
        }
        self.max_concurrent_calls = self.max_concurrent_calls.max(lane);
        name
    }

    /// Sends all keep-alive calls in `calls` on one stream, then reads the responses.
    ///
    /// The calls must have consecutive call numbers. The stream carries only the number of the first call. The member
    /// derives the number of each later call from the call's position in the stream.
    async fn renew_on_one_stream(
        &self,
        channel: gatehouse::platform::Channel,
        transport: CallTransport,
        calls: &[(u64, CallParams<'_>)],
    ) -> Vec<(CompletedCall, Option<Status>)> {
        let Some((first, call)) = calls.first() else {
            return Vec::new();
        };
        let leases = calls.iter().filter_map(|(_, call)| match call.op {
            Op::LeaseKeepAlive { lease } => Some(*lease),
            _ => None,
        });
        let requests: Vec<_> = leases.map(|id| pb::LeaseKeepAliveRequest { id }).collect();
        let wire = self.call_context(channel, transport, *first, *call);
        wire.before_arrival().await;
        let mut deadline = Instant::now() + call.timeout;
        let mut client = wire.leases.clone();
        let mut responses = wire
            .await_response(client.lease_keep_alive(wire.request(stream::iter(requests.clone()))))
            .await;
        let mut completed = Vec::with_capacity(calls.len());
        for ((number, call), request) in calls.iter().zip(requests) {
            let result = match &mut responses {
                Ok(responses) => next_renewal(responses, request.id, deadline).await,
                Err(status) => Err(status.clone()),
            };
            let received = Instant::now();
            wire.before_response().await;
            deadline += received.elapsed();
            let error = result.as_ref().err().cloned();
            if error.is_some() {
                // The member may still have applied the later renewals, so their outcome is unknown.
                responses = Err(Status::unknown(notes::EARLIER_RENEWAL_FAILED));
            }
            if let Some(status) = error
                .as_ref()
                .filter(|status| status.code() == Code::DataLoss)
            {
                self.environment
                    .unmet(*number, format!("call {number}: {}", status.message()));
            }
            completed.push((
                self.record_end(*number, *call, result.map(|reply| (reply, None))),
                error,
            ));
        }
        completed
    }
}

/// Reads the keep-alive response for `lease`. A response for a different lease is reported as [`Code::DataLoss`].
pub(super) async fn next_renewal(
    responses: &mut Streaming<pb::LeaseKeepAliveResponse>,
    lease: i64,
    deadline: Instant,
) -> Result<Reply, Status> {
    let response = timeout(
        deadline.saturating_duration_since(Instant::now()),
        responses.message(),
    )
    .await;
    let response =
        response.map_err(|_| Status::deadline_exceeded("the call's deadline passed"))??;
    let response =
        response.ok_or_else(|| Status::unknown("the stream ended without a response"))?;
    if response.id != lease {
        return Err(Status::data_loss(format!(
            "expected a keep-alive response for lease {lease}, got one for lease {}",
            response.id
        )));
    }
    Ok(Reply {
        ttl: Some(response.ttl),
        ..reply::header(response.header.as_ref())
    })
}

fn with_lease_offset(op: &Op, offset: u64) -> Op {
    let mut op = op.clone();
    if let Op::LeaseGrant { lease, .. } | Op::LeaseKeepAlive { lease } = &mut op {
        *lease = lease.saturating_add_unsigned(offset);
    }
    op
}
