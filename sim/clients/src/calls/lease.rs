//! Calls of the Lease service.

use super::request::unfit;
use super::{Wire, answer};
use futures_util::stream;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::{Op, Reply};
use tonic::{Response, Status};

impl Wire<'_> {
    pub(super) async fn lease(&self, op: &Op) -> Result<Reply, Status> {
        let mut leases = self.leases.clone();
        match op {
            Op::LeaseGrant { lease, ttl } => {
                let message = pb::LeaseGrantRequest {
                    id: *lease,
                    ttl: *ttl,
                };
                let answer = self
                    .finish(leases.lease_grant(self.request(message)))
                    .await?;
                Ok(Reply {
                    ttl: Some(answer.ttl),
                    ..answer::header(answer.header.as_ref())
                })
            }
            Op::LeaseRevoke { lease } => {
                let message = pb::LeaseRevokeRequest { id: *lease };
                let answer = self
                    .finish(leases.lease_revoke(self.request(message)))
                    .await?;
                Ok(answer::header(answer.header.as_ref()))
            }
            Op::LeaseKeepAlive { lease } => self.keep_alive(*lease).await,
            Op::LeaseTimeToLive { lease, keys } => {
                let message = pb::LeaseTimeToLiveRequest {
                    id: *lease,
                    keys: *keys,
                };
                let answer = self
                    .finish(leases.lease_time_to_live(self.request(message)))
                    .await?;
                Ok(answer::time_to_live(&answer))
            }
            Op::Leases {} => {
                let message = pb::LeaseLeasesRequest {};
                let answer = self
                    .finish(leases.lease_leases(self.request(message)))
                    .await?;
                let ids = answer.leases.iter().map(|lease| lease.id.to_string());
                Ok(Reply {
                    names: ids.map(Into::into).collect(),
                    ..answer::header(answer.header.as_ref())
                })
            }
            other => Err(unfit(other)),
        }
    }

    /// Sends one keep-alive on a new stream and waits for the response.
    async fn keep_alive(&self, lease: i64) -> Result<Reply, Status> {
        let mut leases = self.leases.clone();
        let messages = stream::iter([pb::LeaseKeepAliveRequest { id: lease }]);
        let answer = async {
            let answers = leases.lease_keep_alive(self.request(messages)).await?;
            let answer = answers.into_inner().message().await?;
            // The lease may have been renewed even without a response, so the outcome is unknown.
            let answer = answer.ok_or_else(|| Status::unknown("the stream ended unanswered"))?;
            Ok(Response::new(answer))
        };
        let answer = self.finish(answer).await?;
        Ok(Reply {
            ttl: Some(answer.ttl),
            ..answer::header(answer.header.as_ref())
        })
    }
}
