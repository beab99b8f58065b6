//! The treatment that particular clients need to recover from a watch that the server has rejected or cancelled.
//! `tests/clients/watches` runs these clients.

use crate::api::service::call::{CallContext, ClientLibrary};
use crate::pb::etcdserverpb as pb;
use tokio::time::Instant;

/// The treatment of a stream that has rejected a watch and has no other watches.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum AfterRejection {
    /// The stream fails at this time, because its token is invalid. Node's `etcd3` would go on using it after a new login.
    FailsAt(Instant),
    /// The stream stays open even if it is half-closed, as in etcd. jetcd retries the watch on a new stream, but still
    /// listens to this one. It would report the stream's end as that of the watch, and retry a second time after a failure.
    StaysOpen,
}

/// Whether `call` and `create` look like those with which etcd's gRPC proxy opens every watch.
///
/// The proxy cannot log in, and drops a cancellation or rejection unless it names a compacted revision (`watcher.send` in
/// etcd's `server/proxy/grpcproxy/watcher.go`). So the cancellation of such a watch names its first undelivered revision as
/// compacted. A client that resumes from there misses nothing.
pub(super) fn may_be_proxy(call: &CallContext, create: &pb::WatchCreateRequest) -> bool {
    call.library == ClientLibrary::PlainGo
        && create.progress_notify
        && create.prev_kv
        && create.filters.is_empty()
        && !create.fragment
        && create.watch_id == 0
}
