//! Reads the data directory of a stopped etcd member as a backup. etcd acknowledges a write once it is in the
//! write-ahead log (WAL), and writes it to the database later, so the backup is the database with the rest of the WAL
//! applied. Nothing here changes etcd's files. `docs/design.md` describes the formats and the rules.

mod error;
mod member;
mod member_changes;
mod membership;
mod messages;
mod replay;
mod segment;
mod snap_file;
mod wal;

#[cfg(test)]
mod tests;

pub use error::EtcdDirError;
pub use member::{EtcdMemberData, EtcdMemberPaths, WalReplayOptions};
pub use membership::{EtcdDataDirOrigin, EtcdMembership};
