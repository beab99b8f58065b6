//! Flags for TLS and auth.

use super::flag::{
    ALL, BEFORE_4, FlagDefinition, SINCE_5, SINCE_6, ignored, rejected, renamed, supported,
};
use super::value::FlagValueType::{Bool, Count, List, Text};

const SEPARATE_CA_ADVICE: &str = "every certificate signed by the trusted CA is accepted; to restrict access, use a dedicated CA";
const SAN_CHECK_REASON: &str = "the server never compares a member's certificate with its address";

#[rustfmt::skip]
pub(super) const FLAGS: &[FlagDefinition] = &[
    supported("cert-file", ALL, Text),
    supported("key-file", ALL, Text),
    supported("trusted-ca-file", ALL, Text),
    supported("client-cert-auth", ALL, Bool),
    supported("auto-tls", ALL, Bool),
    ignored("client-cert-file", SINCE_5, Text, &[""], "the server never connects to its own client port"),
    ignored("client-key-file", SINCE_5, Text, &[""], "the server never connects to its own client port"),
    supported("client-crl-file", ALL, Text),
    rejected("client-cert-allowed-hostname", ALL, List, &[""], SEPARATE_CA_ADVICE),
    supported("peer-cert-file", ALL, Text),
    supported("peer-key-file", ALL, Text),
    supported("peer-trusted-ca-file", ALL, Text),
    supported("peer-client-cert-auth", ALL, Bool),
    supported("peer-auto-tls", ALL, Bool),
    rejected("peer-client-cert-file", SINCE_5, Text, &[""], "members use --peer-cert-file for both outgoing and incoming peer connections"),
    rejected("peer-client-key-file", SINCE_5, Text, &[""], "members use --peer-key-file for both outgoing and incoming peer connections"),
    supported("peer-crl-file", ALL, Text),
    rejected("peer-cert-allowed-cn", ALL, List, &[""], SEPARATE_CA_ADVICE),
    rejected("peer-cert-allowed-hostname", ALL, List, &[""], SEPARATE_CA_ADVICE),
    ignored("peer-skip-client-san-verification", SINCE_6, Bool, &["true"], SAN_CHECK_REASON),
    renamed("experimental-peer-skip-client-san-verification", ALL, "peer-skip-client-san-verification"),
    supported("self-signed-cert-validity", SINCE_5, Count),
    supported("cipher-suites", ALL, List),
    supported("tls-min-version", SINCE_5, Text),
    supported("tls-max-version", SINCE_5, Text),
    rejected("ca-file", BEFORE_4, Text, &[""], "use --trusted-ca-file and --client-cert-auth"),
    rejected("peer-ca-file", BEFORE_4, Text, &[""], "use --peer-trusted-ca-file"),
    supported("auth-token", ALL, Text),
    supported("auth-token-ttl", ALL, Count),
    supported("bcrypt-cost", ALL, Count),
    supported("cors", ALL, List),
    supported("host-whitelist", ALL, List),
];
