//! Reads the data directory of a stopped etcd member as a backup. etcd acknowledges a write once it is in the
//! write-ahead log (WAL), and writes it to the database later, so the backup is the database with the rest of the WAL
//! applied. Nothing here changes etcd's files. `docs/design.md` describes the formats and the rules.
//!
//! | entries that the database lacks | the replay |
//! |---|---|
//! | committed | applies them with etcd's checks, and gets the revisions of a restarted etcd |
//! | not marked as committed, on the only voting member | applies them, as etcd does at its next start. They may have been acknowledged |
//! | not marked as committed, on one of several | lists them, and skips them without `--apply-uncommitted`. They may have been acknowledged, or discarded by a later leader |
//! | decided differently by early patch releases, such as a nested transaction without permission | treats them as current releases do, and lists them. etcd's files do not name the patch release |
//! | a transaction that etcd rejected because of a read in it | keeps it rejected. A restart of etcd before 3.7 applies it (etcd issue 18667) |
//! | a transaction of a user without the role `root`, with a key range that ends before it begins | applies it if the user may access the range's first key, and lists it. etcd may have rejected it |
//! | a second learner, in etcd 3.6 or later | counts it only if the files prove that it joined, and otherwise lists it. etcd's files do not record `--max-learners` |
//! | an incomplete last record | ignores it with a warning. etcd never acknowledged an interrupted write |
//! | any other invalid record, or a missing segment | fails, with the file and the offset of an invalid record |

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
