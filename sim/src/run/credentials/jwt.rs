//! JWTs in a simulation: the members' keys, and an external issuer that signs tokens outside the cluster. The keys are
//! test data compiled into the binary and protect nothing.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use gatehouse::credential::jwt::Jwt;
use gatehouse_clients::plan::{ExternalJwt, JwtConfig};
use gatehouse_judge::record::{AuthStatus, IssuedJwt};
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use madsim::time::TimeHandle;
use serde::{Deserialize, Serialize};
use std::time::{Duration, SystemTime};

macro_rules! key {
    ($name:literal) => {
        include_bytes!(concat!("../../../../src/credential/testdata/", $name))
    };
}

/// Shared secret for the HMAC methods (`HS256`, `HS384`, `HS512`).
const HMAC_SECRET: &[u8] = b"everybody who verifies has it";

/// Secret that no member trusts, used to sign forged tokens.
const UNTRUSTED_SECRET: &[u8] = b"an untrusted secret";

/// Message for the `expect` calls that load a JWT signing key or sign with one. These operations cannot fail, because
/// the keys are constants and plan validation accepts only supported signing methods.
const KEYS_ARE_VALID: &str =
    "the built-in JWT keys support every signing method that a plan may name";

/// Returns the private and the public key for a signing method. HMAC methods have no public key.
fn keys(method: &str) -> (&'static [u8], Option<&'static [u8]>) {
    match method {
        "ES256" => (key!("p256.key"), Some(key!("p256.pub"))),
        "ES384" => (key!("p384.key"), Some(key!("p384.pub"))),
        "EdDSA" => (key!("ed25519.key"), Some(key!("ed25519.pub"))),
        method if method.starts_with("HS") => (HMAC_SECRET, None),
        _ => (key!("rsa.key"), Some(key!("rsa.pub"))),
    }
}

/// Returns the JWT configuration of `member`. A member that the plan lists as `verify_only` gets no private key, so it
/// cannot sign JWTs.
pub(crate) fn for_member(config: &JwtConfig, member: u64) -> Jwt {
    let (private, public) = keys(&config.method);
    let signs = !config.verify_only.contains(&member);
    let ttl = Duration::from_secs(config.ttl_s);
    Jwt::new(&config.method, signs.then_some(private), public, ttl).expect(KEYS_ARE_VALID)
}

/// JWT claims that members check.
#[derive(Serialize, Deserialize)]
pub(super) struct JwtClaims {
    username: String,
    revision: u64,
    exp: u64,
}

/// Returns the claims of the JWT that `issue` describes. Its auth revision is the cluster's revision, taken from
/// `status`, plus the offset `issue.revision_off`.
pub(super) fn claims(status: AuthStatus, issue: &ExternalJwt) -> JwtClaims {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    let now = now.map_or(0, |now| now.as_secs());
    JwtClaims {
        username: issue.user.clone(),
        revision: status.revision.saturating_add_signed(issue.revision_off),
        exp: now.saturating_add(issue.ttl_s),
    }
}

/// Signs a JWT outside the cluster, as an external token issuer would.
pub(crate) fn issue(config: &JwtConfig, status: AuthStatus, issue: &ExternalJwt) -> String {
    let claims = claims(status, issue);
    let (private, _) = keys(&config.method);
    let (method, key) = if issue.forged {
        let key = EncodingKey::from_secret(UNTRUSTED_SECRET);
        (Algorithm::HS256, Ok(key))
    } else {
        let method = config.method.parse().expect(KEYS_ARE_VALID);
        let key = match method {
            Algorithm::HS256 | Algorithm::HS384 | Algorithm::HS512 => {
                Ok(EncodingKey::from_secret(private))
            }
            Algorithm::ES256 | Algorithm::ES384 => EncodingKey::from_ec_pem(private),
            Algorithm::EdDSA => EncodingKey::from_ed_pem(private),
            _ => EncodingKey::from_rsa_pem(private),
        };
        (method, key)
    };
    let token = jsonwebtoken::encode(&Header::new(method), &claims, &key.expect(KEYS_ARE_VALID));
    token.expect(KEYS_ARE_VALID)
}

/// Decodes the claims of `token` without verifying its signature. `call` is the number of the call that returned the
/// token. Returns `None` if the token is not a JWT.
pub(crate) fn decode(call: u64, token: &str, forged: bool) -> Option<IssuedJwt> {
    let mut parts = token.split('.');
    let (_, body, _) = (parts.next()?, parts.next()?, parts.next()?);
    let body = URL_SAFE_NO_PAD.decode(body).ok()?;
    let claims: JwtClaims = serde_json::from_slice(&body).ok()?;
    Some(IssuedJwt {
        call,
        user: claims.username.into(),
        revision: claims.revision,
        expires_us: run_time_us(claims.exp)?,
        forged,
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
