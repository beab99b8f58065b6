//! A simulated member's check of its registry of watches.

use super::OpenWatches;
use super::queue::WatchQueue;
use std::collections::BTreeSet;

impl OpenWatches {
    /// Asserts that the sizes and indexes of the registry equal a recount.
    pub(in crate::node) fn assert_consistent(&self) {
        let registry = self.lock();
        let queue = |number: &u64| &registry.watches[number].queue;
        for stream in registry.streams.values() {
            assert!(
                stream.ready.is_subset(&stream.watches),
                "only open watches have updates"
            );
            let sum = WatchQueue::total_bytes(stream.watches.iter().map(queue));
            assert_eq!(
                stream.queued_bytes, sum,
                "a stream's size must be that of its queues"
            );
            for number in stream.watches.difference(&stream.ready) {
                assert_eq!(
                    queue(number).bytes(),
                    0,
                    "a stream must know of every queued change"
                );
            }
        }
        let sum = WatchQueue::total_bytes(registry.watches.keys().map(queue));
        assert_eq!(
            registry.queued_bytes, sum,
            "the total size must be that of all queues"
        );
        let indexed: usize = registry.by_user.values().map(BTreeSet::len).sum();
        assert_eq!(
            indexed,
            registry.watches.len(),
            "each watch must be indexed by its user"
        );
        let mut entries = Vec::new();
        registry.by_range.assert_consistent(&mut entries);
        let indexed = BTreeSet::from_iter(entries.iter().map(|(_, number)| number));
        let mut watches = registry.watches.iter();
        assert!(
            watches.all(|(id, watch)| indexed.contains(id) || !watch.queue.accepts_changes()),
            "each watch that accepts changes must be indexed by its range"
        );
    }
}
