//! Random JWT options, key files and tokens, with a model of `docs/auth.md` that says which of them a member accepts.

use super::checked::dump;
use crate::support::jwt_key::{JwtKey, encode_jwt, sign_with_secret};
use gatehouse::credential::jwt::{JwtClaimRequirements, JwtSettings};
use gatehouse_plans::rng::Rng;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) const SECRET: &str = "a shared secret";
const JWKS_KEYS_MAX: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum TestKey {
    Ed25519(u64),
    Rsa,
    Secret,
}

const PUBLIC_KEYS: [TestKey; 3] = [TestKey::Ed25519(1), TestKey::Ed25519(2), TestKey::Rsa];

impl TestKey {
    pub(super) fn methods(self) -> &'static [&'static str] {
        match self {
            TestKey::Ed25519(_) => &["EdDSA"],
            TestKey::Rsa => &["RS256", "PS256"],
            TestKey::Secret => &["HS256", "HS512"],
        }
    }

    fn pair(self) -> &'static JwtKey {
        match self {
            TestKey::Ed25519(number) => JwtKey::of("EdDSA", number),
            TestKey::Rsa | TestKey::Secret => JwtKey::of("RS256", 0),
        }
    }
}

/// A key with which a member verifies tokens.
#[derive(Clone, Debug)]
pub(super) struct TrustedKey {
    pub(super) key: TestKey,
    id: Option<&'static str>,
    method: Option<&'static str>,
    pub(super) rules: JwtClaimRequirements,
}

/// The contents of the key files, and what a member must make of them.
#[derive(Clone, Default)]
pub(super) struct KeyFiles {
    pub(super) contents: BTreeMap<String, String>,
    /// What each file holds, without key material.
    pub(super) description: Vec<String>,
    /// Parts of the errors of which a member may report any. The files are valid if there are none.
    pub(super) errors: Vec<&'static str>,
    pub(super) trusted: Vec<TrustedKey>,
    /// Number of files with a part that is not used.
    pub(super) partly_unused: usize,
}

/// Returns random options, and the key that signs the tokens of logins if there is a `priv-key`.
pub(super) fn random_settings(rng: &mut Rng) -> (JwtSettings, TestKey) {
    let own = rng.one_of(&[
        TestKey::Ed25519(1),
        TestKey::Ed25519(1),
        TestKey::Rsa,
        TestKey::Secret,
    ]);
    let mut settings = JwtSettings::default();
    own.methods()[0].clone_into(&mut settings.method);
    settings.private = (own == TestKey::Secret || rng.chance(0.7)).then(|| "private".into());
    settings
        .public
        .extend(rng.chance(0.5).then(|| "public".into()));
    let has_keys = settings.private.is_some() || !settings.public.is_empty();
    settings.jwks = (!has_keys || rng.chance(0.8)).then(|| "jwks".into());
    let rules = &mut settings.claims;
    if rng.chance(0.7) {
        rules.revision_optional = rng.chance(0.7);
        rules.issuer_optional = rules.revision_optional && rng.chance(0.5);
        let needs_issuer = rules.revision_optional && !rules.issuer_optional;
        rules
            .issuers
            .extend((needs_issuer || rng.chance(0.5)).then(|| "right".to_owned()));
        rules
            .audiences
            .extend((rules.revision_optional || rng.chance(0.5)).then(|| "right".to_owned()));
        rules.user_prefix = rng.chance(0.2).then(|| "a".to_owned());
    }
    (settings, own)
}

