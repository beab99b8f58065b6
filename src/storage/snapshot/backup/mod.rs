//! Backups: the replicated state as a file from which a new cluster can be created. The old cluster's tokens and
//! members are not restored.

#![cfg_attr(
    all(simulated, not(test)),
    expect(
        dead_code,
        unused_imports,
        reason = "the simulation build leaves out `etcd_dir`, which uses more of `etcd` and `file`"
    )
)]

mod checksum;
mod error;
mod etcd;
// Only the program converts etcd's data directories.
#[cfg(any(test, not(simulated)))]
mod etcd_dir;
mod file;
mod legacy;
mod status;

pub use error::BackupError;
pub use etcd::BackupStream;
#[cfg(any(test, not(simulated)))]
pub use etcd_dir::{
    EtcdDataDirOrigin, EtcdDirError, EtcdMemberData, EtcdMemberPaths, EtcdMembership,
    WalReplayOptions,
};
pub use file::BackupFile;
pub use status::BackupStatus;
