//! Flags that etcd has removed, or accepts and ignores itself.

use super::flag::{ALL, FlagDefinition, SINCE_5, UNTIL_5, ignored, rejected};
use super::value::FlagValueType::{Any, Count, Text};

const V2_DEPRECATION_REASON: &str = "the server never discards v2 data because of this flag";
const PROXY_REASON: &str = "this flag only applies to --proxy, which is not supported";
const IGNORED_BY_ETCD: &str = "etcd also ignores this flag";

#[rustfmt::skip]
pub(super) const FLAGS: &[FlagDefinition] = &[
    ignored("experimental-enable-v2v3", UNTIL_5, Text, &[""], "the v2 and v3 APIs always have separate keys"),
    ignored("v2-deprecation", SINCE_5, Text, &["", "not-yet", "write-only", "write-only-skip-check", "write-only-drop-data", "gone"], V2_DEPRECATION_REASON),
    rejected("proxy", UNTIL_5, Text, &["off"], "give clients the addresses of all members, or use a TCP load balancer"),
    ignored("proxy-failure-wait", UNTIL_5, Count, &["5000"], PROXY_REASON),
    ignored("proxy-refresh-interval", UNTIL_5, Count, &["30000"], PROXY_REASON),
    ignored("proxy-dial-timeout", UNTIL_5, Count, &["1000"], PROXY_REASON),
    ignored("proxy-write-timeout", UNTIL_5, Count, &["5000"], PROXY_REASON),
    ignored("proxy-read-timeout", UNTIL_5, Count, &["0"], PROXY_REASON),
    ignored("cluster-active-size", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("cluster-remove-delay", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("cluster-sync-interval", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("config", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("force", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("max-result-buffer", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("max-retry-attempts", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("peer-heartbeat-interval", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("peer-election-timeout", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("retry-interval", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("snapshot", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("v", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("vv", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("test.coverprofile", ALL, Any, &[], IGNORED_BY_ETCD),
    ignored("test.outputdir", ALL, Any, &[], IGNORED_BY_ETCD),
];
