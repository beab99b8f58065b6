//! Keys that verify JWTs, and the signing methods that each kind of key supports.
//!
//! A key is checked when it is loaded. The libraries detect an unsuitable key only when they verify a token, and give
//! no reason, so a member would start and then reject every token.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use jsonwebtoken::DecodingKey;
use p521::ecdsa::signature::Verifier as _;
use p521::ecdsa::{Signature, VerifyingKey};
use p521::elliptic_curve::sec1::ToSec1Point as _;
use p521::pkcs8::der::asn1::ObjectIdentifier;
use pem::Pem;
use sha2::{Digest as _, Sha256};
use std::ops::RangeInclusive;
use x509_cert::der::asn1::UintRef;
use x509_cert::der::{Decode as _, Encode as _};
use x509_cert::spki::SubjectPublicKeyInfoRef;

/// ASN.1 object identifier (OID) that marks a key as an RSA key. This OID and the OIDs of the other supported key types
/// and curves come from RFC 8017, RFC 5480 and RFC 8410.
const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
pub(super) const ELLIPTIC: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");
pub(super) const P256: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7");
pub(super) const P384: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.34");
const P521: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.35");

/// RSA key sizes that the `ring` crate accepts, in bits.
const RSA_BITS: RangeInclusive<usize> = 2048..=8192;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JwtKeyType {
    Hmac,
    Rsa,
    P256,
    P384,
    P521,
    Ed25519,
}

impl JwtKeyType {
    /// Returns the type of key that the signing `method` needs, or `None` if the method is unknown.
    pub(super) fn of_method(method: &str) -> Option<JwtKeyType> {
        Some(match method {
            "HS256" | "HS384" | "HS512" => JwtKeyType::Hmac,
            "RS256" | "RS384" | "RS512" | "PS256" | "PS384" | "PS512" => JwtKeyType::Rsa,
            "ES256" => JwtKeyType::P256,
            "ES384" => JwtKeyType::P384,
            "ES512" => JwtKeyType::P521,
            "EdDSA" => JwtKeyType::Ed25519,
            _ => return None,
        })
    }
}

/// Returns the signing method that the field `alg` of a token or a key names. `Ed25519` (RFC 9864) is the newer name of
/// `EdDSA` with the only curve that is supported here.
pub(super) fn method_of_alg(alg: &str) -> &str {
    match alg {
        "Ed25519" => "EdDSA",
        other => other,
    }
}

/// A key that verifies JWTs: a public key, or the shared secret of an HMAC method. Equality depends only on the key
/// itself, not on the file format that it was read from. The type does not implement `Debug`, so that a secret cannot
/// be logged by accident.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct VerificationKey {
    pub(super) kind: JwtKeyType,
    /// The key material. Depending on `kind`, it is an HMAC secret, an RSA public key in PKCS#1 format, an uncompressed
    /// elliptic-curve point, or an Ed25519 public key.
    bytes: Vec<u8>,
}

impl VerificationKey {
    /// Creates a verification key of type `kind`. Depending on `kind`, `bytes` is an HMAC secret, an RSA public key in
    /// PKCS#1 format, or an elliptic-curve point.
    pub(super) fn new(kind: JwtKeyType, bytes: &[u8]) -> Result<VerificationKey, String> {
        let mut bytes = bytes.to_vec();
        match (kind, bytes.len()) {
            (JwtKeyType::Hmac, _) | (JwtKeyType::P256, 65) | (JwtKeyType::P384, 97) => {}
            (JwtKeyType::Ed25519, 32) => {}
            (JwtKeyType::Rsa, _) => check_rsa_size(&bytes)?,
            (JwtKeyType::P521, _) => {
                let point = p521::PublicKey::from_sec1_bytes(&bytes);
                let point = point.map_err(|_| "the key is not a point on P-521")?;
                bytes = point.to_sec1_point(false).as_bytes().to_vec();
            }
            _ => return Err(format!("the {kind:?} key is compressed or incomplete")),
        }
        Ok(VerificationKey { kind, bytes })
    }

