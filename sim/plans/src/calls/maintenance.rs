//! Maintenance calls: status, snapshot, hashes, compaction, alarms, leader transfer, defragmentation, downgrade and the member list.

use super::request::unsupported_op;
use super::{CallContext, reply, split_peer_urls};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::pb::etcdserverpb::alarm_request::AlarmAction;
use gatehouse_judge::record::{Op, Reply};
use gatehouse_judge::text::Text;
use gatehouse_judge::words::listed_member;
use tonic::{Response, Status};

impl CallContext<'_> {
    pub(super) async fn maintenance(&self, op: &Op) -> Result<Reply, Status> {
        let mut maintenance = self.maintenance.clone();
        // A machine that has never been a member has no ID. Send 0, which matches no member.
        let id = |member: &u64| self.environment.id_of(*member).unwrap_or_default();
        match op {
            Op::MemberList { serializable } => self.member_list(*serializable).await,
            Op::Status {} => {
                let response = self
                    .await_response(maintenance.status(self.request(pb::StatusRequest {})))
                    .await?;
                self.report_status(&response);
                Ok(Reply {
                    applied_index: response.raft_applied_index.cast_signed(),
                    ..reply::header(response.header.as_ref())
                })
            }
            Op::Snapshot {} => self.snapshot().await,
            Op::Hash {} | Op::HashKv {} | Op::HashKvAt { .. } => self.hash(op).await,
            Op::Compact { revision } => {
                let message = pb::CompactionRequest {
                    revision: *revision,
                    physical: false,
                };
                let mut kv = self.kv.clone();
                let response = self.await_response(kv.compact(self.request(message)));
                Ok(reply::header(response.await?.header.as_ref()))
            }
            Op::Alarms {} | Op::AlarmRaise { .. } | Op::AlarmDisarm { .. } => {
                let (action, member) = match op {
                    Op::AlarmRaise { of } => (AlarmAction::Activate, Some(of)),
                    Op::AlarmDisarm { of } => (AlarmAction::Deactivate, Some(of)),
                    _ => (AlarmAction::Get, None),
                };
                // An alarm may name any ID, so a machine that has never been a member is identified by its number.
                let alarm_id = |member: &u64| self.environment.id_of(*member).unwrap_or(*member);
                let (member_id, alarm) = match member {
                    Some(member) => (alarm_id(member), pb::AlarmType::Nospace),
                    // A list ignores the ID. With 0, Gatehouse would take an anonymous call over TLS for the probe of
                    // `etcdctl endpoint health`, which the checker cannot recognise in a history.
                    None => (
                        self.environment.plan().cluster.tls.into(),
                        pb::AlarmType::None,
                    ),
                };
                let message = pb::AlarmRequest {
                    action: action.into(),
                    member_id,
                    alarm: alarm.into(),
                };
                let response = self
                    .await_response(maintenance.alarm(self.request(message)))
                    .await?;
                self.report_alarms(&response.alarms);
                Ok(reply::header(response.header.as_ref()))
            }
            Op::MoveLeader { to } => {
                let message = pb::MoveLeaderRequest { target_id: id(to) };
                self.await_response(maintenance.move_leader(self.request(message)))
                    .await?;
                Ok(reply_without_header())
            }
            Op::Defragment {} => {
                let message = pb::DefragmentRequest {};
                self.await_response(maintenance.defragment(self.request(message)))
                    .await?;
                Ok(reply_without_header())
            }
            Op::Downgrade {} => {
                let message = pb::DowngradeRequest {
                    action: pb::downgrade_request::DowngradeAction::Cancel.into(),
                    version: String::new(),
                };
                let response = self.await_response(maintenance.downgrade(self.request(message)));
                Ok(reply::header(response.await?.header.as_ref()))
            }
            other => Err(unsupported_op(other)),
        }
    }

    /// Calls Hash or HashKV, as `op` says.
    async fn hash(&self, op: &Op) -> Result<Reply, Status> {
        let mut maintenance = self.maintenance.clone();
        let header = if matches!(op, Op::Hash {}) {
            let response = maintenance.hash(self.request(pb::HashRequest {}));
            self.await_response(response).await?.header
        } else {
            let revision = match op {
                Op::HashKvAt { revision } => *revision,
                _ => 0,
            };
            let response = maintenance.hash_kv(self.request(pb::HashKvRequest { revision }));
            let response = self.await_response(response).await?;
            self.report_hash(&response);
            response.header
        };
        Ok(reply::header(header.as_ref()))
    }

    async fn member_list(&self, serializable: bool) -> Result<Reply, Status> {
        let message = pb::MemberListRequest {
            linearizable: !serializable,
        };
        let mut cluster = self.cluster.clone();
        let response = self
            .await_response(cluster.member_list(self.request(message)))
            .await?;
        self.report_members(&response.members);
        let urls = response.members.iter().map(|member| &member.peer_ur_ls[..]);
        Ok(Reply {
            names: self.member_names(urls),
            ..reply::header(response.header.as_ref())
        })
    }

    /// Maps peer URLs to member names such as `n1`, and sorts the names. A URL that belongs to no known member is kept
    /// unchanged.
    fn member_names<'u>(&self, urls: impl Iterator<Item = &'u [String]>) -> Vec<Text> {
        // Ignore the scheme, which differs when members use TLS.
        let address = |url: &str| url.rsplit("://").next().map(ToOwned::to_owned);
        let name = |urls: &[String]| {
            let (url, second) = split_peer_urls(urls);
            let mut machines = 1..=self.environment.plan().cluster.machines();
            let machine = machines
                .find(|machine| address(&self.environment.peer_url(*machine)) == address(url));
            machine.map_or_else(
                || url.into(),
                |machine| listed_member(machine, second).into(),
            )
        };
        let mut names: Vec<Text> = urls.map(name).collect();
        names.sort();
        names
    }

    /// Downloads a snapshot and discards its data.
    async fn snapshot(&self) -> Result<Reply, Status> {
        let mut maintenance = self.maintenance.clone();
        let read = async {
            let mut chunks = maintenance
                .snapshot(self.request(pb::SnapshotRequest {}))
                .await?
                .into_inner();
            let mut header = None;
            while let Some(chunk) = chunks.message().await? {
                header = chunk.header;
            }
            Ok(Response::new(reply::header(header.as_ref())))
        };
        self.await_response(read).await
    }
}

/// Returns the empty reply that the history records for a long-running call such as Defragment.
///
/// The reply omits the header's revision on purpose. The checker would take it as the revision at which the caller's
/// permissions were checked. But that check happens at the start of the call, and the header is from its end.
fn reply_without_header() -> Reply {
    Reply::default()
}
