//! Start of an attempt: decides whether the stored position belongs to this source, or a first comparison may begin.

use super::compared_part::ComparedPart;
use super::deletions::RecentDeletions;
use super::destination::MirrorDestination;
use super::error::{MirrorError, unless_compacted};
use super::leases::MirroredLeases;
use super::pages::RangePager;
use super::position::{MirrorPosition, PositionRecord, revision_fingerprint};
use super::remote::{CALL_TIMEOUT, ClusterClient};
use super::session::{MirrorSession, ProcessState, keys_written_at, range_request, source_header};
use super::settings::{AuthRevision, MirrorSettings};
use crate::pb::etcdserverpb as pb;
use crate::state::SKIP_MIN;
use bytes::Bytes;
use tokio::time::timeout;

impl<'a, 'r> MirrorSession<'a, 'r> {
    /// Reads the stored position, or stores the position of a first comparison.
    ///
    /// Fails if that comparison would replace data in the destination and `--overwrite` does not allow it.
    pub(super) async fn start(
        from: &'a ClusterClient,
        to: &'a ClusterClient,
        settings: &'a MirrorSettings,
        state: &'a mut ProcessState<'r>,
    ) -> Result<MirrorSession<'a, 'r>, MirrorError> {
        let mut target = MirrorDestination::open(to, settings, state.report).await?;
        let source = source_header(from, settings).await?;
        let obstacle = match target.stored_position() {
            Some(position) => obstacle_to_resuming([from, to], settings, position, &source).await?,
            None => existing_keys(to, settings).await?,
        };
        if let Some(text) = obstacle.filter(|_| !state.may_overwrite) {
            return Err(MirrorError::Permanent(to.with_endpoint(text)));
        }
        if obstacle.is_some() || target.stored_position().is_none() {
            state.leases = MirroredLeases::default();
            target.start_anew(&source, from).await?;
        }
        if let Some(AuthRevision::Known(revision)) = settings.confirmed_auth_revision {
            target.confirm_auth_revision(revision).await?;
        }
        if state.compared.position_revision != target.position_revision {
            state.compared = ComparedPart::default();
        }
        state.may_overwrite = false;
        let earlier_grants = (target.record.restoring.clone(), target.newest);
        Ok(MirrorSession {
            from,
            to,
            settings,
            copied: target.record.position.finished_revision(),
            deletions: RecentDeletions::after(target.record.settled, earlier_grants),
            target,
            state,
        })
    }
}

/// Returns an error message if the destination has keys in the mirrored range, which a comparison would replace.
async fn existing_keys(
    to: &ClusterClient,
    settings: &MirrorSettings,
) -> Result<Option<&'static str>, MirrorError> {
    let keys = pb::RangeRequest {
        keys_only: true,
        ..range_request(settings, 0)
    };
    let mut existing = RangePager::new(to, keys, &settings.position_key);
    let text = "keys with this prefix already exist; use --overwrite to replace them, which also deletes every key \
                with this prefix that does not exist in --from";
    Ok(existing.peek().await?.map(|_| text))
}

/// Returns an error message if the mirror cannot resume from `position`. `source` is a current header of the source.
async fn obstacle_to_resuming(
    [from, to]: [&ClusterClient; 2],
    settings: &MirrorSettings,
    position: MirrorPosition,
    source: &pb::ResponseHeader,
) -> Result<Option<&'static str>, MirrorError> {
    let is_same_source = position.cluster == source.cluster_id
        && position.revision <= source.revision
        && matches_fingerprint(from, settings, position).await?
        && !was_skipped(from, settings, position.revision, source.revision).await?;
    Ok(if !is_same_source {
        Some(
            "the destination holds a copy of another cluster, or of a different history of the source (as after a \
             restore from a backup); use --overwrite to start again",
        )
    } else if was_reversed([from, to], settings, position).await? {
        Some(
            "cannot resume: a mirror has run in the opposite direction since the last run, so clients may have \
             written to the destination; use --overwrite to replace its keys with those of --from",
        )
    } else {
        None
    })
}

/// Whether a recovery of the source has skipped `revision`, which the mirror has seen before. Such a revision reads as
/// compacted although no compaction has reached it.
async fn was_skipped(
    from: &ClusterClient,
    settings: &MirrorSettings,
    revision: i64,
    current: i64,
) -> Result<bool, MirrorError> {
    let key = range_request(settings, 0).key;
    let is_readable =
        async |revision| Ok(unless_compacted(from.get(&key, revision).await)?.is_some());
    if current < SKIP_MIN || is_readable(revision).await? {
        return Ok(false);
    }
    // A later compaction hides the skip, but not the distance.
    if current - revision >= SKIP_MIN || is_readable(1).await? {
        return Ok(true);
    }
    let from_the_start = pb::WatchCreateRequest {
        key,
        start_revision: 1,
        ..Default::default()
    };
    let mut watch = from.watch(from_the_start).await?;
    let compacted = timeout(CALL_TIMEOUT, async {
        loop {
            if let compacted @ 1.. = watch.next().await?.compact_revision {
                return Ok(compacted <= revision);
            }
        }
    });
    let silent =
        |_| MirrorError::Transient(from.with_endpoint("a compacted watch was not cancelled"));
    compacted.await.map_err(silent)?
}

/// Whether the source cluster still has the history that the mirror copied. The function hashes the keys that the
/// source wrote at `position.revision`, and compares the result with the hash saved in `position`. The two differ if
/// the source was restored from a backup and has accepted different writes since.
async fn matches_fingerprint(
    from: &ClusterClient,
    settings: &MirrorSettings,
    position: MirrorPosition,
) -> Result<bool, MirrorError> {
    if position.fingerprint == 0 {
        return Ok(true);
    }
    // A compacted revision cannot be compared, but later changes may still be available.
    let written = unless_compacted(keys_written_at(from, settings, position.revision).await)?;
    let Some(mut written) = written else {
        return Ok(true);
    };
    let with_leases = revision_fingerprint(&written);
    // In a position of an earlier release, the hash of keys from etcd 3.7 may lack their leases.
    written.iter_mut().for_each(|kv| kv.lease = 0);
    Ok([with_leases, revision_fingerprint(&written)].contains(&position.fingerprint))
}

/// Whether another mirror has run in the opposite direction since this mirror saved its progress as `position`. Such a
/// mirror copies from this mirror's destination cluster to its source cluster.
async fn was_reversed(
    [from, to]: [&ClusterClient; 2],
    settings: &MirrorSettings,
    position: MirrorPosition,
) -> Result<bool, MirrorError> {
    let key = Bytes::from(settings.position_key.clone());
    let found = match from.get(&key, 0).await {
        // A user that may not read the position key cannot have mirrored anything to the source.
        Err(MirrorError::Permanent(_)) => None,
        found => found?,
    };
    let Some(stored) = found.filter(|kv| kv.mod_revision > position.revision) else {
        return Ok(false);
    };
    let target = to.header(&key).await?;
    let copied = PositionRecord::from_stored(&stored, &settings.prefix);
    Ok(copied.is_some_and(|copied| copied.position.cluster == target.cluster_id))
}
