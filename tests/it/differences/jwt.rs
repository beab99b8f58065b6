//! Checks for the rows of `docs/differences.md` about JWTs. Both servers use the same signing key.

use super::EtcdDifferenceTest;
use super::fixture::{AuthFixture, describe};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde_json::{Value, json};

const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/credential/testdata");

/// Returns the `--auth-token` flag with which the JWT checks start both Gatehouse and etcd.
pub(super) fn flag() -> String {
    format!("--auth-token=jwt,sign-method=RS256,pub-key={KEYS}/rsa.pub,priv-key={KEYS}/rsa.key")
}

pub(super) static ROWS: &[EtcdDifferenceTest] = &[
    EtcdDifferenceTest {
        id: "signed-ahead",
        run: |guarded| {
            Box::pin(async {
                let revision = |claims: &Value| claims["revision"].as_u64().unwrap() + 1;
                read_with_claims(guarded, |claims| {
                    claims["revision"] = revision(claims).into()
                })
                .await
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "signed-for-a-stranger",
        run: |guarded| {
            Box::pin(read_with_claims(guarded, |claims| {
                claims["username"] = "dave".into()
            }))
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "signed-for-nobody",
        run: |guarded| {
            Box::pin(read_with_claims(guarded, |claims| {
                claims["username"] = "".into()
            }))
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "signed-later",
        run: |guarded| {
            Box::pin(read_with_claims(guarded, |claims| {
                claims["iat"] = 32_000_000_000_u64.into()
            }))
        },
        explains: None,
    },
];

/// Takes a JWT of the user `alice`, modifies its claims with `change`, and signs it again with the valid signing key.
/// Sends a read with the modified JWT, and returns the result.
async fn read_with_claims(fixture: &AuthFixture, change: impl Fn(&mut Value)) -> String {
    let token = fixture.anonymous.login("alice", "alicepw").await.unwrap();
    let claims = BASE64.decode(token.split('.').nth(1).unwrap()).unwrap();
    let mut claims: Value = serde_json::from_slice(&claims).unwrap();
    change(&mut claims);
    let key = std::fs::read(format!("{KEYS}/rsa.key")).unwrap();
    let key = crate::pki::rsa_signing_key(&key);
    let header = jsonwebtoken::Header::new(jsonwebtoken::Algorithm::RS256);
    gatehouse::internal::credential::jwt::install_crypto_provider();
    let token = jsonwebtoken::encode(&header, &json!(claims), &key).unwrap();
    describe(fixture.anonymous.with_token("token", &token).get("a").await)
}
