//! Checks the single responses on the stream of a watch call: the life cycle of each watch ID, the headers, and the
//! revisions and leases in the events.

use crate::model::Keyspace;
use crate::record::{ReceivedWatchEvent, WatchEventMetadata, WatchResponse};
use std::collections::{BTreeMap, BTreeSet};

/// The detail of the signature, and the objection to the watch.
type WrongResponse = (&'static str, String);

/// Returns the number of responses with old events that the call's own watch has received.
pub(super) fn batches(responses: &[WatchResponse]) -> u64 {
    let is_batch = |response: &&WatchResponse| {
        let last = response.events.last();
        response.watch_id == 0 && last.is_some_and(|it| it.mod_revision < response.revision)
    };
    responses.iter().filter(is_batch).count() as u64
}

/// A periodic notification is no answer, and has the ID of its watch.
pub(super) fn answers_progress_request(responses: &[WatchResponse]) -> bool {
    responses.iter().any(|it| it.watch_id < 0 && !it.created)
}

/// Returns the response that created each twin, with the twin's events. Their values are not recorded, and are taken
/// from `committed`.
pub(super) fn twins<'r>(
    responses: &'r [WatchResponse],
    committed: &[ReceivedWatchEvent],
) -> impl Iterator<Item = (&'r WatchResponse, Vec<ReceivedWatchEvent>)> {
    let numbered = responses.iter().enumerate();
    let creations = numbered.filter(|(_, it)| it.watch_id > 0 && it.created && !it.canceled);
    creations.map(move |(at, created)| {
        let own = responses[at + 1..]
            .iter()
            .filter(|it| it.watch_id == created.watch_id);
        let events = own
            .take_while(|it| it.created || !it.canceled)
            .flat_map(|it| &it.events);
        let mut unused = committed.to_vec();
        let with_value = |event: &WatchEventMetadata| {
            let (revision, key, is_put) =
                (event.mod_revision, event.key.clone(), event.version > 0);
            let is_same = |it: &ReceivedWatchEvent| {
                (it.revision, &it.key, it.value.is_some()) == (revision, &key, is_put)
            };
            let value = match unused.iter().position(is_same) {
                Some(at) => unused.remove(at).value,
                None => is_put.then(|| "?".into()),
            };
            ReceivedWatchEvent {
                revision,
                key,
                value,
            }
        };
        (created, events.map(with_value).collect())
    })
}

/// Checks `responses` against the `states` of the log.
/// If `are_twins_cancelled`, the member must have confirmed the cancellation of each twin.
pub(super) fn check(
    states: &[&Keyspace],
    responses: &[WatchResponse],
    are_twins_cancelled: bool,
) -> Option<WrongResponse> {
    let mut open = BTreeSet::new();
    for response in responses {
        let id = response.watch_id;
        if response.created && !response.canceled && !open.insert(id) {
            return Some(("duplicate-id", format!("had two watches with the ID {id}")));
        }
        if response.created && response.canceled && open.contains(&id) {
            let objection = format!("was refused a watch under the ID {id} of an open watch");
            return Some(("refusal-id", objection));
        }
        if !response.events.is_empty() && !open.contains(&id) {
            let objection = format!("received events for the ID {id}, which no open watch had");
            return Some(("not-open", objection));
        }
        if response.canceled && !response.created {
            open.remove(&id);
        }
        if let Some(wrong) = check_revisions(states, response) {
            return Some(wrong);
        }
    }
    let twin = open.last().filter(|id| are_twins_cancelled && **id > 0)?;
    let objection = format!("had no response to its cancellation of the watch with the ID {twin}");
    Some(("not-cancelled", objection))
}

fn check_revisions(states: &[&Keyspace], response: &WatchResponse) -> Option<WrongResponse> {
    if let Some(reported) = response.compact_revision
        && !states.iter().any(|keys| keys.may_be_oldest(reported))
    {
        let objection = format!("was told of a compaction at revision {reported}, which had none");
        return Some(("compact-revision", objection));
    }
    let (header, last) = (response.revision, response.events.last()?.mod_revision);
    if header < last || header > states.last()?.revision() {
        let objection = format!("received revision {last} with revision {header} in the header");
        return Some(("header", objection));
    }
    // A transaction can write a key twice, and the state has only the last write.
    let events = response.events.iter();
    let events = BTreeMap::from_iter(events.map(|it| ((it.mod_revision, &it.key), it)));
    events.values().find_map(|event| check_event(states, event))
}

fn check_event(states: &[&Keyspace], event: &WatchEventMetadata) -> Option<WrongResponse> {
    let (key, revision) = (&event.key, event.mod_revision);
    let keys = states.get(states.partition_point(|keys| keys.revision() < revision))?;
    let received = [event.create_revision, event.version, event.lease];
    // The filters of the watch can hide a put that followed this deletion in its transaction.
    let pair = keys.pair(key).filter(|_| received != [0; 3])?;
    let expected = [pair.create_revision, pair.version, keys.lease_of(key)];
    (received != expected).then(|| {
        let [received, expected] = [received, expected].map(|[created, version, lease]| {
            format!("creation revision {created}, version {version} and lease {lease}")
        });
        let objection = format!(
            "received the put of {} at revision {revision} with {received}, instead of {expected}",
            key.escape_debug()
        );
        ("metadata", objection)
    })
}