impl KeyFiles {
    pub(super) fn random((settings, own): &(JwtSettings, TestKey), rng: &mut Rng) -> KeyFiles {
        let (mut files, own) = (KeyFiles::default(), *own);
        let mut keys = Vec::new();
        if !settings.public.is_empty() && own == TestKey::Secret {
            files.contents.insert("public".into(), String::new());
            files.partly_unused += 1;
        } else if !settings.public.is_empty() {
            let other = rng.one_of(&PUBLIC_KEYS);
            keys = files.add_pem_file("public", &[own, own, own, own, other], rng);
            files.errors.extend(
                keys.iter()
                    .find(|key| key.methods() != own.methods())
                    .map(|_| "wrong key type"),
            );
        }
        if settings.private.is_some() {
            let has_certificate = own != TestKey::Secret && rng.chance(0.3);
            let text = match own {
                TestKey::Secret => SECRET.to_owned(),
                _ => own.pair().private_pems().swap_remove(0),
            };
            files.contents.insert(
                "private".into(),
                text + if has_certificate { certificate() } else { "" },
            );
            files.partly_unused += usize::from(has_certificate);
            keys.extend(keys.is_empty().then_some(own));
            files
                .errors
                .extend((!keys.contains(&own)).then_some("keys don't match"));
        }
        let (method, rules) = (Some(own.methods()[0]), JwtClaimRequirements::default());
        keys.into_iter()
            .for_each(|key| files.trust(key, (None, method), &rules));
        if settings.jwks.is_some() && rng.chance(0.25) {
            let keys = files.add_pem_file("jwks", &PUBLIC_KEYS, rng);
            keys.into_iter()
                .for_each(|key| files.trust(key, (None, None), &settings.claims));
        } else if settings.jwks.is_some() {
            files.add_key_set(&settings.claims, rng);
        }
        files
    }

    fn trust(
        &mut self,
        key: TestKey,
        (id, method): (Option<&'static str>, Option<&'static str>),
        rules: &JwtClaimRequirements,
    ) {
        let rules = rules.clone();
        self.trusted.push(TrustedKey {
            key,
            id,
            method,
            rules,
        });
    }

    /// Writes a file of public keys from `choices` and of certificates, and returns the keys that a member uses.
    fn add_pem_file(&mut self, name: &str, choices: &[TestKey], rng: &mut Rng) -> Vec<TestKey> {
        let count = rng.one_of(&[0, 1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3]);
        let certificates = |at| {
            if at > 0 || choices[0] == TestKey::Rsa || name == "jwks" {
                0.3
            } else {
                0.0
            }
        };
        // `None` stands for the certificate of the RSA key.
        let blocks: Vec<_> = (0..count)
            .map(|at| (!rng.chance(certificates(at))).then(|| rng.one_of(choices)))
            .collect();
        let text = |block: &Option<TestKey>| {
            block.map_or(certificate().into(), |key| {
                key.pair().public_pems().swap_remove(0)
            })
        };
        self.contents
            .insert(name.into(), blocks.iter().map(text).collect());
        self.description.push(format!("{name}: {}", dump(&blocks)));
        let used = match blocks.first() {
            Some(None) => vec![TestKey::Rsa],
            Some(Some(_)) => blocks.iter().copied().flatten().collect(),
            None => {
                self.errors.push(if name == "jwks" {
                    "neither PEM nor complete JSON"
                } else {
                    "contains no PEM key"
                });
                Vec::new()
            }
        };
        self.partly_unused += usize::from(used.len() < blocks.len());
        used
    }

    fn add_key_set(&mut self, rules: &JwtClaimRequirements, rng: &mut Rng) {
        let count = rng.one_of(&[0, 1, 1, 2, 2, 2, 3, 3, 3, JWKS_KEYS_MAX, JWKS_KEYS_MAX + 1]);
        let (mut entries, before) = (Vec::new(), self.trusted.len());
        for _ in 0..count {
            let key = rng.one_of(&PUBLIC_KEYS);
            let (id, method) = (
                rng.one_of(&[None, Some("one"), Some("two")]),
                rng.one_of(key.methods()),
            );
            let method = rng.chance(0.5).then_some(method);
            let purpose = rng
                .one_of(&[None, Some("sig"), Some("jwt-svid"), Some("enc")])
                .filter(|_| count < 4);
            let mut entry = key.pair().jwk(false);
            for (name, value) in [("kid", id), ("alg", method), ("use", purpose)] {
                value
                    .into_iter()
                    .for_each(|value| entry[name] = value.into());
            }
            entries.push(entry);
            if purpose != Some("enc") {
                self.trust(key, (id, method), rules);
            }
        }
        self.description.push(format!("jwks: {count} entries"));
        self.errors
            .extend((count > JWKS_KEYS_MAX).then_some("at most 64"));
        self.errors
            .extend((count > 0 && self.trusted.len() == before).then_some("no key can be used"));
        let comment = rng.one_of(&["", "", certificate()]);
        self.contents.insert(
            "jwks".into(),
            json!({ "keys": entries, "comment": comment }).to_string(),
        );
    }

