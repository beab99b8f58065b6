//! Calls of the Election service.

use super::request::unsupported_op;
use super::{CallContext, reply};
use gatehouse::pb::v3electionpb as pb;
use gatehouse_judge::record::{Op, Reply, ReturnedKeyValue, place_key};
use gatehouse_judge::text::Text;
use tonic::Status;

impl CallContext<'_> {
    pub(super) async fn election(&self, op: &Op) -> Result<Reply, Status> {
        let mut elections = self.elections.clone();
        let bytes = |text: &Text| text.as_bytes().to_vec().into();
        let leader = |name: &Text, lease: i64, rev: i64| pb::LeaderKey {
            name: bytes(name),
            key: place_key(name, lease).into(),
            rev,
            lease,
        };
        let header = match op {
            Op::Campaign { name, lease, value } => {
                let message = pb::CampaignRequest {
                    name: bytes(name),
                    lease: *lease,
                    value: bytes(value),
                };
                let response = self
                    .await_response(elections.campaign(self.request(message)))
                    .await?;
                let leader = response.leader.map(|leader| ReturnedKeyValue {
                    key: reply::text(&leader.key),
                    value: value.clone(),
                    create_revision: leader.rev,
                    mod_revision: leader.rev,
                    version: 1,
                });
                return Ok(Reply {
                    kvs: leader.into_iter().collect(),
                    ..reply::header(response.header.as_ref())
                });
            }
            Op::Proclaim {
                name,
                lease,
                value,
                elected,
            } => {
                let message = pb::ProclaimRequest {
                    leader: Some(leader(name, *lease, *elected)),
                    value: bytes(value),
                };
                self.await_response(elections.proclaim(self.request(message)))
                    .await?
                    .header
            }
            Op::Resign {
                name,
                lease,
                elected,
            } => {
                let leader = Some(leader(name, *lease, *elected));
                let message = pb::ResignRequest { leader };
                self.await_response(elections.resign(self.request(message)))
                    .await?
                    .header
            }
            Op::Leader { name } => {
                let message = pb::LeaderRequest { name: bytes(name) };
                let response = self
                    .await_response(elections.leader(self.request(message)))
                    .await?;
                return Ok(Reply {
                    kvs: response.kv.iter().map(reply::pair).collect(),
                    ..reply::header(response.header.as_ref())
                });
            }
            other => return Err(unsupported_op(other)),
        };
        Ok(reply::header(header.as_ref()))
    }
}
