//! The sequence of an operator's actions on three members: their first start, stops, changes of the leader, the loss of
//! the quorum or of messages, and finally one change of the cluster.

mod leaders;
mod leases;
mod members;
mod replication;
mod sent_messages;

use super::checked::{Checked, expect, expect_errors};
use super::client::{call, read_due};
use super::cluster::{SequenceCluster, SequenceMember};
use super::health::Condition;
use super::random::random_text;
use crate::support::session::Session;
use gatehouse::config::STALENESS_OFF;
use gatehouse::config::V2PermissionCheckMode;
use gatehouse::credential::jwt::Jwt;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_plans::rng::Rng;
use sent_messages::SentMessages;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LEASE: i64 = 7;
const LEASE_TTL: i64 = 100_000;

/// `docs/running.md`: "A restart extends a lease by at most five minutes".
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(300);

struct RestartSequence<'a> {
    cluster: &'a mut SequenceCluster,
    election: Duration,
    uses_jwt: bool,
    password: String,
    values: Vec<String>,
    /// A time at or before the last grant or renewal of the lease.
    lease_started: Instant,
    sent: SentMessages,
}

pub(super) async fn run(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    let (checkpoints, skips_check) = (rng.chance(0.5), rng.chance(0.5));
    let snapshot_count = rng.one_of(&[5, 5, 10_000]);
    for _ in 0..3 {
        let member = cluster.add(3, 2_000);
        member.config.token_ttl = 4 * member.config.election;
        member.config.snapshot_count = snapshot_count;
        member.config.snapshot_part_bytes = 512;
        member.extras.http.v2 = Some(V2PermissionCheckMode::Apply);
        member.extras.lease_checkpoints = checkpoints;
        member.extras.skips_reconfig_check = skips_check;
        member.extras.max_staleness = (snapshot_count == 5).then_some(STALENESS_OFF);
    }
    let mut it = RestartSequence {
        election: cluster.members[0].config.election,
        cluster,
        uses_jwt: rng.chance(0.5),
        password: "root".to_owned(),
        values: Vec::new(),
        lease_started: Instant::now(),
        sent: SentMessages::default(),
    };
    gatehouse::message_hooks::watch(Some(Box::new(it.sent.clone())));
    it.start_for_the_first_time(rng).await?;
    for _ in 0..4 {
        let at = rng.one_of(&[0, 1, 2]);
        match rng.between(1, 16) {
            1 | 2 => it.stop_one(at, rng).await?,
            3 => it.stop_all(at, rng).await?,
            4 => it.lose_quorum(at, rng).await?,
            5 => it.stay_idle(at, rng).await?,
            6 | 7 => it.write_during_failover(rng).await?,
            8 => it.write_during_transfer(rng).await?,
            9 | 10 => it.move_member(at, rng).await?,
            11 => it.reset_password(at, rng).await?,
            12 => it.start_with_corruption_check(at, rng).await?,
            13 => it.lose_messages(rng).await?,
            _ => it.disturb_catch_up(rng).await?,
        }
        it.write_and_read(rng).await?;
        it.cluster.wait_until_idle().await?;
    }
    let at = rng.one_of(&[0, 1, 2]);
    match rng.between(1, 6) {
        1 => it.lose_data(at, rng).await,
        2 => it.start_from_old_copy(rng).await,
        3 => it.remove(at, rng).await,
        5 => it.shrink_to_one(at, rng).await,
        4 => it.add_while_one_is_down(at, rng).await,
        _ => it.force_new_cluster(at, rng).await,
    }
}

