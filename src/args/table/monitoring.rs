//! Flags for logs, metrics and traces.

use super::flag::{
    ALL, FlagDefinition, GATEHOUSE_ONLY, SINCE_5, SINCE_6, UNTIL_4, ignored, renamed, supported,
};
use super::value::FlagValueType::{Bool, Count, Duration, List, Text, Urls};

const TRACING_REASON: &str = "no traces are sent";
const SLOW_REQUEST_REASON: &str = "slow requests are not logged";
const LOG_ROTATION_REASON: &str = "log rotation is not built in; use logrotate with `copytruncate`";

#[rustfmt::skip]
pub(super) const FLAGS: &[FlagDefinition] = &[
    supported("log-level", ALL, Text),
    supported("log-outputs", ALL, List),
    renamed("log-output", UNTIL_4, "log-outputs"),
    supported("log-format", SINCE_6, Text),
    supported("logger", ALL, Text),
    supported("log-package-levels", UNTIL_4, List),
    supported("debug", UNTIL_4, Bool),
    ignored("enable-log-rotation", SINCE_5, Bool, &["false"], LOG_ROTATION_REASON),
    ignored("log-rotation-config-json", SINCE_5, Text, &[""], LOG_ROTATION_REASON),
    ignored("warning-apply-duration", SINCE_6, Duration, &["100ms"], SLOW_REQUEST_REASON),
    renamed("experimental-warning-apply-duration", ALL, "warning-apply-duration"),
    ignored("warning-unary-request-duration", SINCE_6, Duration, &["300ms"], SLOW_REQUEST_REASON),
    renamed("experimental-warning-unary-request-duration", SINCE_6, "warning-unary-request-duration"),
    supported("audit-level", GATEHOUSE_ONLY, Text),
    supported("listen-metrics-urls", ALL, Urls),
    supported("metrics", ALL, Text),
    supported("enable-grpc-gateway", ALL, Bool),
    ignored("enable-pprof", ALL, Bool, &["false"], "pprof is part of Go; use `perf`"),
    ignored("enable-distributed-tracing", SINCE_6, Bool, &["false"], TRACING_REASON),
    renamed("experimental-enable-distributed-tracing", SINCE_5, "enable-distributed-tracing"),
    ignored("distributed-tracing-address", SINCE_6, Text, &["localhost:4317"], TRACING_REASON),
    renamed("experimental-distributed-tracing-address", SINCE_5, "distributed-tracing-address"),
    ignored("distributed-tracing-service-name", SINCE_6, Text, &["etcd"], TRACING_REASON),
    renamed("experimental-distributed-tracing-service-name", SINCE_5, "distributed-tracing-service-name"),
    ignored("distributed-tracing-instance-id", SINCE_6, Text, &[""], TRACING_REASON),
    renamed("experimental-distributed-tracing-instance-id", SINCE_5, "distributed-tracing-instance-id"),
    ignored("distributed-tracing-sampling-rate", SINCE_6, Count, &["0"], TRACING_REASON),
    renamed("experimental-distributed-tracing-sampling-rate", SINCE_5, "distributed-tracing-sampling-rate"),
];
