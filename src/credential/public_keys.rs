//! Checks at startup that a public key suits the JWT signing method. The libraries detect a mismatch only when they
//! verify a token, and give no reason. Without this check, a member with only an unsuitable public key would start and
//! then reject every token.

use jsonwebtoken::Algorithm;
use p521::pkcs8::der::asn1::ObjectIdentifier;
use pem::Pem;
use std::ops::RangeInclusive;
use x509_cert::der::Decode as _;
use x509_cert::der::asn1::{SequenceOf, UintRef};
use x509_cert::spki::SubjectPublicKeyInfoRef;

/// ASN.1 object identifier (OID) that marks a key as an RSA key. This OID and the OIDs of the other supported key types
/// and curves come from RFC 8017, RFC 5480 and RFC 8410.
const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");
pub(super) const ELLIPTIC: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");
pub(super) const P256: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7");
pub(super) const P384: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.132.0.34");

/// RSA key sizes that the `ring` crate accepts, in bits.
const RSA_BITS: RangeInclusive<usize> = 2048..=8192;

/// Checks that the public key `key` can verify JWTs that were signed with `method`. `key` is a PEM block with the label
/// `PUBLIC KEY` or `RSA PUBLIC KEY`.
///
/// # Errors
/// Returns a message that explains why `method` cannot use the key.
pub(super) fn check(method: Algorithm, key: &Pem) -> Result<(), String> {
    if key.tag() == "RSA PUBLIC KEY" {
        return check_rsa_size(method, key.contents());
    }
    let info = SubjectPublicKeyInfoRef::from_der(key.contents());
    let info = info.map_err(|cause| cause.to_string())?;
    let kind = info.algorithm.oid;
    let curve = info.algorithm.parameters_oid().ok();
    let wanted = match method {
        Algorithm::EdDSA => (ED25519, None),
        Algorithm::ES256 => (ELLIPTIC, Some(P256)),
        Algorithm::ES384 => (ELLIPTIC, Some(P384)),
        _ => (RSA, None),
    };
    if (kind, curve) != wanted {
        return Err(format!("wrong key type for {method:?}"));
    }
    if kind == RSA {
        check_rsa_size(method, info.subject_public_key.raw_bytes())?;
    }
    Ok(())
}

/// Checks that an RSA public key has a supported number of bits. `der` is the DER encoding of the key's modulus and
/// exponent.
fn check_rsa_size(method: Algorithm, der: &[u8]) -> Result<(), String> {
    let numbers = SequenceOf::<UintRef<'_>, 2>::from_der(der);
    let numbers = numbers.map_err(|cause| cause.to_string())?;
    let modulus = numbers.get(0).map_or(&[][..], UintRef::as_bytes);
    let unused = modulus
        .first()
        .map_or(0, |byte| byte.leading_zeros() as usize);
    let bits = modulus.len() * 8 - unused;
    if RSA_BITS.contains(&bits) {
        return Ok(());
    }
    let (min, max) = RSA_BITS.into_inner();
    Err(format!(
        "{method:?} needs a key of {min} to {max} bits, but this key has {bits}"
    ))
}
