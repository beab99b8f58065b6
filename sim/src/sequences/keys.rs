//! The sequence of the v3 keys: nested transactions, filtered reads of the past, compactions, hashes and the counters
//! of all these, beside one stream of watches.

use super::checked::{Checked, dump, expect, expect_errors};
use super::client::{call, read_due};
use super::cluster::SequenceCluster;
use super::key_model::{KeyModel, is_in_range, key_value, possible_writes};
use super::random::{KEYS, between, random_range, random_text};
use super::slow_watches;
use super::watches::{HEARTBEAT_MS, PROGRESS_INTERVAL, WatchStream};
use crate::support::session::Session;
use bytes::Bytes;
use futures_util::future::try_join_all;
use gatehouse::config::Version;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_plans::rng::Rng;
use pb::request_op::Request as TxnOp;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;

/// The metrics that [`KeySequence::counts`] predicts.
const COUNTERS: [&str; 3] = [
    "etcd_mvcc_put_total",
    "etcd_mvcc_delete_total",
    "etcd_mvcc_range_total",
];

/// Upper bound for the bytes that a version occupies in addition to its key and value.
const VERSION_OVERHEAD_BYTES_MAX: usize = 48;

struct KeySequence {
    session: Session,
    model: KeyModel,
    counts: [u64; 3],
    is_old_cluster: bool,
}

pub(super) async fn run(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    let member = cluster.add(1, HEARTBEAT_MS);
    let version = rng.one_of(&[
        Version::V0_3,
        Version::V0_4,
        Version::CURRENT,
        Version::CURRENT,
    ]);
    member.extras.age.version = version;
    member.config.watch.progress = PROGRESS_INTERVAL;
    member.config.watch.rechecks = true;
    member.config.token_ttl = Duration::from_secs(600);
    member.config.snapshot_count = rng.one_of(&[5, 10_000]);
    let mut it = KeySequence {
        session: member.start().await?,
        model: KeyModel::new(),
        counts: [0; 3],
        is_old_cluster: version < Version::V0_5,
    };
    let mut watches = WatchStream::open(&it.session).await?;
    for _ in 0..60 {
        let revision = between(rng, it.model.compacted - 1, it.model.revision + 1);
        match rng.between(1, 22) {
            1..=6 => it.write(cluster, random_txn(2, rng)).await?,
            7 => it.write(cluster, touch(&it.model, rng)).await?,
            8..=10 => it.read(cluster, revision, rng).await?,
            11 | 12 => {
                it.compact(cluster, revision.max(1), rng.chance(0.5))
                    .await?
            }
            13 | 14 => {
                it.hash(cluster, rng.one_of(&[-1, 0, revision, revision]))
                    .await?
            }
            15 => it.write_at_once(cluster, rng).await?,
            16 if rng.chance(0.3) => it.write_continually(cluster, &mut watches, rng).await?,
            _ => watches.random_step(cluster, &it.model, rng).await?,
        }
        watches.check_responses(&it.model).await?;
    }
    cluster.step("read the metrics");
    expect(
        "the number of puts, deletions and reads",
        it.session.metrics(COUNTERS).await?,
        it.counts,
    )?;
    let histograms = [
        "etcd_disk_wal_fsync_duration_seconds_count",
        "etcd_disk_backend_commit_duration_seconds_count",
    ];
    let syncs: u64 = it.session.metrics(histograms).await?.iter().sum();
    // One sync may cover a write of each key.
    if syncs * (KEYS.len() as u64) < it.model.revision.unsigned_abs() {
        return Err(format!("only {syncs} syncs are counted"));
    }
    watches.finish(cluster, &it.session).await?;
    cluster.wait_until_idle().await?;
    cluster.step("restart");
    cluster.members[0].end(rng.chance(0.5)).await?;
    it.session = cluster.members[0].start().await?;
    it.hash(cluster, -1).await?;
    slow_watches::run(cluster, &it.session, it.model, rng).await
}

impl KeySequence {
    async fn write(&mut self, cluster: &mut SequenceCluster, txn: pb::TxnRequest) -> Checked {
        cluster.step(describe(&txn));
        let errors = if is_valid(&txn) {
            &[][..]
        } else {
            &["duplicate key given in txn request"]
        };
        let result = call!(self.session, kv_client::KvClient, txn, txn.clone()).await;
        if let Some(response) = expect_errors(result, errors)? {
            self.executed(&txn, response.header.unwrap_or_default().revision)?;
        }
        Ok(())
    }

    /// Overwrites or deletes each key with a call of its own, so that a watch gets several revisions at a time.
    async fn write_at_once(&mut self, cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
        cluster.step("write every key at the same time");
        let keys = self.model.keys_at(i64::MAX).into_keys();
        let write = |key| match rng.chance(0.7) {
            true => put_txn(key, random_text(rng, 9)),
            false => txn_of(TxnOp::RequestDeleteRange(pb::DeleteRangeRequest {
                key,
                ..Default::default()
            })),
        };
        let txns = Vec::from_iter(keys.map(write));
        let calls = txns
            .iter()
            .map(|txn| call!(self.session, kv_client::KvClient, txn, txn.clone()));
        let responses = try_join_all(calls).await?;
        let revisions = responses
            .iter()
            .map(|it| it.header.unwrap_or_default().revision);
        for (revision, txn) in BTreeMap::from_iter(revisions.zip(&txns)) {
            self.executed(txn, revision)?;
        }
        Ok(())
    }

