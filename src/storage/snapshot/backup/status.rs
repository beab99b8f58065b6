//! The summary of a backup.

/// Summary of a backup file, with the figures that `etcdctl snapshot status` shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupStatus {
    /// Hash over all rows.
    pub hash: u32,
    /// Latest key-value revision.
    pub revision: i64,
    /// Number of rows in all buckets, as `etcdctl` counts them. For the legacy format, the number of key versions.
    pub total_keys: u64,
    /// Size in bytes, without the trailing checksum. For the legacy format, the checksum is included.
    pub total_size: u64,
}