impl RestartSequence<'_> {
    /// Returns the member at the position `at`, counted round the cluster.
    fn member(&mut self, at: usize) -> &mut SequenceMember {
        &mut self.cluster.members[at % 3]
    }

    fn jwt(&self) -> Option<Jwt> {
        let jwt = || Jwt::new("HS256", Some(b"secret"), None, Duration::from_secs(3_600));
        self.uses_jwt.then(jwt).and_then(Result::ok)
    }

    fn spawn(&mut self, at: usize) {
        self.member(at).jwt = self.jwt();
        self.member(at).spawn();
    }

    async fn start(&mut self, members: impl IntoIterator<Item = usize> + Clone) -> Checked {
        members.clone().into_iter().for_each(|at| self.spawn(at));
        for at in members {
            self.member(at).wait_until_ready().await?;
        }
        Ok(())
    }

    async fn log_in(&mut self, at: usize) -> Checked<Session> {
        let session = self.member(at).connect();
        session.as_user("root", &self.password).await
    }

    /// Returns the next key and its value, which the caller must write.
    fn next_write(&mut self, rng: &mut Rng) -> (String, String) {
        let (key, value) = (format!("{:03}", self.values.len()), random_text(rng, 300));
        self.values.push(value.clone());
        (key, value)
    }

    async fn write(&mut self, session: &Session, rng: &mut Rng) -> Checked {
        let (key, value) = self.next_write(rng);
        session.write(&key, &value).await
    }

    async fn write_and_read(&mut self, rng: &mut Rng) -> Checked {
        self.cluster.step("write, and read at every member");
        let session = self.log_in(rng.one_of(&[0, 1, 2])).await?;
        self.write(&session, rng).await?;
        let mut hashes = Vec::new();
        for at in 0..3 {
            let session = self.log_in(at).await?;
            expect("the data", &session.read_all(false).await?, &self.values)?;
            // This call also makes the member check its store.
            hashes.push(session.hash_kv().await?.hash);
        }
        expect("the hashes", &hashes[..], &[hashes[0]; 3])
    }

    /// `docs/running.md`: a member that starts for the first time serves when "it has caught up with a quorum once".
    async fn start_for_the_first_time(&mut self, rng: &mut Rng) -> Checked {
        let first = rng.one_of(&[0, 1, 2]);
        self.cluster.step(format_args!(
            "start n{} alone, and then the others",
            first + 1
        ));
        self.spawn(first);
        sleep(self.election).await;
        let session = self.member(first).connect();
        expect(
            "the status of /livez",
            session.http("GET", "/livez").await?.0,
            200,
        )?;
        let (_, health) = session.http("GET", "/health").await?;
        let peers = ["n2, n3", "n1, n3", "n1, n2"][first];
        if !health.contains(&format!("waits for 2 of the peers {peers}")) {
            return Err(format!("/health does not name the missing peers: {health}"));
        }
        self.start([first + 1, first + 2]).await?;
        self.member(first).wait_until_ready().await?;
        let (session, grant) = (
            self.member(first).connect(),
            pb::LeaseGrantRequest {
                ttl: LEASE_TTL,
                id: LEASE,
            },
        );
        self.lease_started = Instant::now();
        call!(session, lease_client::LeaseClient, lease_grant, grant).await?;
        session.enable_auth(&["root"]).await?;
        self.write_and_read(rng).await?;
        self.check_v2_statistics().await
    }

    /// `docs/running.md`: a shutdown "transfers leadership first, immediately ends watches".
    async fn stop_one(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster
            .step(format_args!("stop n{} by a signal", at + 1));
        let (session, other) = (
            self.log_in(at).await?,
            self.log_in(at + rng.one_of(&[1, 2])).await?,
        );
        let (mut watch, age) = (
            session.idle_watch(false).await?,
            Self::lease_age(&other).await?,
        );
        let start = Instant::now();
        self.member(at).stop().await?;
        let new_age = Self::lease_age(&other).await?;
        if start.elapsed() > self.election / 4 {
            return Err(format!(
                "the cluster answered only after {} ms",
                start.elapsed().as_millis()
            ));
        }
        expect_errors(
            read_due(&mut watch).await.1.unwrap_or(Ok(())),
            &["server stopped"],
        )?;
        if new_age.abs_diff(age) > self.election / 4 {
            return Err(format!(
                "the lease was {} s old, and is now {} s old",
                age.as_secs(),
                new_age.as_secs()
            ));
        }
        self.start([at]).await?;
        let own_age = Self::lease_age(&self.log_in(at).await?).await?;
        if own_age + self.election / 4 < new_age {
            return Err(format!(
                "the lease is {} s old, but only {} s at the restarted member",
                new_age.as_secs(),
                own_age.as_secs()
            ));
        }
        Ok(())
    }

    /// `docs/running.md`: a member that was stopped by SIGTERM "needs no quorum" to serve from its own log, "if the
    /// member knew that all its entries were committed".
    async fn stop_all(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster.step(format_args!(
            "stop all members by a signal, and start n{}",
            at + 1
        ));
        // Earlier restarts may have extended the lease at the leader, which writes the checkpoints.
        let leader = self.leader().await?;
        let age = Self::lease_age(&self.log_in(leader).await?).await?;
        let session = self.log_in(at).await?;
        self.sent.take_last_entry();
        sleep(self.election / 4).await;
        self.member(at).stop().await?;
        // The refresh or expiry of a token can be on its way at any time.
        let applied = *self.member(at).last_applied.lock();
        let may_need_quorum = self.sent.take_last_entry() > applied;
        for other in [at + 1, at + 2] {
            self.member(other).end(rng.chance(0.5)).await?;
        }
        self.spawn(at);
        sleep(self.election / 10).await;
        let session = Session {
            token: session.token,
            ..self.member(at).connect()
        };
        let is_bounded = self.member(at).extras.max_staleness.is_none();
        match session.read_all(true).await {
            // `docs/design.md`: "A restarted member accepts no simple token before it has reached a quorum."
            data if is_bounded || !self.uses_jwt => drop(expect_errors(data, &["no leader"])?),
            Err(error) if may_need_quorum && error.contains("no leader") => {}
            data => expect("the data", &data?, &self.values)?,
        }
        expect_errors(session.idle_watch(true).await, &["no leader"])?;
        self.start([at + 1, at + 2]).await?;
        for at in 0..3 {
            let new_age = Self::lease_age(&self.log_in(at).await?).await?;
            if new_age + CHECKPOINT_INTERVAL + self.election < age
                || new_age > self.lease_started.elapsed() + self.election
            {
                return Err(format!(
                    "the lease was {} s old, and is now {} s old at n{}",
                    age.as_secs(),
                    new_age.as_secs(),
                    at + 1
                ));
            }
        }
        Ok(())
    }

    /// `docs/running.md`: watches with `hasleader` "end after three election timeouts without a leader".
    async fn lose_quorum(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster
            .step(format_args!("cut the power of all members but n{}", at + 1));
        let session = self.log_in(at).await?;
        let (mut plain, mut strict) = (
            session.idle_watch(false).await?,
            session.idle_watch(true).await?,
        );
        sleep(self.election).await;
        self.member(at + 1).crash();
        self.member(at + 2).crash();
        sleep(2 * self.election).await;
        expect(
            "the end of a watch after two election timeouts",
            read_due(&mut strict).await.1,
            None,
        )?;
        // The token stays in use, once in its lifetime.
        session.member_status().await?;
        sleep(4 * self.election).await;
        expect_errors(
            read_due(&mut strict).await.1.unwrap_or(Ok(())),
            &["no leader"],
        )?;
        expect(
            "the end of a watch that needs no leader",
            read_due(&mut plain).await.1,
            None,
        )?;
        if self.member(at).extras.max_staleness.is_some() {
            expect("the data", &session.read_all(true).await?, &self.values)?;
        } else {
            session.member_status().await?;
        }
        let condition = Condition {
            lacks_leader: true,
            ..Condition::default()
        };
        condition.check(&session, rng).await?;
        let failures = [
            "etcd_server_read_indexes_failed_total",
            "etcd_server_proposals_failed_total",
        ];
        let before = session.metrics(failures).await?;
        let (read, renewed) =
            futures_util::join!(session.read_all(false), session.renew(LEASE + 1));
        expect_errors(read, &["no leader"])?;
        expect_errors(renewed, &["no leader", "timed out"])?;
        if session
            .metrics(failures)
            .await?
            .iter()
            .zip(before)
            .any(|(now, before)| *now <= before)
        {
            return Err("a failed read or write is not counted".to_owned());
        }
        self.start([at + 1, at + 2]).await
    }

    /// `docs/running.md`: a member with `--initial-corrupt-check` serves when "a majority also agrees with its data".
    async fn start_with_corruption_check(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster.step(format_args!(
            "start n{} alone, with the initial corruption check",
            at + 1
        ));
        let token = self.log_in(at).await?.token;
        for at in at..at + 3 {
            self.member(at).end(rng.chance(0.8)).await?;
        }
        self.member(at).config.comparisons.at_start = true;
        self.spawn(at);
        self.member(at).config.comparisons.at_start = false;
        sleep(self.election / 10).await;
        let session = Session {
            token,
            ..self.member(at).connect()
        };
        let starting = Condition {
            is_starting: true,
            lacks_leader: true,
            ..Condition::default()
        };
        starting.check(&session, rng).await?;
        expect_errors(session.read_all(true).await, &["timed out"])?;
        self.start([at + 1, at + 2]).await?;
        self.member(at).wait_until_ready().await?;
        Condition::default()
            .check(&self.log_in(at).await?, rng)
            .await
    }

    /// Waits for checkpoints of the lease. The last entry before the wait is a login, whose simple token must expire.
    async fn stay_idle(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster.step("stay idle");
        let token_ttl = self.member(at).config.token_ttl;
        // The expiry of earlier tokens would be a later entry.
        sleep(2 * token_ttl).await;
        let session = self.log_in(at).await?;
        let token = session.token.clone().unwrap_or_default();
        let letters = token.bytes().take_while(u8::is_ascii_alphabetic).count();
        if !self.uses_jwt {
            // `docs/design.md` gives a simple token as `<16 letters>.<index>`.
            expect("the number of a token's letters", letters, 16)?;
        }
        sleep(token_ttl * 8 / 5).await;
        let errors = if self.uses_jwt {
            &[][..]
        } else {
            &["invalid auth token"]
        };
        expect_errors(session.read_all(true).await, errors)?;
        if !self.member(at).extras.lease_checkpoints {
            return Ok(());
        }
        self.miss_renewal(at, true).await?;
        self.miss_renewal(at, false).await?;
        self.stop_all(at, rng).await?;
        self.renew_near_checkpoint(at, rng).await?;
        self.stop_all(at, rng).await?;
        self.crash_all_after_checkpoint(at).await
    }

    async fn reset_password(&mut self, at: usize, rng: &mut Rng) -> Checked {
        self.cluster
            .step(format_args!("reset the password of root at n{}", at + 1));
        let old = self.log_in(at + 1).await?;
        self.password += "!";
        self.member(at).end(rng.chance(0.5)).await?;
        self.cluster.members[at].set_root_password(&self.password);
        self.start([at]).await?;
        self.member(at).extras.root_password = None;
        expect_errors(
            old.read_all(false).await,
            &["invalid auth token", "revision of auth store is old"],
        )
        .map(drop)
    }
}
