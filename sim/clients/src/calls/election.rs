//! Calls of the Election service.

use super::request::unfit;
use super::{Wire, answer};
use gatehouse::pb::v3electionpb as pb;
use gatehouse_judge::record::{Op, Pair, Reply, place_key};
use gatehouse_judge::text::Text;
use tonic::Status;

impl Wire<'_> {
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
                let answer = self
                    .finish(elections.campaign(self.request(message)))
                    .await?;
                let leader = answer.leader.map(|leader| Pair {
                    key: answer::text(&leader.key),
                    value: value.clone(),
                    create_revision: leader.rev,
                    mod_revision: leader.rev,
                    version: 1,
                });
                return Ok(Reply {
                    kvs: leader.into_iter().collect(),
                    ..answer::header(answer.header.as_ref())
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
                self.finish(elections.proclaim(self.request(message)))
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
                self.finish(elections.resign(self.request(message)))
                    .await?
                    .header
            }
            Op::Leader { name } => {
                let message = pb::LeaderRequest { name: bytes(name) };
                let answer = self.finish(elections.leader(self.request(message))).await?;
                return Ok(Reply {
                    kvs: answer.kv.iter().map(answer::pair).collect(),
                    ..answer::header(answer.header.as_ref())
                });
            }
            other => return Err(unfit(other)),
        };
        Ok(answer::header(header.as_ref()))
    }
}
