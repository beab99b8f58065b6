//! Tracks the candidates of an election for an `Observe` stream.

use crate::pb::mvccpb::{Event, KeyValue, event::EventType};
use crate::state::KEY_BYTES;
use bytes::Bytes;
use std::collections::BTreeMap;

/// The candidates of one election in etcd's Election service, indexed by their keys. The type also remembers which
/// leader was last reported to the client that observes the election.
#[derive(Default)]
pub(super) struct ElectionServiceCandidates {
    keys: BTreeMap<Bytes, KeyValue>,
    /// Key and mod revision of the election leader that was most recently reported to the observing client.
    last_reported: Option<(Bytes, i64)>,
}

impl ElectionServiceCandidates {
    pub(super) fn new(found: Vec<KeyValue>) -> ElectionServiceCandidates {
        let keys = found.into_iter().map(|kv| (kv.key.clone(), kv));
        ElectionServiceCandidates {
            keys: keys.collect(),
            last_reported: None,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        let size = |kv: &KeyValue| KEY_BYTES + kv.key.len() + kv.value.len();
        self.keys.values().map(size).sum()
    }

    /// Updates the set of election candidates from watch `events`. The events must be in revision order, and the events
    /// of one revision must not be split across calls.
    ///
    /// Returns the updates to report, in order. There is one update each time the election gets a new leader or the
    /// leader proclaims a new value. Each update is the leader's key-value pair.
    pub(super) fn apply_events(&mut self, events: Vec<Event>) -> Vec<KeyValue> {
        let mut updates = Vec::new();
        let mut events = events.into_iter().peekable();
        while let Some(event) = events.next() {
            let is_deleted = event.r#type() == EventType::Delete;
            let Some(kv) = event.kv else { continue };
            let revision = kv.mod_revision;
            if is_deleted {
                self.keys.remove(&kv.key);
            } else {
                self.keys.insert(kv.key.clone(), kv);
            }
            let next = events.peek().and_then(|event| event.kv.as_ref());
            if next.is_none_or(|next| next.mod_revision > revision) {
                updates.extend(self.take_leader_update());
            }
        }
        updates
    }

    /// Returns the key-value pair of the election's current leader, and marks it as reported to the observing client.
    /// Returns `None` if the election has no leader. Also returns `None` if the same leader has already been reported
    /// with the same value.
    pub(super) fn take_leader_update(&mut self) -> Option<KeyValue> {
        let leader = self.keys.values().min_by_key(|kv| kv.create_revision)?;
        let reported = Some((leader.key.clone(), leader.mod_revision));
        if self.last_reported == reported {
            return None;
        }
        self.last_reported = reported;
        Some(leader.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(key: &'static str, created: i64, changed: i64) -> KeyValue {
        KeyValue {
            key: key.into(),
            create_revision: created,
            mod_revision: changed,
            ..KeyValue::default()
        }
    }

    fn event(kind: EventType, kv: KeyValue) -> Event {
        Event {
            r#type: kind.into(),
            kv: Some(kv),
            prev_kv: None,
        }
    }

    #[test]
    fn election_observer_sees_every_leader_update() {
        let mut candidates = ElectionServiceCandidates::new(vec![kv("a", 7, 7), kv("b", 5, 6)]);
        assert_eq!(candidates.take_leader_update(), Some(kv("b", 5, 6)));
        assert_eq!(candidates.take_leader_update(), None);
        let reported = candidates.apply_events(vec![
            event(EventType::Put, kv("c", 8, 8)),
            event(EventType::Put, kv("b", 5, 9)),
            event(EventType::Put, kv("b", 5, 10)),
            // Both deletes have the same revision, so `a` is never reported as the leader.
            event(EventType::Delete, kv("a", 0, 11)),
            event(EventType::Delete, kv("b", 0, 11)),
            event(EventType::Delete, kv("c", 0, 12)),
            event(EventType::Put, kv("b", 13, 13)),
        ]);
        let expected = [
            kv("b", 5, 9),
            kv("b", 5, 10),
            kv("c", 8, 8),
            kv("b", 13, 13),
        ];
        assert_eq!(reported, expected);
    }
}
