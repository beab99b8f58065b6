//! Simulated JWT key files, for plans with `signed_tokens.key_files`.
//!
//! Keys are numbered from 1. Each number stands for two Ed25519 keys that are rotated together. One is the cluster's
//! own key, in PEM files. The other is the key of an identity provider, in a JWKS file. The history records what the
//! files contained when a member loaded them. It does not record which keys the member parsed from them.

use super::jwt;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use gatehouse::credential::jwt::{Jwt, JwtSettings, KeyFileReader};
use gatehouse_clients::plan::{ExternalJwt, JwtConfig, KEY_ROTATIONS_MAX};
use gatehouse_judge::record::{AuthStatus, HistoryEventKind, IssuedJwt};
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const ISSUER: &str = "https://provider.example";
const AUDIENCE: &str = "gatehouse";

/// Names of a member's JWT key files: its private key, the trusted public keys, and the identity provider's key set.
pub(crate) const FILE_NAMES: [&str; 3] = ["jwt.key", "jwt.pub", "provider.jwks"];

/// Start of the DER encoding of an Ed25519 private key (RFC 8410). The 32 bytes of the key follow.
const PRIVATE_PREFIX: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// Start of the DER encoding of an Ed25519 public key. The 32 bytes of the key follow.
const PUBLIC_PREFIX: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";

/// Id of a JWT signing key that no member trusts. It is used to sign forged tokens.
const UNTRUSTED_KEY: u64 = 0;

/// Owner of a JWT signing key: the cluster itself, or an external identity provider.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum JwtKeyOwner {
    Cluster,
    Provider,
}

fn private_der(owner: JwtKeyOwner, key: u64) -> Vec<u8> {
    let seed = [key, owner as u64, 0, 0].map(u64::to_le_bytes);
    [PRIVATE_PREFIX, seed.as_flattened()].concat()
}

/// Public keys of all JWT signing keys that a plan can use, by owner and key id.
static PUBLIC_KEYS: LazyLock<BTreeMap<(JwtKeyOwner, u64), Vec<u8>>> = LazyLock::new(|| {
    let public = |(owner, key)| {
        let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(&private_der(owner, key));
        let pair = pair.expect("any 32 bytes are an Ed25519 key");
        ((owner, key), pair.public_key().as_ref().to_vec())
    };
    let keys = 1..=KEY_ROTATIONS_MAX + 1;
    let keys = keys.flat_map(|key| [(JwtKeyOwner::Cluster, key), (JwtKeyOwner::Provider, key)]);
    keys.map(public).collect()
});

fn pem(label: &str, der: &[u8]) -> String {
    let body = STANDARD.encode(der);
    format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
}

/// Ids of the JWT keys in one member's key files. The member trusts the keys from `oldest` to `newest`, and signs with
/// the key `signing`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemberJwtKeyIds {
    pub(crate) oldest: u64,
    pub(crate) newest: u64,
    pub(crate) signing: u64,
}

impl MemberJwtKeyIds {
    const FIRST: MemberJwtKeyIds = MemberJwtKeyIds {
        oldest: 1,
        newest: 1,
        signing: 1,
    };

    /// Returns the contents of the file `name`, one of [`FILE_NAMES`].
    fn file(self, name: &str) -> String {
        let trusted = self.oldest..=self.newest;
        let public_pem = |key| {
            let public = &PUBLIC_KEYS[&(JwtKeyOwner::Cluster, key)];
            pem("PUBLIC KEY", &[PUBLIC_PREFIX, public].concat())
        };
        let jwk = |key: u64| {
            let x = URL_SAFE_NO_PAD.encode(&PUBLIC_KEYS[&(JwtKeyOwner::Provider, key)]);
            json!({ "kty": "OKP", "crv": "Ed25519", "kid": key.to_string(), "x": x })
        };
        match name {
            "jwt.key" => pem(
                "PRIVATE KEY",
                &private_der(JwtKeyOwner::Cluster, self.signing),
            ),
            "jwt.pub" => trusted.rev().map(public_pem).collect(),
            _ => json!({ "keys": trusted.map(jwk).collect::<Vec<_>>() }).to_string(),
        }
    }
}

