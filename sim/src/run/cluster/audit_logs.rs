//! Copies the members' audit logs from their simulated disks into the history, where the checker reads them.

use super::SimulatedCluster;
use gatehouse_judge::record::HistoryEventKind;
use gatehouse_plans::plan::Plan;
use std::time::Duration;

/// Time to wait before the members' audit logs are read, in milliseconds. It lets the members write their last audit
/// records. It is just over 1 s, because the checker expects each record to be written within 1 s.
const WRITE_WAIT_MS: u64 = 1_100;

/// Maximum number of audit log lines that are stored in one event of the history. Each event is one line of the history
/// file, and the limit keeps that line short.
const LINES_PER_EVENT_MAX: usize = 64;

impl SimulatedCluster {
    /// Copies each member's audit log from its disk into the history, for the checker. Skips members that no longer
    /// take part in the run, and members with a corrupted disk. Does nothing unless the plan enables audit logs. Call
    /// this after all faults are healed.
    pub(crate) async fn record_audit_logs(&self, plan: &Plan) {
        if plan.cluster.audit.is_none() {
            return;
        }
        let sync_ms = plan.cluster.sync_ms.map_or(0, |range| range.high);
        tokio::time::sleep(Duration::from_millis(WRITE_WAIT_MS + sync_ms)).await;
        for member in 1..=self.size() {
            let disk = self.machine(member).disk();
            if self.is_out_of_service(member) || disk.is_rotten() {
                continue;
            }
            let bytes = disk.audit_log();
            let text = String::from_utf8_lossy(&bytes);
            // An empty audit log is recorded as one empty line, so that the checker sees that the log was read.
            let lines = text.strip_suffix('\n').unwrap_or(&text).split('\n');
            let lines: Vec<String> = lines.map(str::to_owned).collect();
            for lines in lines.chunks(LINES_PER_EVENT_MAX) {
                let lines = lines.into();
                self.recorder
                    .event(HistoryEventKind::AuditLog { member, lines });
            }
        }
    }
}
