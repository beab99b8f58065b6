//! The steps that send a snapshot to the follower.

use super::{FOLLOWER, LEADER, PeerSequence, SETTLING_TIME, THIRD, TICK, encode};
use crate::sequences::checked::{Checked, dump, expect};
use crate::sequences::client::response;
use crate::sequences::formats::{member_row, parts, state_rows};
use crate::sequences::key_model::KeyModel;
use crate::sequences::keys::add_revisions;
use crate::sequences::random::between;
use gatehouse::pb::gatehousepb::{self as pb, SnapshotProgress};
use gatehouse_plans::rng::Rng;
use raft::eraftpb::{Message, MessageType};
use tokio::time::sleep;

pub(super) const REFUSED: SnapshotProgress = SnapshotProgress {
    next: 0,
    complete: false,
    refused: true,
};
pub(super) const COMPLETE: SnapshotProgress = SnapshotProgress {
    next: 0,
    complete: true,
    refused: false,
};

pub(super) fn needs(next: u64) -> SnapshotProgress {
    SnapshotProgress {
        next,
        ..Default::default()
    }
}

/// A snapshot of random keys, a few entries ahead of the follower.
struct Snapshot {
    id: u64,
    /// Raft's `MsgSnapshot`.
    message: Message,
    model: KeyModel,
    rows: Vec<pb::SnapshotRow>,
}

impl Snapshot {
    fn addressed(&self, part: pb::SnapshotPart) -> pb::SnapshotPart {
        pb::SnapshotPart {
            cluster_id: 1,
            sender: LEADER,
            snapshot_id: self.id,
            ..part
        }
    }

    fn announcement(&self) -> pb::SnapshotPart {
        self.addressed(pb::SnapshotPart {
            message: encode(&self.message),
            ..Default::default()
        })
    }

    fn parts(&self, rows_max: usize) -> Vec<pb::SnapshotPart> {
        let parts = parts(&self.rows, rows_max).into_iter();
        parts.map(|part| self.addressed(part)).collect()
    }
}

/// Returns something else to send in the place of `part`, with the response that it must get.
fn wrong_part(
    part: &pb::SnapshotPart,
    previous: &pb::SnapshotPart,
    rng: &mut Rng,
) -> (pb::SnapshotPart, SnapshotProgress) {
    let mut wrong = part.clone();
    if rng.chance(0.5) {
        match rng.between(1, 3) {
            1 => wrong = previous.clone(),
            2 => wrong.number += 1,
            _ => wrong.rows.clear(),
        }
        return (wrong, needs(part.number));
    }
    match rng.between(1, 3) {
        1 => wrong.snapshot_id ^= 1,
        2 => wrong.sender = THIRD,
        _ => wrong.rows[0].table = 99,
    }
    (wrong, REFUSED)
}