/// State of one member's JWT key files: the keys that were last written to them, and the keys that the member last
/// loaded from them.
#[derive(Clone, Copy)]
struct MemberJwtKeyFiles {
    written: MemberJwtKeyIds,
    loaded: MemberJwtKeyIds,
    /// Name of the key file that is currently truncated to simulate an unfinished write, if any.
    half_written: Option<&'static str>,
}

struct SimulatedKeyFiles {
    members: BTreeMap<u64, MemberJwtKeyFiles>,
    /// Id of the key with which the simulator signs JWTs when it acts as an issuer outside the cluster.
    external_key: u64,
}

/// The JWT keys of a run: those of every member, and those that sign tokens outside the cluster.
#[derive(Clone)]
pub(crate) struct SimulatedJwtKeys {
    config: Option<JwtConfig>,
    files: Arc<Mutex<SimulatedKeyFiles>>,
    /// Callback that adds an event to the run's history, for example when a member loads its key files.
    record: Arc<dyn Fn(HistoryEventKind) + Send + Sync>,
}

impl SimulatedJwtKeys {
    /// Creates the simulated JWT keys for a plan whose JWT settings are `config`. `record` is a callback that adds an
    /// event to the run's history.
    pub(crate) fn new(
        config: Option<JwtConfig>,
        record: impl Fn(HistoryEventKind) + Send + Sync + 'static,
    ) -> SimulatedJwtKeys {
        let files = SimulatedKeyFiles {
            members: BTreeMap::new(),
            external_key: 1,
        };
        SimulatedJwtKeys {
            config,
            files: Arc::new(Mutex::new(files)),
            record: Arc::new(record),
        }
    }

    fn files(&self) -> MutexGuard<'_, SimulatedKeyFiles> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn with_member<T>(&self, member: u64, access: impl FnOnce(&mut MemberJwtKeyFiles) -> T) -> T {
        access(
            self.files()
                .members
                .entry(member)
                .or_insert(MemberJwtKeyFiles {
                    written: MemberJwtKeyIds::FIRST,
                    loaded: MemberJwtKeyIds::FIRST,
                    half_written: None,
                }),
        )
    }

    /// Returns the signer and verifier with which `member` boots, or `None` if the plan uses simple tokens.
    pub(crate) fn for_member(&self, member: u64) -> Option<Jwt> {
        let config = self.config.as_ref()?;
        if config.key_files.is_none() {
            return Some(jwt::for_member(config, member));
        }
        // A member does not start with a broken key file, so its operator restores the file first.
        self.with_member(member, |files| files.half_written = None);
        let [private, public, jwks] = FILE_NAMES;
        let mut settings = JwtSettings::default();
        settings.method.clone_from(&config.method);
        settings.ttl = Some(Duration::from_secs(config.ttl_s));
        settings.private = (!config.verify_only.contains(&member)).then(|| private.into());
        settings.public = vec![public.into()];
        settings.jwks = Some(jwks.into());
        settings.claims.issuers = vec![ISSUER.to_owned()];
        settings.claims.audiences = vec![AUDIENCE.to_owned()];
        settings.claims.user_claim = Some("sub".to_owned());
        settings.claims.revision_optional = true;
        let reader = MemberJwtKeyFileReader(self.clone(), member);
        Some(Jwt::load(&settings, reader).expect("the simulated key files are valid"))
    }

    /// Simulates an unfinished write by truncating the key file `name` of `member`. The file stays truncated until the
    /// next call of [`SimulatedJwtKeys::write`], or until the member boots.
    pub(crate) fn half_write(&self, member: u64, name: &'static str) {
        self.with_member(member, |files| files.half_written = Some(name));
    }

    /// Overwrites the JWT key files of `member`, so that they hold the keys with the ids in `keys`.
    pub(crate) fn write(&self, member: u64, keys: MemberJwtKeyIds) {
        self.with_member(member, |files| {
            (files.written, files.half_written) = (keys, None);
        });
    }

    /// Whether `member` has loaded the current contents of its JWT key files.
    pub(crate) fn has_reloaded(&self, member: u64) -> bool {
        let MemberJwtKeyFiles {
            written, loaded, ..
        } = self.with_member(member, |files| *files);
        // A member that only verifies does not read the private key.
        let mut verifiers = self.config.iter().flat_map(|config| &config.verify_only);
        (written.oldest, written.newest) == (loaded.oldest, loaded.newest)
            && (written.signing == loaded.signing || verifiers.any(|other| *other == member))
    }

    /// Selects, by its id, the key with which the simulator signs JWTs when it acts as an issuer outside the cluster.
    pub(crate) fn sign_externally_with(&self, key: u64) {
        self.files().external_key = key;
    }

    /// Creates and signs a JWT as an issuer outside the cluster would. `issue` describes the token. Returns `None` if
    /// the plan uses simple tokens instead of JWTs.
    pub(crate) fn issue(&self, status: AuthStatus, issue: &ExternalJwt) -> Option<String> {
        let config = self.config.as_ref()?;
        if config.key_files.is_none() {
            return Some(jwt::issue(config, status, issue));
        }
        let key = match issue.forged {
            true => UNTRUSTED_KEY,
            false => self.files().external_key,
        };
        let mut header = Header::new(Algorithm::EdDSA);
        let mut claims = json!(jwt::claims(status, issue));
        let mut owner = JwtKeyOwner::Cluster;
        if issue.provider {
            let mut audiences = vec!["other-service"];
            audiences.extend((!issue.wrong_audience).then_some(AUDIENCE));
            let exp = &claims["exp"];
            claims = json!({ "iss": ISSUER, "aud": audiences, "sub": issue.user, "exp": exp });
            header.kid = Some(self.files().external_key.to_string());
            owner = JwtKeyOwner::Provider;
        }
        let key = EncodingKey::from_ed_der(&private_der(owner, key));
        let token = jsonwebtoken::encode(&header, &claims, &key);
        Some(token.expect("the simulated keys are valid"))
    }

    /// Decodes the claims of the JWT `token`. `call` is the number of the call that returned the token. If the plan
    /// uses key files, also records in the history which key signed the token. Returns `None` if the token is not a
    /// JWT.
    pub(crate) fn decode(&self, call: u64, token: &str, forged: bool) -> Option<IssuedJwt> {
        if self.config.as_ref()?.key_files.is_none() {
            return jwt::decode(call, token, forged);
        }
        let (message, signature) = token.rsplit_once('.')?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        let signer = PUBLIC_KEYS.iter().find(|(_, public)| {
            let public = UnparsedPublicKey::new(&ED25519, public);
            public.verify(message.as_bytes(), &signature).is_ok()
        });
        if let Some((&(_, signing_key), _)) = signer {
            (self.record)(HistoryEventKind::SignedWith { call, signing_key });
        }
        jwt::decode(call, token, forged).or_else(|| decode_provider_token(call, message, forged))
    }
}

