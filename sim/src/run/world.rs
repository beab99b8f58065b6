//! What clients and faults of one run share: the plan, the servers, the record, the labels.

use crate::run::cluster::{Cluster, connect};
use crate::run::credentials::{password, signed_tokens, tls};
use crate::run::recorder::{self, Recorder};
use gatehouse::platform::Channel;
use gatehouse_clients::calls::Caller;
use gatehouse_clients::chance::Rng;
use gatehouse_clients::labels::Labels;
use gatehouse_clients::plan::{Issue, MemberName, Members, Plan};
use gatehouse_clients::site::Site;
use gatehouse_judge::record::{AuthStatus, Op, Signed, What};
use std::sync::Arc;

/// One run.
pub(crate) struct World {
    /// Scenario or drawn plan.
    pub(crate) plan: Arc<Plan>,
    /// Number that decides everything the plan leaves open.
    pub(crate) seed: u64,
    /// Members, with what lies between them and the clients.
    pub(crate) cluster: Cluster,
    /// Takes down what happens.
    pub(crate) recorder: Recorder,
    /// How steps wait for each other.
    pub(crate) labels: Labels,
}

impl World {
    /// A client called `name`, whose certificate names `user` where everybody speaks TLS.
    pub(crate) fn caller(self: &Arc<Self>, name: impl Into<String>, user: Option<&str>) -> Caller {
        Caller::new(&self.site(), name, user)
    }

    /// The run as its clients see it.
    pub(crate) fn site(self: &Arc<Self>) -> Arc<dyn Site> {
        Arc::clone(self) as Arc<dyn Site>
    }

    /// The member that `members` means now. `turn` says which of a list is next, and moves on.
    pub(crate) fn choose(&self, members: &Members, turn: &mut usize, rng: &mut Rng) -> u64 {
        let size = self.cluster.size();
        match members {
            Members::One(member) => *member,
            Members::Rotate(list) => {
                let member = list[*turn % list.len()];
                *turn += 1;
                member
            }
            Members::Named(MemberName::Any) => {
                let any = 1..=size;
                let any: Vec<u64> = any.filter(|member| self.is_there(*member)).collect();
                rng.pick(&any).copied().unwrap_or(1)
            }
            Members::Named(MemberName::Leader) => {
                // Drawn even if it is not needed: whether there is a leader must not shift later draws.
                let any = rng.between(1, size);
                self.recorder.leader().unwrap_or(any)
            }
            Members::Named(MemberName::Follower) => {
                let followers = self.followers();
                rng.pick(&followers).copied().unwrap_or(1)
            }
            Members::Named(MemberName::LastFollower) => {
                self.followers().last().copied().unwrap_or(1)
            }
        }
    }

    /// Every member but the leader; the one member of a cluster of one.
    fn followers(&self) -> Vec<u64> {
        let leader = self.recorder.leader();
        let all = (1..=self.cluster.size()).filter(|member| self.is_there(*member));
        all.filter(|member| self.cluster.size() == 1 || leader != Some(*member))
            .collect()
    }

    /// Whether a machine is not known to be out of the game. Where nobody comes or goes, clients do not know. One that joins
    /// before anybody has added it may wait for ever, and so would they.
    fn is_there(&self, member: u64) -> bool {
        let cluster = &self.plan.cluster;
        let has_been_added = member <= cluster.members || self.recorder.raft_id(member).is_some();
        cluster.spares == 0 || (has_been_added && !self.cluster.is_lost(member))
    }
}

impl Site for World {
    fn plan(&self) -> &Arc<Plan> {
        &self.plan
    }

    fn seed(&self) -> u64 {
        self.seed
    }

    fn labels(&self) -> &Labels {
        &self.labels
    }

    fn invoke(&self, client: &str, member: u64, token: Option<u64>, op: &Op) -> u64 {
        self.recorder.invoke(client, member, token, op)
    }

    fn event(&self, what: What) {
        self.recorder.event(what);
    }

    fn unmet(&self, call: u64, sentence: String) {
        self.recorder.unmet(call, sentence);
    }

    fn connect(&self, member: u64, certificate: Option<&str>) -> Channel {
        let is_secured = self.plan.cluster.tls;
        connect(
            &self.plan,
            member,
            is_secured.then(|| tls::of_client(certificate)),
        )
    }

    fn has_leader(&self) -> bool {
        self.recorder.leader().is_some()
    }

    fn choose(&self, members: &Members, turn: &mut usize, rng: &mut Rng) -> u64 {
        World::choose(self, members, turn, rng)
    }

    fn id_of(&self, member: u64) -> Option<u64> {
        self.recorder.raft_id(member)
    }

    fn peer_url(&self, member: u64) -> String {
        recorder::peer_url(member)
    }

    fn password(&self, id: &str) -> String {
        password::password(id)
    }

    fn signed(&self, call: u64, token: &str, is_forged: bool) -> Option<Signed> {
        signed_tokens::read(call, token, is_forged)
    }

    fn issue(&self, told: AuthStatus, issue: &Issue) -> Option<String> {
        let signed = self.plan.cluster.signed_tokens.as_ref();
        signed.map(|signed| signed_tokens::issue(signed, told, issue))
    }
}