    /// Writes one key in every progress interval. The watches that report it are not idle, and need no notification.
    async fn write_continually(
        &mut self,
        cluster: &mut SequenceCluster,
        watches: &mut WatchStream,
        rng: &mut Rng,
    ) -> Checked {
        let key = rng.one_of(&KEYS);
        for number in 0..8 {
            self.write(cluster, put_txn(key.into(), random_text(rng, 9)))
                .await?;
            watches.check_responses(&self.model).await?;
            // A watch may start two revisions in the future.
            if watches.take_notified_of(key) && number > 2 {
                return Err("a watch with recent events got a progress notification".to_owned());
            }
            sleep(PROGRESS_INTERVAL / 4).await;
        }
        Ok(())
    }

    /// Adds `txn` to the model, whose new revision must be `revision`.
    fn executed(&mut self, txn: &pb::TxnRequest, revision: i64) -> Checked {
        let [puts, deletions] = self.model.execute(txn);
        self.counts[0] += puts;
        self.counts[1] += deletions;
        expect("the revision", revision, self.model.revision)
    }

    /// Reads `range` with RangeStream, and checks that each chunk ends with the key that fills it.
    async fn read_in_chunks(&self, range: pb::RangeRequest) -> Checked<pb::RangeResponse> {
        let mut stream = call!(self.session, kv_client::KvClient, range_stream, range).await?;
        let (chunks, end) = read_due(&mut stream).await;
        end.ok_or("the stream does not end")??;
        let (mut whole, mut is_full) = (pb::RangeResponse::default(), true);
        let limit = gatehouse::tuning::get("range_chunk_bytes");
        for chunk in chunks.into_iter().filter_map(|it| it.range_response) {
            let sizes = Vec::from_iter(chunk.kvs.iter().map(|kv| kv.key.len() + kv.value.len()));
            if !is_full || sizes.iter().rev().skip(1).sum::<usize>() >= limit {
                return Err(format!("a chunk does not end at {limit} bytes"));
            }
            is_full = sizes.iter().sum::<usize>() >= limit;
            whole = pb::RangeResponse {
                kvs: [whole.kvs, chunk.kvs].concat(),
                ..chunk
            };
        }
        Ok(whole)
    }

    async fn read(
        &mut self,
        cluster: &mut SequenceCluster,
        revision: i64,
        rng: &mut Rng,
    ) -> Checked {
        let ((key, range_end), newest) = (random_range(rng), self.model.revision);
        let [min_mod, max_mod, min_create, max_create] =
            [(); 4].map(|()| i64::from(rng.chance(0.2)) * between(rng, 1, newest));
        let range = pb::RangeRequest {
            key,
            range_end,
            revision: revision.max(0),
            limit: rng.one_of(&[0, 0, 1, 2]),
            keys_only: rng.chance(0.2),
            min_mod_revision: min_mod,
            max_mod_revision: max_mod,
            min_create_revision: min_create,
            max_create_revision: max_create,
            ..Default::default()
        };
        cluster.step(dump(&range));
        let result = match [min_mod, max_mod, min_create, max_create] == [0; 4] && rng.chance(0.5) {
            true => self.read_in_chunks(range.clone()).await,
            false => call!(self.session, kv_client::KvClient, range, range.clone()).await,
        };
        let Some(response) = expect_errors(result, self.model.unreadable(revision))? else {
            return Ok(());
        };
        self.counts[2] += 1;
        let keys = self
            .model
            .keys_at(if revision > 0 { revision } else { newest });
        let mut kvs: Vec<_> = keys.into_values().map(key_value).collect();
        kvs.retain(|kv| is_in_range(&kv.key, (&range.key, &range.range_end)));
        expect("the count", Ok(response.count), kvs.len().try_into())?;
        let is_within = |revision, min, max| revision >= min && (max == 0 || revision <= max);
        kvs.retain(|kv| {
            is_within(kv.mod_revision, min_mod, max_mod)
                && is_within(kv.create_revision, min_create, max_create)
        });
        let limit = usize::try_from(range.limit)
            .ok()
            .filter(|limit| (1..kvs.len()).contains(limit));
        kvs.truncate(limit.unwrap_or(usize::MAX));
        kvs.iter_mut()
            .filter(|_| range.keys_only)
            .for_each(|kv| kv.value.clear());
        expect(
            "the result",
            (response.kvs, response.more),
            (kvs, limit.is_some()),
        )
    }

