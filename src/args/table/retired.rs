//! Flags that etcd has removed, or accepts and ignores itself.

use super::flag::{ALL, Flag, SINCE_5, UNTIL_5, idle, refused};
use super::value::Value::{Any, Count, Text};

const V2: &str = "the server never discards v2 data because of this flag";
const PROXY: &str = "only --proxy would use it";
const IGNORED: &str = "etcd takes and ignores it as well";

#[rustfmt::skip]
pub(super) const FLAGS: &[Flag] = &[
    idle("experimental-enable-v2v3", UNTIL_5, Text, &[""], "keys of v2 and of v3 are kept apart"),
    idle("v2-deprecation", SINCE_5, Text, &["", "not-yet", "write-only", "write-only-skip-check", "write-only-drop-data", "gone"], V2),
    refused("proxy", UNTIL_5, Text, &["off"], "give clients the addresses of all members, or use a TCP load balancer"),
    idle("proxy-failure-wait", UNTIL_5, Count, &["5000"], PROXY),
    idle("proxy-refresh-interval", UNTIL_5, Count, &["30000"], PROXY),
    idle("proxy-dial-timeout", UNTIL_5, Count, &["1000"], PROXY),
    idle("proxy-write-timeout", UNTIL_5, Count, &["5000"], PROXY),
    idle("proxy-read-timeout", UNTIL_5, Count, &["0"], PROXY),
    idle("cluster-active-size", ALL, Any, &[], IGNORED),
    idle("cluster-remove-delay", ALL, Any, &[], IGNORED),
    idle("cluster-sync-interval", ALL, Any, &[], IGNORED),
    idle("config", ALL, Any, &[], IGNORED),
    idle("force", ALL, Any, &[], IGNORED),
    idle("max-result-buffer", ALL, Any, &[], IGNORED),
    idle("max-retry-attempts", ALL, Any, &[], IGNORED),
    idle("peer-heartbeat-interval", ALL, Any, &[], IGNORED),
    idle("peer-election-timeout", ALL, Any, &[], IGNORED),
    idle("retry-interval", ALL, Any, &[], IGNORED),
    idle("snapshot", ALL, Any, &[], IGNORED),
    idle("v", ALL, Any, &[], IGNORED),
    idle("vv", ALL, Any, &[], IGNORED),
    idle("test.coverprofile", ALL, Any, &[], IGNORED),
    idle("test.outputdir", ALL, Any, &[], IGNORED),
];
