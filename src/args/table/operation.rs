//! Flags for raft, the store, requests and connections.

use super::flag::{
    ALL, FlagDefinition, GATEHOUSE_ONLY, SINCE_5, SINCE_6, UNTIL_4, ignored, renamed, supported,
};
use super::value::FlagValueType::{Bool, Count, Duration, Text};

const BBOLT_REASON: &str = "the store does not use bbolt";
const COMPACTION_REASON: &str = "a compaction removes old versions in small steps between requests";
const RAFT_TIMEOUT_REASON: &str = "members detect lost connections with their own pings";

#[rustfmt::skip]
pub(super) const FLAGS: &[FlagDefinition] = &[
    supported("heartbeat-interval", ALL, Count),
    supported("election-timeout", ALL, Count),
    ignored("initial-election-tick-advance", ALL, Bool, &["true", "false"], "the only member of a cluster becomes leader at once; in larger clusters, members wait for the election timeout"),
    ignored("pre-vote", ALL, Bool, &["true"], "pre-vote is always on"),
    ignored("raft-read-timeout", SINCE_5, Duration, &["5s"], RAFT_TIMEOUT_REASON),
    ignored("raft-write-timeout", SINCE_5, Duration, &["5s"], RAFT_TIMEOUT_REASON),
    supported("snapshot-count", ALL, Count).with_zero_as_default(),
    ignored("snapshot-catchup-entries", SINCE_6, Count, &["5000"], "the number of retained raft log entries is derived from --snapshot-count"),
    renamed("experimental-snapshot-catchup-entries", SINCE_5, "snapshot-catchup-entries"),
    ignored("max-snapshots", ALL, Count, &["5"], "the server keeps no snapshot files, only its database"),
    ignored("max-wals", ALL, Count, &["5"], "the write-ahead log is a single reused file"),
    supported("quota-backend-bytes", ALL, Count),
    ignored("backend-batch-interval", ALL, Duration, &["0s"], "the interval and size of store commits are not configurable"),
    ignored("backend-batch-limit", ALL, Count, &["0"], "the interval and size of store commits are not configurable"),
    ignored("backend-bbolt-freelist-type", SINCE_5, Text, &["", "array", "map"], BBOLT_REASON),
    renamed("experimental-backend-bbolt-freelist-type", UNTIL_4, "backend-bbolt-freelist-type"),
    ignored("unsafe-no-fsync", ALL, Bool, &["false"], "every write is synced to disk before it is acknowledged"),
    ignored("memory-mlock", SINCE_6, Bool, &["false"], "the server does not lock its memory; switch swap off on the machine instead"),
    renamed("experimental-memory-mlock", SINCE_5, "memory-mlock"),
    ignored("bootstrap-defrag-threshold-megabytes", SINCE_6, Count, &["0"], "the server never defragments at startup; use `etcdctl defrag`"),
    renamed("experimental-bootstrap-defrag-threshold-megabytes", SINCE_5, "bootstrap-defrag-threshold-megabytes"),
    supported("max-txn-ops", ALL, Count),
    supported("max-request-bytes", ALL, Count),
    supported("response-memory-bytes", GATEHOUSE_ONLY, Count),
    supported("max-concurrent-streams", ALL, Count).with_zero_as_default(),
    ignored("grpc-keepalive-min-time", ALL, Duration, &["5s"], "clients may send pings as often as they like"),
    supported("grpc-keepalive-interval", ALL, Duration),
    supported("grpc-keepalive-timeout", ALL, Duration),
    ignored("socket-reuse-address", SINCE_5, Bool, &["true"], "SO_REUSEADDR is always set"),
    ignored("socket-reuse-port", SINCE_5, Bool, &["false"], "ports are never shared between processes, so that starting the same member twice fails"),
    supported("watch-progress-notify-interval", SINCE_6, Duration).with_zero_as_default(),
    renamed("experimental-watch-progress-notify-interval", ALL, "watch-progress-notify-interval"),
    supported("watch-auth", GATEHOUSE_ONLY, Text),
    supported("auto-compaction-mode", ALL, Text),
    supported("auto-compaction-retention", ALL, Text),
    ignored("compaction-batch-limit", SINCE_6, Count, &["1000"], COMPACTION_REASON),
    renamed("experimental-compaction-batch-limit", ALL, "compaction-batch-limit"),
    ignored("compaction-sleep-interval", SINCE_6, Duration, &["10ms"], COMPACTION_REASON),
    renamed("experimental-compaction-sleep-interval", SINCE_5, "compaction-sleep-interval"),
];
