//! Recent v2 events, kept for watchers that start at an earlier index. Events are added and evicted only while log
//! entries are applied, so all members have the same history.

use super::path::V2KeyOrSubtree;
use super::record::{V2KeyEvent, V2Row, V2StateMeta};
use imbl::OrdMap;
use std::collections::BTreeMap;

/// Maximum number of events in the history, as in etcd.
const EVENTS_MAX: usize = 1000;

/// Maximum total size in bytes of the values in the v2 event history. Without this limit, the history's 1000 events
/// could take a gigabyte if the values are large.
const BYTES_MAX: usize = 64 << 20;

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct V2EventHistory {
    events: OrdMap<u64, V2KeyEvent>,
    /// Total size in bytes of the key values that the events in `events` contain.
    bytes: usize,
}

impl V2EventHistory {
    pub(super) fn restore(events: BTreeMap<u64, V2KeyEvent>) -> V2EventHistory {
        let bytes = events.values().map(bytes).sum();
        let events = events.into_iter().collect();
        V2EventHistory { events, bytes }
    }

    pub(super) fn events(&self) -> BTreeMap<u64, V2KeyEvent> {
        self.events.clone().into_iter().collect()
    }

    /// Appends the newest event, and evicts the oldest ones while the history exceeds its limits.
    pub(super) fn append(
        &mut self,
        meta: &mut V2StateMeta,
        event: V2KeyEvent,
        rows: &mut Vec<V2Row>,
    ) {
        self.bytes += bytes(&event);
        rows.push(V2Row::Event(meta.index, Some(event.clone())));
        self.events.insert(meta.index, event);
        while self.events.len() > EVENTS_MAX || (self.bytes > BYTES_MAX && self.events.len() > 1) {
            let (index, _) = self
                .events
                .get_min()
                .cloned()
                .expect("the v2 watch history has more than one event at this point");
            let evicted = self
                .events
                .remove(&index)
                .expect("the v2 watch history is not empty at this point");
            self.bytes -= bytes(&evicted);
            rows.push(V2Row::Event(index, None));
            meta.told_from = index + 1;
        }
    }

    /// Returns the events that a watch on `scope` should receive, starting at the v2 index `index`. Each event is
    /// paired with its own v2 index.
    pub(super) fn events_for<'a>(
        &'a self,
        scope: &V2KeyOrSubtree,
        index: u64,
    ) -> impl Iterator<Item = (u64, &'a V2KeyEvent)> {
        let events = self.events.range(index..);
        let found = events.filter(|(_, event)| matches_watch(event, scope));
        found.map(|(index, event)| (*index, event))
    }
}

/// Whether a watch on `scope` should receive `event`. A watch receives:
/// - changes of the watched path itself;
/// - the removal of any directory above that path;
/// - if the watch is recursive, changes below that path, except to hidden nodes (names that start with `_`).
fn matches_watch(event: &V2KeyEvent, scope: &V2KeyOrSubtree) -> bool {
    let V2KeyOrSubtree {
        path, recursive, ..
    } = scope;
    let removes_ancestor =
        || event.action.is_removal() && event.node.is_directory() && path.is_below(&event.path);
    event.path == *path
        || (*recursive && event.path.is_below(path) && !event.path.is_hidden_below(path))
        || removes_ancestor()
}

fn bytes(event: &V2KeyEvent) -> usize {
    let previous = event.previous.as_ref().map_or(0, |node| node.value().len());
    previous + event.node.value().len()
}
