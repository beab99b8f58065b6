//! Checks the options of a watch: filters, previous values and progress notifications. A progress notification must not
//! be sent before all events up to its revision, and its revision must not be lower than one that the client has
//! already seen.

use crate::model::Keyspace;
use crate::record::{
    ReceivedWatchEvent, Reply, ReturnedKeyValue, WatchOptions, WatchProgress, WatchRequest, words,
};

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
    watch: &WatchRequest,
    reply: &Reply,
    written: &[ReceivedWatchEvent],
) -> Option<(WrongOption, String)> {
    if let Some(change) = wrong_previous(keys, reply) {
        let change = words::change(change);
        let sentence = format!("received {change} without the correct previous key-value pair");
        return Some((WrongOption::PreviousValue, sentence));
    }
    let mut notifications = reply.progress().iter();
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
    for progress in reply.progress() {
        let last_change = progress
            .events_before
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

/// Returns the revision of the event whose previous value is wrong, or that a progress notification has overtaken.
pub(super) fn wrong_revision(
    keys: &Keyspace,
    reply: &Reply,
    written: &[ReceivedWatchEvent],
) -> Option<i64> {
    let overtaken = || {
        reply
            .progress()
            .iter()
            .find_map(|it| overtaken_event(it, written))
    };
    Some(wrong_previous(keys, reply).or_else(overtaken)?.revision)
}

fn wrong_previous<'r>(keys: &Keyspace, reply: &'r Reply) -> Option<&'r ReceivedWatchEvent> {
    let mut previous = reply.watched.as_ref()?.changes.iter().zip(&reply.kvs);
    let (change, _) = previous.find(|(change, received)| !is_previous(keys, change, received))?;
    Some(change)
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

fn progress_ahead_of_events(
    progress: &WatchProgress,
    written: &[ReceivedWatchEvent],
) -> Option<String> {
    let change = words::change(overtaken_event(progress, written)?);
    let revision = progress.revision;
    Some(format!(
        "received a progress notification for revision {revision} before {change}"
    ))
}

fn overtaken_event<'w>(
    progress: &WatchProgress,
    written: &'w [ReceivedWatchEvent],
) -> Option<&'w ReceivedWatchEvent> {
    let next = written.get(progress.events_before);
    next.filter(|next| next.revision <= progress.revision)
}
