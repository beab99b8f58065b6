//! State of one attempt to mirror keys, which runs until the first error, and the state that outlives an attempt.

use super::compared_part::ComparedPart;
use super::deletions::RecentDeletions;
use super::destination::MirrorDestination;
use super::error::MirrorError;
use super::leases::MirroredLeases;
use super::position::{is_position_key, prefix_range};
use super::remote::ClusterClient;
use super::report::{MirrorPhase, MirrorProgress, MirrorReport};
use super::settings::MirrorSettings;
use crate::pb::{etcdserverpb as pb, mvccpb::KeyValue};
use bytes::Bytes;

/// State that a mirror keeps from one attempt to the next.
pub(super) struct ProcessState<'r> {
    /// Whether `--overwrite` was given and no comparison has begun or been resumed yet.
    pub(super) may_overwrite: bool,
    pub(super) leases: MirroredLeases,
    pub(super) progress: MirrorProgress,
    pub(super) compared: ComparedPart,
    pub(super) report: &'r dyn Fn(MirrorReport),
}

impl<'r> ProcessState<'r> {
    pub(super) fn new(may_overwrite: bool, report: &'r dyn Fn(MirrorReport)) -> ProcessState<'r> {
        ProcessState {
            may_overwrite,
            leases: MirroredLeases::default(),
            progress: MirrorProgress::default(),
            compared: ComparedPart::default(),
            report,
        }
    }

    pub(super) fn report_phase(&mut self, phase: MirrorPhase) {
        self.progress.phase = phase;
        (self.report)(MirrorReport::Progress(self.progress));
    }

    pub(super) fn report_conflict(&self, key: Bytes) {
        (self.report)(MirrorReport::Conflict(key));
    }
}

/// State of one attempt. Its steps are in the modules `start`, `compare`, `follow` and `apply`.
pub(super) struct MirrorSession<'a, 'r> {
    pub(super) from: &'a ClusterClient,
    pub(super) to: &'a ClusterClient,
    pub(super) settings: &'a MirrorSettings,
    pub(super) target: MirrorDestination<'a>,
    /// Source revision up to which all changes are applied. It is ahead of the stored position if the latest revisions
    /// changed no mirrored key.
    pub(super) copied: i64,
    pub(super) deletions: RecentDeletions,
    pub(super) state: &'a mut ProcessState<'r>,
}

impl MirrorSession<'_, '_> {
    /// Returns the source revision up to which the changes of `key` are applied.
    pub(super) fn copied_revision(&self, key: &[u8]) -> i64 {
        let recorded = self.target.record.copied_ranges.revision_of(key);
        recorded.unwrap_or(self.copied)
    }

    /// Whether the destination may have lease `id` again, but lacks keys of it that a comparison has yet to find.
    pub(super) fn may_be_granted_again(&self, id: i64) -> bool {
        !self.state.leases.complete && self.target.record.restoring.contains(id)
    }

    pub(super) fn report_phase(&mut self, phase: MirrorPhase) {
        self.state.progress.conflicts = self.target.record.conflicts;
        self.state.progress.expiring_leases = self.state.leases.expiring();
        self.state.report_phase(phase);
    }
}

/// Builds a request for the whole mirrored range at `revision`, where 0 means the latest revision.
pub(super) fn range_request(settings: &MirrorSettings, revision: i64) -> pb::RangeRequest {
    let (key, range_end) = prefix_range(&settings.prefix);
    pb::RangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        revision,
        ..Default::default()
    }
}

/// Returns the source's cluster id and current revision.
pub(super) async fn source_header(
    from: &ClusterClient,
    settings: &MirrorSettings,
) -> Result<pb::ResponseHeader, MirrorError> {
    from.header(&range_request(settings, 0).key).await
}

/// Returns the mirrored keys that the source wrote at `revision`.
pub(super) async fn keys_written_at(
    from: &ClusterClient,
    settings: &MirrorSettings,
    revision: i64,
) -> Result<Vec<KeyValue>, MirrorError> {
    // With `keys_only`, etcd 3.7 would omit the leases.
    let written = pb::RangeRequest {
        min_mod_revision: revision,
        max_mod_revision: revision,
        ..range_request(settings, revision)
    };
    let mut written = from.range(written).await?.kvs;
    written.retain(|kv| !is_position_key(&kv.key, &settings.position_key));
    Ok(written)
}
