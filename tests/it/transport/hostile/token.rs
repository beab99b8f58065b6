//! Malformed tokens for the fuzz test. Most messages carry a valid token instead, so that they get past authentication.

use super::KEYS;
use super::message::MessageFuzzer;
use crate::client::GrpcTestClient;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::{Value, json};

/// Metadata keys under which clients send tokens.
const METADATA_KEYS: [&str; 2] = ["token", "authorization"];

/// Token length in bytes that exceeds every server limit.
const TOO_LONG: usize = 40_000;

/// Pool of malformed and unusual tokens.
pub(super) struct MalformedTokenPool(Vec<Vec<u8>>);

impl MalformedTokenPool {
    /// Builds the pool of malformed tokens. It logs in as `root`, and adds altered copies of the resulting token. It
    /// also adds strings that were never valid tokens.
    pub(super) async fn collect(anonymous: &GrpcTestClient) -> MalformedTokenPool {
        let valid = anonymous.login("root", "rootpw").await.unwrap_or_default();
        let (start, end) = valid.split_at(valid.len() / 2);
        let index = valid.rsplit('.').next().unwrap_or_default();
        let mut texts: Vec<Vec<u8>> = [
            String::new(),
            ".".to_owned(),
            "..".to_owned(),
            ".".repeat(300),
            "Bearer ".to_owned(),
            format!("Bearer {valid}"),
            format!("Bearer Bearer {valid}"),
            format!("{valid}."),
            format!(".{valid}"),
            format!("{valid}{valid}"),
            start.to_owned(),
            end.to_owned(),
            format!("x.{index}"),
            "x.-1".to_owned(),
            "x.1e9".to_owned(),
            "x.0x1f".to_owned(),
            format!("x.{}", u64::MAX),
            format!("x.{}0", u64::MAX),
            "x.99999999".to_owned(),
            "x".repeat(TOO_LONG),
            format!("{}.1", "x".repeat(7_000)),
        ]
        .map(String::into_bytes)
        .into();
        texts.push(vec![0xe9, 0xff, b'.', b'1']);
        texts.extend(unusual_jwts().into_iter().map(String::into_bytes));
        MalformedTokenPool(texts)
    }

    /// Picks a random credential for one message, and returns it as a gRPC metadata key and a token.
    ///
    /// In 70 % of calls, the token is the argument `valid`. In 20 %, it is a malformed token from this pool. In the
    /// remaining 10 %, the function returns `None`, so that no token is sent.
    pub(super) fn pick(
        &self,
        fuzzer: &mut MessageFuzzer,
        valid: &str,
    ) -> Option<(&'static str, Vec<u8>)> {
        let key = *fuzzer.pick(&METADATA_KEYS);
        match fuzzer.below(10) {
            0 => None,
            1..=2 => Some((key, fuzzer.pick(&self.0).clone())),
            _ => Some((key, valid.as_bytes().to_vec())),
        }
    }
}

/// Returns JWTs with wrong, missing or unusual claims and headers. Some of them have a valid signature.
fn unusual_jwts() -> Vec<String> {
    gatehouse::internal::credential::jwt::install_crypto_provider();
    let read = |name: &str| std::fs::read(format!("{KEYS}/{name}")).unwrap();
    let signing_key = crate::pki::rsa_signing_key(&read("rsa.key"));
    // Algorithm confusion: a verifier that trusts the token's `alg` would use the public key as an HMAC secret.
    let public = EncodingKey::from_secret(&read("rsa.pub")).unwrap();
    let valid = json!({ "username": "root", "revision": 1 });
    let claims = [
        valid.clone(),
        json!({}),
        json!([]),
        json!({ "username": "root" }),
        json!({ "revision": 1 }),
        json!({ "username": "", "revision": 1 }),
        json!({ "username": 7, "revision": 1 }),
        json!({ "username": "root", "revision": "1" }),
        json!({ "username": "root", "revision": -1 }),
        json!({ "username": "root", "revision": 1e300 }),
        json!({ "username": "root", "revision": u64::MAX }),
        json!({ "username": "root", "revision": 1, "exp": -5 }),
        json!({ "username": "root", "revision": 1, "exp": 1 }),
        json!({ "username": "root", "revision": 1, "exp": "never" }),
        json!({ "username": "root", "revision": 1, "nbf": 1e18 }),
        json!({ "username": "x".repeat(5_000), "revision": 1 }),
    ];
    let encode = |method, claims: &Value, key| {
        jsonwebtoken::encode(&Header::new(method), claims, key).unwrap()
    };
    let mut tokens: Vec<String> = claims
        .iter()
        .map(|claims| encode(Algorithm::RS256, claims, &signing_key))
        .collect();
    tokens.push(encode(Algorithm::HS256, &valid, &public));
    tokens.push(encode(Algorithm::PS256, &valid, &signing_key));
    tokens.push(encode(Algorithm::RS512, &valid, &signing_key));
    let body = BASE64.encode(valid.to_string());
    for header in [
        r#"{"alg":"none"}"#,
        r#"{"alg":"RS256"}"#,
        r#"{"alg":7}"#,
        "{",
        "",
    ] {
        let header = BASE64.encode(header);
        tokens.push(format!("{header}.{body}."));
        tokens.push(format!("{header}.{body}.{body}"));
    }
    tokens
}
