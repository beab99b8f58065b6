//! Backups: the replicated state as a file from which a new cluster can be created. The old cluster's tokens and
//! members are not restored.

mod checksum;
mod error;
mod etcd;
mod etcd_dir;
mod file;
mod legacy;
mod status;

pub use error::BackupError;
pub use etcd::BackupStream;
pub use etcd_dir::{
    EtcdDataDirOrigin, EtcdDirError, EtcdMemberData, EtcdMemberPaths, EtcdMembership,
    WalReplayOptions,
};
pub use file::BackupFile;
pub use status::BackupStatus;
