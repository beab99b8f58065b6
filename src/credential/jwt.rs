//! JSON Web Tokens (JWTs) in the format of etcd's `server/auth/jwt.go`: user name, auth revision and expiry time. The
//! server stores nothing about issued JWTs. The `state` module decides whether a JWT is still valid for its user.

#[doc(hidden)]
pub use super::jwt_crypto::install_crypto_provider;
pub use super::jwt_keys::JwtError;

use super::es512::Es512Keys;
use crate::planted::{Bug, planted};
use crate::state::UserName;
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use serde_json::{Map, Value, json};
use std::fmt;
use std::time::Duration;

/// Signs and verifies JWTs. It holds the member's keys, the signing method and the lifetime of new tokens. Its `Debug`
/// output does not contain the keys.
pub struct Jwt {
    method: JwtSigningMethod,
    ttl: Duration,
}

/// A JWT signing algorithm together with the keys for it. A member that only verifies tokens has no signing key.
enum JwtSigningMethod {
    Es512(Es512Keys),
    /// Any signing method other than ES512. These methods are implemented by the `jsonwebtoken` crate.
    Other {
        algorithm: Algorithm,
        signing: Option<EncodingKey>,
        verifying: DecodingKey,
        validation: Validation,
    },
}

/// Claims of a verified JWT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct JwtClaims {
    pub(crate) user: UserName,
    /// Auth revision at which the JWT was issued.
    pub(crate) revision: u64,
}

impl Jwt {
    /// Creates a signer and verifier of JWTs that uses the signing `method`. `ttl` is the lifetime of new tokens.
    ///
    /// `private` and `public` are keys in PEM format. For the HMAC methods, such as `HS256`, `private` is instead the
    /// raw shared secret.
    ///
    /// At least one of the two keys is required. A member that has only the public key can verify tokens but cannot
    /// sign them.
    ///
    /// # Errors
    /// Returns a [`JwtError`] if the method is unknown, a key is missing or invalid, or the two keys do not match.
    pub fn new(
        method: &str,
        private: Option<&[u8]>,
        public: Option<&[u8]>,
        ttl: Duration,
    ) -> Result<Jwt, JwtError> {
        install_crypto_provider();
        let method = if method == "ES512" {
            JwtSigningMethod::Es512(Es512Keys::read(private, public)?)
        } else {
            JwtSigningMethod::read(method, private, public)?
        };
        let jwt = Jwt { method, ttl };
        if jwt.can_sign() && !jwt.keys_match() {
            return Err(JwtError::Mismatch);
        }
        Ok(jwt)
    }

    fn keys_match(&self) -> bool {
        let trial = self.sign(&UserName::from("trial"), 1, 0);
        trial.is_some_and(|token| self.verify(&token, 0).is_some())
    }

    /// Whether this member has a key to sign JWTs.
    pub(crate) fn can_sign(&self) -> bool {
        match &self.method {
            JwtSigningMethod::Es512(keys) => keys.can_sign(),
            JwtSigningMethod::Other { signing, .. } => signing.is_some(),
        }
    }

    /// Creates a signed JWT for `user`. `revision` is the auth revision at which the user's password was verified, and
    /// `now` is the current Unix time in seconds. Returns `None` if this member has no signing key.
    pub(crate) fn sign(&self, user: &UserName, revision: u64, now: u64) -> Option<String> {
        let exp = now.saturating_add(self.ttl.as_secs());
        let claims = json!({ "username": user.as_str(), "revision": revision, "exp": exp });
        self.method.sign(&claims)
    }

    /// Verifies the JWT `token` and returns its claims. Returns `None` if the signature is invalid, if a claim has the
    /// wrong type, or if the token is expired or not yet valid at the Unix time `now`. The time checks allow no
    /// tolerance for clock skew.
    pub(crate) fn verify(&self, token: &str, now: u64) -> Option<JwtClaims> {
        let claims = self.method.verify(token)?;
        // Times before 1970 count as past, and times too large for `u64` as future. A missing claim is the same as
        // zero.
        let time_claim = |name: &str| match claims.get(name) {
            None => Some(0.0),
            Some(at) => at.as_f64(),
        };
        let (expiry, not_before) = (time_claim("exp")?, truncate_to_u64(time_claim("nbf")?));
        let is_expired =
            expiry != 0.0 && now >= truncate_to_u64(expiry) && !planted(Bug::ClaimExpiryIgnored);
        if is_expired || now < not_before {
            return None;
        }
        Some(JwtClaims {
            user: UserName(claims.get("username")?.as_str()?.to_owned()),
            revision: truncate_to_u64(claims.get("revision")?.as_f64()?),
        })
    }
}

impl JwtSigningMethod {
    fn read(
        name: &str,
        private: Option<&[u8]>,
        public: Option<&[u8]>,
    ) -> Result<JwtSigningMethod, JwtError> {
        let algorithm = name.parse();
        let algorithm = algorithm.map_err(|_| JwtError::Method(name.to_owned()))?;
        let (signing, verifying) = match algorithm {
            Algorithm::HS256 | Algorithm::HS384 | Algorithm::HS512 => {
                let secret = private.filter(|secret| !secret.is_empty());
                let secret = secret.ok_or(JwtError::MissingKey("priv-key"))?;
                let signing = EncodingKey::from_secret(secret);
                (Some(signing), DecodingKey::from_secret(secret))
            }
            _ => super::jwt_keys::read(algorithm, private, public)?,
        };
        // `Jwt::verify` checks expiry itself, because the library would read the process clock instead of the member's
        // clock.
        let mut validation = Validation::new(algorithm);
        validation.validate_exp = false;
        validation.validate_aud = false;
        validation.required_spec_claims.clear();
        Ok(JwtSigningMethod::Other {
            algorithm,
            signing,
            verifying,
            validation,
        })
    }

