//! The sequence of a store's size: large values are written, deleted, compacted and defragmented, and the files must
//! stay in proportion to the data.

use super::checked::{Checked, dump, expect};
use super::client::call;
use super::cluster::SequenceCluster;
use crate::support::session::Session;
use gatehouse::config::AutoCompactionRetention as Retention;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::Disk;
use gatehouse_plans::plan::Plan;
use gatehouse_plans::rng::Rng;
use redb::StorageBackend as _;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const KEYS: u64 = 40;

/// The retention by time, and the interval of compactions by revisions.
const PERIOD: Duration = Duration::from_secs(300);

/// Size of a store without data, and of the pages that redb has yet to reuse.
const EMPTY_BYTES_MAX: u64 = 160 << 10;

struct SpaceSequence {
    session: Session,
    retention: Retention,
    value_bytes: u64,
    values: BTreeMap<String, String>,
    /// The time of each write, with the revision after it.
    revisions: Vec<(Instant, i64)>,
}

pub(super) async fn run(cluster: &mut SequenceCluster, rng: &mut Rng, plan: &Plan) -> Checked {
    let tuned = |name| plan.tuning.get(name).map_or(0, |value| *value as u64);
    let growth_bytes = tuned("blob_growth_bytes");
    // `docs/design.md`: a block is free only when "the store has been synced in that state".
    let syncs_in_each_round = tuned("journal_records").min(tuned("compaction_sync_rows")) <= KEYS;
    let member = cluster.add(1, 10_000);
    let retention = rng.one_of(&[
        Retention::Everything,
        Retention::Everything,
        Retention::Time(PERIOD),
        Retention::Revisions(2),
    ]);
    member.extras.retention = retention;
    // `docs/design.md`: with a retention, "the member removes entries that it applied longer ago".
    member.config.snapshot_count = if retention == Retention::Everything {
        4
    } else {
        10_000
    };
    let mut it = SpaceSequence {
        session: member.start().await?,
        retention,
        value_bytes: (growth_bytes / 8).clamp(16 << 10, 64 << 10),
        values: BTreeMap::new(),
        revisions: vec![(Instant::now(), 1)],
    };
    let slack = EMPTY_BYTES_MAX + growth_bytes + 4 * it.value_bytes;
    // Once the first rounds have freed space, the later ones must reuse it.
    let mut max = u64::MAX;
    for round in 1..=rng.one_of(&[1, 1, 2, 6]) {
        it.overwrite(cluster, rng).await?;
        // A member that may not track its entries writes their values again.
        if round == 1 && !plan.tuning.contains_key("blob_tracked_bytes") {
            it.check_written_once(cluster, growth_bytes)?;
        }
        it.compact(cluster).await?;
        let size = it.check_size(max).await?;
        if round == 3 && syncs_in_each_round {
            max = size * 3 / 2 + growth_bytes;
        }
    }
    it.delete(cluster, rng).await?;
    it.compact(cluster).await?;
    if rng.chance(0.3) {
        cluster.step("restart");
        cluster.members[0].end(rng.chance(0.5)).await?;
        it.session = cluster.members[0].start().await?;
    }
    cluster.step("defragment");
    it.session.defragment().await?;
    it.check_size(it.live_bytes() * 5 / 4 + slack).await?;
    cluster.wait_until_idle().await?;
    expect(
        "the data",
        it.session.read_all(false).await?,
        it.values.into_values().collect(),
    )
}

impl SpaceSequence {
    fn live_bytes(&self) -> u64 {
        self.values.values().map(|value| value.len() as u64).sum()
    }

    fn revision(&self) -> i64 {
        self.revisions.last().map_or(1, |(_, revision)| *revision)
    }

    async fn overwrite(&mut self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        cluster.step("overwrite all keys");
        for key in 0..KEYS {
            let length = rng.between(self.value_bytes / 2, self.value_bytes) / 8;
            let value =
                format!("{:08}", self.revision()).repeat(usize::try_from(length).unwrap_or(0));
            let key = format!("{:02}", key * 7 % KEYS);
            self.session.write(&key, &value).await?;
            self.values.insert(key, value);
            self.revisions.push((Instant::now(), self.revision() + 1));
            if self.retention != Retention::Everything && rng.chance(0.2) {
                sleep(PERIOD / 7).await;
                self.check_retained().await?;
            }
        }
        Ok(())
    }

