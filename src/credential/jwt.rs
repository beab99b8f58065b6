//! JSON Web Tokens (JWTs). Logins return tokens in the format of etcd's `server/auth/jwt.go`: user name, auth revision
//! and expiry time. A member can also accept the tokens of an identity provider. The server stores nothing about JWTs.
//! The `state` module decides whether a JWT is still valid for its user.

pub use super::claims::JwtClaimRequirements;
pub use super::jwt_crypto::install_crypto_provider;
pub use super::jwt_keys::JwtError;
pub use super::key_reload::{JwtSettings, KeyFileReader};

pub(crate) use super::claims::JwtClaims;

use super::key_reload::{CurrentJwtKeys, KeyReloader, POLL_INTERVAL, log_keys};
use super::key_set::{JwtKeyFileContents, JwtKeySet, KeyFile, TrustedKey};
use crate::platform::{WatchChannelReceiver, blocking, watched};
use crate::state::UserName;
use serde_json::json;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

const DEFAULT_TTL: Duration = Duration::from_secs(300);

/// Signs and verifies JWTs. It holds the member's keys, the signing method and the lifetime of new tokens. Its `Debug`
/// output does not contain the keys.
pub struct Jwt {
    current: WatchChannelReceiver<CurrentJwtKeys>,
    /// Reloads the keys when their files change. It is `None` if the keys did not come from files.
    reloader: Option<Arc<Mutex<KeyReloader>>>,
    ttl: Duration,
}

/// The state of a member's JWT keys, for its metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct JwtKeyStatus {
    /// Number of keys that the member trusts to verify JWTs.
    pub(crate) trusted: usize,
    /// Number of times that the JWT keys were reloaded because their files had changed.
    pub(crate) reloads: u64,
    /// Whether the latest reload failed because the key files are unreadable or invalid.
    pub(crate) is_outdated: bool,
}

/// Signal that tells a long-running call that the key which signed its JWT is no longer trusted. The default value
/// never fires. It is used for calls without a JWT.
#[derive(Clone, Default)]
pub(crate) struct JwtKeyRemovalSignal(
    Option<(WatchChannelReceiver<CurrentJwtKeys>, Arc<TrustedKey>)>,
);

impl JwtKeyRemovalSignal {
    /// Whether the member has stopped trusting the key that signed the call's JWT.
    pub(crate) fn has_happened(&self) -> bool {
        let is_removed =
            |(current, key): &(WatchChannelReceiver<CurrentJwtKeys>, Arc<TrustedKey>)| {
                !current.get().keys.trusts(key)
            };
        self.0.as_ref().is_some_and(is_removed)
    }

