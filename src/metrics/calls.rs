//! Metrics of gRPC calls, by method and status code.

use super::client_versions::ClientVersionCounts;
use super::histogram::GRPC_CALL_BUCKETS;
use super::{Counter, Histogram};
use crate::platform::Clock;
use std::sync::Arc;
use std::time::Duration;

/// Names of the gRPC status codes, spelled as in Go's gRPC library. The array is indexed by the numeric status code.
pub(crate) const CODES: [&str; 17] = [
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
];

const CANCELLED: usize = 1;
const UNKNOWN: usize = 2;
const DEADLINE_EXCEEDED: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GrpcStreamingType {
    /// A method that takes one request and returns one response.
    Unary,
    /// A method that takes one request and returns a stream of responses.
    ServerStream,
    /// A method that takes a stream of requests and returns a stream of responses.
    BidiStream,
}

impl GrpcStreamingType {
    /// Returns the name of this streaming type, such as `unary`. The name is the value of the `grpc_type` label in the
    /// metrics.
    pub(crate) fn name(self) -> &'static str {
        match self {
            GrpcStreamingType::Unary => "unary",
            GrpcStreamingType::ServerStream => "server_stream",
            GrpcStreamingType::BidiStream => "bidi_stream",
        }
    }
}

use GrpcStreamingType::{BidiStream, ServerStream, Unary};

const KV: &str = "etcdserverpb.KV";
const WATCH: &str = "etcdserverpb.Watch";
const LEASE: &str = "etcdserverpb.Lease";
const AUTH: &str = "etcdserverpb.Auth";
const CLUSTER: &str = "etcdserverpb.Cluster";
const MAINTENANCE: &str = "etcdserverpb.Maintenance";
const LOCK: &str = "v3lockpb.Lock";
const ELECTION: &str = "v3electionpb.Election";
const HEALTH: &str = "grpc.health.v1.Health";

/// All gRPC methods that clients can call, as (service, method, streaming type).
pub(crate) const METHODS: [(&str, &str, GrpcStreamingType); 51] = [
    (KV, "Range", Unary),
    (KV, "RangeStream", ServerStream),
    (KV, "Put", Unary),
    (KV, "DeleteRange", Unary),
    (KV, "Txn", Unary),
    (KV, "Compact", Unary),
    (WATCH, "Watch", BidiStream),
    (LEASE, "LeaseGrant", Unary),
    (LEASE, "LeaseRevoke", Unary),
    (LEASE, "LeaseKeepAlive", BidiStream),
    (LEASE, "LeaseTimeToLive", Unary),
    (LEASE, "LeaseLeases", Unary),
    (LOCK, "Lock", Unary),
    (LOCK, "Unlock", Unary),
    (ELECTION, "Campaign", Unary),
    (ELECTION, "Proclaim", Unary),
    (ELECTION, "Leader", Unary),
    (ELECTION, "Observe", ServerStream),
    (ELECTION, "Resign", Unary),
    (AUTH, "AuthEnable", Unary),
    (AUTH, "AuthDisable", Unary),
    (AUTH, "AuthStatus", Unary),
    (AUTH, "Authenticate", Unary),
    (AUTH, "UserAdd", Unary),
    (AUTH, "UserGet", Unary),
    (AUTH, "UserList", Unary),
    (AUTH, "UserDelete", Unary),
    (AUTH, "UserChangePassword", Unary),
    (AUTH, "UserGrantRole", Unary),
    (AUTH, "UserRevokeRole", Unary),
    (AUTH, "RoleAdd", Unary),
    (AUTH, "RoleGet", Unary),
    (AUTH, "RoleList", Unary),
    (AUTH, "RoleDelete", Unary),
    (AUTH, "RoleGrantPermission", Unary),
    (AUTH, "RoleRevokePermission", Unary),
    (CLUSTER, "MemberAdd", Unary),
    (CLUSTER, "MemberRemove", Unary),
    (CLUSTER, "MemberUpdate", Unary),
    (CLUSTER, "MemberList", Unary),
    (CLUSTER, "MemberPromote", Unary),
    (MAINTENANCE, "Status", Unary),
    (MAINTENANCE, "Alarm", Unary),
    (MAINTENANCE, "Hash", Unary),
    (MAINTENANCE, "HashKV", Unary),
    (MAINTENANCE, "Snapshot", ServerStream),
    (MAINTENANCE, "Defragment", Unary),
    (MAINTENANCE, "MoveLeader", Unary),
    (MAINTENANCE, "Downgrade", Unary),
    (HEALTH, "Check", Unary),
    (HEALTH, "Watch", ServerStream),
];

