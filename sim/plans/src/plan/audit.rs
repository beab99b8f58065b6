//! The level of the members' audit logs in a plan.

use gatehouse::config;
use serde::{Deserialize, Serialize};

/// The audit level, which selects the calls that the members record in their audit logs. In a plan file, the levels
/// have the same names as the values of the server's `--audit-level` flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AuditLevel {
    /// The audit log records auth changes, logins and denied calls.
    Auth,
    /// The audit log records writes, in addition to auth changes, logins and denied calls.
    Writes,
    /// The audit log records every call, including reads.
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
