//! Metrics of one member. Any task can update them concurrently without locking, allocating or waiting. They are not
//! global, because a simulation runs several members in one process. [`MetricsResponse`] renders them in the Prometheus text
//! format, and `src/api/service/metrics/names.txt` lists their names.

mod calls;
mod checks;
mod client_versions;
mod counter;
mod entries;
mod histogram;
mod latency;
mod member;
mod page;
mod peers;
mod v2;

pub(crate) use calls::{CODES, GrpcMethodId, METHODS, RpcMetrics, RpcMetricsGuard};
pub(crate) use checks::{HealthCheckMetrics, HealthCheckResults};
pub(crate) use counter::Counter;
pub(crate) use histogram::Histogram;
pub(crate) use member::MemberMetrics;
pub(crate) use page::{MetricsResponse, labels};
pub(crate) use peers::PeerMetrics;
