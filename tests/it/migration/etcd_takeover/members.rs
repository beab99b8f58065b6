//! Random membership changes for etcd. They use only a few URLs, so that etcd logs many of them and then rejects them:
//! for a URL or an id that is taken, an id that is removed or unknown, too many learners, or the promotion of a voter.

use crate::client::GrpcTestClient;
use crate::etcd::EtcdVersion;
use crate::rng::Rng;
use gatehouse::pb::etcdserverpb as pb;
use tonic::Status;

/// Generates membership changes that leave the first member as the only voter.
pub(super) struct MemberChangeGenerator {
    rng: Rng,
    version: EtcdVersion,
    own_url: String,
    /// URLs at which nothing listens.
    spare_urls: Vec<String>,
    /// Ids of current and former members, and one id that no member ever has.
    pub(super) ids: Vec<u64>,
}

impl MemberChangeGenerator {
    /// `own_url` is the peer URL of the first member, and `second_url` that of a member that may join later.
    pub(super) fn new(
        seed: u64,
        version: EtcdVersion,
        own_url: String,
        second_url: String,
    ) -> MemberChangeGenerator {
        let on_host = |host| own_url.replace("127.0.0.1", host);
        MemberChangeGenerator {
            rng: Rng::new(seed),
            spare_urls: vec![
                second_url,
                on_host("127.0.0.2"),
                on_host("127.0.0.3"),
                on_host("127.0.0.4"),
            ],
            own_url,
            version,
            ids: vec![7],
        }
    }

    /// Sends one membership change.
    pub(super) async fn step(&mut self, root: &GrpcTestClient) -> Result<(), Status> {
        let list = root.member_list(pb::MemberListRequest::default()).await?;
        let own = list.header.unwrap().member_id;
        let current = &list.members[self.rng.below(list.members.len())];
        self.ids.extend(
            list.members
                .iter()
                .map(|member| member.id)
                .filter(|id| *id != own),
        );
        let any = self.rng.pick(&self.ids);
        let id = self.rng.pick(&[current.id, current.id, any]);
        match self.rng.below(12) {
            0..=3 => add_member(root, self.urls(), true).await.map(drop),
            4 | 5 => {
                let (taken, is_learner) = (current.peer_ur_ls.clone(), self.rng.chance(30));
                add_member(root, taken, is_learner).await.map(drop)
            }
            6..=8 => {
                let id = if id == own { 7 } else { id };
                root.member_remove(pb::MemberRemoveRequest { id })
                    .await
                    .map(drop)
            }
            9 | 10 => {
                // With etcd 3.6, the learners keep their URLs.
                let is_other_member =
                    id != own && list.members.iter().any(|member| member.id == id);
                let id = if is_other_member && self.version.0[..2] == [3, 6] {
                    own
                } else {
                    id
                };
                let mut peer_ur_ls = self.urls();
                if id == own {
                    // A member that joins later needs to reach this one, and needs its own URL.
                    peer_ur_ls.retain(|url| *url != self.spare_urls[0] && *url != self.own_url);
                    peer_ur_ls.insert(0, self.own_url.clone());
                }
                let update = async |peer_ur_ls| {
                    root.member_update(pb::MemberUpdateRequest { id, peer_ur_ls })
                        .await
                };
                let answer = update(peer_ur_ls).await;
                // With etcd 3.7, the last update of a member is always an accepted one.
                let member = list.members.iter().find(|member| member.id == id);
                if let Some(member) =
                    member.filter(|_| answer.is_err() && self.version >= EtcdVersion([3, 7, 0]))
                {
                    update(member.peer_ur_ls.clone()).await?;
                }
                answer.map(drop)
            }
            _ => root
                .member_promote(pb::MemberPromoteRequest { id })
                .await
                .map(drop),
        }
    }

    fn urls(&mut self) -> Vec<String> {
        let first = self.rng.below(self.spare_urls.len());
        let count = self.rng.pick(&[1, 1, 1, 2]);
        self.spare_urls[first..]
            .iter()
            .take(count)
            .cloned()
            .collect()
    }
}

/// Adds a member, and returns etcd's response.
pub(super) async fn add_member(
    root: &GrpcTestClient,
    peer_ur_ls: Vec<String>,
    is_learner: bool,
) -> Result<pb::MemberAddResponse, Status> {
    root.member_add(pb::MemberAddRequest {
        peer_ur_ls,
        is_learner,
    })
    .await
}

/// Removes the members for which `is_unwanted` is true, except the one to which `root` is connected.
pub(super) async fn remove_members(
    root: &GrpcTestClient,
    is_unwanted: impl Fn(&pb::Member) -> bool,
) -> Result<(), Status> {
    let list = root.member_list(pb::MemberListRequest::default()).await?;
    let own = list.header.unwrap().member_id;
    for member in list
        .members
        .iter()
        .filter(|member| member.id != own && is_unwanted(member))
    {
        root.member_remove(pb::MemberRemoveRequest { id: member.id })
            .await?;
    }
    Ok(())
}
