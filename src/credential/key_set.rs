//! The JWT keys that a member currently uses: at most one signing key, and the keys that verify tokens.
//!
//! Each verification key has its own rules for claims. The rules for an identity provider therefore never apply to the
//! tokens that members issue at login. Nor can a provider bypass its rules by signing a token that looks like a login
//! token.

use super::claims::{JwtClaimRequirements, JwtClaims};
use super::jwks::{self, JwksKey};
use super::jwt_crypto::install_crypto_provider;
use super::jwt_keys::{JwtError, SigningKey, unused_private_blocks};
use super::public_keys::{JwtKeyType, method_of_alg, read_pem_keys};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde_json::{Map, Value};
use std::sync::Arc;

/// Maximum number of keys in a JWKS file. A token without a `kid` is tried with every key, so the number bounds the
/// work that an unauthenticated client can cause.
const JWKS_KEYS_MAX: usize = 64;

/// The contents of one key file. The type does not implement `Debug`, because the file may hold a secret.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct KeyFile {
    /// Prefix for error messages about this key file, such as `/etc/jwt.pub: `. It is empty if the key was not read
    /// from a path.
    pub(super) error_prefix: String,
    pub(super) bytes: Vec<u8>,
}

impl KeyFile {
    fn error(&self, option: &'static str) -> impl Fn(String) -> JwtError {
        move |reason| JwtError::Key(option, format!("{}{reason}", self.error_prefix))
    }
}

/// The contents of the files that the options `priv-key`, `pub-key` and `jwks` name.
#[derive(Clone, Default, PartialEq, Eq)]
pub(super) struct JwtKeyFileContents {
    pub(super) private: Option<KeyFile>,
    pub(super) public: Vec<KeyFile>,
    pub(super) jwks: Option<KeyFile>,
}

/// A key that a member trusts to verify JWTs, together with the rules that the claims of those JWTs must meet.
#[derive(Clone)]
pub(super) struct TrustedKey {
    listed: JwksKey,
    rules: JwtClaimRequirements,
    /// Number of the first key set since which the key has been trusted without interruption.
    since: u64,
}

impl TrustedKey {
    /// Whether this key should be tried for a JWT whose header has the signing `method` and the key `id` (`kid`). Both
    /// of these conditions must hold:
    ///
    /// - If this key is restricted to one signing method, it is `method`.
    /// - If both this key and the JWT have a key id, the ids are equal.
    fn is_candidate(&self, method: &str, id: Option<&str>) -> bool {
        let JwksKey {
            id: own_id,
            method: own_method,
            ..
        } = &self.listed;
        own_method.as_deref().is_none_or(|own| own == method)
            && own_id.as_deref().zip(id).is_none_or(|(own, id)| own == id)
    }
}

/// The keys with which a member signs and verifies JWTs.
#[derive(Clone, Default)]
pub(super) struct JwtKeySet {
    /// Number of key sets that the member had before this one.
    number: u64,
    pub(super) signing: Option<SigningKey>,
    pub(super) trusted: Vec<Arc<TrustedKey>>,
    /// One message for each key of the JWKS file that cannot be used.
    pub(super) skipped: Vec<String>,
    /// One message for each key file with a certificate or another PEM block that is not used.
    pub(super) unused: Vec<String>,
}

impl JwtKeySet {
    /// Builds the set of JWT keys from the contents of the key `files`.
    ///
    /// - `method` is the signing method of the keys from the options `priv-key` and `pub-key`. It may be empty if
    ///   neither option is given.
    /// - `rules` are the requirements on the claims of tokens that are signed by a key from the JWKS file.
    ///
    /// # Errors
    /// Returns a [`JwtError`] if the method is unknown, a key is missing or invalid, or `pub-key` lacks the public key
    /// of `priv-key`.
    pub(super) fn parse(
        method: &str,
        files: &JwtKeyFileContents,
        rules: &JwtClaimRequirements,
    ) -> Result<JwtKeySet, JwtError> {
        install_crypto_provider();
        let mut set = JwtKeySet::default();
        if files.private.is_some() || !files.public.is_empty() || files.jwks.is_none() {
            set.add_own_keys(method, files)?;
        }
        if let Some(file) = &files.jwks {
            let list = jwks::read(&file.bytes).map_err(file.error("jwks"))?;
            let count = list.keys.len();
            if count > JWKS_KEYS_MAX {
                let reason =
                    format!("the file has {count} keys, but at most {JWKS_KEYS_MAX} are supported");
                return Err(file.error("jwks")(reason));
            }
            set.trust(list.keys, rules);
            set.skipped = list.skipped;
            set.note_unused("jwks", file, list.unused);
        }
        Ok(set)
    }

