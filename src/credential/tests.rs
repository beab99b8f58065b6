//! Tests of JWT key sets, of the tokens of identity providers, and of reloading key files.
//!
//! `testdata/keys.jwks` and `testdata/service-account.tokens` were made from the PEM keys with Python's `cryptography`
//! package, so they do not depend on the code under test.

use super::jwt::{Jwt, JwtSettings, KeyFileReader};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use jsonwebtoken::{Algorithm, EncodingKey};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

macro_rules! data {
    ($name:literal) => {
        include_str!(concat!("testdata/", $name))
    };
}

const JWKS: &str = data!("keys.jwks");
const ISSUER: &str = "https://kubernetes.default.svc";
const NOW: u64 = 2_000;
const NO_KEY: &str = "no trusted key that matches the token's kid and alg verifies the signature";

#[derive(Clone, Default)]
struct InMemoryKeyFiles(Arc<Mutex<BTreeMap<PathBuf, Vec<u8>>>>);

impl InMemoryKeyFiles {
    fn write(&self, name: &str, contents: impl AsRef<[u8]>) -> &InMemoryKeyFiles {
        let contents = contents.as_ref().to_vec();
        self.0.lock().unwrap().insert(name.into(), contents);
        self
    }
}

impl KeyFileReader for InMemoryKeyFiles {
    fn read(&mut self, path: &Path) -> io::Result<Vec<u8>> {
        let contents = self.0.lock().unwrap().get(path).cloned();
        contents.ok_or(io::ErrorKind::NotFound.into())
    }
}

fn provider_settings() -> JwtSettings {
    let mut settings = JwtSettings {
        jwks: Some("jwks".into()),
        ..JwtSettings::default()
    };
    settings.claims.issuers = vec![ISSUER.to_owned()];
    settings.claims.audiences = vec!["etcd".to_owned()];
    settings.claims.user_claim = Some("sub".to_owned());
    settings.claims.revision_optional = true;
    settings
}

fn load(settings: &JwtSettings, jwks: impl AsRef<[u8]>) -> Result<Jwt, String> {
    Jwt::load(
        settings,
        InMemoryKeyFiles::default().write("jwks", jwks).clone(),
    )
}

/// Returns a `Jwt` that is loaded from in-memory key files, and those files. The file named `key` holds `private`, and
/// the file named `pub` holds `public`.
fn signer(method: &str, private: &str, public: &str) -> (Jwt, InMemoryKeyFiles) {
    let files = InMemoryKeyFiles::default();
    files.write("key", private).write("pub", public);
    let settings = JwtSettings {
        method: method.to_owned(),
        private: Some("key".into()),
        public: vec!["pub".into()],
        ..JwtSettings::default()
    };
    (Jwt::load(&settings, files.clone()).unwrap(), files)
}

fn reload(jwt: &Jwt) {
    jwt.poll_key_files();
    jwt.poll_key_files();
}

fn user_of(jwt: &Jwt, token: &str) -> Result<String, &'static str> {
    jwt.verify(token, NOW).map(|(claims, _)| claims.user.0)
}

fn login(jwt: &Jwt) -> String {
    jwt.sign(&"alice".into(), 7, NOW).unwrap()
}

fn sign_with(header: &Value, claims: &Value, key: &EncodingKey, method: Algorithm) -> String {
    let message = [header, claims].map(|part| BASE64.encode(part.to_string()));
    let message = message.join(".");
    let signature = jsonwebtoken::crypto::sign(message.as_bytes(), key, method).unwrap();
    format!("{message}.{signature}")
}

fn sign(header: &Value, claims: &Value) -> String {
    let key = EncodingKey::from_ed_der(pem::parse(data!("ed25519.key")).unwrap().contents());
    sign_with(header, claims, &key, Algorithm::EdDSA)
}

/// Returns the claims of a valid token from an identity provider, overwritten with the fields of `changes`. A field
/// whose value is `null` removes that claim.
fn claims_with(changes: &Value) -> Value {
    let mut claims = json!({ "iss": ISSUER, "aud": "etcd", "sub": "alice", "exp": NOW + 1 });
    let fields = claims.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    claims
}

fn provider_token(changes: &Value) -> String {
    let header = json!({ "alg": "EdDSA", "kid": "ed25519" });
    sign(&header, &claims_with(changes))
}