/// Decodes the claims of a JWT from the simulated external identity provider. `message` is the JWT without its
/// signature, and `call` is the number of the call that produced it.
fn decode_provider_token(call: u64, message: &str, forged: bool) -> Option<IssuedJwt> {
    let body = URL_SAFE_NO_PAD.decode(message.split_once('.')?.1).ok()?;
    let claims: Value = serde_json::from_slice(&body).ok()?;
    let user = claims["sub"].as_str()?;
    let is_for_cluster = claims["aud"].as_array()?.contains(&AUDIENCE.into());
    Some(IssuedJwt {
        call,
        user: user.into(),
        revision: IssuedJwt::NO_REVISION,
        expires_us: jwt::run_time_us(claims["exp"].as_u64()?)?,
        forged: forged || !is_for_cluster || user == "root",
    })
}

/// Reader through which one member reads its simulated JWT key files. The second field is the member's number.
struct MemberJwtKeyFileReader(SimulatedJwtKeys, u64);

impl KeyFileReader for MemberJwtKeyFileReader {
    fn read(&mut self, path: &Path) -> io::Result<Vec<u8>> {
        let name = path.to_str().unwrap_or_default();
        let files = self.0.with_member(self.1, |files| *files);
        let mut contents = files.written.file(name).into_bytes();
        if files.half_written == Some(name) {
            contents.truncate(contents.len() - 40);
        }
        Ok(contents)
    }

    fn loaded(&mut self) {
        let MemberJwtKeyFileReader(keys, member) = self;
        let loaded = keys.with_member(*member, |files| {
            files.loaded = files.written;
            files.loaded
        });
        (keys.record)(HistoryEventKind::KeysLoaded {
            member: *member,
            oldest_key: loaded.oldest,
            newest_key: loaded.newest,
            signing_key: loaded.signing,
        });
    }
}
