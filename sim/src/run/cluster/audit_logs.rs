//! Copies the members' audit logs from their simulated disks into the history, where the checker reads them.

use super::SimulatedCluster;
use gatehouse_clients::plan::Plan;
use gatehouse_judge::record::What;
use std::time::Duration;

/// Time that the members get to write their last records, in milliseconds. The checker expects a record after 1 s.
const WRITE_WAIT_MS: u64 = 1_100;

/// Maximum number of lines of an audit log in one event, which keeps the lines of a history file short.
const LINES_PER_EVENT_MAX: usize = 64;

impl SimulatedCluster {
    /// Records the audit log of every member that is in service and whose disk has no bit rot. Does nothing unless the
    /// plan has audit logs. Call this after all faults are healed.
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
            // An empty file counts as one empty line, so that the checker learns of it.
            let lines = text.strip_suffix('\n').unwrap_or(&text).split('\n');
            let lines: Vec<String> = lines.map(str::to_owned).collect();
            for lines in lines.chunks(LINES_PER_EVENT_MAX) {
                let lines = lines.into();
                self.recorder.event(What::AuditLog { member, lines });
            }
        }
    }
}