#[test]
fn service_account_jwts_are_accepted_with_every_supported_key_type() {
    let odd_jwks = format!("\u{feff}{}", JWKS.replace('\n', "\r\n"));
    let pem = [
        data!("rsa.pub"),
        data!("p256.pub"),
        data!("p384.pub"),
        data!("p521.pub"),
        data!("ed25519.pub"),
    ];
    let pem = format!("\u{feff}{}", pem.concat().replace('\n', "\r\n"));
    let tokens: Vec<&str> = data!("service-account.tokens").lines().collect();
    assert_eq!(tokens.len(), 10);
    for keys in [odd_jwks, pem] {
        let jwt = load(&provider_settings(), keys).unwrap();
        for token in &tokens {
            let (claims, _) = jwt.verify(token, NOW).unwrap();
            assert_eq!(claims.user.as_str(), "system:serviceaccount:shop:cart");
            assert_eq!(claims.revision, None);
        }
    }
}

#[test]
fn identity_provider_jwt_is_accepted_only_if_all_its_claims_are_valid() {
    let jwt = load(&provider_settings(), JWKS).unwrap();
    for changes in [
        json!({}),
        json!({ "aud": ["other", "etcd"] }),
        json!({ "nbf": NOW + 60 }),
    ] {
        let user = user_of(&jwt, &provider_token(&changes));
        assert_eq!(user.as_deref(), Ok("alice"), "{changes}");
    }
    for (changes, reason) in [
        (json!({ "iss": null }), "iss claim"),
        (json!({ "iss": "https://kubernetes.default" }), "iss claim"),
        (json!({ "iss": [ISSUER] }), "iss claim"),
        (json!({ "aud": null }), "aud claim"),
        (json!({ "aud": "etcd2" }), "aud claim"),
        (json!({ "aud": [] }), "aud claim"),
        (json!({ "aud": ["other", ["etcd"]] }), "aud claim"),
        (json!({ "exp": null }), "no exp"),
        (json!({ "exp": 0 }), "no exp"),
        (json!({ "exp": NOW }), "expired"),
        (json!({ "exp": "4102444800" }), "not a number"),
        (json!({ "nbf": "4102444800" }), "not a number"),
        (json!({ "nbf": NOW + 61 }), "in the future"),
        (json!({ "sub": "" }), "holds the user"),
        (json!({ "sub": 7 }), "holds the user"),
        (json!({ "sub": null, "username": "a" }), "holds the user"),
        (json!({ "sub": "root" }), "root"),
        (json!({ "sub": "root", "revision": 1 }), "root"),
        (json!({ "revision": "1" }), "revision claim"),
    ] {
        let error = user_of(&jwt, &provider_token(&changes)).unwrap_err();
        assert!(error.contains(reason), "{changes}: {error}");
    }
}

#[test]
fn user_name_can_be_derived_from_the_email_claim_of_a_jwt() {
    let mut settings = provider_settings();
    settings.claims.user_claim = Some("email".to_owned());
    settings.claims.user_prefix = Some("sso:".to_owned());
    let jwt = load(&settings, JWKS).unwrap();
    let user = |changes| user_of(&jwt, &provider_token(&changes));
    assert_eq!(user(json!({ "email": "root" })).as_deref(), Ok("sso:root"));
    let is_accepted =
        |verified| user(json!({ "email": "a@b", "email_verified": verified })).is_ok();
    for verified in [json!(true), json!("true"), json!("True")] {
        assert!(is_accepted(verified.clone()), "{verified}");
    }
    for verified in [
        json!(false),
        json!("false"),
        json!(""),
        json!(1),
        json!([true]),
    ] {
        assert!(!is_accepted(verified.clone()), "{verified}");
    }
}