    fn sign(&self, claims: &Value) -> Option<String> {
        match self {
            JwtSigningMethod::Es512(keys) => keys.sign(claims),
            JwtSigningMethod::Other {
                algorithm, signing, ..
            } => jsonwebtoken::encode(&Header::new(*algorithm), claims, signing.as_ref()?).ok(),
        }
    }

    /// Returns the claims of `token` if its signature is valid.
    fn verify(&self, token: &str) -> Option<Map<String, Value>> {
        match self {
            JwtSigningMethod::Es512(keys) => keys.verify(token),
            JwtSigningMethod::Other {
                verifying,
                validation,
                ..
            } => {
                let verified = jsonwebtoken::decode(token, verifying, validation);
                Some(verified.ok()?.claims)
            }
        }
    }
}

/// Converts a number from a JWT claim to an integer by dropping its fractional part, as etcd does.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "`as` saturates, which is the intended behaviour"
)]
fn truncate_to_u64(number: f64) -> u64 {
    number as u64
}

impl fmt::Debug for Jwt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let signs = if self.can_sign() { "signs" } else { "verifies" };
        match &self.method {
            JwtSigningMethod::Es512(_) => write!(f, "Jwt({signs} ES512)"),
            JwtSigningMethod::Other { algorithm, .. } => write!(f, "Jwt({signs} {algorithm:?})"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;

    const TTL: Duration = Duration::from_secs(60);

    fn secret(method: &str) -> Jwt {
        Jwt::new(method, Some(b"secret"), None, TTL).unwrap()
    }

    fn claims(user: &str, revision: u64) -> Option<JwtClaims> {
        let user = user.into();
        Some(JwtClaims { user, revision })
    }

    /// Returns a correctly signed JWT with the given claims.
    fn signed(claims: &Value) -> String {
        let key = EncodingKey::from_secret(b"secret");
        jsonwebtoken::encode(&Header::new(Algorithm::HS256), claims, &key).unwrap()
    }

    #[test]
    fn jwt_verifies_with_its_original_claims_until_it_expires() {
        let jwt = secret("HS256");
        let token = jwt.sign(&"alice".into(), 7, 100).unwrap();
        assert_eq!(jwt.verify(&token, 159), claims("alice", 7));
        assert_eq!(jwt.verify(&token, 160), None);
    }

    #[test]
    fn jwt_without_a_valid_signature_is_rejected() {
        let token = secret("HS384").sign(&"alice".into(), 7, 0).unwrap();
        assert_eq!(secret("HS256").verify(&token, 0), None);
        let other = Jwt::new("HS384", Some(b"other"), None, TTL).unwrap();
        assert_eq!(other.verify(&token, 0), None);
        let body = token.split('.').nth(1).unwrap();
        let none = BASE64.encode(br#"{"alg":"none","typ":"JWT"}"#);
        for text in [
            format!("{none}.{body}."),
            format!("{none}.{body}"),
            String::new(),
            "..".to_owned(),
            "a.b.c.d".to_owned(),
        ] {
            assert_eq!(secret("HS384").verify(&text, 0), None, "{text}");
        }
    }

    #[test]
    fn jwt_is_accepted_only_if_its_claims_are_valid_and_complete() {
        let jwt = secret("HS256");
        for (body, expected) in [
            (json!({"username": "a", "revision": 3}), claims("a", 3)),
            (
                json!({"username": "a", "revision": 3.9, "exp": 0}),
                claims("a", 3),
            ),
            (json!({"username": "a", "revision": -1}), claims("a", 0)),
            (
                json!({"username": "a", "revision": 3, "nbf": 50, "aud": "x"}),
                claims("a", 3),
            ),
            (json!({"username": "a", "revision": 3, "nbf": 51}), None),
            (json!({"username": "a", "revision": 3, "exp": 50}), None),
            (json!({"username": "a", "revision": 3, "exp": 0.5}), None),
            (json!({"username": "a", "revision": 3, "exp": -5}), None),
            (json!({"username": "a", "revision": 3, "exp": "soon"}), None),
            (json!({"username": "a", "revision": "3"}), None),
            (json!({"username": 7, "revision": 3}), None),
            (json!({"username": "a"}), None),
            (json!({"revision": 3}), None),
            (json!([1]), None),
        ] {
            assert_eq!(jwt.verify(&signed(&body), 50), expected, "{body}");
        }
    }

    #[test]
    fn jwt_setup_fails_if_the_algorithm_or_a_key_is_invalid() {
        let new = |method, private: Option<&'static [u8]>, public: Option<&'static [u8]>| {
            Jwt::new(method, private, public, TTL)
                .unwrap_err()
                .to_string()
        };
        assert!(new("ES521", None, None).starts_with("sign-method: 'ES521' is not one of"));
        assert_eq!(new("ES512", None, None), "pub-key: a key is needed");
        assert!(new("none", None, None).starts_with("sign-method: 'none'"));
        assert_eq!(new("HS256", None, Some(b"x")), "priv-key: a key is needed");
        assert_eq!(new("RS256", None, None), "pub-key: a key is needed");
        assert!(new("RS256", Some(b"junk"), None).starts_with("priv-key: "));
        assert!(new("ES256", None, Some(b"junk")).starts_with("pub-key: "));
    }
}
