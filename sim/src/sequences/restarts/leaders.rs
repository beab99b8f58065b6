//! The steps that change the leader. A member repeats a proposal that is known to be lost, so a write at that time must
//! succeed as soon as there is a leader again.

use super::RestartSequence;
use crate::sequences::checked::{Checked, expect, expect_errors};
use crate::sequences::cluster::set_latency;
use futures_util::future::{join4, try_join_all};
use gatehouse_plans::rng::Rng;
use serde_json::Value;
use std::time::Duration;
use tokio::time::{sleep, timeout};

impl RestartSequence<'_> {
    /// Returns the position of the leader.
    pub(super) async fn leader(&mut self) -> Checked<usize> {
        let id = self.log_in(0).await?.member_status().await?.leader;
        let found = (0..3).find(|at| self.member(*at).config.member_id == id);
        found.ok_or("there is no leader".into())
    }

    pub(super) async fn write_during_failover(&mut self, rng: &mut Rng) -> Checked {
        let old = self.leader().await?;
        self.cluster.step(format_args!(
            "cut the power of the leader n{}, and write",
            old + 1
        ));
        let session = self.log_in(old + rng.one_of(&[1, 2])).await?;
        let (config, (key, value)) = (self.member(old).config.clone(), self.next_write(rng));
        let [crash_after, write_after] =
            [rng.between(0, 20), rng.one_of(&[0, 0, 100])].map(Duration::from_millis);
        let write = async {
            sleep(write_after).await;
            session.write(&key, &value).await
        };
        let late_status = async {
            sleep(crash_after).await;
            self.member(old).crash();
            sleep(config.request_timeout().saturating_sub(config.heartbeat)).await;
            session.member_status().await
        };
        let (written, status) = futures_util::join!(write, late_status);
        if written.is_err() && [0, config.member_id].contains(&status?.leader) {
            // The election took too long.
            expect_errors(written, &["timed out", "no leader"])?;
            self.start([old]).await?;
            return session.write(&key, &value).await;
        }
        written?;
        self.start([old]).await
    }

    pub(super) async fn write_during_transfer(&mut self, rng: &mut Rng) -> Checked {
        let old = self.leader().await?;
        let new = (old + rng.one_of(&[1, 2])) % 3;
        self.cluster.step(format_args!(
            "move the leadership from n{} to n{}, and write",
            old + 1,
            new + 1
        ));
        let (leader, follower) = (
            self.log_in(old).await?,
            self.log_in(old + rng.one_of(&[1, 2])).await?,
        );
        let [first, second] = [&leader, &follower].map(|session| {
            let (key, value) = self.next_write(rng);
            let delay = Duration::from_millis(rng.between(0, 200));
            async move {
                sleep(delay).await;
                session.write(&key, &value).await
            }
        });
        let moved = leader.move_leader(self.member(new).config.member_id);
        // A read that had to wait for the periodic retry would take longer than this.
        let limit = 3 * self.member(new).config.heartbeat / 2;
        let reads = [&leader, &follower].map(|session| {
            let delay = Duration::from_millis(rng.between(0, 600));
            async move {
                sleep(delay).await;
                let read = timeout(limit, session.read_all(false)).await;
                read.map_err(|_| "a read is slow during the transfer")?
            }
        });
        set_latency(Some(Duration::from_millis(100)));
        let (moved, first, second, reads) = join4(moved, first, second, try_join_all(reads)).await;
        set_latency(None);
        sleep(Duration::from_secs(1)).await;
        moved.and(first).and(second).and(reads)?;
        expect("the leader's position", self.leader().await?, new)
    }

    /// Checks what `/v2/stats/self` says about each member's part in the replication.
    pub(super) async fn check_v2_statistics(&mut self) -> Checked {
        let leader = self.leader().await?;
        for at in 0..3 {
            let (_, page) = self
                .member(at)
                .connect()
                .http("GET", "/v2/stats/self")
                .await?;
            let stats: Value = serde_json::from_str(&page).unwrap_or_default();
            let (state, appends) = match at == leader {
                true => ("StateLeader", "sendAppendRequestCnt"),
                false => ("StateFollower", "recvAppendRequestCnt"),
            };
            let has_leader_since =
                stats["leaderInfo"]["startTime"].as_str() >= stats["startTime"].as_str();
            if stats["state"] != state || stats[appends].as_u64() <= Some(0) || !has_leader_since {
                return Err(format!("n{} is in {state}, but reports {page}", at + 1));
            }
        }
        Ok(())
    }
}