/// Identifies a gRPC method by its index in [`METHODS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GrpcMethodId(usize);

impl GrpcMethodId {
    /// Looks up a gRPC method by its service name and method name. Call this function when defining a constant. A
    /// method that is missing from [`METHODS`] then causes a compile error instead of a panic at run time.
    ///
    /// # Panics
    /// Panics if [`METHODS`] does not contain the method.
    pub(crate) const fn of(service: &str, method: &str) -> GrpcMethodId {
        let mut index = 0;
        while index < METHODS.len() {
            if const_str_eq(METHODS[index].0, service) && const_str_eq(METHODS[index].1, method) {
                return GrpcMethodId(index);
            }
            index += 1;
        }
        panic!("method is missing from METHODS")
    }

    /// Whether the method's requests or responses are a stream.
    pub(crate) fn is_stream(self) -> bool {
        METHODS[self.0].2 != Unary
    }
}

/// Compares two strings in a const context, where `==` is not available.
const fn const_str_eq(one: &str, other: &str) -> bool {
    let (one, other) = (one.as_bytes(), other.as_bytes());
    let mut index = 0;
    while index < one.len() && index < other.len() && one[index] == other[index] {
        index += 1;
    }
    index == one.len() && index == other.len()
}

/// Metrics of all gRPC calls that clients make to this member.
#[derive(Debug)]
pub(crate) struct RpcMetrics {
    clock: Clock,
    /// Call counters, with one item for each gRPC method in [`METHODS`].
    counts: Box<[GrpcMethodCallCounts]>,
    /// One histogram of call durations for each gRPC method in [`METHODS`]. It is `None` if the server is configured
    /// not to measure call durations.
    latencies: Option<Box<[Histogram]>>,
    pub(crate) client_versions: ClientVersionCounts,
}

#[derive(Debug, Default)]
struct GrpcMethodCallCounts {
    started: Counter,
    received: Counter,
    sent: Counter,
    /// Number of finished calls for each gRPC status code. The array is indexed by the numeric code.
    handled: [Counter; CODES.len()],
}

impl RpcMetrics {
    pub(crate) fn new(clock: Clock, are_timed: bool) -> RpcMetrics {
        let rows = 0..METHODS.len();
        RpcMetrics {
            clock,
            client_versions: ClientVersionCounts::default(),
            counts: rows
                .clone()
                .map(|_| GrpcMethodCallCounts::default())
                .collect(),
            latencies: are_timed
                .then(|| rows.map(|_| Histogram::new(&GRPC_CALL_BUCKETS)).collect()),
        }
    }

    /// Counts the start of a gRPC call, and returns a guard that records the end of the call. `limit` is the timeout
    /// that the client set for the call, if any.
    pub(crate) fn begin(
        self: &Arc<Self>,
        method: GrpcMethodId,
        limit: Option<Duration>,
    ) -> RpcMetricsGuard {
        self.counts[method.0].started.add(1);
        // The requests of a bidirectional stream are counted as they arrive.
        if METHODS[method.0].2 != BidiStream {
            self.count_received(method);
        }
        RpcMetricsGuard {
            calls: Arc::clone(self),
            method,
            began: self.clock.mono(),
            limit,
            is_ended: false,
        }
    }

    pub(crate) fn count_received(&self, method: GrpcMethodId) {
        self.counts[method.0].received.add(1);
    }

    /// Returns the number of request messages, with one count for each gRPC method in [`METHODS`].
    pub(crate) fn received(&self) -> impl Iterator<Item = u64> {
        self.counts.iter().map(|counts| counts.received.get())
    }

    /// Returns the number of response messages, with one count for each gRPC method in [`METHODS`].
    pub(crate) fn sent(&self) -> impl Iterator<Item = u64> {
        self.counts.iter().map(|counts| counts.sent.get())
    }

    /// Returns the number of calls that have started, with one count for each gRPC method in [`METHODS`].
    pub(crate) fn started(&self) -> impl Iterator<Item = u64> {
        self.counts.iter().map(|counts| counts.started.get())
    }

    /// Returns the numbers of finished gRPC calls. The iterator yields one array for each method in [`METHODS`], and
    /// each array is indexed by gRPC status code.
    pub(crate) fn handled(&self) -> impl Iterator<Item = [u64; CODES.len()]> {
        let counts = self.counts.iter();
        counts.map(|counts| std::array::from_fn(|code| counts.handled[code].get()))
    }

