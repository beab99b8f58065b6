//! Valid and invalid membership changes in a cluster with one voter. Its learner never starts.

use super::checked::{Checked, expect, expect_errors};
use super::client::call;
use super::cluster::SequenceCluster;
use crate::support::session::Session;
use gatehouse::config::Version;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_plans::rng::Rng;

const VOTER: u64 = 1;
const NO_MEMBER: u64 = 98;

const VOTER_URL: &str = "http://10.0.0.1:2380";
const UNIX_URL: &str = "unix://learner:2380";
const URLS: [&str; 4] = [
    "http://10.0.0.8:2380",
    "http://10.0.0.9:2380",
    VOTER_URL,
    UNIX_URL,
];

impl Session {
    pub(super) async fn set_peer_urls(&self, id: u64, peer_ur_ls: Vec<String>) -> Checked {
        let update = pb::MemberUpdateRequest { id, peer_ur_ls };
        call!(self, cluster_client::ClusterClient, member_update, update)
            .await
            .map(drop)
    }

    /// Returns the id of the new member.
    pub(super) async fn add_learner_at(&self, url: String) -> Checked<u64> {
        let add = pb::MemberAddRequest {
            peer_ur_ls: vec![url],
            is_learner: true,
        };
        call!(self, cluster_client::ClusterClient, member_add, add)
            .await
            .map(|added| added.member.unwrap_or_default().id)
    }

    pub(super) async fn promote(&self, id: u64) -> Checked {
        let promote = pb::MemberPromoteRequest { id };
        call!(self, cluster_client::ClusterClient, member_promote, promote)
            .await
            .map(drop)
    }

    pub(super) async fn remove_member(&self, id: u64) -> Checked {
        let remove = pb::MemberRemoveRequest { id };
        call!(self, cluster_client::ClusterClient, member_remove, remove)
            .await
            .map(drop)
    }

    pub(super) async fn members(&self) -> Checked<Vec<pb::Member>> {
        let request = pb::MemberListRequest::default();
        let list = call!(self, cluster_client::ClusterClient, member_list, request);
        Ok(list.await?.members)
    }
}

/// Makes random changes as `root`, and compares the list of members after each.
pub(super) async fn run(cluster: &mut SequenceCluster, root: &Session, rng: &mut Rng) -> Checked {
    let accepts_unix = cluster.members[0].extras.age.version >= Version::V0_5;
    let mut learner: Option<(u64, &str)> = None;
    for _ in 0..12 {
        let (learner_id, learner_url) = learner.unwrap_or((NO_MEMBER, ""));
        let id = rng.one_of(&[learner_id, learner_id, VOTER, NO_MEMBER]);
        let change = rng.one_of(&["add", "add", "add", "remove", "promote", "update"]);
        // The voter keeps its URL.
        let id = if change == "update" { learner_id } else { id };
        let url = rng.one_of(&URLS);
        cluster.step(format_args!("{change} the member {id:x} or {url}"));
        let error = match change {
            // `docs/running.md`: Unix peer URLs need cluster version 0.5.
            "add" | "update" if url == UNIX_URL && !accepts_unix => Some("URLs are invalid"),
            "remove" | "promote" | "update" if id == NO_MEMBER => Some("member not found"),
            "add" | "update" if url == VOTER_URL => Some("Peer URLs already exists"),
            "add" if url == learner_url => Some("Peer URLs already exists"),
            "add" => learner.map(|_| "too many learner members"),
            "remove" if id == VOTER => Some("not enough started members"),
            "promote" if id == VOTER => Some("can only promote a learner member"),
            "promote" => Some("learner member which is in sync with leader"),
            _ => None,
        };
        let result = match change {
            "add" => (root.add_learner_at(url.to_owned()).await).map(|id| Some((id, url))),
            "update" => {
                (root.set_peer_urls(id, vec![url.to_owned()]).await).and(Ok(Some((id, url))))
            }
            "remove" => root.remove_member(id).await.and(Ok(None)),
            _ => root.promote(id).await.and(Ok(None)),
        };
        learner = expect_errors(result, error.as_slice())?.unwrap_or(learner);
        let listed = root.members().await?.into_iter();
        let listed = listed.map(|it| (it.id, it.peer_ur_ls.concat(), it.is_learner));
        let expected = [(VOTER, VOTER_URL)].into_iter().chain(learner);
        let expected = expected.map(|(id, url)| (id, url.to_owned(), id != VOTER));
        expect(
            "the list of members",
            Vec::from_iter(listed),
            Vec::from_iter(expected),
        )?;
    }
    Ok(())
}
