//! Resumes a watch as etcd's clients do: the new watch starts after the last event or progress notification that the
//! previous watch received.

use gatehouse_judge::record::{Op, Outcome};

/// Returns the revision at which to resume the watch `op`, or `None` if `op` is not a watch or the watch was not
/// created.
pub(super) fn next_revision(op: &Op, outcome: &Outcome) -> Option<i64> {
    let (Some(watch), Outcome::Ok(reply)) = (op.as_watch(), outcome) else {
        return None;
    };
    let changes = &reply.watched.as_ref()?.changes;
    let progress = reply
        .progress()
        .last()
        .filter(|it| it.events_before == changes.len());
    let last = progress
        .map(|progress| progress.revision)
        .or(changes.last().map(|change| change.revision));
    Some(match (last, watch.start_revision) {
        (Some(revision), _) => revision + 1,
        (None, 0) => reply.revision + 1,
        (None, start) => start,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_judge::record::{ReceivedWatchEvent, Reply, WatchCallResult};
    use gatehouse_judge::record::{WatchProgress, WatchRequest};

    #[test]
    fn watch_resumes_after_the_last_event_or_progress_notification() {
        // Start revision, revisions of events, progress as (revision, events before it), expected revision.
        let rows = [
            (0, &[][..], None, 11),
            (30, &[], None, 30),
            (3, &[4, 7], None, 8),
            (3, &[4, 7], Some((9, 2)), 10),
            (3, &[4, 7], Some((5, 1)), 8),
        ];
        for (start_revision, events, progress, expected) in rows {
            let op = Op::Watch(WatchRequest {
                key: "k".into(),
                range_end: "".into(),
                start_revision,
                for_ms: 1,
                options: Default::default(),
            });
            let changes = events.iter().map(|revision| ReceivedWatchEvent {
                revision: *revision,
                ..ReceivedWatchEvent::default()
            });
            let progress = progress.map(|(revision, events_before)| WatchProgress {
                revision,
                events_before,
            });
            let reply = Reply {
                revision: 10,

                watched: Some(Box::new(WatchCallResult {
                    changes: changes.collect(),
                    progress: progress.into_iter().collect(),
                    ..WatchCallResult::default()
                })),
                ..Reply::default()
            };
            assert_eq!(
                next_revision(&op, &Outcome::Ok(Box::new(reply))),
                Some(expected)
            );
        }
    }
}
