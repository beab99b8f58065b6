//! Reads the stored values in the background, so that a damaged one is found before a client or a follower needs it.
//! A failed read stops the member, as it does for any other reader.

use crate::node::Node;
use crate::platform::BackgroundPool;

/// A scan over all versions of all keys, in the order of their revisions.
#[derive(Default)]
pub(super) struct StoredValueScan {
    next_revision: i64,
    background: BackgroundPool,
}

impl StoredValueScan {
    /// Continues the scan with at most `reads` reads. At the newest revision it stops, and starts over the next time.
    /// Returns false if a read failed.
    pub(super) async fn advance(&mut self, node: &Node, reads: usize) -> bool {
        let last = node.view().state.meta().kv_revision;
        for _ in 0..reads {
            // Each read has its own view, because an old one would keep the store from reusing space.
            let (view, from) = (node.view(), self.next_revision);
            let read = move || {
                view.values
                    .changes(from, last, |_| true, &|_| false)
                    .map(|read| read.1)
            };
            let Ok(Ok(next)) = self.background.run(read).await else {
                return false;
            };
            self.next_revision = if next > last { 0 } else { next };
            if next > last {
                break;
            }
        }
        assert!(
            !cfg!(simulated) || self.next_revision <= last.max(0),
            "the scan must start over after the newest revision"
        );
        true
    }
}
