//! Reads the data directory of a stopped etcd member as a backup. etcd acknowledges a write once it is in the
//! write-ahead log (WAL), and writes it to the database later, so the backup is the database with the rest of the WAL
//! applied. Nothing here changes etcd's files.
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
//!
//! This module has its own implementation of etcd's rules, because etcd logs requests before it checks them, and
//! Gatehouse's state machine decides some of them differently.
//!
//! - The log is a sequence of segment files. Their records hold entries, hard states and the positions of snapshots.
//!   Each record has the CRC-32C of all data so far, across segments. An entry replaces earlier ones from its index on.
//! - An invalid record counts as an interrupted write only if it is cut short or has a sector of zeros, and only zeros
//!   follow it in the last segment. etcd also drops intact records after such a record; Gatehouse refuses that log.
//! - If the newest committed snapshot is ahead of the database, its file `INDEX.snap.db` is the database, as in etcd.
//! - The members are those of the newest snapshot, with the later membership changes applied. etcd rejects a logged
//!   change for a removed, existing or unknown id, a taken URL, one learner too many, or the promotion of a voter. From
//!   etcd 3.6 on, the database gives the outcome of the changes that it contains.
//! - Before etcd 3.6, only the kind of alarm that was raised last restricts requests, and clearing either kind lifts
//!   all restrictions.
//! - etcd 3.4 logs passwords in the clear. They are hashed with a salt derived from the request's id, so that all
//!   members that are restored from one directory get the same state.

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
