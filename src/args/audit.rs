//! Flags for the audit log.

use super::error::ArgsError;
use clap::ValueEnum;
use gatehouse::config::{AuditConfig, AuditLevel};
use std::path::PathBuf;

/// Flags for the audit log.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct AuditArgs {
    /// File to which an audit log is appended, as JSON lines, or `-` for standard output; it is reopened on SIGHUP.
    #[arg(long, env = "ETCD_AUDIT_LOG", value_name = "FILE")]
    audit_log: Option<PathBuf>,

    /// Contents of the audit log: `auth` (the default) for auth changes, logins and refusals, `writes` for writes too,
    /// `reads` for every call.
    #[arg(long, env = "ETCD_AUDIT_LEVEL", value_name = "LEVEL")]
    audit_level: Option<AuditLevelName>,
}

/// Value of the `--audit-level` flag.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum AuditLevelName {
    /// Auth changes, logins and refusals.
    Auth,
    /// Auth changes, logins, refusals and writes.
    Writes,
    /// All calls, including reads.
    Reads,
}

impl AuditArgs {
    /// Returns the settings of the audit log, or `None` if it is off.
    pub(super) fn config(&self) -> Result<Option<AuditConfig>, ArgsError> {
        let (name, level) = match self.audit_level {
            None | Some(AuditLevelName::Auth) => ("auth", AuditLevel::Auth),
            Some(AuditLevelName::Writes) => ("writes", AuditLevel::Writes),
            Some(AuditLevelName::Reads) => ("reads", AuditLevel::Reads),
        };
        if self.audit_log.is_none() && self.audit_level.is_some() {
            let reason = "nothing is recorded without --audit-log".to_owned();
            return Err(ArgsError::new("audit-level", name, reason));
        }
        let path = self.audit_log.clone();
        Ok(path.map(|path| AuditConfig::new(path, level)))
    }
}
