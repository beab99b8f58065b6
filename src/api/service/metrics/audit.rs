//! Metrics of the audit log. They are 0 while it is off.

use crate::audit::AuditLogStats;
use crate::metrics::MetricsResponse;

pub(super) fn add_audit_metrics(page: &mut MetricsResponse, counts: AuditLogStats) {
    page.counter(
        "gatehouse_audit_records_total",
        "Audit records that were accepted for writing.",
        counts.records,
    );
    page.counter(
        "gatehouse_audit_records_dropped_total",
        "Audit records that were dropped because the file was too slow or could not be written.",
        counts.dropped,
    );
    page.gauge(
        "gatehouse_audit_records_pending",
        "Audit records that are not synced to disk yet.",
        counts.pending as f64,
    );
    page.counter(
        "gatehouse_audit_errors_total",
        "Failed attempts to write, sync or reopen the audit log.",
        counts.errors,
    );
}