    /// Creates an RSA key from its big-endian `modulus` and `exponent`.
    pub(super) fn rsa(modulus: &[u8], exponent: &[u8]) -> Result<VerificationKey, String> {
        let encode = || [UintRef::new(modulus)?, UintRef::new(exponent)?].to_der();
        VerificationKey::new(
            JwtKeyType::Rsa,
            &encode().map_err(|cause| cause.to_string())?,
        )
    }

    /// Reads a PEM block that holds a public key or a certificate.
    pub(super) fn from_pem(block: &Pem) -> Result<VerificationKey, String> {
        match block.tag() {
            "RSA PUBLIC KEY" => VerificationKey::new(JwtKeyType::Rsa, block.contents()),
            "PUBLIC KEY" => VerificationKey::from_key_info(block.contents()),
            "CERTIFICATE" => {
                let info = x509_cert::Certificate::from_der(block.contents())
                    .and_then(|parsed| parsed.tbs_certificate().subject_public_key_info().to_der());
                VerificationKey::from_key_info(&info.map_err(|cause| cause.to_string())?)
            }
            other => Err(format!("the PEM block {other} is not a public key")),
        }
    }

    fn from_key_info(der: &[u8]) -> Result<VerificationKey, String> {
        let info = SubjectPublicKeyInfoRef::from_der(der).map_err(|cause| cause.to_string())?;
        let kind = match (info.algorithm.oid, info.algorithm.parameters_oid().ok()) {
            (RSA, _) => JwtKeyType::Rsa,
            (ED25519, _) => JwtKeyType::Ed25519,
            (ELLIPTIC, Some(P256)) => JwtKeyType::P256,
            (ELLIPTIC, Some(P384)) => JwtKeyType::P384,
            (ELLIPTIC, Some(P521)) => JwtKeyType::P521,
            _ => return Err("the key is not RSA, P-256, P-384, P-521 or Ed25519".to_owned()),
        };
        VerificationKey::new(kind, info.subject_public_key.raw_bytes())
    }

    /// Returns a short fingerprint of the key for log messages, which is the same on every member. For an HMAC secret
    /// it is just the word `secret`, so that nothing about the secret is revealed.
    pub(super) fn fingerprint(&self) -> String {
        if self.kind == JwtKeyType::Hmac {
            return "secret".to_owned();
        }
        let hash = Sha256::digest(&self.bytes);
        format!(
            "{:08x}",
            u32::from_be_bytes([0, 1, 2, 3].map(|at| hash[at]))
        )
    }

    /// Whether `signature`, in base64url, is a valid signature of `message` for this key and the signing `method`.
    ///
    /// The result is false if `method` is meant for another type of key. A forged token therefore cannot make the
    /// member use a public key as an HMAC secret.
    pub(super) fn verifies(&self, method: &str, message: &[u8], signature: &str) -> bool {
        if JwtKeyType::of_method(method) != Some(self.kind) {
            return false;
        }
        let key = match self.kind {
            JwtKeyType::Hmac => DecodingKey::from_secret(&self.bytes),
            JwtKeyType::Rsa => Ok(DecodingKey::from_rsa_der(&self.bytes)),
            JwtKeyType::P256 | JwtKeyType::P384 => Ok(DecodingKey::from_ec_der(&self.bytes)),
            JwtKeyType::Ed25519 => Ok(DecodingKey::from_ed_der(&self.bytes)),
            JwtKeyType::P521 => return self.verify_es512(message, signature).is_some(),
        };
        let verified = key.and_then(|key| {
            jsonwebtoken::crypto::verify(signature, message, &key, method.parse()?)
        });
        verified.unwrap_or(false)
    }

