//! Classifies the keys of a configuration file that name no flag.
//!
//! etcd ignores such keys, so real configuration files often contain them. Ignoring a misspelt security setting,
//! however, would silently leave a port unprotected.

use super::blocks;
use super::yaml::{YamlEntry, YamlValue};
use gatehouse_args::{similar_names, table};

/// Words that suggest a security setting if they occur in an unknown key of the configuration file.
const SECURITY_WORDS: [&str; 12] = [
    "auth",
    "authentication",
    "ca",
    "cert",
    "certificate",
    "certs",
    "cipher",
    "ciphers",
    "crl",
    "security",
    "ssl",
    "tls",
];

/// Number of characters per tolerated typo when an unknown configuration key is matched against a known key. For
/// example, a known key of eight characters tolerates two typos. The tolerance depends on the length, because short
/// keys would otherwise match unrelated words.
const CHARACTERS_PER_ERROR: usize = 4;

/// Whether an unknown key of the configuration file appears to enable a security setting. The guess is based on the
/// key's name and on the names of the keys nested in it.
pub(super) fn looks_like_security_setting(entry: &YamlEntry) -> bool {
    if is_off(&entry.value) {
        return false;
    }
    let key = entry.key.to_lowercase();
    if closest(&key, security_keys()).is_some() {
        return true;
    }
    // A key such as `x-tls: &tls` only holds values for use elsewhere.
    if entry.has_anchor {
        return false;
    }
    let mut words = key.split(|c: char| !c.is_alphanumeric());
    words.any(|word| SECURITY_WORDS.contains(&word))
        || matches!(&entry.value, YamlValue::Mapping(inner) if inner.iter().any(looks_like_security_setting))
}

/// Whether a YAML `value` is empty or false. A setting with such a value enables nothing, so ignoring it cannot weaken
/// security.
pub(super) fn is_off(value: &YamlValue) -> bool {
    match value {
        YamlValue::Null => true,
        YamlValue::Scalar(text) => ["", "false", "no", "off"].contains(&&*text.to_lowercase()),
        YamlValue::List(items) => items.iter().all(is_off),
        YamlValue::Mapping(entries) => entries.iter().all(|entry| is_off(&entry.value)),
    }
}

/// Returns the known key that the unknown `key` most resembles, if any.
pub(super) fn suggestion(key: &str) -> Option<&'static str> {
    let key = key.to_lowercase();
    closest(&key, table::flag_names().chain(security_keys())).filter(|known| *known != key)
}

fn security_keys() -> impl Iterator<Item = &'static str> {
    table::security_flag_names().chain(blocks::security_keys())
}

fn closest(key: &str, known: impl Iterator<Item = &'static str>) -> Option<&'static str> {
    similar_names::closest(key, known, CHARACTERS_PER_ERROR)
}