    async fn delete(&mut self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        let [start, end] =
            [rng.between(0, 5), rng.between(KEYS - 10, KEYS)].map(|key| format!("{key:02}"));
        cluster.step(format_args!("delete the keys from {start} to {end}"));
        self.values.retain(|key, _| !(&start..&end).contains(&key));
        let delete = pb::DeleteRangeRequest {
            key: start.into(),
            range_end: end.into(),
            prev_kv: false,
        };
        call!(self.session, kv_client::KvClient, delete_range, delete).await?;
        self.revisions.push((Instant::now(), self.revision() + 1));
        // A retention by revisions must not keep the deleted values.
        for _ in 0..2 {
            self.session.write("z", "").await?;
            self.revisions.push((Instant::now(), self.revision() + 1));
        }
        self.values.insert("z".to_owned(), String::new());
        Ok(())
    }

    async fn compacted_revision(&self) -> Checked<i64> {
        Ok(self.session.hash_kv().await?.compact_revision)
    }

    /// Checks that automatic compaction has kept the history that the retention covers.
    async fn check_retained(&self) -> Checked {
        let oldest = match self.retention {
            Retention::Revisions(count) => self.revision() - count,
            _ => {
                let old = self
                    .revisions
                    .iter()
                    .rfind(|(at, _)| at.elapsed() >= PERIOD.saturating_sub(Duration::from_secs(1)));
                old.map_or(1, |(_, revision)| *revision)
            }
        };
        match self.compacted_revision().await? {
            compacted if compacted > oldest.max(0) => Err(format!(
                "revision {oldest} must be kept, but {compacted} is compacted"
            )),
            _ => Ok(()),
        }
    }

    /// Compacts the history, or waits until the member has done so and is idle again.
    async fn compact(&self, cluster: &mut SequenceCluster) -> Checked {
        cluster.step(format_args!(
            "compact, with the retention {}",
            dump(self.retention)
        ));
        let revision = match self.retention {
            Retention::Revisions(count) => self.revision() - count,
            Retention::Time(_) => self.revision(),
            Retention::Everything => {
                let compact = pb::CompactionRequest {
                    revision: self.revision(),
                    physical: true,
                };
                return call!(self.session, kv_client::KvClient, compact, compact)
                    .await
                    .map(drop);
            }
        };
        sleep(PERIOD * 5 / 2).await;
        expect(
            "the compacted revision",
            self.compacted_revision().await?,
            revision,
        )?;
        let index = self.session.member_status().await?.raft_index;
        sleep(PERIOD).await;
        expect(
            "the raft index of the idle member",
            self.session.member_status().await?.raft_index,
            index,
        )
    }

    /// `docs/design.md`: "the entry's row and the key's row refer to the same bytes, which are written once".
    fn check_written_once(&self, cluster: &SequenceCluster, growth_bytes: u64) -> Checked {
        let disk = Disk::simulated(cluster.members[0].machine.disk().clone());
        let size = disk.blobs().and_then(|file| Ok(file.len()?));
        let (size, live) = (size.map_err(|error| error.to_string())?, self.live_bytes());
        match size <= live * 3 / 2 + growth_bytes {
            true => Ok(()),
            false => Err(format!(
                "member.blobs has {size} bytes after {live} bytes of values were written"
            )),
        }
    }

    /// Returns `dbSize`, which must be at most `max`.
    async fn check_size(&self, max: u64) -> Checked<u64> {
        let status = self.session.member_status().await?;
        let [size, in_use] = [status.db_size, status.db_size_in_use].map(i64::unsigned_abs);
        let live = self.live_bytes();
        match [live, in_use, size, max].is_sorted() {
            true => Ok(size),
            false => Err(format!(
                "for {live} bytes of values, dbSizeInUse is {in_use} and dbSize is {size}, of at most {max}"
            )),
        }
    }
}
