//! Tests of token expiry in a cluster: a used token stays valid and an idle one expires in time, also across leader
//! changes.

use super::cluster::{NodeTestCluster, SNAPSHOT_COUNT, simulate};
use crate::node::{Node, ProposalOutcome};
use crate::state::{
    ApplyResponse, Authenticate, Caller, CallerIdentity, Command, Op, PasswordHash, ROOT,
    SimpleTokenId, TokenKind, TokenLimits, UserAdd,
};
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const TTL: Duration = Duration::from_secs(2);

/// Extra time that the tests allow before a token must have expired. It covers the delay from proposing a log entry
/// until every member has applied it. That delay occurs twice: for the entry that refreshes the token, and for the
/// entry that expires it.
const PROPAGATION_DELAY: Duration = Duration::from_millis(400);

/// Proposes `op` on behalf of the server itself (`Caller::INTERNAL`), which has every permission.
async fn propose(node: &Node, op: Op) -> ProposalOutcome {
    let caller = Caller {
        identity: CallerIdentity::Internal,
        auth_revision: 0,
    };
    let command = Command {
        request_id: node.next_request_id(),
        caller,
        op,
    };
    let deadline = Instant::now() + Duration::from_secs(7);
    node.propose(command, deadline).await.unwrap()
}

/// Enables auth, with `root` as the only user.
async fn enable_auth(node: &Node) {
    let root = UserAdd {
        name: ROOT.into(),
        password: PasswordHash("hash".into()),
        no_password: false,
    };
    for op in [
        Op::UserAdd(root),
        Op::UserGrantRole(ROOT.into(), ROOT.into()),
        Op::AuthEnable,
    ] {
        propose(node, op).await.result.unwrap();
    }
}

async fn login(node: &Node, prefix: u8) -> SimpleTokenId {
    let login = Authenticate {
        user: ROOT.into(),
        epoch: node.view().state.login_record(&ROOT.into()).unwrap().epoch,
        kind: TokenKind::Simple,
        prefix_hash: [prefix; 32],
        limits: TokenLimits::default(),
    };
    match propose(node, Op::Authenticate(login)).await.result {
        Ok(ApplyResponse::Authenticated(key)) => key,
        other => panic!("{other:?}"),
    }
}

/// An auth token that the test keeps alive by using it regularly. The time between two uses is 80 % of the token's TTL.
/// The uses go to the running members in turn.
struct PeriodicallyUsedToken<'a> {
    cluster: &'a NodeTestCluster,
    key: SimpleTokenId,
    members: Vec<u64>,
    next: Instant,
}

impl PeriodicallyUsedToken<'_> {
    /// Keeps using this token until a second token, `other`, has expired on the member with id `at`. Returns the time
    /// at which `other` expired. Asserts throughout that this token stays valid.
    async fn use_until_other_expires(&mut self, other: &SimpleTokenId, at: u64) -> Instant {
        let start = Instant::now();
        loop {
            let node = self.cluster.node(at).await;
            let view = node.view();
            assert!(
                view.state.token(&self.key).is_some(),
                "a token expired although it was in use"
            );
            if view.state.token(other).is_none() {
                return Instant::now();
            }
            assert!(start.elapsed() < 10 * TTL, "an idle token did not expire");
            if Instant::now() >= self.next {
                self.members.rotate_left(1);
                self.cluster
                    .node(self.members[0])
                    .await
                    .token_used(self.key);
                self.next += TTL * 4 / 5;
            }
            sleep(Duration::from_millis(10)).await;
        }
    }
}

#[track_caller]
fn assert_in_time(idle: Duration) {
    assert!(idle >= TTL, "after {idle:?}");
    assert!(idle <= TTL * 5 / 4 + PROPAGATION_DELAY, "after {idle:?}");
}

#[test]
fn only_idle_tokens_expire_even_after_a_leader_change() {
    for seed in 0..5 {
        simulate(seed, 0.0, move || async move {
            let cluster = NodeTestCluster::start_with(3, seed, TTL, SNAPSHOT_COUNT);
            let old = cluster.leader().await;
            let node = cluster.node(old).await;
            enable_auth(&node).await;
            let mut used = PeriodicallyUsedToken {
                cluster: &cluster,
                key: login(&node, 1).await,
                members: cluster.ids().collect(),
                next: Instant::now(),
            };
            let idle = login(&node, 2).await;
            let start = Instant::now();
            let expired_at = used.use_until_other_expires(&idle, old).await;
            assert_in_time(expired_at - start);

            let idle_at_failover = login(&node, 3).await;
            sleep(TTL / 2).await;
            cluster.crash(old);
            let others: Vec<u64> = cluster.ids().filter(|id| *id != old).collect();
            let new = cluster.leader_among(&others).await;
            let elected = Instant::now();
            used.members = others;
            let expired_at = used.use_until_other_expires(&idle_at_failover, new).await;
            // The new leader waits for delayed reports, but does not start the lifetime again.
            assert!(expired_at - elected < TTL, "{:?}", expired_at - elected);

            // After its restart, the old leader agrees on both tokens.
            cluster.restart(old);
            cluster.converge().await;
            let view = cluster.node(old).await.view();
            assert!(view.state.token(&used.key).is_some());
            assert!(view.state.token(&idle_at_failover).is_none());
        });
    }
}

#[test]
fn token_used_on_isolated_member_is_refreshed_after_partition_heals() {
    for seed in 0..3 {
        simulate(seed, 0.0, move || async move {
            let cluster = NodeTestCluster::start_with(3, seed, TTL, SNAPSHOT_COUNT);
            let leader = cluster.leader().await;
            let node = cluster.node(leader).await;
            enable_auth(&node).await;
            let key = login(&node, 1).await;
            let lagging = cluster.ids().find(|id| *id != leader).unwrap();
            cluster
                .node(lagging)
                .await
                .wait_applied(key.index, Instant::now() + TTL)
                .await
                .unwrap();
            sleep(TTL / 2).await;
            cluster.isolate(lagging);
            cluster.node(lagging).await.token_used(key);
            sleep(TTL / 4).await;
            cluster.heal(lagging);
            sleep(TTL * 3 / 4).await;
            // Without that use, the token would have been idle for one and a half lifetimes.
            let token = node.view().state.token(&key).cloned();
            assert!(token.is_some_and(|token| token.refresh_count > 0));
        });
    }
}

#[test]
fn tokens_in_use_survive_if_they_need_several_reports_and_commits_are_slow() {
    simulate(1, 0.0, || async {
        let ttl = Duration::from_secs(4);
        let cluster = NodeTestCluster::start_with(3, 1, ttl, 100_000);
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        enable_auth(&node).await;
        let keys = join_all((0..1_100).map(|_| login(&node, 1))).await;
        // Each report is replaced before it is applied.
        for follower in cluster.ids().filter(|id| *id != leader) {
            cluster.member(follower).disk.set_latency(ttl / 7..ttl / 6);
        }
        for _ in 0..120 {
            keys.iter().for_each(|key| node.token_used(*key));
            sleep(ttl / 40).await;
        }
        let view = node.view();
        let expired = keys.iter().filter(|key| view.state.token(key).is_none());
        assert_eq!(expired.count(), 0);
    });
}
