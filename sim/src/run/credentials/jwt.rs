//! JWTs in etcd's format: the keys of members that have no key files, and an external issuer that signs tokens outside
//! the cluster.

use crate::support::jwt_key::{
    FormatChooser, JwtKey, KEYS_ARE_VALID, UNTRUSTED_KEY, encode_jwt, sign_with_secret,
};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use gatehouse::credential::jwt::Jwt;
use gatehouse_judge::record::{AuthStatus, IssuedJwt};
use gatehouse_plans::plan::{ExternalJwt, JwtConfig};
use madsim::time::TimeHandle;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::time::{Duration, SystemTime};

/// Shared secret for the HMAC methods (`HS256`, `HS384`, `HS512`).
const HMAC_SECRET: &[u8] = b"everybody who verifies has it";

/// Secret that no member trusts, used to sign forged tokens.
const UNTRUSTED_SECRET: &[u8] = b"an untrusted secret";

/// Returns the JWT configuration of `member`. A member that the plan lists as `verify_only` gets no private key, so it
/// cannot sign JWTs.
pub(super) fn for_member(config: &JwtConfig, member: u64, formats: &mut FormatChooser) -> Jwt {
    let (method, ttl) = (config.method.as_str(), Duration::from_secs(config.ttl_s));
    if method.starts_with("HS") {
        return Jwt::new(method, Some(HMAC_SECRET), None, ttl).expect(KEYS_ARE_VALID);
    }
    let key = JwtKey::of(method, 1);
    let signs = !config.verify_only.contains(&member);
    let private = signs.then(|| formats.one_of(&key.private_pems()));
    let mut public: Vec<_> = key.public_pems().into_iter().map(Some).collect();
    public.extend(key.certificate().map(|text| Some(text.to_owned())));
    if signs {
        // The member derives the public key from the private key.
        public.push(None);
    }
    let public = formats.one_of(&public);
    let [private, public] = [&private, &public].map(|text| text.as_deref().map(str::as_bytes));
    Jwt::new(method, private, public, ttl).expect(KEYS_ARE_VALID)
}

/// Returns the contents of the file with which etcd signs JWTs by `method`.
pub(crate) fn signing_key(method: &str) -> Vec<u8> {
    match method.starts_with("HS") {
        true => HMAC_SECRET.to_vec(),
        false => JwtKey::of(method, 1)
            .private_pems()
            .swap_remove(0)
            .into_bytes(),
    }
}

/// Configures a member for `method` with one of several invalid combinations of keys, which `docs/auth.md` says
/// "keep a member from starting".
///
/// # Errors
/// Returns a description of the violation if the member accepts the keys.
pub(super) fn try_invalid_keys(method: &str, formats: &mut FormatChooser) -> Result<(), String> {
    let other = JwtKey::of(if method == "EdDSA" { "ES256" } else { "EdDSA" }, 1);
    let other = other.public_pems().swap_remove(0);
    let (problem, private, public) = formats.one_of(&[
        ("no key", None, None),
        ("an empty private key", Some(&b""[..]), None),
        (
            "only a public key of another type",
            None,
            Some(other.as_bytes()),
        ),
    ]);
    match Jwt::new(method, private, public, Duration::from_secs(1)) {
        Ok(_) => Err(format!(
            "accepted the signing method {method} with {problem}"
        )),
        Err(_) => Ok(()),
    }
}

/// JWT claims that members check.
#[derive(Serialize, Deserialize)]
pub(super) struct JwtClaims {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    username: Option<String>,
    revision: u64,
    pub(super) exp: u64,
}

/// Returns the claims of the JWT that `issue` describes. Its auth revision is the cluster's revision, taken from
/// `status`, plus the offset `issue.revision_off`.
pub(super) fn claims(status: AuthStatus, issue: &ExternalJwt) -> JwtClaims {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let now = now.map_or(0, |now| now.as_secs());
    JwtClaims {
        username: issue.flaw.is_none().then(|| issue.user.clone()),
        revision: status.revision.saturating_add_signed(issue.revision_off),
        exp: now.saturating_add(issue.ttl_s),
    }
}

/// Signs a JWT in etcd's format outside the cluster, as an external token issuer would. `key` is the number of the
/// cluster's signing key.
pub(super) fn issue(
    config: &JwtConfig,
    key: u64,
    status: AuthStatus,
    issue: &ExternalJwt,
) -> String {
    let (method, secret) = match issue.forged && config.key_files.is_none() {
        true => ("HS256", UNTRUSTED_SECRET),
        false => (config.method.as_str(), HMAC_SECRET),
    };
    let key = if issue.forged { UNTRUSTED_KEY } else { key };
    let header = json!({ "typ": "JWT", "alg": method });
    encode_jwt(
        &header,
        &json!(claims(status, issue)),
        |message| match method.starts_with("HS") {
            true => sign_with_secret(method, secret, message),
            false => JwtKey::of(method, key).sign(method, message),
        },
    )
}

/// Decodes the claims of `token` without verifying its signature. `call` is the number of the call that returned the
/// token. Returns `None` if the token is not a JWT.
pub(super) fn decode(call: u64, token: &str, forged: bool) -> Option<IssuedJwt> {
    let mut parts = token.split('.');
    let (_, body, _) = (parts.next()?, parts.next()?, parts.next()?);
    let body = URL_SAFE_NO_PAD.decode(body).ok()?;
    let claims: JwtClaims = serde_json::from_slice(&body).ok()?;
    Some(IssuedJwt {
        call,
        user: claims.username.clone().unwrap_or_default().into(),
        revision: claims.revision,
        expires_us: run_time_us(claims.exp)?,
        forged: forged || claims.username.is_none(),
    })
}

/// Converts a Unix time in seconds to microseconds since the start of the run.
pub(super) fn run_time_us(unix_seconds: u64) -> Option<i64> {
    let run_start = SystemTime::now() - TimeHandle::current().elapsed();
    let run_start = run_start.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    let at_us =
        i128::from(unix_seconds) * 1_000_000 - i128::try_from(run_start.as_micros()).ok()?;
    Some(i64::try_from(at_us).unwrap_or(i64::MAX))
}