    fn add_own_keys(&mut self, method: &str, files: &JwtKeyFileContents) -> Result<(), JwtError> {
        let kind =
            JwtKeyType::of_method(method).ok_or_else(|| JwtError::Method(method.to_owned()))?;
        let private = files.private.as_ref();
        if kind == JwtKeyType::Hmac && private.is_none_or(|file| file.bytes.is_empty()) {
            return Err(JwtError::MissingKey("priv-key"));
        }
        let read = |file: &KeyFile| {
            SigningKey::read(method, kind, &file.bytes).map_err(file.error("priv-key"))
        };
        self.signing = private.map(read).transpose()?;
        let mut keys = Vec::new();
        if let Some(file) = private.filter(|_| kind != JwtKeyType::Hmac) {
            self.note_unused("priv-key", file, unused_private_blocks(&file.bytes));
        }
        for file in &files.public {
            // As in etcd, the HMAC methods ignore `pub-key`.
            if kind == JwtKeyType::Hmac {
                let unused = format!("the whole file, because {method} has no public key");
                self.note_unused("pub-key", file, Some(unused));
                continue;
            }
            let (found, unused) = read_pem_keys(&file.bytes).map_err(file.error("pub-key"))?;
            self.note_unused("pub-key", file, unused);
            if found.iter().any(|key| key.kind != kind) {
                let reason = format!("wrong key type for {method}");
                return Err(file.error("pub-key")(reason));
            }
            keys.extend(found);
        }
        match &self.signing {
            Some(signing) if keys.is_empty() => keys.push(signing.public.clone()),
            Some(signing) if !keys.contains(&signing.public) => return Err(JwtError::Mismatch),
            None if keys.is_empty() => return Err(JwtError::MissingKey("pub-key")),
            _ => {}
        }
        let listed = keys.into_iter().map(|key| JwksKey {
            key,
            id: None,
            method: Some(method.to_owned()),
        });
        self.trust(listed.collect(), &JwtClaimRequirements::default());
        Ok(())
    }

    fn note_unused(&mut self, option: &str, file: &KeyFile, unused: Option<String>) {
        let message = |unused| format!("{option}: {}{unused}", file.error_prefix);
        self.unused.extend(unused.map(message));
    }

    fn trust(&mut self, keys: Vec<JwksKey>, rules: &JwtClaimRequirements) {
        for listed in keys {
            let rules = rules.clone();
            self.trusted.push(Arc::new(TrustedKey {
                listed,
                rules,
                since: 0,
            }));
        }
    }

    /// Whether `key`, which is from this set or an earlier one, has been trusted ever since.
    pub(super) fn trusts(&self, key: &TrustedKey) -> bool {
        self.find(key).is_some_and(|own| own.since == key.since)
    }

    /// Makes this set the successor of `previous`.
    pub(super) fn succeed(&mut self, previous: &JwtKeySet) {
        self.number = previous.number + 1;
        for key in &mut self.trusted {
            Arc::make_mut(key).since = previous.find(key).map_or(self.number, |it| it.since);
        }
    }

    /// Returns the key with the same key material and the same rules for claims.
    fn find(&self, key: &TrustedKey) -> Option<&Arc<TrustedKey>> {
        let mut trusted = self.trusted.iter();
        trusted.find(|own| own.listed.key == key.listed.key && own.rules == key.rules)
    }

    /// Returns a signed JWT with `claims`, or `None` if there is no signing key. If the member's JWKS file gives the
    /// signing key a key id (`kid`), that id goes into the token's header.
    pub(super) fn sign(&self, claims: &Value) -> Option<String> {
        let signing = self.signing.as_ref()?;
        let listed = self.trusted.iter().map(|trusted| &trusted.listed);
        let mut own = listed.filter(|listed| listed.key == signing.public);
        signing.sign(own.find_map(|listed| listed.id.as_deref()), claims)
    }

    /// Verifies the JWT `token` at the Unix time `now`. Returns its claims and the trusted key that verified it.
    ///
    /// A token cannot supply its own key: the header fields `jwk`, `jku`, `x5c` and `x5u` are ignored.
    ///
    /// # Errors
    /// Returns the reason why the token is invalid. It quotes nothing from the token.
    pub(super) fn verify(
        &self,
        token: &str,
        now: u64,
    ) -> Result<(JwtClaims, &Arc<TrustedKey>), &'static str> {
        const MALFORMED: &str = "the token is not a JWT";
        let (message, signature) = token.rsplit_once('.').ok_or(MALFORMED)?;
        let (header, claims) = message.split_once('.').ok_or(MALFORMED)?;
        // The library's parser of headers rejects ES512, and any extension whose value is not a string.
        let header = decode_object(header).ok_or(MALFORMED)?;
        let method = method_of_alg(header.get("alg").and_then(Value::as_str).ok_or(MALFORMED)?);
        let id = header.get("kid").and_then(Value::as_str);
        let mut reason =
            "no trusted key that matches the token's kid and alg verifies the signature";
        for trusted in &self.trusted {
            let key = &trusted.listed.key;
            if !trusted.is_candidate(method, id)
                || !key.verifies(method, message.as_bytes(), signature)
            {
                continue;
            }
            // etcd ignores the header field `crit`, so it is enforced only for tokens that are not in etcd's format.
            if header.contains_key("crit") && trusted.rules != JwtClaimRequirements::default() {
                reason = "the token's header requires an extension (crit)";
                continue;
            }
            let claims = decode_object(claims).ok_or(MALFORMED)?;
            match trusted.rules.check(&claims, now) {
                Ok(claims) => return Ok((claims, trusted)),
                Err(problem) => reason = problem,
            }
        }
        Err(reason)
    }

    /// Returns a name for each trusted JWT key, for log messages. The name is the key id (`kid`), or the key's
    /// fingerprint if it has no id.
    pub(super) fn trusted_names(&self) -> Vec<String> {
        let name = |trusted: &Arc<TrustedKey>| {
            let JwksKey { key, id, .. } = &trusted.listed;
            id.clone().unwrap_or_else(|| key.fingerprint())
        };
        self.trusted.iter().map(name).collect()
    }
}

fn decode_object(part: &str) -> Option<Map<String, Value>> {
    serde_json::from_slice(&BASE64.decode(part).ok()?).ok()
}
