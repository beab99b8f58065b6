//! Calls of the Lease service.

use super::request::unsupported_op;
use super::{CallContext, reply};
use futures_util::stream;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::{Op, Reply};
use tonic::{Response, Status};

impl CallContext<'_> {
    pub(super) async fn lease(&self, op: &Op) -> Result<Reply, Status> {
        let mut leases = self.leases.clone();
        match op {
            Op::LeaseGrant { lease, ttl } => {
                let message = pb::LeaseGrantRequest {
                    id: *lease,
                    ttl: *ttl,
                };
                let response = self
                    .await_response(leases.lease_grant(self.request(message)))
                    .await?;
                Ok(Reply {
                    ttl: Some(response.ttl),
                    ..reply::header(response.header.as_ref())
                })
            }
            Op::LeaseRevoke { lease } => {
                let message = pb::LeaseRevokeRequest { id: *lease };
                let response = self
                    .await_response(leases.lease_revoke(self.request(message)))
                    .await?;
                Ok(reply::header(response.header.as_ref()))
            }
            Op::LeaseKeepAlive { lease } => self.keep_alive(*lease).await,
            Op::LeaseTimeToLive { lease, keys } => {
                let message = pb::LeaseTimeToLiveRequest {
                    id: *lease,
                    keys: *keys,
                };
                let response = self
                    .await_response(leases.lease_time_to_live(self.request(message)))
                    .await?;
                Ok(reply::time_to_live(
                    &response,
                    self.environment.is_simulated(),
                ))
            }
            Op::Leases {} => {
                let message = pb::LeaseLeasesRequest {};
                let response = self
                    .await_response(leases.lease_leases(self.request(message)))
                    .await?;
                let ids = response.leases.iter().map(|lease| lease.id.to_string());
                Ok(Reply {
                    names: ids.map(Into::into).collect(),
                    ..reply::header(response.header.as_ref())
                })
            }
            other => Err(unsupported_op(other)),
        }
    }

    /// Sends one keep-alive on a new stream and waits for the response.
    async fn keep_alive(&self, lease: i64) -> Result<Reply, Status> {
        let mut leases = self.leases.clone();
        let messages = stream::iter([pb::LeaseKeepAliveRequest { id: lease }]);
        let response = async {
            let responses = leases.lease_keep_alive(self.request(messages)).await?;
            let response = responses.into_inner().message().await?;
            // The lease may have been renewed even without a response, so the outcome is unknown.
            let response =
                response.ok_or_else(|| Status::unknown("the stream ended without a response"))?;
            Ok(Response::new(response))
        };
        let response = self.await_response(response).await?;
        Ok(Reply {
            ttl: Some(response.ttl),
            ..reply::header(response.header.as_ref())
        })
    }
}
