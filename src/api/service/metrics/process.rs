//! Metrics for the resource usage of the process, with the standard names of Prometheus client libraries.

use crate::metrics::MetricsPage;
use crate::platform::ProcessUsage;

pub(super) fn add_process_metrics(page: &mut MetricsPage) {
    let Some(process) = ProcessUsage::now() else {
        return;
    };
    page.time(
        "process_cpu_seconds_total",
        "Time on processors.",
        process.cpu,
    );
    page.gauge(
        "process_resident_memory_bytes",
        "Memory that the process holds.",
        process.resident_bytes as f64,
    );
    page.gauge(
        "process_virtual_memory_bytes",
        "Memory that the process may touch.",
        process.virtual_bytes as f64,
    );
    page.gauge(
        "process_open_fds",
        "Open files, sockets included.",
        process.open_files as f64,
    );
    page.gauge(
        "process_max_fds",
        "How many files may be open.",
        process.open_files_max as f64,
    );
    page.gauge(
        "process_start_time_seconds",
        "When the process started, in seconds since 1970.",
        process.started,
    );
}
