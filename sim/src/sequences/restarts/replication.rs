//! The steps that disturb the replication: lost raft messages, and interruptions while a follower catches up.

use super::RestartSequence;
use crate::sequences::checked::{Checked, dump, expect, expect_errors};
use crate::sequences::cluster::set_latency;
use gatehouse::message_hooks::{self, MessageDeliveryDecision};
use gatehouse_plans::rng::Rng;
use madsim::net::NetSim;
use std::time::Duration;
use tokio::time::sleep;

/// The latency of the network while a follower catches up.
const SLOW_LATENCY: Duration = Duration::from_millis(200);

/// A fault or a workload during the catch-up of a follower.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Disturbance {
    Nothing,
    Writes,
    Defragmentation,
    LeaderMoves,
    LeaderCrashes,
    FollowerCrashes,
    FollowerIsCutOff,
}

/// Loses the raft messages for whose sender and receiver `is_lost` returns true.
pub(super) fn lose(mut is_lost: impl FnMut(u64, u64) -> bool + 'static) {
    message_hooks::decide(Some(Box::new(move |from, to| match is_lost(from, to) {
        true => MessageDeliveryDecision::Lost,
        false => MessageDeliveryDecision::Sent,
    })));
}

impl RestartSequence<'_> {
    /// Loses one message of each of several calls. All of them must succeed, under the same leader.
    pub(super) async fn lose_messages(&mut self, rng: &mut Rng) -> Checked {
        let leader = self.leader().await?;
        for _ in 0..6 {
            let (at, writes, mut left) =
                (rng.one_of(&[0, 1, 2]), rng.chance(0.5), rng.between(1, 6));
            // A follower cannot repeat a lost proposal, because it does not know whether the leader has it.
            let forwarder = (writes && at != leader).then_some(self.member(at).config.member_id);
            self.cluster.step(format_args!(
                "lose message {left} of a call at n{}; a write: {writes}",
                at + 1
            ));
            let session = self.log_in(at).await?;
            lose(move |from, _| {
                if Some(from) == forwarder {
                    return false;
                }
                left = left.wrapping_sub(1);
                left == 0
            });
            self.sent.take_snapshot_receivers();
            let write = writes.then(|| self.next_write(rng));
            let result = match &write {
                Some((key, value)) => session.write(key, value).await,
                None => session.read_all(false).await.map(drop),
            };
            message_hooks::decide(None);
            let receivers = self.sent.take_snapshot_receivers();
            let may_time_out = forwarder.is_some_and(|id| receivers.contains(&id));
            match write.filter(|_| result.is_err() && may_time_out) {
                // `docs/design.md`: "the entry may be part of the snapshot, or lost".
                Some((key, value)) => {
                    expect_errors(result, &["request timed out"])?;
                    session.write(&key, &value).await?;
                }
                None => result?,
            }
        }
        expect("the leader's position", self.leader().await?, leader)
    }

    /// Lets a follower miss many writes, and disturbs its catch-up, for which it usually needs a snapshot.
    pub(super) async fn disturb_catch_up(&mut self, rng: &mut Rng) -> Checked {
        use Disturbance::*;
        let disturbance = rng.one_of(&[
            Nothing,
            Writes,
            Defragmentation,
            LeaderMoves,
            LeaderCrashes,
            FollowerCrashes,
            FollowerIsCutOff,
        ]);
        let (leader, offset) = (self.leader().await?, rng.one_of(&[1, 2]));
        let at = (leader + offset) % 3;
        self.cluster.step(format_args!(
            "let n{} catch up, with {}",
            at + 1,
            dump(disturbance)
        ));
        let (follower, disk) = (
            self.log_in(at).await?,
            self.member(at).machine.disk().clone(),
        );
        let defragmentation = (disturbance == Defragmentation).then(|| {
            let latency = Duration::from_millis(rng.between(100, 1_500));
            disk.set_latency(latency..2 * latency);
            tokio::spawn(async move { follower.defragment().await })
        });
        sleep(Duration::from_millis(100)).await;
        let (session, id) = (self.log_in(leader).await?, self.member(at).config.member_id);
        lose(move |_, to| to == id);
        let mut written = Ok(());
        for _ in 0..rng.between(10, 40) {
            written = written.and(self.write(&session, rng).await);
        }
        message_hooks::decide(None);
        written?;
        self.sent.take_snapshot_receivers();
        set_latency(Some(SLOW_LATENCY));
        let heartbeat = self.member(at).config.heartbeat;
        sleep(heartbeat / 2 + SLOW_LATENCY * rng.one_of(&[0, 3, 6, 12, 24])).await;
        let disturbed = self.disturb(disturbance, (leader, at), rng).await;
        sleep(self.election).await;
        set_latency(None);
        disk.reset_latency();
        disturbed?;
        if let Some(task) = defragmentation {
            let result = task.await.map_err(|error| error.to_string())?;
            // `docs/running.md`: "the member continues even if the call times out".
            if result.is_err() {
                expect_errors(result, &["no response"])?;
            }
        }
        // `docs/design.md`: "The leader keeps the later entries until the follower has caught up".
        match self.sent.take_snapshot_receivers().len() {
            count @ 2.. if matches!(disturbance, Nothing | Writes) => {
                Err(format!("the leader has sent {count} snapshots"))
            }
            _ => Ok(()),
        }
    }

    async fn disturb(
        &mut self,
        disturbance: Disturbance,
        (leader, follower): (usize, usize),
        rng: &mut Rng,
    ) -> Checked {
        match disturbance {
            Disturbance::Nothing | Disturbance::Defragmentation => Ok(()),
            Disturbance::Writes => {
                let session = self.log_in(leader).await?;
                for _ in 0..20 {
                    self.write(&session, rng).await?;
                }
                Ok(())
            }
            Disturbance::LeaderMoves => {
                let third = self.member(3 - leader - follower).config.member_id;
                self.log_in(leader).await?.move_leader(third).await
            }
            Disturbance::LeaderCrashes | Disturbance::FollowerCrashes => {
                let at = if disturbance == Disturbance::LeaderCrashes {
                    leader
                } else {
                    follower
                };
                self.member(at).crash();
                sleep(self.election * rng.one_of(&[0, 3])).await;
                self.start([at]).await
            }
            Disturbance::FollowerIsCutOff => {
                let node = self.member(follower).machine.node();
                NetSim::current().clog_node(node);
                sleep(self.election * rng.one_of(&[1, 4, 12])).await;
                NetSim::current().unclog_node(node);
                sleep(2 * self.election).await;
                Ok(())
            }
        }
    }
}
