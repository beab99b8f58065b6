//! Plan settings for clusters that use JWTs, and for JWTs that a client signs itself.

use super::RandomRange;
use gatehouse_judge::record::ClusterJwtSettings;
use serde::{Deserialize, Serialize};

/// All signing methods that a member supports.
pub(super) const METHODS: [&str; 13] = [
    "HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256",
    "ES384", "ES512", "EdDSA",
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
    /// The schedule of JWT key rotations. If it is set, members read their JWT keys from files that the simulator
    /// rewrites during the run. They then also accept JWTs from a simulated external identity provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_files: Option<JwtKeyRotationSchedule>,
    /// Whether keys, key files and the identity provider's tokens take random forms from all that the manual allows. A
    /// key file that is made invalid may then have any defect, and each member first tries to start with invalid keys.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub varied_formats: bool,
}

/// Maximum number of JWT key rotations in one run.
pub const KEY_ROTATIONS_MAX: u64 = 4;

/// Schedule on which the JWT keys of the cluster and of its identity provider rotate. A rotation has three steps: all
/// members trust the new key, all sign with it, and all drop the old key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct JwtKeyRotationSchedule {
    /// Number of key rotations, at most [`KEY_ROTATIONS_MAX`]. The run may end before all rotations have finished.
    pub rotations: u64,
    /// Pause before each rotation, in milliseconds.
    pub after_ms: RandomRange,
    /// Pause after the simulator has rewritten one member's key files and before it rewrites the next member's, in
    /// milliseconds.
    pub gap_ms: RandomRange,
    /// Time for which the members still accept the old JWT key after they have all switched to signing with the new
    /// key, in milliseconds.
    pub keep_old_ms: RandomRange,
    /// Probability, in percent, that the simulator leaves one of a member's JWT key files half-written for a short time
    /// while it updates them. This is decided separately for each member in each step of a key rotation. With
    /// [`JwtConfig::varied_formats`], the file may also be invalid in another way.
    pub half_written_percent: u64,
}

impl Default for JwtKeyRotationSchedule {
    fn default() -> JwtKeyRotationSchedule {
        let none = RandomRange { low: 0, high: 0 };
        JwtKeyRotationSchedule {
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
            varied_formats: false,
        }
    }
}

impl JwtConfig {
    /// Returns the JWT settings that the checker needs.
    pub(super) fn rules(&self) -> ClusterJwtSettings {
        ClusterJwtSettings {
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
    /// Whether the JWT is signed by the simulated external identity provider, instead of with the cluster's key. A JWT
    /// from the provider contains no auth revision.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub provider: bool,
    /// Whether the JWT's audience (`aud`) claim names only another service, so that the cluster must reject the JWT.
    /// Applies only if `provider` is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wrong_audience: bool,
    /// Defect of the JWT. Without `provider`, it can only be a missing claim, which is the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flaw: Option<ProviderTokenFlaw>,
}

/// Defect of a token from the identity provider, for which members must reject it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProviderTokenFlaw {
    /// The claim `iss` is not the configured issuer.
    WrongIssuer,
    /// The issuer, the audience or the user is missing.
    MissingClaim,
    /// The claim `exp` is missing.
    NoExpiry,
    /// A time, the auth revision or the user has an invalid JSON value.
    MalformedClaim,
    /// The claim `nbf` is far in the future.
    NotYetValid,
    /// The claim `email_verified` is not `true`. The token is still valid unless `email` holds the user name.
    UnverifiedEmail,
    /// The header requires an extension (`crit`).
    CriticalExtension,
    /// The header's `kid` names no key. The token is still valid if the provider's keys have no ids.
    WrongKeyId,
    /// The header's `alg` is a method for another type of key than the one that signed.
    WrongMethod,
    /// The header's `alg` is `none`, and the signature is empty.
    NoSignature,
    /// The signature is an HMAC with the provider's public key as the secret.
    PublicKeyAsSecret,
    /// The signing key is at most listed in JWKS entries that cannot verify tokens, such as an encryption key.
    UnusableKey,
}

impl ProviderTokenFlaw {
    pub(crate) const ALL: [ProviderTokenFlaw; 12] = [
        ProviderTokenFlaw::WrongIssuer,
        ProviderTokenFlaw::MissingClaim,
        ProviderTokenFlaw::NoExpiry,
        ProviderTokenFlaw::MalformedClaim,
        ProviderTokenFlaw::NotYetValid,
        ProviderTokenFlaw::UnverifiedEmail,
        ProviderTokenFlaw::CriticalExtension,
        ProviderTokenFlaw::WrongKeyId,
        ProviderTokenFlaw::WrongMethod,
        ProviderTokenFlaw::NoSignature,
        ProviderTokenFlaw::PublicKeyAsSecret,
        ProviderTokenFlaw::UnusableKey,
    ];
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(number: &i64) -> bool {
    *number == 0
}
