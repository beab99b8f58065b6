//! Flags for a member's identity, its listen addresses and cluster bootstrap.

use super::flag::{
    ALL, FlagDefinition, GATEHOUSE_ONLY, SINCE_5, SINCE_6, ignored, rejected, supported,
};
use super::value::FlagValueType::{Bool, Count, Duration, List, Text, Urls};

const DISCOVERY_ALTERNATIVE: &str = "list the members in --initial-cluster";
const DISCOVERY_REASON: &str = "discovery is not supported; list the members in --initial-cluster";

#[rustfmt::skip]
pub(super) const FLAGS: &[FlagDefinition] = &[
    supported("name", ALL, Text),
    supported("data-dir", ALL, Text),
    supported("wal-dir", ALL, Text),
    supported("config-file", ALL, Text),
    supported("version", ALL, Bool),
    supported("listen-client-urls", ALL, Urls),
    supported("advertise-client-urls", ALL, Urls),
    supported("listen-peer-urls", ALL, Urls),
    supported("initial-advertise-peer-urls", ALL, Urls),
    supported("listen-client-http-urls", SINCE_5, Urls),
    supported("initial-cluster", ALL, Urls),
    supported("initial-cluster-state", ALL, Text),
    supported("initial-cluster-token", ALL, Text),
    supported("strict-reconfig-check", ALL, Bool),
    supported("force-new-cluster", ALL, Bool),
    supported("ignore-running-peers", GATEHOUSE_ONLY, Bool),
    supported("form-with-quorum", GATEHOUSE_ONLY, Bool),
    ignored("max-learners", SINCE_6, Count, &["1"], "the learner limit is always 1, because all members must use the same value"),
    rejected("discovery", ALL, Text, &[""], DISCOVERY_ALTERNATIVE),
    rejected("discovery-srv", ALL, Text, &[""], DISCOVERY_ALTERNATIVE),
    rejected("discovery-endpoints", SINCE_6, List, &[""], DISCOVERY_ALTERNATIVE),
    rejected("discovery-token", SINCE_6, Text, &[""], DISCOVERY_ALTERNATIVE),
    ignored("discovery-srv-name", ALL, Text, &[""], DISCOVERY_REASON),
    ignored("discovery-fallback", ALL, Text, &["exit", "proxy"], DISCOVERY_REASON),
    ignored("discovery-proxy", ALL, Text, &[""], DISCOVERY_REASON),
    ignored("discovery-dial-timeout", SINCE_6, Duration, &["2s"], DISCOVERY_REASON),
    ignored("discovery-request-timeout", SINCE_6, Duration, &["5s"], DISCOVERY_REASON),
    ignored("discovery-keepalive-time", SINCE_6, Duration, &["2s"], DISCOVERY_REASON),
    ignored("discovery-keepalive-timeout", SINCE_6, Duration, &["6s"], DISCOVERY_REASON),
    ignored("discovery-insecure-transport", SINCE_6, Bool, &["true"], DISCOVERY_REASON),
    ignored("discovery-insecure-skip-tls-verify", SINCE_6, Bool, &["false"], DISCOVERY_REASON),
    ignored("discovery-cert", SINCE_6, Text, &[""], DISCOVERY_REASON),
    ignored("discovery-key", SINCE_6, Text, &[""], DISCOVERY_REASON),
    ignored("discovery-cacert", SINCE_6, Text, &[""], DISCOVERY_REASON),
    ignored("discovery-user", SINCE_6, Text, &[""], DISCOVERY_REASON),
    ignored("discovery-password", SINCE_6, Text, &[""], DISCOVERY_REASON),
];