    /// Waits until the member stops trusting the key that signed the call's JWT. If that never happens, the future
    /// never completes.
    pub(crate) async fn wait(&self) {
        if let Some((current, key)) = &self.0
            && let Some(_) = current.wait_for(|now| !now.keys.trusts(key)).await
        {
            return;
        }
        std::future::pending().await
    }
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
        let file = |bytes: &[u8]| KeyFile {
            error_prefix: String::new(),
            bytes: bytes.to_vec(),
        };
        let files = JwtKeyFileContents {
            private: private.map(file),
            public: public.map(file).into_iter().collect(),
            jwks: None,
        };
        let (_, current) = watched(CurrentJwtKeys {
            keys: Arc::new(JwtKeySet::parse(
                method,
                &files,
                &JwtClaimRequirements::default(),
            )?),
            ..CurrentJwtKeys::default()
        });
        Ok(Jwt {
            current,
            reloader: None,
            ttl,
        })
    }

    /// Creates a signer and verifier of JWTs from the key files that `settings` name. A member that uses the returned
    /// `Jwt` reloads the files when they change.
    ///
    /// # Errors
    /// Returns a message that names the invalid file or option. The message never includes key material.
    #[doc(hidden)]
    pub fn load(settings: &JwtSettings, reader: impl KeyFileReader) -> Result<Jwt, String> {
        let reloader = KeyReloader::new(settings.clone(), Box::new(reader))?;
        Ok(Jwt {
            current: reloader.keys(),
            reloader: Some(Arc::new(Mutex::new(reloader))),
            ttl: settings.ttl.unwrap_or(DEFAULT_TTL),
        })
    }

    /// Spawns a task that reloads the key files whenever they change. The task ends when this `Jwt` is dropped. No task
    /// is spawned if the keys did not come from files.
    pub(crate) fn start_reloading(&self) {
        let Some(reloader) = self.reloader.as_ref().map(Arc::downgrade) else {
            return;
        };
        log_keys("loaded the JWT keys", &self.keys());
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                let Some(reloader) = reloader.upgrade() else {
                    return;
                };
                blocking(|| poll(&reloader));
            }
        });
    }

    /// Reads the key files once, as the task of [`Jwt::start_reloading`] does at each interval.
    #[cfg(test)]
    pub(super) fn poll_key_files(&self) {
        self.reloader.iter().for_each(|reloader| poll(reloader));
    }

    fn keys(&self) -> Arc<JwtKeySet> {
        self.current.get().keys
    }

    /// Returns the number of trusted JWT keys and the results of reloading them, for the metrics.
    pub(crate) fn key_status(&self) -> JwtKeyStatus {
        let loaded = self.current.get();
        JwtKeyStatus {
            trusted: loaded.keys.trusted.len(),
            reloads: loaded.reloads,
            is_outdated: loaded.is_outdated,
        }
    }

    pub(crate) fn can_sign(&self) -> bool {
        self.keys().signing.is_some()
    }

    /// Creates a signed JWT for `user`. `revision` is the auth revision at which the user's password was verified, and
    /// `now` is the current Unix time in seconds. Returns `None` if this member has no signing key.
    pub(crate) fn sign(&self, user: &UserName, revision: u64, now: u64) -> Option<String> {
        let exp = now.saturating_add(self.ttl.as_secs());
        let claims = json!({ "username": user.as_str(), "revision": revision, "exp": exp });
        self.keys().sign(&claims)
    }

    /// Verifies the JWT `token` at the Unix time `now`. Returns its claims, and a handle that reports the removal of
    /// the key that signed it.
    ///
    /// # Errors
    /// Returns the reason why the token is invalid. It quotes nothing from the token.
    pub(crate) fn verify(
        &self,
        token: &str,
        now: u64,
    ) -> Result<(JwtClaims, JwtKeyRemovalSignal), &'static str> {
        let keys = self.keys();
        let (claims, key) = keys.verify(token, now)?;
        let watched = |_| (self.current.clone(), Arc::clone(key));
        Ok((
            claims,
            JwtKeyRemovalSignal(self.reloader.as_ref().map(watched)),
        ))
    }
}

fn poll(reloader: &Mutex<KeyReloader>) {
    let reloader = reloader.lock();
    reloader.unwrap_or_else(PoisonError::into_inner).poll();
}

impl fmt::Debug for Jwt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.keys().signing {
            Some(key) => write!(f, "Jwt(signs {})", key.method),
            None => write!(f, "Jwt(verifies)"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
    use jsonwebtoken::{Algorithm, EncodingKey, Header};
    use serde_json::Value;

    const TTL: Duration = Duration::from_secs(60);

    fn secret(method: &str) -> Jwt {
        Jwt::new(method, Some(b"secret"), None, TTL).unwrap()
    }

    fn claims(user: &str, revision: u64) -> Option<JwtClaims> {
        let user = user.into();
        let revision = Some(revision);
        Some(JwtClaims {
            user,
            revision,
            provider_expiry: None,
        })
    }

    fn verified(jwt: &Jwt, token: &str, now: u64) -> Option<JwtClaims> {
        jwt.verify(token, now).ok().map(|(claims, _)| claims)
    }

    /// Returns a correctly signed JWT with the given claims.
    fn signed(claims: &Value) -> String {
        let key = EncodingKey::from_secret(b"secret").unwrap();
        jsonwebtoken::encode(&Header::new(Algorithm::HS256), claims, &key).unwrap()
    }

    #[test]
    fn jwt_is_valid_only_until_its_expiry_time() {
        let jwt = secret("HS256");
        let token = jwt.sign(&"alice".into(), 7, 100).unwrap();
        assert_eq!(verified(&jwt, &token, 159), claims("alice", 7));
        assert_eq!(verified(&jwt, &token, 160), None);
    }

    #[test]
    fn jwt_without_a_valid_signature_is_rejected() {
        let token = secret("HS384").sign(&"alice".into(), 7, 0).unwrap();
        assert_eq!(verified(&secret("HS256"), &token, 0), None);
        let other = Jwt::new("HS384", Some(b"other"), None, TTL).unwrap();
        assert_eq!(verified(&other, &token, 0), None);
        let body = token.split('.').nth(1).unwrap();
        let none = BASE64.encode(br#"{"alg":"none","typ":"JWT"}"#);
        for text in [
            format!("{none}.{body}."),
            format!("{none}.{body}"),
            String::new(),
            "..".to_owned(),
            "a.b.c.d".to_owned(),
        ] {
            assert_eq!(verified(&secret("HS384"), &text, 0), None, "{text}");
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
            assert_eq!(verified(&jwt, &signed(&body), 50), expected, "{body}");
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
