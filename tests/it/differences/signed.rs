//! Checks for the rows of `docs/differences.md` about JWTs. Both servers use the same signing key.

use super::Row;
use super::guarded::{Guarded, shown};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use serde_json::{Value, json};

const KEYS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/credential/testdata");

/// Returns the `--auth-token` flag that both servers are started with.
pub(super) fn flag() -> String {
    format!("--auth-token=jwt,sign-method=RS256,pub-key={KEYS}/rsa.pub,priv-key={KEYS}/rsa.key")
}

pub(super) static ROWS: &[Row] = &[
    Row {
        id: "signed-ahead",
        shows: |guarded| {
            Box::pin(async {
                let revision = |claims: &Value| claims["revision"].as_u64().unwrap() + 1;
                read(guarded, |claims| {
                    claims["revision"] = revision(claims).into()
                })
                .await
            })
        },
        explains: None,
    },
    Row {
        id: "signed-for-a-stranger",
        shows: |guarded| Box::pin(read(guarded, |claims| claims["username"] = "dave".into())),
        explains: None,
    },
    Row {
        id: "signed-for-nobody",
        shows: |guarded| Box::pin(read(guarded, |claims| claims["username"] = "".into())),
        explains: None,
    },
    Row {
        id: "signed-later",
        shows: |guarded| {
            Box::pin(read(guarded, |claims| {
                claims["iat"] = 32_000_000_000_u64.into()
            }))
        },
        explains: None,
    },
];

/// Applies `change` to the claims of alice's JWT, signs it again with the valid key, and returns the result of a read
/// with it.
async fn read(guarded: &Guarded, change: impl Fn(&mut Value)) -> String {
    let token = guarded.anyone.login("alice", "alicepw").await.unwrap();
    let claims = BASE64.decode(token.split('.').nth(1).unwrap()).unwrap();
    let mut claims: Value = serde_json::from_slice(&claims).unwrap();
    change(&mut claims);
    let key = std::fs::read(format!("{KEYS}/rsa.key")).unwrap();
    let key = jsonwebtoken::EncodingKey::from_rsa_pem(&key).unwrap();
    let head = jsonwebtoken::Header::new(jsonwebtoken::Algorithm::RS256);
    let token = jsonwebtoken::encode(&head, &json!(claims), &key).unwrap();
    shown(guarded.anyone.presenting("token", &token).get("a").await)
}
