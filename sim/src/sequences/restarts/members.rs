//! The steps that change the members of the cluster, or their data directories.

use super::RestartSequence;
use super::replication::lose;
use crate::sequences::checked::{Checked, expect, expect_errors};
use crate::sequences::cluster::{address, set_latency};
use crate::sequences::health::Condition;
use crate::support::session::Session;
use gatehouse::message_hooks;
use gatehouse_plans::rng::Rng;
use std::time::Duration;
use tokio::time::sleep;

impl Session {
    /// Returns the id of the new member.
    async fn add_learner(&self) -> Checked<u64> {
        let url = format!("http://{}:2380", address(4));
        self.add_learner_at(url).await
    }

    async fn member_count(&self) -> Checked<usize> {
        Ok(self.members().await?.len())
    }
}

impl RestartSequence<'_> {
    /// Gives a stopped member another peer port. Its list of URLs keeps changing while it catches up over a slow network.
    pub(super) async fn move_member(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster
            .step(format_args!("move n{} to another port", at + 1));
        self.member(at).stop().await?;
        let (session, other) = (self.log_in(at + 1).await?, self.log_in(at + 2).await?);
        for _ in 0..rng.one_of(&[0, 20]) {
            self.write(&session, rng).await?;
        }
        let config = &mut self.member(at).config;
        let (id, listener) = (config.member_id, &mut config.listen_peer[0]);
        listener.set_port(listener.port() + 1);
        let (address, url) = (listener.to_string(), format!("http://{listener}"));
        for member in &mut self.cluster.members {
            member.config.members[at].peer_address.clone_from(&address);
        }
        // Raft accepts one change at a time, so one of these two is repeated.
        let urls = || vec![url.clone()];
        let (first, second) = futures_util::join!(
            session.set_peer_urls(id, urls()),
            other.set_peer_urls(id, urls())
        );
        first.and(second)?;
        set_latency(Some(Duration::from_millis(200)));
        self.spawn(at);
        for copies in [2, 1, 2, 1] {
            sleep(Duration::from_millis(rng.between(0, 6_000))).await;
            let urls = [url.clone(), format!("{url}0")];
            session.set_peer_urls(id, urls[..copies].to_vec()).await?;
        }
        set_latency(None);
        self.member(at).wait_until_ready().await?;
        sleep(self.election).await;
        Ok(())
    }

    /// `docs/running.md`: "A member that has lost its data directory cannot start again under its old identity".
    pub(super) async fn lose_data(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster
            .step(format_args!("start n{} without its data", at + 1));
        self.member(at).crash();
        self.member(at).machine.disk().wipe();
        expect_errors(self.start([at]).await, &["has run before"])?;
        self.replace(at, rng).await
    }

    /// `docs/recovery.md`: a member whose "directory is an old copy" stops with `the disk has lost synced data`.
    pub(super) async fn start_from_old_copy(&mut self, rng: &mut Rng) -> Checked {
        let at = (self.leader().await? + 1) % 3;
        self.cluster.step(format_args!(
            "start n{} with an old copy of its data",
            at + 1
        ));
        self.member(at).crash();
        let copy = self.member(at).copy_directory();
        self.start([at]).await?;
        self.write_and_read(rng).await?;
        // Only a heartbeat reveals the loss. Before it arrives, the leader could repair the log with a snapshot, which
        // needs new entries such as the expiry of tokens, or in response to a rejected append.
        sleep(2 * self.member(at).config.token_ttl).await;
        self.member(at).crash();
        self.member(at).restore_directory([&copy; 4]);
        let id = self.member(at).config.member_id;
        lose(move |from, _| from == id);
        self.spawn(at);
        let exit = self.member(at).wait_for_exit().await;
        message_hooks::decide(None);
        expect_errors(exit, &["has lost synced data"])?;
        self.replace(at, rng).await
    }

    /// Replaces the stopped member at `at` by a learner, and promotes that. `docs/running.md`: changes are refused
    /// while too many members "are unreachable", and a learner "can be promoted once it has caught up".
    async fn replace(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster.step(format_args!(
            "replace n{} by a learner, and promote it",
            at + 1
        ));
        // The others may have to elect a leader.
        sleep(4 * self.election).await;
        let root = self.log_in(at + 1).await?;
        if !self.member(at).extras.skips_reconfig_check {
            let running = self.member(at + rng.one_of(&[1, 2])).config.member_id;
            expect_errors(root.remove_member(running).await, &["unhealthy cluster"])?;
        }
        let (old, jwt) = (self.member(at).config.clone(), self.jwt());
        root.remove_member(old.member_id).await?;
        let id = root.add_learner().await?;
        let learner = self.cluster.add(3, 2_000);
        (learner.jwt, learner.config.token_ttl) = (jwt, old.token_ttl);
        learner.config.members[..3].clone_from_slice(&old.members);
        learner.config.members.remove(at);
        let learner = learner.start().await?;
        let root = self.log_in(at + 1).await?;
        sleep(self.election / 4).await;
        root.promote(id).await?;
        sleep(self.election / 4).await;
        // From now on, the quorum needs the new voter.
        self.member(at + 2).stop().await?;
        self.write(&root, rng).await?;
        let session = Session {
            token: root.token,
            ..learner
        };
        expect("the data", &session.read_all(false).await?, &self.values)?;
        expect("the number of members", session.member_count().await?, 3)?;
        let names = [
            "etcd_server_is_learner",
            "etcd_server_proposals_failed_total",
        ];
        expect(
            "is_learner and the failed proposals",
            session.metrics(names).await?,
            [0, 0],
        )
    }

    /// `docs/running.md`: a removed member "stops by itself" and "cannot come back".
    pub(super) async fn remove(&mut self, at: usize, rng: &mut Rng) -> Checked {
        let is_left_alone = rng.chance(0.5);
        // Only a leader is certain to apply its own removal.
        let at = if is_left_alone {
            self.leader().await?
        } else {
            at
        };
        self.cluster.step(format_args!(
            "remove n{}, and start it again; alone: {is_left_alone}",
            at + 1
        ));
        let session = self.log_in(at + usize::from(!is_left_alone)).await?;
        sleep(self.election / 2).await;
        session
            .remove_member(self.member(at).config.member_id)
            .await?;
        if is_left_alone {
            self.member(at + 1).crash();
            self.member(at + 2).crash();
        }
        expect_errors(self.member(at).wait_for_exit().await, &["has been removed"])?;
        if is_left_alone {
            self.start([at + 1, at + 2]).await?;
        }
        expect_errors(self.start([at]).await, &["has been removed"]).map(drop)
    }

    /// Removes the other two members. The last one must recover alone from a power cut right after that.
    pub(super) async fn shrink_to_one(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster.step(format_args!(
            "remove all members but n{}, and cut the power",
            at + 1
        ));
        for other in [at + 1, at + 2] {
            // A removed leader must have been replaced.
            sleep(4 * self.election).await;
            let session = self.log_in(at).await?;
            self.write(&session, rng).await?;
            session
                .remove_member(self.member(other).config.member_id)
                .await?;
        }
        (0..3).for_each(|at| self.member(at).crash());
        self.start([at]).await?;
        let session = self.log_in(at).await?;
        let last = session
            .remove_member(self.member(at).config.member_id)
            .await;
        expect_errors(last, &["not enough started members"])?;
        expect("the number of members", session.member_count().await?, 1)?;
        expect("the data", &session.read_all(false).await?, &self.values)?;
        self.cluster.wait_until_idle().await
    }

    /// `docs/running.md`: MemberAdd is refused while one of three members is down, except with
    /// `--strict-reconfig-check=false`, and "a member joins only a cluster to which it was added".
    pub(super) async fn add_while_one_is_down(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster
            .step(format_args!("add a learner while n{} is down", at + 1));
        self.member(at).stop().await?;
        sleep(2 * self.election).await;
        let (refusal, exit): (&[&str], &[&str]) = match self.member(at).extras.skips_reconfig_check
        {
            true => (&[], &[]),
            false => (&["unhealthy cluster"], &["cannot join the cluster"]),
        };
        let root = self.log_in(at + 1).await?;
        root.add_user("guest", false).await?;
        let guest = root.as_user("guest", "guest").await?;
        expect_errors(guest.add_learner().await, &["permission denied"])?;
        expect_errors(root.add_learner().await, refusal)?;
        let (peers, jwt) = (self.member(at).config.members.clone(), self.jwt());
        let learner = self.cluster.add(3, 2_000);
        learner.jwt = jwt;
        learner.config.members[..3].clone_from_slice(&peers);
        let Some(learner) = expect_errors(learner.start().await, exit)? else {
            return Ok(());
        };
        let token = root.token;
        sleep(self.election / 4).await;
        let condition = Condition {
            is_learner: true,
            ..Condition::default()
        };
        condition.check(&Session { token, ..learner }, rng).await?;
        // The leader must not hand over to the learner.
        self.start([at]).await?;
        let leader = self.leader().await?;
        self.stop_one(leader, rng).await
    }

    /// `docs/recovery.md`: of several starts in a row with the flag, "only the first start forces a new cluster", and
    /// "Before you force the new cluster, you may move the data directory to a machine with another name and address".
    pub(super) async fn force_new_cluster(&mut self, at: usize, rng: &mut Rng) -> Checked {
        let starts_without_flag = rng.chance(0.5);
        self.cluster.step(format_args!(
            "force a new cluster at n{}, twice; plain start between: {starts_without_flag}",
            at + 1
        ));
        (0..3).for_each(|at| self.member(at).crash());
        let member = self.member(at);
        if rng.chance(0.5) {
            let config = &mut member.config;
            (config.cluster_id, config.member_id, config.name) = (2, 9, "moved".to_owned());
            config.members.truncate(1);
            let own = &mut config.members[0];
            (own.id, own.name) = (9, config.name.clone());
            own.peer_address += "0";
        }
        member.extras.force_new_cluster = true;
        self.start([at]).await?;
        let session = self.log_in(at).await?;
        let promoted = session.promote(session.add_learner().await?).await;
        expect_errors(promoted, &["learner member which is in sync with leader"])?;
        self.member(at).stop().await?;
        if starts_without_flag {
            self.member(at).extras.force_new_cluster = false;
            self.start([at]).await?;
            self.member(at).end(rng.chance(0.5)).await?;
            self.member(at).extras.force_new_cluster = true;
        }
        self.start([at]).await?;
        let session = match starts_without_flag {
            true => self.log_in(at).await?,
            false => Session {
                token: session.token,
                ..self.member(at).connect()
            },
        };
        expect(
            "the number of members",
            session.member_count().await?,
            if starts_without_flag { 1 } else { 2 },
        )?;
        expect("the data", &session.read_all(false).await?, &self.values)
    }
}
