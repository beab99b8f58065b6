//! Checks the options of a watch: filters, previous values and progress notifications. A progress notification must not
//! be sent before all events up to its revision, and its revision must not be lower than one that the client has
//! already seen.

use crate::model::Keyspace;
use crate::record::{NormalisedWatch, ReceivedWatchEvent, Reply, ReturnedKeyValue, WatchOptions};
use crate::words;

/// The optional data of a watch that was wrong.
pub(crate) enum WrongOption {
    PreviousValue,
    ProgressAhead,
    ProgressGoesBack,
}

/// Whether a change passes the filters of the watch.
pub(super) fn is_wanted(options: WatchOptions, change: &ReceivedWatchEvent) -> bool {
    match change.value {
        Some(_) => !options.no_put,
        None => !options.no_delete,
    }
}

/// Checks the optional data that a watch received: the previous key-value pairs (`prev_kv`) and the progress
/// notifications. Returns the kind of the first wrong item, if any, and its description.
///
/// `written` lists the events that the watch should receive. The caller must have checked that the received events are
/// a prefix of this list.
pub(crate) fn check(
    keys: &Keyspace,
    watch: &NormalisedWatch<'_>,
    reply: &Reply,
    written: &[ReceivedWatchEvent],
) -> Option<(WrongOption, String)> {
    let mut previous = reply.watched.as_ref()?.changes.iter().zip(&reply.kvs);
    if let Some((change, _)) =
        previous.find(|(change, received)| !is_previous(keys, change, received))
    {
        let change = words::change(change);
        let sentence = format!("received {change} without the correct previous key-value pair");
        return Some((WrongOption::PreviousValue, sentence));
    }
    let mut notifications = reply.responses.iter();
    match notifications.find_map(|progress| progress_ahead_of_events(progress, written)) {
        Some(sentence) => Some((WrongOption::ProgressAhead, sentence)),
        None => Some((
            WrongOption::ProgressGoesBack,
            progress_goes_back(watch.start_revision, reply)?,
        )),
    }
}

/// Looks for a progress notification that goes backwards, and describes the first one. Such a notification has a lower
/// revision than the watch had already reached.
///
/// This is wrong because a client may resume its watch from the notified revision. The client would then receive events
/// twice, or receive events from before its start revision.
fn progress_goes_back(start_revision: i64, reply: &Reply) -> Option<String> {
    let changes = &reply.watched.as_ref()?.changes;
    let mut reached = reply.revision.max(start_revision.saturating_sub(1));
    for progress in &reply.responses {
        let last_change = usize::try_from(progress.count)
            .ok()?
            .checked_sub(1)
            .and_then(|last| changes.get(last));
        reached = reached.max(last_change.map_or(0, |change| change.revision));
        if progress.revision < reached {
            return Some(format!(
                "received a progress notification for revision {} after it had already reached revision {reached}",
                progress.revision
            ));
        }
        reached = progress.revision;
    }
    None
}

fn is_previous(keys: &Keyspace, change: &ReceivedWatchEvent, received: &ReturnedKeyValue) -> bool {
    let at = |revision| keys.pairs(&change.key, "", revision).pop();
    let before = change.revision.saturating_sub(1);
    if *received != ReturnedKeyValue::default() {
        return at(before) == Some(received);
    }
    // One transaction can delete a key and create it again.
    let creates =
        change.value.is_some() && at(change.revision).is_none_or(|pair| pair.version == 1);
    creates || at(before).is_none() || before < keys.compacted()
}

fn progress_ahead_of_events(progress: &Reply, written: &[ReceivedWatchEvent]) -> Option<String> {
    let next = written.get(usize::try_from(progress.count).ok()?)?;
    let (revision, change) = (progress.revision, words::change(next));
    (next.revision <= revision).then(|| {
        format!("received a progress notification for revision {revision} before {change}")
    })
}