    /// Returns one histogram of call durations for each gRPC method in [`METHODS`]. The iterator is empty if the server
    /// is configured not to measure call durations.
    pub(crate) fn latencies(&self) -> impl Iterator<Item = &Histogram> {
        self.latencies.iter().flatten()
    }
}

/// Guard that records the end of a gRPC call in the metrics.
///
/// If the guard is dropped before a status code has been recorded, the call is counted as:
///
/// - timed out, if the client's timeout has passed,
/// - cancelled otherwise.
pub(crate) struct RpcMetricsGuard {
    calls: Arc<RpcMetrics>,
    method: GrpcMethodId,
    began: Duration,
    limit: Option<Duration>,
    is_ended: bool,
}

impl RpcMetricsGuard {
    pub(crate) fn count_sent(&self) {
        self.calls.counts[self.method.0].sent.add(1);
    }

    /// Records that the call ended with this gRPC status code.
    pub(crate) fn end(&mut self, code: i32) {
        let code = usize::try_from(code).ok();
        self.end_with(code.filter(|code| *code < CODES.len()).unwrap_or(UNKNOWN));
    }

    fn end_with(&mut self, code: usize) {
        if std::mem::replace(&mut self.is_ended, true) {
            return;
        }
        let row = self.method.0;
        self.calls.counts[row].handled[code].add(1);
        if let Some(times) = &self.calls.latencies {
            times[row].observe(self.elapsed());
        }
    }

    fn elapsed(&self) -> Duration {
        self.calls.clock.mono().saturating_sub(self.began)
    }
}

impl Drop for RpcMetricsGuard {
    fn drop(&mut self) {
        if self.is_ended {
            return;
        }
        let is_late = self.limit.is_some_and(|limit| self.elapsed() >= limit);
        self.end_with(if is_late {
            DEADLINE_EXCEEDED
        } else {
            CANCELLED
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost_reflect::DescriptorPool;

    #[test]
    fn every_grpc_method_has_call_metrics() {
        let services = include_bytes!("../pb/services.bin");
        let services = DescriptorPool::decode(services.as_slice()).unwrap();
        let mut expected = Vec::new();
        for service in services.services() {
            for method in service.methods() {
                let kind = match (method.is_client_streaming(), method.is_server_streaming()) {
                    (false, false) => Unary,
                    (false, true) => ServerStream,
                    (true, _) => BidiStream,
                };
                expected.push((
                    service.full_name().to_owned(),
                    method.name().to_owned(),
                    kind,
                ));
            }
        }
        expected.sort_unstable_by_key(|(service, method, _)| (service.clone(), method.clone()));
        let mut rows = METHODS.to_vec();
        rows.retain(|(service, ..)| *service != HEALTH);
        rows.sort_unstable_by_key(|(service, method, _)| (*service, *method));
        let rows = rows.into_iter();
        let rows =
            rows.map(|(service, method, kind)| (service.to_owned(), method.to_owned(), kind));
        assert_eq!(rows.collect::<Vec<_>>(), expected);
    }

    fn handled(calls: &RpcMetrics, method: GrpcMethodId) -> Vec<(&'static str, u64)> {
        let counts = calls.handled().nth(method.0).unwrap();
        let counts = CODES.into_iter().zip(counts);
        counts.filter(|(_, count)| *count > 0).collect()
    }

    #[test]
    fn each_grpc_call_is_counted_once_under_its_status_code() {
        const PUT: GrpcMethodId = GrpcMethodId::of("etcdserverpb.KV", "Put");
        let calls = Arc::new(RpcMetrics::new(Clock::system(), true));
        calls.begin(PUT, None).end(0);
        calls.begin(PUT, None).end(16);
        calls.begin(PUT, None).end(99);
        drop(calls.begin(PUT, None));
        drop(calls.begin(PUT, Some(Duration::from_secs(3600))));
        drop(calls.begin(PUT, Some(Duration::ZERO)));
        let expected = [
            ("OK", 1),
            ("Canceled", 2),
            ("Unknown", 1),
            ("DeadlineExceeded", 1),
            ("Unauthenticated", 1),
        ];
        assert_eq!(handled(&calls, PUT), expected);
        assert_eq!(calls.started().nth(PUT.0), Some(6));
        assert_eq!(calls.latencies().nth(PUT.0).map(Histogram::count), Some(6));
        assert_eq!(calls.started().sum::<u64>(), 6);
    }
}
