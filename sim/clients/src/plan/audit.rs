//! The level of the members' audit logs in a plan.

use gatehouse::config;
use serde::{Deserialize, Serialize};

/// Level of the members' audit logs, with the names of `--audit-level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AuditLevel {
    /// Auth changes, logins and refusals.
    Auth,
    /// Also writes.
    Writes,
    /// Also reads.
    Reads,
}

impl From<AuditLevel> for config::AuditLevel {
    fn from(level: AuditLevel) -> config::AuditLevel {
        match level {
            AuditLevel::Auth => config::AuditLevel::Auth,
            AuditLevel::Writes => config::AuditLevel::Writes,
            AuditLevel::Reads => config::AuditLevel::Reads,
        }
    }
}
