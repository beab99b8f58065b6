//! Flags for TLS and auth.

use super::flag::{ALL, BEFORE_4, Flag, SINCE_5, SINCE_6, idle, refused, renamed, works};
use super::value::Value::{Count, List, Switch, Text};

const AUTHORITY: &str = "every certificate of the authority is accepted; use a separate authority";
const ADDRESS: &str = "the server never compares a member's certificate with its address";

#[rustfmt::skip]
pub(super) const FLAGS: &[Flag] = &[
    works("cert-file", ALL, Text),
    works("key-file", ALL, Text),
    works("trusted-ca-file", ALL, Text),
    works("client-cert-auth", ALL, Switch),
    works("auto-tls", ALL, Switch),
    idle("client-cert-file", SINCE_5, Text, &[""], "the server never connects to its own client port"),
    idle("client-key-file", SINCE_5, Text, &[""], "the server never connects to its own client port"),
    works("client-crl-file", ALL, Text),
    refused("client-cert-allowed-hostname", ALL, List, &[""], AUTHORITY),
    works("peer-cert-file", ALL, Text),
    works("peer-key-file", ALL, Text),
    works("peer-trusted-ca-file", ALL, Text),
    works("peer-client-cert-auth", ALL, Switch),
    works("peer-auto-tls", ALL, Switch),
    refused("peer-client-cert-file", SINCE_5, Text, &[""], "members use --peer-cert-file as client and as server"),
    refused("peer-client-key-file", SINCE_5, Text, &[""], "members use --peer-key-file as client and as server"),
    works("peer-crl-file", ALL, Text),
    refused("peer-cert-allowed-cn", ALL, List, &[""], AUTHORITY),
    refused("peer-cert-allowed-hostname", ALL, List, &[""], AUTHORITY),
    idle("peer-skip-client-san-verification", SINCE_6, Switch, &["true"], ADDRESS),
    renamed("experimental-peer-skip-client-san-verification", ALL, "peer-skip-client-san-verification"),
    works("self-signed-cert-validity", SINCE_5, Count),
    works("cipher-suites", ALL, List),
    works("tls-min-version", SINCE_5, Text),
    works("tls-max-version", SINCE_5, Text),
    refused("ca-file", BEFORE_4, Text, &[""], "give --trusted-ca-file and --client-cert-auth"),
    refused("peer-ca-file", BEFORE_4, Text, &[""], "give --peer-trusted-ca-file"),
    works("auth-token", ALL, Text),
    works("auth-token-ttl", ALL, Count),
    works("bcrypt-cost", ALL, Count),
    works("cors", ALL, List),
    works("host-whitelist", ALL, List),
];
