//! The sequence of one election: users campaign, proclaim, resign, give up, and lose their leases and permissions, while
//! others observe the leader.

use super::checked::{Checked, expect, expect_errors};
use super::client::{call, read_due, response};
use super::cluster::SequenceCluster;
use super::random::random_text;
use crate::support::session::Session;
use futures_util::FutureExt as _;
use gatehouse::pb::v3electionpb::{self as election, election_client::ElectionClient};
use gatehouse::pb::{authpb::permission::Type::Readwrite, etcdserverpb as pb};
use gatehouse_judge::record::place_key;
use gatehouse_plans::rng::Rng;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::sleep;
use tonic::{Response, Status, Streaming};

const NAME: &str = "election";
const ROLE: &str = "candidate";
const USERS: [&str; 4] = ["a", "b", "c", "d"];

/// The TTL of the candidates' leases, in seconds. It is longer than any sequence.
const LEASE_TTL: i64 = 100_000;

/// Longer than the TTL of the lease that a member grants for a call without one.
const LONG_WAIT: Duration = Duration::from_secs(90);

/// Time within which a step has had all its effects.
const SETTLE_TIME: Duration = Duration::from_millis(300);

struct Candidate {
    user: usize,
    lease: i64,
    value: String,
    call: JoinHandle<Result<Response<election::CampaignResponse>, Status>>,
    /// The result of the call, once it has ended.
    leader: Option<election::LeaderKey>,
}

struct ElectionSequence {
    root: Session,
    users: Vec<Session>,
    /// The leader, followed by the waiting candidates.
    queue: Vec<Candidate>,
    /// The streams of Observe, each with the last value that it has reported.
    observers: Vec<(Streaming<election::LeaderResponse>, Option<String>)>,
}

pub(super) async fn run(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    let member = cluster.add(1, 500);
    member.config.token_ttl = Duration::from_secs(LEASE_TTL.unsigned_abs());
    let session = member.start().await?;
    let mut it = ElectionSequence::set_up(session).await?;
    for step in 1..=30 {
        let (user, value) = (
            rng.one_of(&[0, 1, 2, 3]),
            format!("{step}{}", random_text(rng, 9)),
        );
        let place = it.queue.iter().position(|candidate| candidate.user == user);
        match (place, rng.between(1, 7)) {
            (_, 1) => it.observe(cluster).await?,
            (None, 2) if !it.queue.is_empty() && rng.chance(0.5) => {
                it.wait_without_lease(cluster, (user, value), rng).await?
            }
            (None, _) => {
                let lease = rng.one_of(&[step, -step]);
                it.campaign(cluster, user, (lease, value)).await?
            }
            (Some(0), 2..=4) => it.proclaim(cluster, value).await?,
            (Some(0), 5 | 6) => it.resign(cluster).await?,
            (Some(place), 2 | 3) => {
                cluster.step(format_args!("{} gives up", USERS[user]));
                it.queue.remove(place).call.abort();
            }
            (Some(place), 4 | 5) => it.revoke_role(cluster, place).await?,
            (Some(place), _) => it.revoke_lease(cluster, place).await?,
        }
        it.check().await?;
    }
    cluster.step("stop");
    cluster.members[0].stop().await?;
    for waiter in it.queue.iter_mut().skip(1) {
        expect_errors(waiter.result().await, &["server stopped"])?;
    }
    Ok(())
}

impl Candidate {
    async fn result(&mut self) -> Checked<election::CampaignResponse> {
        sleep(SETTLE_TIME).await;
        let ended = (&mut self.call).now_or_never().and_then(Result::ok);
        let result = ended.ok_or_else(|| format!("{} still waits", USERS[self.user]))?;
        response(async { result }).await
    }
}

