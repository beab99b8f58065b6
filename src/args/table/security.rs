//! Flags for TLS and auth.

use super::flag::{
    ALL, BEFORE_4, FlagDefinition, GATEHOUSE_ONLY, SINCE_5, SINCE_6, ignored, rejected, renamed,
    supported,
};
use super::value::FlagValueType::{Bool, Count, List, Text};

#[rustfmt::skip]
pub(super) const FLAGS: &[FlagDefinition] = &[
    supported("cert-file", ALL, Text),
    supported("key-file", ALL, Text),
    supported("trusted-ca-file", ALL, Text),
    supported("client-cert-auth", ALL, Bool),
    supported("auto-tls", ALL, Bool),
    ignored("client-cert-file", SINCE_5, Text, &[""], "the JSON gateway needs no client certificate, because it makes no gRPC connection"),
    ignored("client-key-file", SINCE_5, Text, &[""], "the JSON gateway needs no client certificate, because it makes no gRPC connection"),
    supported("client-crl-file", ALL, Text),
    supported("client-cert-allowed-cn", GATEHOUSE_ONLY, List),
    supported("client-cert-allowed-hostname", ALL, List),
    ignored("client-skip-client-san-verification", GATEHOUSE_ONLY, Bool, &["true", "false"], "only the addresses of peers are compared with their certificates"),
    supported("peer-cert-file", ALL, Text),
    supported("peer-key-file", ALL, Text),
    supported("peer-trusted-ca-file", ALL, Text),
    supported("peer-client-cert-auth", ALL, Bool),
    supported("peer-auto-tls", ALL, Bool),
    supported("peer-client-cert-file", SINCE_5, Text),
    supported("peer-client-key-file", SINCE_5, Text),
    supported("peer-crl-file", ALL, Text),
    supported("peer-cert-allowed-cn", ALL, List),
    supported("peer-cert-allowed-hostname", ALL, List),
    supported("peer-skip-client-san-verification", SINCE_6, Bool),
    renamed("experimental-peer-skip-client-san-verification", ALL, "peer-skip-client-san-verification"),
    ignored("peer-enforce-client-san-verification", GATEHOUSE_ONLY, Bool, &[], "only --peer-skip-client-san-verification turns the check off"),
    supported("self-signed-cert-validity", SINCE_5, Count),
    supported("cipher-suites", ALL, List),
    supported("tls-min-version", SINCE_5, Text),
    supported("tls-max-version", SINCE_5, Text),
    rejected("ca-file", BEFORE_4, Text, &[""], "use --trusted-ca-file and --client-cert-auth"),
    rejected("peer-ca-file", BEFORE_4, Text, &[""], "use --peer-trusted-ca-file"),
    supported("audit-log", GATEHOUSE_ONLY, Text),
    supported("auth-token", ALL, Text),
    supported("auth-token-ttl", ALL, Count).with_zero_as_default(),
    supported("bcrypt-cost", ALL, Count).with_zero_as_default(),
    supported("cors", ALL, List),
    supported("host-whitelist", ALL, List),
    supported("max-staleness", GATEHOUSE_ONLY, Text),
];
