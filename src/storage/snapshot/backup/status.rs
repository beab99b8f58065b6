//! The summary of a backup.

/// Summary of a backup file, with the figures that `etcdctl snapshot status` shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupStatus {
    /// Hash of all rows in the backup.
    pub hash: u32,
    /// Latest key-value revision.
    pub revision: i64,
    /// Number of rows in all bbolt buckets of the backup, which is the figure that `etcdctl` reports as total keys. For
    /// a backup in Gatehouse's legacy format, it is the number of key versions instead.
    pub total_keys: u64,
    /// Size of the backup in bytes. For etcd's snapshot format, the size excludes the checksum at the end of the file.
    /// For Gatehouse's legacy format, it includes that checksum.
    pub total_size: u64,
}
