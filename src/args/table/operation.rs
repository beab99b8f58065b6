//! Flags for raft, the store, requests and connections.

use super::flag::{ALL, Flag, OURS, SINCE_5, SINCE_6, UNTIL_4, idle, renamed, works};
use super::value::Value::{Count, Switch, Text, Time};

const PAGES: &str = "the store does not use bbolt";
const COMPACTION: &str = "a compaction removes old versions in small steps between requests";
const RAFT: &str = "members detect lost connections with their own pings";

#[rustfmt::skip]
pub(super) const FLAGS: &[Flag] = &[
    works("heartbeat-interval", ALL, Count),
    works("election-timeout", ALL, Count),
    idle("initial-election-tick-advance", ALL, Switch, &["true", "false"], "a single member becomes leader at once; others wait for their election timeout"),
    idle("pre-vote", ALL, Switch, &["true"], "pre-vote is always on"),
    idle("raft-read-timeout", SINCE_5, Time, &["5s"], RAFT),
    idle("raft-write-timeout", SINCE_5, Time, &["5s"], RAFT),
    works("snapshot-count", ALL, Count),
    idle("snapshot-catchup-entries", SINCE_6, Count, &["5000"], "the number of retained entries follows from --snapshot-count"),
    renamed("experimental-snapshot-catchup-entries", SINCE_5, "snapshot-catchup-entries"),
    idle("max-snapshots", ALL, Count, &["5"], "there are no snapshot files, only the store"),
    idle("max-wals", ALL, Count, &["5"], "the journal reuses its file"),
    works("quota-backend-bytes", ALL, Count),
    idle("backend-batch-interval", ALL, Time, &["0s"], "the server decides when to sync the store"),
    idle("backend-batch-limit", ALL, Count, &["0"], "the server decides when to sync the store"),
    idle("backend-bbolt-freelist-type", SINCE_5, Text, &["", "array", "map"], PAGES),
    renamed("experimental-backend-bbolt-freelist-type", UNTIL_4, "backend-bbolt-freelist-type"),
    idle("unsafe-no-fsync", ALL, Switch, &["false"], "every confirmed write is on disk"),
    idle("memory-mlock", SINCE_6, Switch, &["false"], "the server does not lock its memory; switch swap off on the machine instead"),
    renamed("experimental-memory-mlock", SINCE_5, "memory-mlock"),
    idle("bootstrap-defrag-threshold-megabytes", SINCE_6, Count, &["0"], "use `etcdctl defrag`"),
    renamed("experimental-bootstrap-defrag-threshold-megabytes", SINCE_5, "bootstrap-defrag-threshold-megabytes"),
    works("max-txn-ops", ALL, Count),
    works("max-request-bytes", ALL, Count),
    works("max-concurrent-streams", ALL, Count),
    idle("grpc-keepalive-min-time", ALL, Time, &["5s"], "clients may send pings as often as they like"),
    works("grpc-keepalive-interval", ALL, Time),
    works("grpc-keepalive-timeout", ALL, Time),
    idle("socket-reuse-address", SINCE_5, Switch, &["true"], "a port can always be used again right after a restart"),
    idle("socket-reuse-port", SINCE_5, Switch, &["false"], "a port belongs to one process, so that a second member with the same flags fails at start"),
    works("watch-progress-notify-interval", SINCE_6, Time),
    renamed("experimental-watch-progress-notify-interval", ALL, "watch-progress-notify-interval"),
    works("watch-auth", OURS, Text),
    works("auto-compaction-mode", ALL, Text),
    works("auto-compaction-retention", ALL, Text),
    idle("compaction-batch-limit", SINCE_6, Count, &["1000"], COMPACTION),
    renamed("experimental-compaction-batch-limit", ALL, "compaction-batch-limit"),
    idle("compaction-sleep-interval", SINCE_6, Time, &["10ms"], COMPACTION),
    renamed("experimental-compaction-sleep-interval", SINCE_5, "compaction-sleep-interval"),
];