impl ElectionSequence {
    async fn set_up(session: Session) -> Checked<ElectionSequence> {
        let (key, range_end) = (format!("{NAME}/"), format!("{NAME}0"));
        session
            .add_role_for(ROLE, Readwrite, (&key, &range_end))
            .await?;
        session.enable_auth(&["root"]).await?;
        let (root, mut users) = (session.as_user("root", "root").await?, Vec::new());
        for user in USERS {
            root.add_user(user, false).await?;
            root.grant_role(user, ROLE).await?;
            users.push(session.as_user(user, user).await?);
        }
        Ok(ElectionSequence {
            root,
            users,
            queue: Vec::new(),
            observers: Vec::new(),
        })
    }

    async fn observe(&mut self, cluster: &mut SequenceCluster) -> Checked {
        cluster.step("observe");
        let request = self
            .root
            .request(election::LeaderRequest { name: NAME.into() });
        let stream =
            response(ElectionClient::new(self.root.channel.clone()).observe(request)).await?;
        self.observers.push((stream, None));
        Ok(())
    }

    async fn campaign(
        &mut self,
        cluster: &mut SequenceCluster,
        user: usize,
        (lease, value): (i64, String),
    ) -> Checked {
        cluster.step(format_args!("{} campaigns with {value}", USERS[user]));
        let session = &self.users[user];
        if lease != 0 {
            let (id, ttl) = (lease, LEASE_TTL);
            let grant = pb::LeaseGrantRequest { id, ttl };
            call!(session, lease_client::LeaseClient, lease_grant, grant).await?;
        }
        let request = session.request(election::CampaignRequest {
            name: NAME.into(),
            lease,
            value: value.clone().into(),
        });
        let mut client = ElectionClient::new(session.channel.clone());
        let call = tokio::spawn(async move { client.campaign(request).await });
        self.queue.push(Candidate {
            user,
            lease,
            value,
            call,
            leader: None,
        });
        Ok(())
    }

    /// `docs/auth.md`: "If the server granted the lease because the client sent none, it keeps that lease alive,
    /// and revokes it if the call fails". An alarm rejects the grant, or postpones the revocation.
    async fn wait_without_lease(
        &mut self,
        cluster: &mut SequenceCluster,
        (user, value): (usize, String),
        rng: &mut Rng,
    ) -> Checked {
        use pb::AlarmType::{Corrupt, Nospace};
        use pb::alarm_request::AlarmAction::{Activate, Deactivate};
        let (root, alarm) = (
            self.root.clone(),
            rng.one_of(&[pb::AlarmType::None, Nospace, Corrupt]),
        );
        let leases = || {
            call!(
                root,
                lease_client::LeaseClient,
                lease_leases,
                pb::LeaseLeasesRequest {}
            )
        };
        let (before, place) = (leases().await?.leases, self.queue.len());
        if alarm == Nospace {
            root.set_alarm(alarm, Activate).await?;
            self.campaign(cluster, user, (0, value)).await?;
            let result = self.queue.remove(place).result().await;
            expect_errors(result, &["database space exceeded"])?;
        } else {
            self.campaign(cluster, user, (0, value)).await?;
            sleep(LONG_WAIT).await;
            self.check().await?;
            cluster.step(format_args!(
                "the waiter gives up; alarm: {}",
                alarm.as_str_name()
            ));
            root.set_alarm(alarm, Activate).await?;
            self.queue.remove(place).call.abort();
            sleep(SETTLE_TIME).await;
        }
        root.set_alarm(alarm, Deactivate).await?;
        sleep(SETTLE_TIME).await;
        expect("the list of leases", leases().await?.leases, before)
    }

    async fn proclaim(&mut self, cluster: &mut SequenceCluster, value: String) -> Checked {
        cluster.step(format_args!("the leader proclaims {value}"));
        let first = &mut self.queue[0];
        first.value.clone_from(&value);
        let session = &self.users[first.user];
        let request = session.request(election::ProclaimRequest {
            leader: first.leader.clone(),
            value: value.into(),
        });
        response(ElectionClient::new(session.channel.clone()).proclaim(request))
            .await
            .map(drop)
    }