impl PeerSequence<'_> {
    fn random_snapshot(&self, rng: &mut Rng) -> Snapshot {
        let (id, index, mut model) = (rng.draw(), self.last.0 + rng.between(1, 3), KeyModel::new());
        add_revisions(&mut model, between(rng, 2, 5), rng);
        // The last revision stays, so that it can be removed to leave a gap.
        model.compacted = rng.one_of(&[-1, model.revision - 1]);
        let mut rows = state_rows(&model, (index, self.term));
        rows.extend(self.cluster.members.iter().map(|member| {
            let record = pb::MemberRecord {
                name: member.config.name.clone(),
                peer_urls: vec![format!("http://{}", member.config.listen_peer[0])],
                client_urls: member.config.advertise_client.clone(),
                ..Default::default()
            };
            member_row(member.config.member_id, &record)
        }));
        let mut message = Message {
            msg_type: MessageType::MsgSnapshot,
            from: LEADER,
            to: FOLLOWER,
            term: self.term,
            ..Default::default()
        };
        message.mut_snapshot().data = id.to_be_bytes().to_vec().into();
        let metadata = message.mut_snapshot().mut_metadata();
        (metadata.index, metadata.term) = (index, self.term);
        metadata.mut_conf_state().voters = vec![LEADER, FOLLOWER, THIRD];
        Snapshot {
            id,
            message,
            model,
            rows,
        }
    }

    async fn send_part(&mut self, part: pb::SnapshotPart, expected: SnapshotProgress) -> Checked {
        let what = format!("the response to part {}", part.number);
        let (sender, bytes) = (part.sender, prost::Message::encoded_len(&part) as u64);
        let series = format!(r#"etcd_network_peer_received_bytes_total{{From="{sender:x}"}}"#);
        // Reading the metrics for every part would be most of the sequence's work.
        let before = match part.last && expected == REFUSED {
            true => Some(self.session.metrics([&series]).await?),
            false => None,
        };
        expect(&what, response(self.peer.snapshot(part)).await?, expected)?;
        match before {
            Some([before]) => expect(
                &series,
                self.session.metrics([&series]).await?,
                [before + bytes],
            ),
            None => Ok(()),
        }
    }

    /// Announces a snapshot with one defect, or one that the follower does not need.
    pub(super) async fn announce_invalid_snapshot(&mut self, rng: &mut Rng) -> Checked {
        let mut snapshot = self.random_snapshot(rng);
        let (message, term, mut expected) = (&mut snapshot.message, self.term, REFUSED);
        let mut metadata = message.mut_snapshot().take_metadata();
        let mut members = metadata.take_conf_state();
        match rng.between(1, 12) {
            1 => (members.voters, members.learners) = (Vec::new(), vec![FOLLOWER]),
            2 => members.voters.push(0),
            3 => members.learners.push(THIRD),
            4 => members.voters_outgoing.push(THIRD),
            5 => members.voters.retain(|id| *id != FOLLOWER),
            6 => message.msg_type = MessageType::MsgAppend,
            7 => message.to = THIRD,
            8 => message.from = THIRD,
            9 => snapshot.id ^= 1,
            10 => metadata.term = rng.one_of(&[0, term + 1]),
            11 => (message.term, metadata.term) = (term - 1, term - 1),
            _ => (metadata.index, expected) = (self.last.0, COMPLETE),
        }
        metadata.set_conf_state(members);
        message.mut_snapshot().set_metadata(metadata);
        self.cluster
            .step(format_args!("announce {}", dump(&*message)));
        self.send_part(snapshot.announcement(), expected).await
    }

    /// `docs/design.md`: "Lost responses and duplicated or damaged parts therefore do no harm, and an interrupted
    /// transfer resumes after the last stored part."
    pub(super) async fn transfer_snapshot(&mut self, rng: &mut Rng) -> Checked {
        let snapshot = self.random_snapshot(rng);
        let parts = snapshot.parts(rng.one_of(&[3, 6]));
        self.cluster
            .step(format_args!("send a snapshot in {} parts", parts.len()));
        let index = snapshot.message.get_snapshot().get_metadata().index;
        let mut previous = &snapshot.announcement();
        self.send_part(previous.clone(), needs(1)).await?;
        for part in &parts {
            if rng.chance(0.1) {
                return self.interrupt_transfer(part.clone(), index, rng).await;
            }
            if rng.chance(0.02) {
                self.cluster
                    .step("pause the transfer, but remain the leader");
                for _ in 0..20 {
                    self.send(&self.heartbeat()).await?;
                    sleep(5 * TICK).await;
                }
            }
            if rng.chance(0.1) {
                self.send_part(snapshot.announcement(), needs(part.number))
                    .await?;
            }
            if rng.chance(0.6) {
                let (wrong, expected) = wrong_part(part, previous, rng);
                self.send_part(wrong, expected).await?;
            }
            previous = part;
            let next = if part.last {
                COMPLETE
            } else {
                needs(part.number + 1)
            };
            self.send_part(part.clone(), next).await?;
        }
        sleep(SETTLING_TIME).await;
        self.last = (index, self.term);
        self.values = snapshot.model.values();
        Ok(())
    }

    /// Ends the transfer of a snapshot at `index` before its `next` part, which the follower must then refuse.
    async fn interrupt_transfer(
        &mut self,
        next: pb::SnapshotPart,
        index: u64,
        rng: &mut Rng,
    ) -> Checked {
        match rng.between(1, 5) {
            1 => self.append(1).await?,
            2 => {
                self.cluster.step("restart n2");
                self.follower().end(rng.chance(0.7)).await?;
                self.restart(0).await?;
            }
            3 => {
                self.cluster.step("send a snapshot with a damaged row");
                let (mut damaged, at) = (self.random_snapshot(rng), rng.one_of(&[0, 1]));
                let row = &mut damaged.rows[at];
                row.value = [&row.value[..], &[0]].concat().into();
                self.send_part(damaged.announcement(), needs(1)).await?;
                self.send_part(damaged.parts(100).remove(0), REFUSED)
                    .await?;
            }
            4 => {
                while self.last.0 < index {
                    self.append(0).await?;
                }
                sleep(TICK).await;
            }
            // `docs/design.md`: "The receiver discards a partial snapshot if its sender has lost the leadership and
            // sent nothing for 100 ticks." A silent
            // sender counts as the leader for up to 20 ticks.
            _ => sleep(125 * self.follower().config.heartbeat).await,
        }
        self.send_part(next, REFUSED).await
    }

    /// Sends a snapshot whose rows are valid, but wrong as a whole. Returns the error with which the follower must stop.
    ///
    /// `docs/design.md`: the member then "keeps its old state on disk".
    pub(super) async fn send_contradictory_snapshot(
        &mut self,
        rng: &mut Rng,
    ) -> Checked<&'static str> {
        let mut snapshot = self.random_snapshot(rng);
        let (versions, revision) = (&snapshot.model.versions, snapshot.model.revision);
        let first_of_last_revision = 1 + versions.partition_point(|(at, _)| at.main < revision);
        let gap = match versions.len() - first_of_last_revision {
            0 => "the stored changes end at revision",
            _ => "the key history has a gap",
        };
        let (removed, error) = rng.one_of(&[
            (Some(0), "lacks the row with the state machine's metadata"),
            (Some(first_of_last_revision), gap),
            (
                Some(snapshot.rows.len() - 1),
                "differ from the members in its data",
            ),
            (None, "but its data has applied index"),
        ]);
        match removed {
            Some(at) => drop(snapshot.rows.remove(at)),
            None => snapshot.message.mut_snapshot().mut_metadata().index += 1,
        }
        self.cluster.step(format_args!(
            "send a snapshot that must fail with \"{error}\""
        ));
        self.send_part(snapshot.announcement(), needs(1)).await?;
        // The call may end with the member.
        let _ = self
            .send_part(snapshot.parts(100).remove(0), COMPLETE)
            .await;
        Ok(error)
    }
}
