//! Limits the size of one response, and the memory of all large responses until their clients have read them.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::limits::{SMALL_REQUEST_BYTES_MAX, acquire};
use crate::node::ReadView;
use crate::platform::{blocking, scaled};
use crate::state::{
    Caller, KvReadRejectionOrFailure, KvValueSource, MeteredValues, Op, RESPONSE_BYTES_MAX,
    ReturnedReads,
};
use crate::tuning;

/// Size up to which a response is built before its memory is reserved. A larger one is measured first, which reads its
/// values twice.
const UNMEASURED_BYTES_MAX: usize = 64 << 20;

/// Size up to which the response of a write is measured on a worker of the runtime.
const INLINE_BYTES_MAX: usize = 1 << 20;

impl Api {
    /// Runs `read` on `view`, and reserves the memory of its response. `is_large` says whether it visits many keys.
    pub(super) async fn run_read<T>(
        &self,
        (call, view): (&CallContext, &ReadView),
        is_large: bool,
        reads: impl FnOnce() -> ReturnedReads,
        read: impl Fn(&dyn KvValueSource) -> Result<T, KvReadRejectionOrFailure>,
    ) -> Result<T, ApiError> {
        let metered = || {
            let values = MeteredValues::new(&view.values, scaled(UNMEASURED_BYTES_MAX));
            let result = read(&values);
            values.bytes().map(|bytes| (result, bytes))
        };
        if let Some((result, bytes)) = self.run_beside_calls(call, is_large, metered).await {
            let response = result?;
            return self.reserve_response(call, Some(bytes)).map(|()| response);
        }
        let measured = || {
            self.reserve_response(call, measure(view, &reads()))?;
            Ok(read(&view.values)?)
        };
        self.run_beside_calls(call, true, measured).await
    }

    /// Reserves the memory for the keys that the write `op` would return in `view`, unless `caller` may not make it.
    pub(super) async fn reserve_write_response(
        &self,
        (call, view): (&CallContext, &ReadView),
        (caller, op): (&Caller, &Op),
        reads: ReturnedReads,
    ) -> Result<(), ApiError> {
        let size_in = async |view: &ReadView| {
            if view.state.permit(caller, op).is_err() {
                return Some(0);
            }
            let large = tuning::large_deletion_keys();
            let visited = reads
                .ranges()
                .map(|it| 1 + view.state.keys_visited_by_range(it, large));
            let inline = (visited.sum::<usize>() < large).then(|| {
                view.state
                    .response_bytes(&reads, &view.values, INLINE_BYTES_MAX)
            });
            match inline.flatten() {
                Some(bytes) => Some(bytes),
                None => {
                    self.run_beside_calls(call, true, || measure(view, &reads))
                        .await
                }
            }
        };
        let mut bytes = size_in(view).await;
        if bytes.is_none() {
            // The refusal says something about the keys, so it must not rest on old permissions.
            bytes = size_in(&*self.node.linearizable_view(call.deadline()).await?).await;
        }
        self.reserve_response(call, bytes)
    }

    /// Reserves what the response of an applied write has beyond its measured size. A transaction may have read its own
    /// puts, and the keys or the caller's permissions may have changed.
    pub(super) fn reserve_applied<R: prost::Message>(
        &self,
        call: &CallContext,
        response: R,
    ) -> Result<R, ApiError> {
        let unreserved = (response.encoded_len()).saturating_sub(call.reserved_response_bytes());
        self.reserve_response(call, Some(unreserved))
            .map_err(|_| ApiError::AppliedResponseTooLarge)?;
        Ok(response)
    }

    /// Reserves the memory of a built response that lists leases, their keys, users, roles or permissions.
    pub(super) fn reserve_list<R: prost::Message>(
        &self,
        call: &CallContext,
        response: R,
    ) -> Result<R, ApiError> {
        self.reserve_response(call, Some(response.encoded_len()))?;
        Ok(response)
    }

    /// `bytes` is `None` for a response beyond the limit.
    fn reserve_response(&self, call: &CallContext, bytes: Option<usize>) -> Result<(), ApiError> {
        let bytes = bytes.ok_or(ApiError::ResponseTooLarge)?;
        if bytes > SMALL_REQUEST_BYTES_MAX {
            call.keep_response_memory(acquire(&self.limits.response_bytes, call.owner(), bytes)?);
        }
        Ok(())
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

fn measure(view: &ReadView, reads: &ReturnedReads) -> Option<usize> {
    view.state
        .response_bytes(reads, &view.values, scaled(RESPONSE_BYTES_MAX))
}
