//! Flags and `--feature-gates` names that switch features on or off.

use super::flag::{
    ALL, FlagDefinition, GATEHOUSE_ONLY, SINCE_5, SINCE_6, SINCE_7, UNTIL_5, ignored, renamed,
    supported,
};
use super::value::FlagValueType::{Bool, Duration, Text};

const HASH_CHECK_REASON: &str =
    "the periodic corruption check (--corrupt-check-time) already covers all data";

#[rustfmt::skip]
pub(super) const FLAGS: &[FlagDefinition] = &[
    supported("feature-gates", SINCE_6, Text),
    supported("initial-corrupt-check", GATEHOUSE_ONLY, Bool),
    renamed("experimental-initial-corrupt-check", ALL, "initial-corrupt-check"),
    supported("corrupt-check-time", SINCE_6, Duration),
    renamed("experimental-corrupt-check-time", ALL, "corrupt-check-time"),
    ignored("experimental-compact-hash-check-enabled", SINCE_5, Bool, &["true", "false"], HASH_CHECK_REASON),
    ignored("compact-hash-check-time", SINCE_6, Duration, &["1m"], HASH_CHECK_REASON),
    renamed("experimental-compact-hash-check-time", SINCE_5, "compact-hash-check-time"),
    supported("experimental-enable-lease-checkpoint", ALL, Bool),
    ignored("experimental-enable-lease-checkpoint-persist", ALL, Bool, &["true"], "lease checkpoints are always stored"),
    supported("experimental-stop-grpc-service-on-defrag", SINCE_5, Bool),
    ignored("experimental-txn-mode-write-with-shared-buffer", SINCE_5, Bool, &["true", "false"], "each transaction always reads from one consistent snapshot of the store"),
    ignored("downgrade-check-time", SINCE_6, Duration, &["5s"], "downgrades are not supported; upgrade with --emulated-version to keep a rollback possible"),
    renamed("experimental-downgrade-check-time", SINCE_5, "downgrade-check-time"),
    supported("enable-v2", UNTIL_5, Bool),
    supported("v2-auth", GATEHOUSE_ONLY, Text),
    supported("emulated-version", GATEHOUSE_ONLY, Text),
];

/// The feature names that `--feature-gates` accepts.
#[rustfmt::skip]
pub(super) const GATES: &[FlagDefinition] = &[
    renamed("InitialCorruptCheck", SINCE_6, "initial-corrupt-check"),
    renamed("CompactHashCheck", SINCE_6, "experimental-compact-hash-check-enabled"),
    renamed("LeaseCheckpoint", SINCE_6, "experimental-enable-lease-checkpoint"),
    renamed("LeaseCheckpointPersist", SINCE_6, "experimental-enable-lease-checkpoint-persist"),
    renamed("StopGRPCServiceOnDefrag", SINCE_6, "experimental-stop-grpc-service-on-defrag"),
    renamed("TxnModeWriteWithSharedBuffer", SINCE_6, "experimental-txn-mode-write-with-shared-buffer"),
    ignored("SetMemberLocalAddr", SINCE_6, Bool, &["false"], "the operating system chooses the source address of peer connections"),
    ignored("FastLeaseKeepAlive", SINCE_7, Bool, &["true"], "the server has only one way of renewing leases"),
    ignored("PriorityRequest", SINCE_7, Bool, &["false"], "the server has no request priorities to configure"),
    ignored("AllAlpha", SINCE_6, Bool, &["false"], "list each feature by name in --feature-gates instead"),
    ignored("AllBeta", SINCE_6, Bool, &["true", "false"], "list each feature by name in --feature-gates instead"),
];
