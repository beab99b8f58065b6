//! Flags for logs, metrics and traces.

use super::flag::{ALL, Flag, SINCE_5, SINCE_6, UNTIL_4, idle, renamed, works};
use super::value::Value::{Count, List, Switch, Text, Time, Urls};

const TRACES: &str = "no traces are sent";
const SLOW: &str = "slow requests are not logged";
const ROTATION: &str = "use logrotate with `copytruncate`";

#[rustfmt::skip]
pub(super) const FLAGS: &[Flag] = &[
    works("log-level", ALL, Text),
    works("log-outputs", ALL, List),
    renamed("log-output", UNTIL_4, "log-outputs"),
    works("log-format", SINCE_6, Text),
    works("logger", ALL, Text),
    works("log-package-levels", UNTIL_4, List),
    works("debug", UNTIL_4, Switch),
    idle("enable-log-rotation", SINCE_5, Switch, &["false"], ROTATION),
    idle("log-rotation-config-json", SINCE_5, Text, &[""], ROTATION),
    idle("warning-apply-duration", SINCE_6, Time, &["100ms"], SLOW),
    renamed("experimental-warning-apply-duration", ALL, "warning-apply-duration"),
    idle("warning-unary-request-duration", SINCE_6, Time, &["300ms"], SLOW),
    renamed("experimental-warning-unary-request-duration", SINCE_6, "warning-unary-request-duration"),
    works("listen-metrics-urls", ALL, Urls),
    works("metrics", ALL, Text),
    works("enable-grpc-gateway", ALL, Switch),
    idle("enable-pprof", ALL, Switch, &["false"], "pprof is part of Go; use `perf`"),
    idle("enable-distributed-tracing", SINCE_6, Switch, &["false"], TRACES),
    renamed("experimental-enable-distributed-tracing", SINCE_5, "enable-distributed-tracing"),
    idle("distributed-tracing-address", SINCE_6, Text, &["localhost:4317"], TRACES),
    renamed("experimental-distributed-tracing-address", SINCE_5, "distributed-tracing-address"),
    idle("distributed-tracing-service-name", SINCE_6, Text, &["etcd"], TRACES),
    renamed("experimental-distributed-tracing-service-name", SINCE_5, "distributed-tracing-service-name"),
    idle("distributed-tracing-instance-id", SINCE_6, Text, &[""], TRACES),
    renamed("experimental-distributed-tracing-instance-id", SINCE_5, "distributed-tracing-instance-id"),
    idle("distributed-tracing-sampling-rate", SINCE_6, Count, &["0"], TRACES),
    renamed("experimental-distributed-tracing-sampling-rate", SINCE_5, "distributed-tracing-sampling-rate"),
];
