//! Contents of a member's simulated JWT key files, both valid and invalid.

use super::provider::{IdentityProvider, unusable_entry};
use crate::support::jwt_key::{FormatChooser, JwtKey, PROVIDER_KEY, SHORT_RSA_KEY, UNTRUSTED_KEY};
use gatehouse_plans::plan::JwtConfig;
use serde_json::json;
use std::collections::BTreeMap;

/// Names of a member's JWT key files: its private key, the trusted public keys, and the identity provider's key set.
pub(super) const PRIVATE_FILE: &str = "jwt.key";
pub(super) const PUBLIC_FILE: &str = "jwt.pub";
pub(super) const JWKS_FILE: &str = "provider.jwks";

/// Maximum number of keys in a JWKS file, according to `docs/auth.md`.
const JWKS_KEYS_MAX: usize = 64;

/// Numbers of the JWT keys in one member's key files. The member trusts the keys from `oldest` to `newest`, and signs
/// with the key `signing`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemberJwtKeyIds {
    pub(crate) oldest: u64,
    pub(crate) newest: u64,
    pub(crate) signing: u64,
}

/// Valid contents of the key files that one member reads.
pub(super) struct KeyFileContents {
    pub(super) ids: MemberJwtKeyIds,
    /// Text of each file, by name.
    pub(super) files: BTreeMap<&'static str, String>,
    /// Number of keys in the files that can verify tokens.
    pub(super) trusted_keys: u64,
    /// Number of entries in the JWKS file that members must skip.
    pub(super) unusable_keys: u64,
}

/// An invalid version of one key file, which a member must not load.
pub(super) struct InvalidKeyFile {
    pub(super) name: &'static str,
    /// Contents of the file, or `None` if it is missing.
    pub(super) bytes: Option<Vec<u8>>,
    /// Reason why the file is invalid, as a predicate: "is empty".
    pub(super) problem: &'static str,
}

impl KeyFileContents {
    /// Returns files with the keys `ids` for `member`. A member that only verifies gets no private key.
    pub(super) fn new(
        (config, provider): (&JwtConfig, &IdentityProvider),
        member: u64,
        ids: MemberJwtKeyIds,
        formats: &mut FormatChooser,
    ) -> KeyFileContents {
        let key = |number| JwtKey::of(&config.method, number);
        let trusted = ids.oldest..=ids.newest;
        let pem = |number| formats.one_of(&key(number).public_pems());
        let mut public: Vec<String> = trusted.clone().rev().map(pem).collect();
        if formats.sometimes() {
            public.reverse();
        }
        let (jwks, listed, unusable) = provider.key_file(trusted, &config.method, formats);
        let mut files = BTreeMap::from([(PUBLIC_FILE, public.concat()), (JWKS_FILE, jwks)]);
        if !config.verify_only.contains(&member) {
            files.insert(
                PRIVATE_FILE,
                formats.one_of(&key(ids.signing).private_pems()),
            );
        }
        KeyFileContents {
            ids,
            files,
            trusted_keys: (public.len() + listed) as u64,
            unusable_keys: unusable as u64,
        }
    }

    /// Returns an invalid version of one of the files. `choice` is a random number that selects the file, and `method`
    /// is the cluster's signing method. Without varied formats, the file is half-written.
    pub(super) fn damage(
        &self,
        choice: u64,
        method: &str,
        formats: &mut FormatChooser,
    ) -> InvalidKeyFile {
        let position = usize::try_from(choice % self.files.len() as u64).unwrap_or_default();
        let (&name, text) = self
            .files
            .iter()
            .nth(position)
            .expect("the position is in range");
        let half_written = ("is half-written", Some(cut(text, formats)));
        let mut versions = vec![half_written.clone(), half_written];
        versions.push(formats.one_of(&[("is missing", None), ("is empty", Some(Vec::new()))]));
        let wrong_keys = wrong_keys(name, text, method, formats).into_iter();
        versions.extend(wrong_keys.map(|(problem, text)| (problem, Some(text.into_bytes()))));
        let (problem, bytes) = formats.one_of(&versions);
        InvalidKeyFile {
            name,
            bytes,
            problem,
        }
    }
}

/// Returns the start of `text`, up to a point inside its JSON value or its last PEM block. A PEM file that ends between
/// two blocks would be valid.
fn cut(text: &str, formats: &mut FormatChooser) -> Vec<u8> {
    let shortest = text.rfind("-----BEGIN").unwrap_or(0) + 1;
    let longest = text.trim_end().len() - 1;
    // A file that ends within the first marker of a block is the hardest to recognise.
    let length = match formats.below(4) {
        3 => shortest + formats.below("-----BEGIN".len()),
        _ => longest - formats.below(longest - shortest),
    };
    text.as_bytes()[..length].to_vec()
}

/// Returns complete but invalid replacements for the file `name`, which now holds `text`, each with its problem.
fn wrong_keys(
    name: &str,
    text: &str,
    method: &str,
    formats: &mut FormatChooser,
) -> Vec<(&'static str, String)> {
    let untrusted = JwtKey::of(method, UNTRUSTED_KEY);
    let other_type = JwtKey::of(formats.one_of(&["ES256", "ES384", "RS256"]), PROVIDER_KEY);
    match name {
        PRIVATE_FILE => vec![
            (
                "holds a key that jwt.pub lacks",
                formats.one_of(&untrusted.private_pems()),
            ),
            (
                "holds a key of another type",
                formats.one_of(&other_type.private_pems()),
            ),
        ],
        PUBLIC_FILE => vec![
            (
                "also holds a key of another type",
                format!("{text}{}", formats.one_of(&other_type.public_pems())),
            ),
            (
                "holds a private key",
                formats.one_of(&untrusted.private_pems()),
            ),
        ],
        _ => {
            let too_many = vec![other_type.jwk(false); JWKS_KEYS_MAX + 1];
            vec![
                ("has too many keys", json!({ "keys": too_many }).to_string()),
                (
                    "has no usable key",
                    json!({ "keys": [unusable_entry(formats)] }).to_string(),
                ),
                formats.one_of(&[
                    (
                        "is not a key set",
                        json!({ "error": "not found" }).to_string(),
                    ),
                    ("holds a short RSA key", SHORT_RSA_KEY.to_owned()),
                ]),
            ]
        }
    }
}
