//! Nested blocks of the configuration file, and the flags that their keys map to.

/// A top-level key of the configuration file that contains nested keys, such as `peer-transport-security`.
pub(super) struct NestedConfigBlock {
    key: &'static str,
    /// The keys that may appear inside this block of the configuration file. Each element is a pair of a YAML key and
    /// the name of the flag that the key sets.
    flags: &'static [(&'static str, &'static str)],
}

/// All blocks of the configuration file that contain nested keys, such as `peer-transport-security`. Some flags can be
/// set in two blocks. For such a flag, error messages name the block that comes first in this list.
const BLOCKS: [NestedConfigBlock; 4] = [
    NestedConfigBlock {
        key: "peer-transport-security",
        flags: &[
            ("cert-file", "peer-cert-file"),
            ("key-file", "peer-key-file"),
            ("client-cert-file", "peer-client-cert-file"),
            ("client-key-file", "peer-client-key-file"),
            ("client-cert-auth", "peer-client-cert-auth"),
            ("trusted-ca-file", "peer-trusted-ca-file"),
            ("auto-tls", "peer-auto-tls"),
            ("ca-file", "peer-ca-file"),
            ("crl-file", "peer-crl-file"),
            ("allowed-cn", "peer-cert-allowed-cn"),
            ("allowed-hostname", "peer-cert-allowed-hostname"),
            (
                "skip-client-san-verification",
                "peer-skip-client-san-verification",
            ),
        ],
    },
    NestedConfigBlock {
        key: "client-transport-security",
        flags: &[
            ("cert-file", "cert-file"),
            ("key-file", "key-file"),
            ("client-cert-file", "client-cert-file"),
            ("client-key-file", "client-key-file"),
            ("client-cert-auth", "client-cert-auth"),
            ("trusted-ca-file", "trusted-ca-file"),
            ("auto-tls", "auto-tls"),
            ("ca-file", "ca-file"),
            ("crl-file", "client-crl-file"),
            ("allowed-hostname", "client-cert-allowed-hostname"),
            // etcd has no flags for these two keys.
            ("allowed-cn", "client-cert-allowed-cn"),
            (
                "skip-client-san-verification",
                "client-skip-client-san-verification",
            ),
        ],
    },
    NestedConfigBlock {
        key: "socket-options",
        flags: &[
            ("reuse-port", "socket-reuse-port"),
            ("reuse-address", "socket-reuse-address"),
        ],
    },
    NestedConfigBlock {
        key: "discovery-config",
        flags: &[
            ("endpoints", "discovery-endpoints"),
            ("token", "discovery-token"),
        ],
    },
];

/// Returns the nested block of the configuration file that is named `key`, such as `peer-transport-security`.
pub(super) fn find(key: &str) -> Option<&'static NestedConfigBlock> {
    BLOCKS.iter().find(|block| block.key == key)
}

/// Returns the name of the TLS block, such as `peer-transport-security`, inside which the flag `name` must be set in a
/// configuration file. Returns `None` for other flags. etcd does not read such a flag from the top level.
pub(super) fn containing_block(name: &str) -> Option<&'static str> {
    let contains_flag =
        |block: &&NestedConfigBlock| block.flags.iter().any(|(_, flag)| *flag == name);
    tls_blocks().find(contains_flag).map(|block| block.key)
}

/// Returns the YAML keys that configure TLS: the names of the blocks such as `peer-transport-security`, and the keys
/// nested in them.
pub(super) fn security_keys() -> impl Iterator<Item = &'static str> {
    tls_blocks().flat_map(|block| block.flags.iter().map(|(key, _)| *key).chain([block.key]))
}

fn tls_blocks() -> impl Iterator<Item = &'static NestedConfigBlock> {
    BLOCKS
        .iter()
        .filter(|block| block.key.ends_with("-transport-security"))
}

impl NestedConfigBlock {
    /// Returns the name of the flag that the YAML `key` sets when it appears inside this block. The full name of the
    /// flag is also accepted as `key`, because some etcd guides use that form.
    pub(super) fn flag(&self, key: &str) -> Option<&'static str> {
        let is_match = |(known, flag): &&(&str, &str)| *known == key || *flag == key;
        let known = self.flags.iter().find(is_match);
        known.map(|(_, flag)| *flag)
    }
}
