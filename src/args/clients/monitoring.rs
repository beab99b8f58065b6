//! Flags for metrics and health reporting.

use clap::ValueEnum;
use gatehouse::config::OptionalMemberConfig;

/// Flags for monitoring. One flag sets how detailed the metrics are. The other sets whether the gRPC health service
/// reports the member as not serving while it defragments its store.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct MonitoringArgs {
    /// Detail of `/metrics`: `extensive` adds histograms of call durations.
    #[arg(long, env = "ETCD_METRICS", default_value = "basic")]
    metrics: MetricsDetailLevel,

    /// Report the member as not serving in the gRPC health service while it is being defragmented.
    #[arg(long, env = "ETCD_EXPERIMENTAL_STOP_GRPC_SERVICE_ON_DEFRAG", value_name = "BOOL", num_args = 0..=1,
          require_equals = true, default_value_t = false, default_missing_value = "true", action = clap::ArgAction::Set)]
    experimental_stop_grpc_service_on_defrag: bool,
}

/// Value of the `--metrics` flag. It selects how detailed the metrics at `/metrics` are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum MetricsDetailLevel {
    /// All metrics except call durations.
    Basic,
    /// All metrics, including call durations.
    Extensive,
}

impl MonitoringArgs {
    /// Copies the values of the monitoring flags into the configuration `extras`.
    pub(crate) fn add_to(&self, extras: &mut OptionalMemberConfig) {
        extras.times_calls = self.metrics == MetricsDetailLevel::Extensive;
        extras.yields_to_defragment = self.experimental_stop_grpc_service_on_defrag;
    }
}
