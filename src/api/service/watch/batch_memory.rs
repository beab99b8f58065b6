//! Reserves the memory of a batch of watch events as it is loaded.

use crate::api::service::response_budget::ResponseMemory;
use crate::node::ReadView;
use crate::state::{ByteUse, KvRecord, KvRevision, KvValueReadError, KvValueSource};
use bytes::Bytes;
use std::cell::Cell;

/// Counts what a batch loads. Once the budget has no room, it loads no further values but goes on counting them, so that
/// the watch knows for how much memory it must wait.
pub(super) struct BatchMemory<'a> {
    /// `None` if the memory is reserved already.
    memory: Option<&'a ResponseMemory>,
    pub(super) view: &'a ReadView,
    bytes: Cell<usize>,
    is_refused: Cell<bool>,
}

impl<'a> BatchMemory<'a> {
    pub(super) fn new(memory: Option<&'a ResponseMemory>, view: &'a ReadView) -> BatchMemory<'a> {
        BatchMemory {
            memory,
            view,
            bytes: Cell::new(0),
            is_refused: Cell::new(false),
        }
    }

    /// Counts `bytes`, and returns whether the batch may keep them.
    pub(super) fn add(&self, bytes: usize) -> bool {
        self.bytes.update(|counted| counted + bytes);
        let grows = |memory: &ResponseMemory| memory.grow_to(self.bytes.get()).is_ok();
        let has_room = !self.is_refused.get() && self.memory.is_none_or(grows);
        self.is_refused.set(!has_room);
        has_room
    }

    pub(super) fn add_change(&self, record: &KvRecord) -> bool {
        self.add(size_of::<(KvRevision, KvRecord)>() + record.key.len() + record.value.len())
    }

    /// If the batch must be discarded for lack of memory, returns how much it needs at least.
    pub(super) fn unmet_need(&self) -> Option<usize> {
        self.is_refused.get().then(|| self.bytes.get())
    }
}

impl KvValueSource for BatchMemory<'_> {
    fn value(&self, at: KvRevision) -> Result<Bytes, KvValueReadError> {
        if !self.is_refused.get() {
            return self.view.values.value(at);
        }
        self.add(self.view.values.value_len(at)?);
        Ok(Bytes::new())
    }

    fn count(&self, bytes: usize, _: ByteUse) -> Result<(), KvValueReadError> {
        self.add(bytes);
        Ok(())
    }
}
