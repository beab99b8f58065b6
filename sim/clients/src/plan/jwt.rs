//! Plan settings for clusters that use JWTs, and for JWTs that a client signs itself.

use super::RandomRange;
use gatehouse_judge::record::SignedRules;
use serde::{Deserialize, Serialize};

/// All signing methods that a member supports.
pub(super) const METHODS: [&str; 12] = [
    "HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256",
    "ES384", "EdDSA",
];

/// Settings of a cluster whose logins return JWTs. The signing keys are built into the simulator, so that a seed always
/// produces the same run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct JwtConfig {
    /// The signing method, as named in `--auth-token`.
    pub method: String,
    /// Lifetime of a JWT, in seconds. It counts from the login, as measured on the wall clock of the member that signs
    /// the JWT.
    pub ttl_s: u64,
    /// Members that have only the public key, and so can verify tokens but not issue them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub verify_only: Vec<u64>,
    /// If set, members read their keys from files that can change, and also accept tokens from an identity provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_files: Option<JwtKeyFiles>,
}

/// Maximum number of key rotations in one run.
pub const KEY_ROTATIONS_MAX: u64 = 4;

/// Schedule on which the JWT keys of the cluster and of its identity provider rotate. A rotation has three steps: all
/// members trust the new key, all sign with it, and all drop the old key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct JwtKeyFiles {
    /// Number of rotations, at most [`KEY_ROTATIONS_MAX`]. The run does not wait for them to finish.
    pub rotations: u64,
    /// Pause before each rotation, in milliseconds.
    pub after_ms: RandomRange,
    /// Pause between writing the files of one member and those of the next, in milliseconds.
    pub gap_ms: RandomRange,
    /// Time for which the old key stays trusted once no member signs with it, in milliseconds.
    pub keep_old_ms: RandomRange,
    /// Probability that one of a member's files is half-written for a while before each step, in percent.
    pub half_written_percent: u64,
}

impl Default for JwtKeyFiles {
    fn default() -> JwtKeyFiles {
        let none = RandomRange { low: 0, high: 0 };
        JwtKeyFiles {
            rotations: 1,
            after_ms: none,
            gap_ms: none,
            keep_old_ms: none,
            half_written_percent: 0,
        }
    }
}

impl Default for JwtConfig {
    fn default() -> JwtConfig {
        JwtConfig {
            method: "EdDSA".to_owned(),
            ttl_s: 300,
            verify_only: Vec::new(),
            key_files: None,
        }
    }
}

impl JwtConfig {
    /// Returns the JWT settings that the checker needs.
    pub(super) fn rules(&self) -> SignedRules {
        SignedRules {
            ttl_s: self.ttl_s,
            verify_only: self.verify_only.clone(),
        }
    }

    /// Returns whether the signing method uses one shared secret, so that every member that can verify a JWT can also
    /// sign one.
    pub(super) fn is_symmetric(&self) -> bool {
        self.method.starts_with("HS")
    }
}

/// A JWT that a client signs itself with the cluster's private key, instead of logging in. The JWT carries the auth
/// revision that an `auth-status` step returned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ExternalJwt {
    /// The user that the token names.
    pub user: String,
    /// Token lifetime, in seconds. 0 gives a token that has already expired.
    pub ttl_s: u64,
    /// Offset that the client adds to the cluster's auth revision before it puts that revision in the JWT. A negative
    /// offset gives an outdated revision, and a positive offset gives a future revision.
    #[serde(skip_serializing_if = "is_zero")]
    pub revision_off: i64,
    /// Whether to sign with a key that no member trusts.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub forged: bool,
    /// Whether the token comes from the identity provider. It then has no auth revision.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub provider: bool,
    /// Whether the identity provider issues the token for another service.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wrong_audience: bool,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(number: &i64) -> bool {
    *number == 0
}