    /// Verifies an ES512 signature (RFC 7518, section 3.4), which the `jsonwebtoken` crate does not support.
    fn verify_es512(&self, message: &[u8], signature: &str) -> Option<()> {
        let signature = Signature::from_slice(&BASE64.decode(signature).ok()?).ok()?;
        let key = VerifyingKey::from_sec1_bytes(&self.bytes).ok()?;
        key.verify(message, &signature).ok()
    }
}

/// Checks that an RSA public key has a supported number of bits. `der` is the DER encoding of the key's modulus and
/// exponent.
fn check_rsa_size(der: &[u8]) -> Result<(), String> {
    let numbers = Vec::<UintRef<'_>>::from_der(der).map_err(|cause| cause.to_string())?;
    let [modulus, _] = numbers[..] else {
        return Err("an RSA key must consist of a modulus and an exponent".to_owned());
    };
    let modulus = modulus.as_bytes();
    let unused = modulus
        .first()
        .map_or(0, |byte| byte.leading_zeros() as usize);
    let bits = modulus.len() * 8 - unused;
    if RSA_BITS.contains(&bits) {
        return Ok(());
    }
    let (min, max) = RSA_BITS.into_inner();
    Err(format!(
        "an RSA key needs {min} to {max} bits, but this key has {bits}"
    ))
}

/// Parses a PEM file. The parser's own messages are not passed on, because they quote the file.
pub(super) fn pem_blocks(text: &[u8]) -> Result<Vec<Pem>, String> {
    let reason = "the file has a malformed PEM block; look for a blank or a cut line in it";
    pem::parse_many(text).map_err(|_| reason.to_owned())
}

/// Reads the public keys in a PEM file. If the file starts with a certificate, only that certificate's key is returned.
/// Any further certificates belong to its issuers, whose keys must not be trusted to sign tokens. The second value
/// describes the blocks that are not used, if there are any.
///
/// # Errors
/// Returns a message if the file has no key, ends within a block, or has a key that cannot be used.
pub(super) fn read_pem_keys(text: &[u8]) -> Result<(Vec<VerificationKey>, Option<String>), String> {
    let blocks = pem_blocks(text)?;
    // The parser skips an incomplete block, which would silently drop a key of a half-written file.
    let is_marker = |line: &&[u8]| line.trim_ascii_start().starts_with(b"-----BEGIN");
    let last_line = text.trim_ascii_end().rsplit(|byte| *byte == b'\n').next();
    let is_cut = last_line.is_some_and(|line| !line.is_empty() && b"-----BEGIN".starts_with(line));
    if is_cut || text.split(|byte| *byte == b'\n').filter(is_marker).count() > blocks.len() {
        return Err("the file ends in the middle of a PEM block".to_owned());
    }
    let first = blocks.first().ok_or("the file contains no PEM key")?;
    let is_key = |block: &Pem| first.tag() != "CERTIFICATE" && block.tag().ends_with("PUBLIC KEY");
    let is_used = |at: usize| at == 0 || is_key(&blocks[at]);
    let used = (0..blocks.len()).filter(|at| is_used(*at));
    let keys: Result<_, _> = used
        .map(|at| VerificationKey::from_pem(&blocks[at]))
        .collect();
    let unused = describe_unused_blocks(&blocks, is_used).map(|unused| {
        format!("{unused}; a file holds either one certificate or any number of public keys")
    });
    Ok((keys?, unused))
}

/// Names the `blocks` of a PEM file whose position is not used. Returns `None` if all are.
pub(super) fn describe_unused_blocks(
    blocks: &[Pem],
    is_used: impl Fn(usize) -> bool,
) -> Option<String> {
    let mut unused = (0..blocks.len()).filter(|at| !is_used(*at));
    let first = unused.next()?;
    let block = format!(
        "PEM block {} ({})",
        first + 1,
        blocks[first].tag().escape_debug()
    );
    Some(match unused.count() {
        0 => block,
        others => format!("{block} and {others} more"),
    })
}