    async fn compact(
        &mut self,
        cluster: &mut SequenceCluster,
        revision: i64,
        physical: bool,
    ) -> Checked {
        let request = pb::CompactionRequest { revision, physical };
        cluster.step(dump(request));
        let errors = match revision == self.model.compacted {
            true => &["required revision has been compacted"],
            false => self.model.unreadable(revision),
        };
        let result = call!(self.session, kv_client::KvClient, compact, request).await;
        if expect_errors(result, errors)?.is_none() {
            return Ok(());
        }
        self.model.compacted = revision;
        // `docs/running.md`: a physical compaction "waits until the receiving member has finished".
        let [used] = self.session.metrics(["gatehouse_quota_used_bytes"]).await?;
        let kept = self.model.kept_versions(i64::MAX);
        let sizes = kept
            .map(|(_, record)| record.key.len() + record.value.len() + VERSION_OVERHEAD_BYTES_MAX);
        match sizes.sum::<usize>() as u64 {
            max if physical && used > max => {
                Err(format!("{used} bytes are in use, but at most {max} may be"))
            }
            _ => Ok(()),
        }
    }

    async fn hash(&self, cluster: &mut SequenceCluster, revision: i64) -> Checked {
        cluster.step(format_args!("hash the keys at revision {revision}"));
        let result = self.session.hash_kv_at(revision).await;
        let Some(response) = expect_errors(result, self.model.unreadable(revision))? else {
            return Ok(());
        };
        expect(
            "the compacted revision",
            response.compact_revision,
            self.model.compacted,
        )?;
        expect(
            "the hash",
            response.hash,
            self.model.hash(revision, self.is_old_cluster),
        )
    }
}

fn is_valid(txn: &pb::TxnRequest) -> bool {
    possible_writes(&txn.success)
        .and(possible_writes(&txn.failure))
        .is_some()
}

fn txn_of(op: TxnOp) -> pb::TxnRequest {
    pb::TxnRequest {
        success: vec![pb::RequestOp { request: Some(op) }],
        ..Default::default()
    }
}

fn put_txn(key: Bytes, value: String) -> pb::TxnRequest {
    let value = value.into();
    txn_of(TxnOp::RequestPut(pb::PutRequest {
        key,
        value,
        ..Default::default()
    }))
}

/// Executes random transactions in `model`, until they have added `revisions` to it.
pub(super) fn add_revisions(model: &mut KeyModel, revisions: i64, rng: &mut Rng) {
    let last = model.revision + revisions;
    while model.revision < last {
        let txn = random_txn(1, rng);
        if is_valid(&txn) {
            model.execute(&txn);
        }
    }
}

/// Returns a transaction with at most `depth` levels below it. If it has a comparison, that is false.
fn random_txn(depth: u64, rng: &mut Rng) -> pb::TxnRequest {
    let branch = |rng: &mut Rng| -> Vec<_> {
        let ops = 0..rng.between(0, 2 + depth);
        let op = |_| match rng.between(u64::from(depth == 0), 5) {
            0 => TxnOp::RequestTxn(random_txn(depth - 1, rng)),
            1 => {
                let (key, range_end) = random_range(rng);
                let prev_kv = rng.chance(0.3);
                TxnOp::RequestDeleteRange(pb::DeleteRangeRequest {
                    key,
                    range_end,
                    prev_kv,
                })
            }
            _ => TxnOp::RequestPut(pb::PutRequest {
                key: rng.one_of(&KEYS).into(),
                value: random_text(rng, 400).into(),
                prev_kv: rng.chance(0.3),
                ..Default::default()
            }),
        };
        ops.map(op)
            .map(|op| pb::RequestOp { request: Some(op) })
            .collect()
    };
    let never = pb::Compare {
        key: "missing".into(),
        target_union: Some(pb::compare::TargetUnion::Version(1)),
        ..Default::default()
    };
    pb::TxnRequest {
        success: branch(rng),
        failure: branch(rng),
        compare: Vec::from_iter(rng.chance(0.3).then_some(never)),
    }
}

/// Returns a transaction that puts some of the existing keys again, without changing their values.
fn touch(model: &KeyModel, rng: &mut Rng) -> pb::TxnRequest {
    let keys = model
        .keys_at(i64::MAX)
        .into_keys()
        .filter(|_| rng.chance(0.5));
    let put = |key| pb::PutRequest {
        key,
        ignore_value: true,
        ..Default::default()
    };
    let ops = keys.map(|key| pb::RequestOp {
        request: Some(TxnOp::RequestPut(put(key))),
    });
    pb::TxnRequest {
        success: ops.collect(),
        ..Default::default()
    }
}

fn describe(txn: &pb::TxnRequest) -> String {
    let op = |op: &pb::RequestOp| match &op.request {
        Some(TxnOp::RequestPut(put)) => format!("put {}", put.key.escape_ascii()),
        Some(TxnOp::RequestDeleteRange(it)) => format!(
            "delete {}..{}",
            it.key.escape_ascii(),
            it.range_end.escape_ascii()
        ),
        Some(TxnOp::RequestTxn(nested)) => describe(nested),
        Some(TxnOp::RequestRange(_)) | None => String::new(),
    };
    let [then, otherwise] =
        [&txn.success, &txn.failure].map(|ops| Vec::from_iter(ops.iter().map(op)).join(", "));
    format!("if {} [{then}] else [{otherwise}]", txn.compare.is_empty())
}
