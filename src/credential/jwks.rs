//! Parses a JSON Web Key Set (JWKS, RFC 7517), the format in which identity providers publish their public keys.
//!
//! A set may hold keys for other purposes, so a key that cannot verify tokens is skipped (section 5 of the RFC).

use super::public_keys::{JwtKeyType, VerificationKey, method_of_alg, read_pem_keys};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use jsonwebtoken::jwk::{AlgorithmParameters, EllipticCurve, Jwk, KeyOperations, PublicKeyUse};
use serde_json::Value;

/// Values of the field `use` in a SPIFFE bundle: for the keys of JWTs, and for those of certificate authorities.
const SPIFFE_JWT_USE: &str = "jwt-svid";
const SPIFFE_CERTIFICATE_USE: &str = "x509-svid";

/// One key of a JSON Web Key Set (JWKS). Its key id and signing method, if the set gives them, limit which tokens it
/// may verify.
#[derive(Clone)]
pub(super) struct JwksKey {
    pub(super) key: VerificationKey,
    /// The key id (`kid`) from the JWKS. A key without an id is tried for every token, whichever `kid` the token names.
    pub(super) id: Option<String>,
    /// The only signing method, such as `RS256`, that this key may verify. `None` allows every method that fits the
    /// type of the key.
    pub(super) method: Option<String>,
}

/// The keys that were read from a JSON Web Key Set (JWKS) file, and the reasons why other keys in it were skipped.
#[derive(Default)]
pub(super) struct JwksContents {
    pub(super) keys: Vec<JwksKey>,
    /// One message for each key that was skipped, with the reason.
    pub(super) skipped: Vec<String>,
    /// Description of the blocks of a PEM file that are not used.
    pub(super) unused: Option<String>,
}

/// Parses a file of public keys: a JSON Web Key Set (JWKS), a single JWK, or keys in PEM format. A JWKS whose `keys`
/// list is empty is valid and yields no keys.
///
/// # Errors
/// Returns a message if the file is malformed, or lists keys of which none can be used.
pub(super) fn read(text: &[u8]) -> Result<JwksContents, String> {
    let text = text.strip_prefix(b"\xef\xbb\xbf").unwrap_or(text);
    let mut list = JwksContents::default();
    if text.windows(10).any(|part| part == b"-----BEGIN") && !text.trim_ascii().starts_with(b"{") {
        let unrestricted = |key| JwksKey {
            key,
            id: None,
            method: None,
        };
        let (keys, unused) = read_pem_keys(text)?;
        (list.keys, list.unused) = (keys.into_iter().map(unrestricted).collect(), unused);
        return Ok(list);
    }
    let set: Value = serde_json::from_slice(text)
        .map_err(|cause| format!("the file is neither PEM nor complete JSON in UTF-8: {cause}"))?;
    let entries = match set.get("keys") {
        Some(Value::Array(entries)) => &entries[..],
        // Go encodes an empty list in this way. Rejecting the file would keep the removed keys in use.
        Some(Value::Null) => &[],
        None if set.get("kty").is_some() => std::slice::from_ref(&set),
        _ => {
            return Err(
                "the file is not a JWKS, because its JSON has no array named \"keys\"".to_owned(),
            );
        }
    };
    for (number, entry) in (1..).zip(entries) {
        match read_key(entry) {
            Ok(key) => list.keys.push(key),
            Err(reason) => list.skipped.push(format!("key {number}: {reason}")),
        }
    }
    // A bundle is valid without keys for JWTs. Rejecting it would keep its last key in use.
    let is_for_certificates = |entry: &Value| entry["use"] == SPIFFE_CERTIFICATE_USE;
    if list.keys.is_empty() && !entries.iter().all(is_for_certificates) {
        return Err(format!("no key can be used: {}", list.skipped.join("; ")));
    }
    Ok(list)
}

const UNKNOWN_KEY: &str = "the entry is not a complete RSA, P-256, P-384, P-521 or Ed25519 key";

fn read_key(entry: &Value) -> Result<JwksKey, String> {
    // The parser's message is not passed on, because it may quote a secret.
    let Jwk { common, algorithm } =
        serde_json::from_value(entry.clone()).map_err(|_| UNKNOWN_KEY)?;
    let (purpose, operations) = (common.public_key_use, common.key_operations);
    if purpose
        .is_some_and(|purpose| purpose != PublicKeyUse::Signature && entry["use"] != SPIFFE_JWT_USE)
        || operations.is_some_and(|operations| !operations.contains(&KeyOperations::Verify))
    {
        return Err(
            "the key is not meant for verifying signatures, according to its field 'use' or 'key_ops'"
                .to_owned(),
        );
    }
    let key = verification_key(algorithm)?;
    // The library does not know ES512, so the method is taken from the JSON.
    let method = entry.get("alg").and_then(Value::as_str).map(method_of_alg);
    if let Some(method) = method.filter(|method| JwtKeyType::of_method(method) != Some(key.kind)) {
        return Err(format!(
            "the key's alg {method:?} is not a signing method for this type of key"
        ));
    }
    Ok(JwksKey {
        key,
        id: common.key_id,
        method: method.map(ToOwned::to_owned),
    })
}

fn verification_key(parameters: AlgorithmParameters) -> Result<VerificationKey, String> {
    // The RFC forbids padding, but some providers write it.
    let decode = |text: &str| {
        let decoded = BASE64.decode(text.trim_end_matches('='));
        decoded.map_err(|_| "the key has a number that is not in base64url".to_owned())
    };
    match parameters {
        AlgorithmParameters::RSA(key) => VerificationKey::rsa(&decode(&key.n)?, &decode(&key.e)?),
        AlgorithmParameters::EllipticCurve(key) => {
            let (kind, width) = match key.curve {
                EllipticCurve::P256 => (JwtKeyType::P256, 32_usize),
                EllipticCurve::P384 => (JwtKeyType::P384, 48),
                EllipticCurve::P521 => (JwtKeyType::P521, 66),
                EllipticCurve::Ed25519 => {
                    return Err("an Ed25519 key must have the kty OKP, not EC".to_owned());
                }
                _ => return Err(UNKNOWN_KEY.to_owned()),
            };
            // An uncompressed point is the byte 4 followed by both coordinates. Some providers omit the leading zeros
            // of a coordinate.
            let mut point = vec![4];
            for coordinate in [decode(&key.x)?, decode(&key.y)?] {
                point.resize(point.len() + width.saturating_sub(coordinate.len()), 0);
                point.extend(coordinate);
            }
            VerificationKey::new(kind, &point)
        }
        AlgorithmParameters::OctetKeyPair(key) if key.curve == EllipticCurve::Ed25519 => {
            VerificationKey::new(JwtKeyType::Ed25519, &decode(&key.x)?)
        }
        AlgorithmParameters::OctetKeyPair(_) => {
            Err("a key with the kty OKP must use the curve Ed25519".to_owned())
        }
        AlgorithmParameters::OctetKey(_) => {
            Err("the key is a secret for HMAC, not a public key".to_owned())
        }
        _ => Err(UNKNOWN_KEY.to_owned()),
    }
}
