//! Clusters whose logins give signed tokens (JWT), and tokens that somebody outside of the cluster signs.

use gatehouse_judge::record::SignedRules;
use serde::{Deserialize, Serialize};

/// Every method that a member can be started with.
pub(super) const METHODS: [&str; 12] = [
    "HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256",
    "ES384", "EdDSA",
];

/// Logins give signed tokens. The keys belong to the build, so that a seed stays one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SignedTokens {
    /// How they are signed, as `--auth-token` calls it.
    pub method: String,
    /// How long one lives from its login on, seconds of the signing member's time of day.
    pub ttl_s: u64,
    /// Members that have the public key alone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub verify_only: Vec<u64>,
}

impl Default for SignedTokens {
    fn default() -> SignedTokens {
        SignedTokens {
            method: "EdDSA".to_owned(),
            ttl_s: 300,
            verify_only: Vec::new(),
        }
    }
}

impl SignedTokens {
    /// What the judge must know.
    pub(super) fn rules(&self) -> SignedRules {
        SignedRules {
            ttl_s: self.ttl_s,
            verify_only: self.verify_only.clone(),
        }
    }

    /// Whether who verifies could sign as well.
    pub(super) fn has_one_key(&self) -> bool {
        self.method.starts_with("HS")
    }
}

/// A token that somebody signs who has the private key and no password: with the auth revision that an `auth-status` told.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Issue {
    /// Whom it names.
    pub user: String,
    /// How long it lives, seconds; 0 for one that is over.
    pub ttl_s: u64,
    /// What is added to the auth revision.
    #[serde(skip_serializing_if = "is_zero")]
    pub revision_off: i64,
    /// Signs with a key that no member trusts.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub forged: bool,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(number: &i64) -> bool {
    *number == 0
}
