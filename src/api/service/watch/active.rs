//! The state of one open watch on a stream.

use super::responses::{WatchOptions, WatchResponseWithCancelReason};
use crate::api::service::owner::Owner;
use crate::audit::CallAuditRecorder;
use crate::node::ReadView;
use crate::platform::Share;
use crate::state::{ApplyError, KeyAndRangeEnd};
use crate::tuning;

pub(super) struct ActiveWatch {
    pub(super) number: u64,
    /// Whether the watch has an item in `lagging`.
    pub(super) is_lagging: bool,
    pub(super) range: KeyAndRangeEnd,
    pub(super) options: WatchOptions,
    /// Whether a cancellation must name a compacted revision: see [`super::client_needs::may_be_proxy`].
    pub(super) may_be_proxy: bool,
    /// Start revision that the client requested, or 0 to start at the current revision.
    pub(super) start_revision: i64,
    /// Revision of the state in which the watch was created.
    pub(super) created_at: i64,
    /// Revision of the last event sent, or at which the watch started. A client that resumes the watch may ask for it.
    pub(super) sent_revision: i64,
    /// Whether the client knows no position but the revision of the watch's creation, whose events are not part of the watch.
    pub(super) is_at_creation: bool,
    /// Whether the client wants periodic progress notifications while the watch is idle.
    pub(super) progress_notify: bool,
    /// Whether this watch has received any events during the current progress notification interval.
    pub(super) has_sent_events: bool,
    /// The server's decision to cancel this watch, or `None` while the watch may continue. The first value is the last
    /// revision whose events may still be sent to the client. The second value is the reason for the cancellation.
    pub(super) pending_cancellation: Option<(i64, ApplyError)>,
    /// Audit recorder of the request that created the watch. It is kept so that a second audit record can be written if
    /// the watch ends because the client has lost its permission or its token.
    pub(super) audit: CallAuditRecorder,
    pub(super) memory: Share<Owner>,
}

impl ActiveWatch {
    pub(super) fn note_sent(&mut self, responses: &[WatchResponseWithCancelReason]) {
        self.has_sent_events |= !responses.is_empty();
        let last = responses
            .last()
            .and_then(|it| it.message.events.last()?.kv.as_ref());
        self.sent_revision = last.map_or(self.sent_revision, |kv| kv.mod_revision);
        self.is_at_creation &= last.is_none();
    }

    /// Whether the client needs a progress notification to resume the watch, which has ended after the revision `last`.
    /// Otherwise it would ask for a compacted revision, or get an event from before the watch's creation.
    pub(super) fn needs_progress(&self, last: i64, view: &ReadView) -> bool {
        let sent = self.sent_revision;
        if sent < view.state.meta().compact_revision {
            return sent < last || self.is_at_creation;
        }
        self.is_at_creation
            && (view
                .state
                .changes_since(&self.range, sent, tuning::watch_indexed_changes()))
            .is_none_or(|changes| changes.first().is_some_and(|it| it.main == sent))
    }
}
