//! Flags and `--feature-gates` names that switch features on or off.

use super::flag::{ALL, Flag, OURS, SINCE_5, SINCE_6, UNTIL_5, idle, renamed, works};
use super::value::Value::{Switch, Text, Time};

const LEASES: &str = "every member always knows the remaining time of leases";
const HASHES: &str = "members compare all their data, as often as --corrupt-check-time says";

#[rustfmt::skip]
pub(super) const FLAGS: &[Flag] = &[
    works("feature-gates", SINCE_6, Text),
    works("initial-corrupt-check", OURS, Switch),
    renamed("experimental-initial-corrupt-check", ALL, "initial-corrupt-check"),
    works("corrupt-check-time", SINCE_6, Time),
    renamed("experimental-corrupt-check-time", ALL, "corrupt-check-time"),
    idle("experimental-compact-hash-check-enabled", SINCE_5, Switch, &["true", "false"], HASHES),
    idle("compact-hash-check-time", SINCE_6, Time, &["1m"], HASHES),
    renamed("experimental-compact-hash-check-time", SINCE_5, "compact-hash-check-time"),
    idle("experimental-enable-lease-checkpoint", ALL, Switch, &["true"], LEASES),
    idle("experimental-enable-lease-checkpoint-persist", ALL, Switch, &["true"], LEASES),
    works("experimental-stop-grpc-service-on-defrag", SINCE_5, Switch),
    idle("experimental-txn-mode-write-with-shared-buffer", SINCE_5, Switch, &["true", "false"], "transactions read from one view of the store"),
    idle("downgrade-check-time", SINCE_6, Time, &["5s"], "downgrades are not supported; --emulated-version keeps a rollback possible"),
    renamed("experimental-downgrade-check-time", SINCE_5, "downgrade-check-time"),
    works("enable-v2", UNTIL_5, Switch),
    works("v2-auth", OURS, Text),
    works("emulated-version", OURS, Text),
];

/// The feature names that `--feature-gates` accepts.
#[rustfmt::skip]
pub(super) const GATES: &[Flag] = &[
    renamed("InitialCorruptCheck", SINCE_6, "initial-corrupt-check"),
    renamed("CompactHashCheck", SINCE_6, "experimental-compact-hash-check-enabled"),
    renamed("LeaseCheckpoint", SINCE_6, "experimental-enable-lease-checkpoint"),
    renamed("LeaseCheckpointPersist", SINCE_6, "experimental-enable-lease-checkpoint-persist"),
    renamed("StopGRPCServiceOnDefrag", SINCE_6, "experimental-stop-grpc-service-on-defrag"),
    renamed("TxnModeWriteWithSharedBuffer", SINCE_6, "experimental-txn-mode-write-with-shared-buffer"),
    idle("SetMemberLocalAddr", SINCE_6, Switch, &["false"], "the system chooses the address that a member calls from"),
    idle("AllAlpha", SINCE_6, Switch, &["false"], "features are switched on by their names"),
    idle("AllBeta", SINCE_6, Switch, &["true", "false"], "features are switched on by their names"),
];