    /// Returns the first key that accepts `token` at the Unix time `now`, and the token's user.
    pub(super) fn verify(&self, token: &TestToken, now: u64) -> Option<(&TrustedKey, String)> {
        let (header, claims) = (&token.header, &token.claims);
        self.trusted.iter().find_map(|trusted| {
            let rules = &trusted.rules;
            let is_etcd_format = *rules == JwtClaimRequirements::default();
            let name = claims["username"].as_str()?;
            let user = format!("{}{name}", rules.user_prefix.as_deref().unwrap_or_default());
            let skew = if rules.revision_optional { 60 } else { 0 };
            let conditions = [
                trusted.key == token.key
                    && trusted.method.is_none_or(|method| header["alg"] == method),
                trusted
                    .id
                    .is_none_or(|id| header["kid"].is_null() || header["kid"] == id),
                is_etcd_format || header["crit"].is_null() && !name.is_empty(),
                claims["exp"]
                    .as_u64()
                    .map_or(!rules.revision_optional, |expiry| expiry > now),
                claims["nbf"]
                    .as_u64()
                    .is_none_or(|start| start <= now + skew),
                match claims["iss"].as_str() {
                    Some(issuer) if !rules.issuers.is_empty() => issuer == "right",
                    Some(_) => !rules.issuer_optional,
                    None => rules.issuers.is_empty() || rules.issuer_optional,
                },
                rules.audiences.is_empty()
                    || claims["aud"] == "right"
                    || claims["aud"][1] == "right",
                if rules.revision_optional {
                    user != "root"
                } else {
                    !claims["revision"].is_null()
                },
            ];
            (!conditions.contains(&false)).then_some((trusted, user))
        })
    }
}

fn certificate() -> &'static str {
    TestKey::Rsa
        .pair()
        .certificate()
        .expect("the RSA key has a certificate")
}

pub(super) struct TestToken {
    pub(super) key: TestKey,
    pub(super) header: Value,
    pub(super) claims: Value,
}

impl TestToken {
    /// Returns a token in which each field is likely to be right.
    pub(super) fn random(
        files: &KeyFiles,
        (now, revision): (u64, u64),
        rng: &mut Rng,
    ) -> TestToken {
        let trusted = rng.pick(&files.trusted).filter(|_| rng.chance(0.8));
        let key = trusted.map_or(rng.one_of(&PUBLIC_KEYS), |trusted| trusted.key);
        let mut token = TestToken {
            key,
            header: json!({ "alg": rng.one_of(key.methods()) }),
            claims: json!({}),
        };
        let (none, provides) = (
            Value::Null,
            trusted.is_some_and(|trusted| trusted.rules.revision_optional),
        );
        let fields = [
            (
                "kid",
                json!(trusted.and_then(|trusted| trusted.id)),
                vec![none.clone(), json!("one"), json!("two")],
            ),
            (
                "crit",
                none.clone(),
                vec![none.clone(), json!(["extension"])],
            ),
            (
                "username",
                json!("a"),
                vec![none.clone(), json!(""), json!("root")],
            ),
            (
                "revision",
                json!((!provides).then_some(revision)),
                vec![none.clone(), json!(revision)],
            ),
            (
                "exp",
                json!(now + 1_000),
                vec![none.clone(), json!(now - 10)],
            ),
            (
                "nbf",
                none.clone(),
                vec![json!(now - 10), json!(now + 30), json!(now + 90)],
            ),
            (
                "iss",
                json!("right"),
                vec![none.clone(), none.clone(), json!("wrong")],
            ),
            (
                "aud",
                json!("right"),
                vec![none, json!("wrong"), json!(["wrong", "right"])],
            ),
        ];
        for (at, (name, usual, others)) in fields.into_iter().enumerate() {
            let value = rng
                .pick(&others)
                .filter(|_| rng.chance(0.2))
                .cloned()
                .unwrap_or(usual);
            if !value.is_null() {
                (if at < 2 {
                    &mut token.header
                } else {
                    &mut token.claims
                })[name] = value;
            }
        }
        token
    }

    pub(super) fn encode(&self) -> String {
        let method = self.header["alg"].as_str().unwrap_or_default();
        encode_jwt(&self.header, &self.claims, |message| match self.key {
            TestKey::Secret => sign_with_secret(method, SECRET.as_bytes(), message),
            key => key.pair().sign(method, message),
        })
    }
}
