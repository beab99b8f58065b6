//! Metrics for the resource usage of the process, with the standard names of Prometheus client libraries.

use crate::metrics::MetricsResponse;
use crate::platform::ProcessUsage;

pub(super) fn add_process_metrics(page: &mut MetricsResponse) {
    let Some(process) = ProcessUsage::now() else {
        return;
    };
    page.time(
        "process_cpu_seconds_total",
        "Total CPU time used by the process.",
        process.cpu,
    );
    page.gauge(
        "process_resident_memory_bytes",
        "Resident memory of the process.",
        process.resident_bytes as f64,
    );
    page.gauge(
        "process_virtual_memory_bytes",
        "Virtual memory of the process.",
        process.virtual_bytes as f64,
    );
    for name in ["process_open_fds", "os_fd_used"] {
        page.gauge(
            name,
            "Open files, sockets included.",
            process.open_files as f64,
        );
    }
    for name in ["process_max_fds", "os_fd_limit"] {
        page.gauge(
            name,
            "Maximum number of open files.",
            process.open_files_max as f64,
        );
    }
    page.gauge(
        "process_start_time_seconds",
        "Start time of the process, in seconds since the Unix epoch.",
        process.started,
    );
}
