//! Reserves the memory of responses: for a read as it loads keys, for a write before it is proposed, and for any other
//! response once it is built.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::owner::Owner;
use super::response_budget::{ResponseMemory, SMALL_RESPONSE_BYTES_MAX};
use crate::node::ReadView;
use crate::platform::{Delivery, blocking, scaled};
use crate::state::{
    ByteUse, Caller, KvReadRejectionOrFailure, KvValueSource, MeteredValues, Op,
    RESPONSE_BYTES_MAX, WriteCost, WriteReads,
};
use crate::tuning;
use std::cell::Cell;
use std::sync::Arc;

/// Bytes that a read may load on a worker of the runtime. A larger read begins again beside the calls.
const INLINE_BYTES_MAX: usize = 16 << 20;

impl Api {
    /// Runs `read` on `view`, and reserves the memory of what it loads. `is_large` says whether it visits many keys.
    pub(super) async fn run_read<T>(
        &self,
        (call, view): (&CallContext, &ReadView),
        is_large: bool,
        read: impl Fn(&dyn KvValueSource) -> Result<T, KvReadRejectionOrFailure>,
    ) -> Result<T, ApiError> {
        // Returns `None` if the read loads more than `limit`.
        let read_up_to = |limit: usize| {
            let loaded = Cell::new(0);
            let kept = Cell::new(0);
            let refusal = Cell::new(None);
            let admit = |bytes, usage| {
                loaded.update(|loaded| loaded + bytes);
                kept.update(|kept| kept + if usage == ByteUse::Kept { bytes } else { 0 });
                let reserved = self.reserve_response(call, kept.get());
                reserved.map_err(|error| refusal.set(Some(error))).is_ok() && loaded.get() <= limit
            };
            let result = read(&MeteredValues::new(&view.values, &admit));
            match refusal.take() {
                Some(error) => {
                    self.response_memory(call).release();
                    Some(Err(error))
                }
                None => (loaded.get() <= limit).then(|| Ok(result?)),
            }
        };
        let mut result = (!is_large)
            .then(|| read_up_to(scaled(INLINE_BYTES_MAX)))
            .flatten();
        if result.is_none() {
            result = self
                .run_beside_calls(call, true, || read_up_to(usize::MAX))
                .await;
        }
        call.release_step_memory();
        result.expect("the second read has no limit")
    }

    /// Reserves the memory for the keys that the write `op` would return in `view`, unless `caller` may not make it.
    /// Returns the bytes that each member would load to apply it.
    pub(super) async fn reserve_write_response(
        &self,
        (call, view): (&CallContext, &ReadView),
        (caller, op): (&Caller, &Op),
        reads: WriteReads,
    ) -> Result<usize, ApiError> {
        let reserve_in = async |view: &ReadView| {
            if view.state.permit(caller, op).is_err() {
                return Ok(0);
            }
            let large = tuning::large_deletion_keys();
            let visited = reads
                .ranges()
                .map(|it| 1 + view.state.keys_visited_by_range(it, large));
            let is_large = visited.sum::<usize>() >= large;
            let measure = || (view.state).write_cost(&reads, &view.values, RESPONSE_BYTES_MAX);
            let WriteCost { returned, loaded } =
                self.run_beside_calls(call, is_large, measure).await;
            self.reserve_response(call, returned).map(|()| loaded)
        };
        match reserve_in(view).await {
            // The refusal says something about the keys, so it must not rest on old permissions.
            Err(_) => reserve_in(&*self.node.linearizable_view(call.deadline()).await?).await,
            reserved => reserved,
        }
    }

    /// Reserves what a built response of `bytes` has beyond its reservation. A transaction may have read its own puts,
    /// and the keys or the caller's permissions may have changed since it was measured.
    pub(in crate::api) fn reserve_built(
        &self,
        call: &CallContext,
        bytes: usize,
    ) -> Result<(), ApiError> {
        let reserved = self.reserve_response(call, bytes);
        if call.applied_write.get().is_some() {
            return reserved.map_err(|_| ApiError::AppliedResponseTooLarge);
        }
        reserved
    }

    /// Returns the reservation of `call`. Call it after the caller has been identified.
    pub(super) fn response_memory<'c>(&self, call: &'c CallContext) -> &'c Arc<ResponseMemory> {
        (call.response_memory).get_or_init(|| Arc::new(self.new_response_memory(call)))
    }

    /// Returns a further reservation for the client of `call`.
    pub(super) fn new_response_memory(&self, call: &CallContext) -> ResponseMemory {
        (self.limits.responses).open(call.owner(), call.delivery.clone(), call.is_json)
    }

    /// Returns a reservation for a response of the v2 API.
    pub(in crate::api) fn v2_response_memory(&self, delivery: Delivery) -> ResponseMemory {
        self.limits.responses.open(Owner::V2, delivery, true)
    }

    fn reserve_response(&self, call: &CallContext, bytes: usize) -> Result<(), ApiError> {
        if bytes <= SMALL_RESPONSE_BYTES_MAX {
            return Ok(());
        }
        self.response_memory(call).grow_to(bytes)
    }

    /// Runs `read`. A large read must not occupy a worker of the runtime, because the workers also serve the peers.
    async fn run_beside_calls<T>(
        &self,
        call: &CallContext,
        is_large: bool,
        read: impl FnOnce() -> T,
    ) -> T {
        if !is_large {
            return read();
        }
        // The semaphores are never closed.
        let own = self.limits.large_reads_by_owner.of(call.owner());
        let _permits = (own.acquire().await, self.limits.large_reads.acquire().await);
        blocking(read)
    }
}
