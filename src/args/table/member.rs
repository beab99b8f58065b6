//! Flags for a member's identity, its listen addresses and cluster bootstrap.

use super::flag::{ALL, Flag, SINCE_5, SINCE_6, idle, refused, works};
use super::value::Value::{Count, List, Switch, Text, Time, Urls};

const LISTED: &str = "name the members with --initial-cluster";
const ALONE: &str = "discovery is not supported; --initial-cluster names the members";

#[rustfmt::skip]
pub(super) const FLAGS: &[Flag] = &[
    works("name", ALL, Text),
    works("data-dir", ALL, Text),
    idle("wal-dir", ALL, Text, &[""], "the journal is always in --data-dir, next to the store"),
    works("config-file", ALL, Text),
    works("version", ALL, Switch),
    works("listen-client-urls", ALL, Urls),
    works("advertise-client-urls", ALL, Urls),
    works("listen-peer-urls", ALL, Urls),
    works("initial-advertise-peer-urls", ALL, Urls),
    works("listen-client-http-urls", SINCE_5, Urls),
    works("initial-cluster", ALL, Urls),
    works("initial-cluster-state", ALL, Text),
    works("initial-cluster-token", ALL, Text),
    idle("strict-reconfig-check", ALL, Switch, &["true"], "a change that could cost the cluster its majority is always refused"),
    refused("force-new-cluster", ALL, Switch, &["false"], "make a backup with `gatehouse snapshot save FILE --data-dir DIR`, and a new cluster from it with `gatehouse restore FILE`"),
    idle("max-learners", SINCE_6, Count, &["1"], "it is always 1, because all members must use the same value"),
    refused("discovery", ALL, Text, &[""], LISTED),
    refused("discovery-srv", ALL, Text, &[""], LISTED),
    refused("discovery-endpoints", SINCE_6, List, &[""], LISTED),
    refused("discovery-token", SINCE_6, Text, &[""], LISTED),
    idle("discovery-srv-name", ALL, Text, &[""], ALONE),
    idle("discovery-fallback", ALL, Text, &["exit", "proxy"], ALONE),
    idle("discovery-proxy", ALL, Text, &[""], ALONE),
    idle("discovery-dial-timeout", SINCE_6, Time, &["2s"], ALONE),
    idle("discovery-request-timeout", SINCE_6, Time, &["5s"], ALONE),
    idle("discovery-keepalive-time", SINCE_6, Time, &["2s"], ALONE),
    idle("discovery-keepalive-timeout", SINCE_6, Time, &["6s"], ALONE),
    idle("discovery-insecure-transport", SINCE_6, Switch, &["true"], ALONE),
    idle("discovery-insecure-skip-tls-verify", SINCE_6, Switch, &["false"], ALONE),
    idle("discovery-cert", SINCE_6, Text, &[""], ALONE),
    idle("discovery-key", SINCE_6, Text, &[""], ALONE),
    idle("discovery-cacert", SINCE_6, Text, &[""], ALONE),
    idle("discovery-user", SINCE_6, Text, &[""], ALONE),
    idle("discovery-password", SINCE_6, Text, &[""], ALONE),
];