#[test]
fn jwt_is_rejected_if_its_header_names_a_wrong_key_id_or_algorithm() {
    let jwt = load(&provider_settings(), JWKS).unwrap();
    let claims = claims_with(&json!({}));
    let check = |header| user_of(&jwt, &sign(&header, &claims)).map(drop);
    assert_eq!(check(json!({ "alg": "EdDSA" })), Ok(()));
    assert_eq!(check(json!({ "alg": "EdDSA", "version": 2 })), Ok(()));
    assert_eq!(check(json!({ "alg": "EdDSA", "kid": "new" })), Err(NO_KEY));
    assert_eq!(check(json!({ "alg": "EdDSA", "kid": "rsa" })), Err(NO_KEY));
    assert_eq!(check(json!({ "alg": "none" })), Err(NO_KEY));
    assert!(check(json!({ "alg": "EdDSA", "crit": ["b64"] })).is_err());
    let set: Value = serde_json::from_str(JWKS).unwrap();
    let public = BASE64.decode(set["keys"][4]["x"].as_str().unwrap());
    for secret in [&public.unwrap()[..], data!("ed25519.pub").as_bytes()] {
        let (header, key) = (
            json!({ "alg": "HS256" }),
            EncodingKey::from_secret(secret).unwrap(),
        );
        let token = sign_with(&header, &claims, &key, Algorithm::HS256);
        assert_eq!(user_of(&jwt, &token), Err(NO_KEY));
    }
    let only_rs256 = JWKS.replace(r#""use": "sig""#, r#""alg": "RS256""#);
    let jwt = load(&provider_settings(), only_rs256).unwrap();
    let tokens = data!("service-account.tokens").lines().take(6);
    let accepted: Vec<bool> = tokens.map(|token| user_of(&jwt, token).is_ok()).collect();
    assert_eq!(accepted, [true, false, false, false, false, false]);
}

#[test]
fn identity_provider_key_cannot_sign_a_valid_login_jwt() {
    let mut settings = provider_settings();
    (settings.method, settings.private) = ("EdDSA".to_owned(), Some("key".into()));
    let files = InMemoryKeyFiles::default();
    files.write("jwks", JWKS);
    files.write("key", data!("ed25519-next.key"));
    let jwt = Jwt::load(&settings, files).unwrap();
    assert_eq!(user_of(&jwt, &login(&jwt)).as_deref(), Ok("alice"));
    let claims = json!({ "username": "root", "revision": 7, "exp": NOW + 1 });
    assert!(user_of(&jwt, &sign(&json!({ "alg": "EdDSA" }), &claims)).is_err());
}

#[test]
fn key_id_in_an_issued_jwt_comes_from_the_jwks_file() {
    for (method, private, id) in [
        ("RS256", data!("rsa.key"), "rsa"),
        ("ES512", data!("p521.key"), "p521"),
    ] {
        let mut settings = JwtSettings {
            jwks: Some("jwks".into()),
            ..JwtSettings::default()
        };
        let verifier = load(&settings, JWKS).unwrap();
        (settings.method, settings.private) = (method.to_owned(), Some("key".into()));
        let files = InMemoryKeyFiles::default();
        files.write("jwks", JWKS).write("key", private);
        let token = login(&Jwt::load(&settings, files).unwrap());
        let header = BASE64.decode(token.split('.').next().unwrap()).unwrap();
        assert_eq!(serde_json::from_slice::<Value>(&header).unwrap()["kid"], id);
        assert_eq!(user_of(&verifier, &token).as_deref(), Ok("alice"));
        let without_revision = provider_token(&json!({ "username": "alice" }));
        assert!(user_of(&verifier, &without_revision).is_err());
    }
}

#[test]
fn jwks_file_loads_only_if_at_least_one_key_is_usable() {
    let set: Value = serde_json::from_str(JWKS).unwrap();
    let changed = |field: &str, value: Value| {
        let mut key = set["keys"][0].clone();
        key[field] = value;
        key
    };
    for (key, reason) in [
        (changed("use", "enc".into()), "not meant for"),
        (changed("key_ops", json!(["encrypt"])), "not meant for"),
        (changed("alg", "HS256".into()), "not a signing method"),
        (changed("n", "AQAB".into()), "this key has 17"),
        (changed("n", "!".into()), "base64url"),
        (changed("kty", "AKP".into()), "not a complete"),
        (json!({ "kty": "oct", "k": "c2VjcmV0" }), "a secret"),
    ] {
        let alone = json!({ "keys": [key] }).to_string();
        let error = load(&provider_settings(), alone).unwrap_err();
        assert!(error.starts_with("jwks: jwks: no key can"), "{error}");
        assert!(error.contains(reason), "{error}");
        let mixed = json!({ "keys": [key, set["keys"][4]] }).to_string();
        let jwt = load(&provider_settings(), mixed).unwrap();
        assert_eq!(jwt.key_status().trusted, 1);
    }
    let too_many = json!({ "keys": vec![&set["keys"][4]; 65] }).to_string();
    for text in ["", "{}", "[]", &JWKS[..100], &too_many] {
        assert!(load(&provider_settings(), text).is_err(), "{text}");
    }
    let jwt = load(&provider_settings(), r#"{"keys":[]}"#).unwrap();
    assert_eq!(user_of(&jwt, &provider_token(&json!({}))), Err(NO_KEY));
}

#[test]
fn only_the_first_certificate_in_a_chain_is_trusted_to_sign_jwts() {
    let chain = [data!("p256.crt"), data!("rsa.crt")].concat();
    let jwt = load(&provider_settings(), chain).unwrap();
    assert_eq!(jwt.key_status().trusted, 1);
    let rs256 = data!("service-account.tokens").lines().next().unwrap();
    assert_eq!(user_of(&jwt, rs256), Err(NO_KEY));
}

#[test]
fn jwt_stays_valid_until_the_old_public_key_is_removed() {
    let (jwt, files) = signer("EdDSA", data!("ed25519.key"), data!("ed25519.pub"));
    let old = login(&jwt);
    let (_, removal) = jwt.verify(&old, NOW).unwrap();
    files.write(
        "pub",
        [data!("ed25519.pub"), data!("ed25519-next.pub")].concat(),
    );
    files.write("key", data!("ed25519-next.key"));
    jwt.poll_key_files();
    assert_eq!(
        login(&jwt),
        old,
        "one poll may see a file that is being written"
    );
    jwt.poll_key_files();
    let new = login(&jwt);
    assert!(new != old && user_of(&jwt, &old).is_ok() && !removal.has_happened());
    files.write("pub", data!("ed25519-next.pub"));
    reload(&jwt);
    assert_eq!(user_of(&jwt, &old), Err(NO_KEY));
    assert!(user_of(&jwt, &new).is_ok() && removal.has_happened());
    reload(&jwt);
    assert_eq!(jwt.key_status().reloads, 2);
    // A stream that was not read in between must end although the key is back.
    files.write(
        "pub",
        [data!("ed25519.pub"), data!("ed25519-next.pub")].concat(),
    );
    reload(&jwt);
    assert!(removal.has_happened() && !jwt.verify(&old, NOW).unwrap().1.has_happened());
}

#[test]
fn previous_jwt_keys_stay_in_use_while_a_key_file_is_replaced() {
    let both = [data!("ed25519.pub"), data!("ed25519-next.pub")].concat();
    let (jwt, files) = signer("EdDSA", data!("ed25519.key"), &both);
    let first_block = data!("ed25519.pub").len();
    // A file that is cut exactly after the first PEM block is still valid, so those lengths are skipped.
    let is_cut = |length: &usize| !(first_block - 1..=first_block).contains(length);
    let cut = (0..both.len() - 1).filter(is_cut).map(|end| &both[..end]);
    let (_, removal) = jwt.verify(&login(&jwt), NOW).unwrap();
    for broken in cut.chain([data!("ed25519-next.pub"), data!("rsa.pub")]) {
        files.write("pub", broken);
        (0..4).for_each(|_| jwt.poll_key_files());
        let status = jwt.key_status();
        assert!(status.trusted == 2 && status.is_outdated, "{broken}");
        files.write("pub", &both);
        jwt.poll_key_files();
        assert!(!jwt.key_status().is_outdated && !removal.has_happened());
    }
}

#[test]
fn only_the_keys_of_valid_files_stay_trusted() {
    let mut settings = provider_settings();
    (settings.method, settings.private) = ("EdDSA".to_owned(), Some("key".into()));
    settings.public = vec!["pub".into()];
    let jwks = settings.jwks.clone().unwrap().display().to_string();
    let (key, public) = (data!("ed25519.key"), data!("ed25519.pub"));
    // The file and its successive contents; whether a login's token and a provider's work, and whether logins do.
    for (name, texts, expected) in [
        (&jwks[..], &[None][..], [true, false, true]),
        (&jwks, &[Some("")], [true, false, true]),
        (&jwks, &[Some("{"), Some("{\"")], [true, false, true]),
        ("key", &[None], [true, true, false]),
        ("pub", &[None], [false, true, false]),
        (
            "pub",
            &[Some(data!("ed25519-next.pub"))],
            [false, true, false],
        ),
    ] {
        let files = InMemoryKeyFiles::default();
        let restore = || {
            [("key", key), ("pub", public), (&jwks, JWKS)]
                .map(|(name, text)| files.write(name, text))
        };
        restore();
        let jwt = Jwt::load(&settings, files.clone()).unwrap();
        let tokens = [login(&jwt), provider_token(&json!({}))];
        let works = |at: usize| user_of(&jwt, &tokens[at]).is_ok();
        for text in texts.iter().cycle().take(5) {
            match text {
                Some(text) => _ = files.write(name, text),
                None => drop(files.0.lock().unwrap().remove(Path::new(name))),
            }
            jwt.poll_key_files();
        }
        assert_eq!(
            [works(0), works(1), jwt.can_sign()],
            expected,
            "{name} {texts:?}"
        );
        restore();
        reload(&jwt);
        assert!(works(0) && works(1) && jwt.can_sign());
    }
}

#[test]
fn replaced_hmac_secret_signs_like_that_of_a_new_member() {
    let (jwt, files) = signer("HS256", "a long secret", "");
    let before = login(&jwt);
    files.write("key", "another secret");
    reload(&jwt);
    assert_ne!(login(&jwt), before);
    assert_eq!(login(&jwt), login(&signer("HS256", "another secret", "").0));
}

/// Returns `JWKS` with the same field in each key.
fn jwks_with(field: &str, value: &str) -> Value {
    let mut set: Value = serde_json::from_str(JWKS).unwrap();
    for key in set["keys"].as_array_mut().unwrap() {
        key[field] = value.into();
    }
    set
}

#[test]
fn only_the_jwt_keys_of_a_spiffe_bundle_verify_tokens() {
    for (purpose, is_trusted) in [
        ("jwt-svid", true),
        ("x509-svid", false),
        ("wit-svid", false),
    ] {
        let mut bundle = jwks_with("use", purpose);
        bundle["spiffe_sequence"] = 1.into();
        let other = json!({ "use": "jwt-svid", "kty": "OKP", "crv": "Ed25519", "x": BASE64.encode([7; 32]) });
        bundle["keys"].as_array_mut().unwrap().push(other);
        let jwt = load(&provider_settings(), bundle.to_string()).unwrap();
        for token in data!("service-account.tokens").lines() {
            assert_eq!(user_of(&jwt, token).is_ok(), is_trusted, "{purpose}");
        }
    }
    for empty in [json!({ "keys": null }), jwks_with("use", "x509-svid")] {
        let jwt = load(&provider_settings(), empty.to_string()).unwrap();
        assert_eq!(jwt.key_status().trusted, 0);
    }
}

#[test]
fn optional_issuer_may_be_missing_but_not_wrong() {
    for (issuers, accepts_issuer) in [(vec![], false), (vec![ISSUER.to_owned()], true)] {
        let mut settings = provider_settings();
        (settings.claims.issuers, settings.claims.issuer_optional) = (issuers, true);
        let jwt = load(&settings, JWKS).unwrap();
        for (changes, is_accepted) in [
            (json!({ "iss": null }), true),
            (json!({ "iss": ISSUER }), accepts_issuer),
            (json!({ "iss": "other" }), false),
            (json!({ "iss": [] }), false),
            (json!({ "iss": null, "aud": null }), false),
            (json!({ "iss": null, "aud": "other" }), false),
        ] {
            let user = user_of(&jwt, &provider_token(&changes));
            assert_eq!(user.is_ok(), is_accepted, "{changes}");
        }
    }
}

#[test]
fn both_names_of_the_ed25519_method_work_in_keys_and_tokens() {
    let names = ["EdDSA", "Ed25519"];
    let sets = names.map(|name| jwks_with("alg", name).to_string());
    for keys in [&sets[0], &sets[1], JWKS, data!("ed25519.pub")] {
        let jwt = load(&provider_settings(), keys).unwrap();
        for name in ["EdDSA", "Ed25519", "Ed448", "ed25519"] {
            let token = sign(&json!({ "alg": name }), &claims_with(&json!({})));
            assert_eq!(
                user_of(&jwt, &token).is_ok(),
                names.contains(&name),
                "{name}"
            );
        }
    }
}
