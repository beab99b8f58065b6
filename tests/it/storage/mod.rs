//! Tests of a member's files, of backups and of recovery.

/// Tests of backup and restore.
pub(crate) mod backup;

/// Tests of the flags of `gatehouse restore`.
mod restore_flags;

/// Test that validates snapshots with `bbolt check`.
mod bbolt_check;

/// Tests of `gatehouse check`, which checks the data directory of a stopped member.
mod data_dir_check;

/// Tests of damage in values that no client reads.
mod damaged_values;

/// Test that stores written by earlier versions can be opened.
mod legacy_stores;

/// Tests of disaster recovery: `--force-new-cluster`, and resetting the root password.
mod recovery;