    async fn resign(&mut self, cluster: &mut SequenceCluster) -> Checked {
        cluster.step("the leader resigns, and then proclaims");
        let Candidate { user, leader, .. } = self.queue.remove(0);
        let session = &self.users[user];
        let mut client = ElectionClient::new(session.channel.clone());
        response(client.resign(session.request(election::ResignRequest {
            leader: leader.clone(),
        })))
        .await?;
        let request = session.request(election::ProclaimRequest {
            leader,
            value: "late".into(),
        });
        expect_errors(response(client.proclaim(request)).await, &["not leader"])?;
        let leader = Some(election::LeaderKey::default());
        let request = session.request(election::ResignRequest { leader });
        expect_errors(
            response(client.resign(request)).await,
            &["key is not provided"],
        )
        .map(drop)
    }

    /// `docs/auth.md`: Lock and Campaign "fail if the permission on the queue is revoked".
    async fn revoke_role(&mut self, cluster: &mut SequenceCluster, place: usize) -> Checked {
        let mut waiter = self.queue.remove(place);
        let user = USERS[waiter.user];
        cluster.step(format_args!("{user} loses its role"));
        self.root.revoke_role(user, ROLE).await?;
        expect_errors(waiter.result().await, &["permission denied"])?;
        self.root.grant_role(user, ROLE).await
    }

    async fn revoke_lease(&mut self, cluster: &mut SequenceCluster, place: usize) -> Checked {
        let mut candidate = self.queue.remove(place);
        cluster.step(format_args!("{} loses its lease", USERS[candidate.user]));
        call!(
            self.root,
            lease_client::LeaseClient,
            lease_revoke,
            pb::LeaseRevokeRequest {
                id: candidate.lease
            }
        )
        .await?;
        if place > 0 {
            expect_errors(candidate.result().await, &["election: not leader"])?;
        }
        Ok(())
    }

    /// Checks that only the first candidate has been elected, and that the keys and the observers agree with the queue.
    async fn check(&mut self) -> Checked {
        sleep(SETTLE_TIME).await;
        if let Some(first) = self
            .queue
            .first_mut()
            .filter(|first| first.leader.is_none())
        {
            first.leader = first.result().await?.leader;
            let key = place_key(NAME, first.lease);
            expect(
                "the leader's key",
                first.leader.clone().map(|it| it.key),
                Some(key.into()),
            )?;
        }
        let ended = self
            .queue
            .iter()
            .skip(1)
            .filter(|waiter| waiter.call.is_finished());
        expect(
            "the number of waiters whose calls have ended",
            ended.count(),
            0,
        )?;
        let mut values = Vec::from_iter(self.queue.iter().map(|candidate| candidate.value.clone()));
        let leader = values.first().cloned();
        let mut stored = self.root.read_all(false).await?;
        values.sort();
        stored.sort();
        expect("the list of candidates", stored, values)?;
        let request = self
            .root
            .request(election::LeaderRequest { name: NAME.into() });
        let text = |it: election::LeaderResponse| {
            String::from_utf8_lossy(&it.kv.unwrap_or_default().value).into_owned()
        };
        let named = response(ElectionClient::new(self.root.channel.clone()).leader(request)).await;
        expect(
            "the leader",
            named.map(text),
            leader.clone().ok_or("election: no leader".to_owned()),
        )?;
        for (stream, last) in &mut self.observers {
            let (reported, end) = read_due(stream).await;
            for it in &reported {
                let ids = it.header.map(|it| (it.cluster_id, it.member_id));
                expect("the pair of IDs in an observer's header", ids, Some((1, 1)))?;
            }
            let news = leader.clone().filter(|_| *last != leader);
            expect(
                "what an observer got",
                (Vec::from_iter(reported.into_iter().map(text)), end),
                (Vec::from_iter(news), None),
            )?;
            last.clone_from(&leader);
        }
        Ok(())
    }
}
