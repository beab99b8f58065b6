//! Calls that change the cluster's membership.

use super::request::unsupported_op;
use super::{CallContext, reply};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::{Op, Reply};
use tonic::Status;

/// Port that the second peer URL 0 would have. Nobody listens on the ports after it.
const SECOND_PORTS: u16 = 3_000;

/// Returns the peer URLs of a member that has the URL `usual`, and the second URL with this number unless that is 0.
pub fn peer_urls(usual: String, second_url: u8) -> Vec<String> {
    // The first machine exists in every cluster, and refuses the connection.
    let port = SECOND_PORTS + u16::from(second_url);
    let second = (second_url > 0).then(|| format!("http://10.0.0.1:{port}"));
    [usual].into_iter().chain(second).collect()
}

/// Splits the peer URLs of a member into its usual one and the number of its second one.
pub fn split_peer_urls(urls: &[String]) -> (&str, Option<u8>) {
    let number = |url: &String| {
        let port: u16 = url.rsplit_once(':')?.1.parse().ok()?;
        u8::try_from(port.checked_sub(SECOND_PORTS)?).ok()
    };
    let usual = urls
        .iter()
        .find(|url| urls.len() == 1 || number(url).is_none());
    let second = urls.iter().filter(|_| urls.len() > 1).find_map(number);
    (usual.map_or("", String::as_str), second)
}

impl CallContext<'_> {
    pub(super) async fn member(&self, op: &Op) -> Result<Reply, Status> {
        let mut cluster = self.cluster.clone();
        // A machine that has never been a member has no ID. Send 0, which matches no member.
        let id = |member: &u64| self.environment.id_of(*member).unwrap_or_default();
        let (header, members) = match op {
            Op::MemberAdd { new, learner } => {
                let message = pb::MemberAddRequest {
                    peer_ur_ls: vec![self.environment.peer_url(*new)],
                    is_learner: *learner,
                };
                let response = cluster.member_add(self.request(message));
                let response = self.await_response(response).await?;
                if let Some(member) = response.member {
                    self.environment.member_added(*new, member.id);
                }
                (response.header, response.members)
            }
            Op::MemberRemove { old } => {
                let message = pb::MemberRemoveRequest { id: id(old) };
                let response = cluster.member_remove(self.request(message));
                let response = self.await_response(response).await?;
                (response.header, response.members)
            }
            Op::MemberPromote { new } => {
                let message = pb::MemberPromoteRequest { id: id(new) };
                let response = cluster.member_promote(self.request(message));
                let response = self.await_response(response).await?;
                (response.header, response.members)
            }
            Op::MemberUpdate { of, second_url } => {
                let message = pb::MemberUpdateRequest {
                    id: id(of),
                    peer_ur_ls: peer_urls(self.environment.peer_url(*of), *second_url),
                };
                let response = cluster.member_update(self.request(message));
                let response = self.await_response(response).await?;
                (response.header, response.members)
            }
            other => return Err(unsupported_op(other)),
        };
        self.report_members(&members);
        Ok(reply::header(header.as_ref()))
    }
}
