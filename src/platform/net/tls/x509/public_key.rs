//! The public key of a certificate, and the verification of signatures with it.

use super::der::{self, BIT_STRING, INTEGER, NULL, OID, SEQUENCE, Values};
use super::rejection::Rejection;
use rustls::pki_types::{SignatureVerificationAlgorithm, alg_id};

const RSA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
const DSA: &[u8] = b"\x2a\x86\x48\xce\x38\x04\x01";
const ELLIPTIC_CURVE: &[u8] = b"\x2a\x86\x48\xce\x3d\x02\x01";
const X25519: &[u8] = b"\x2b\x65\x6e";
const ED25519: &[u8] = b"\x2b\x65\x70";

/// Smallest RSA modulus that `ring` accepts, in bits.
pub(crate) const RSA_BITS_MIN: usize = 2048;
/// Largest RSA modulus that `ring` and Go accept, in bits.
const RSA_BITS_MAX: usize = 8192;

/// A well-formed public key. It may be of a type that cannot verify signatures.
pub(crate) struct PublicKey<'a> {
    /// The whole `SubjectPublicKeyInfo`.
    pub(crate) encoded: &'a [u8],
    algorithm: &'a [u8],
    key: &'a [u8],
    /// Size of an RSA modulus, rounded up to whole bytes.
    rsa_bits: Option<usize>,
}

impl<'a> PublicKey<'a> {
    /// Validates a key even if it will not be used, because Go rejects a chain that contains any invalid key.
    pub(super) fn parse(encoded: &'a [u8]) -> Option<Self> {
        let mut fields = Values::of_sequence(encoded)?;
        let algorithm = fields.read(SEQUENCE)?;
        let key = fields.read(BIT_STRING)?.strip_prefix(&[0])?;
        let mut parameters = Values::parse(algorithm)?;
        let mut rsa_bits = None;
        let is_valid = match der::oid(parameters.read(OID)?)? {
            RSA => {
                let [modulus, exponent] = positive_integers(der::only(key, SEQUENCE)?)?;
                rsa_bits = Some(modulus.len() * 8);
                let fits = exponent.len() < 4 || matches!(exponent, [..0x80, _, _, _]);
                parameters.read(NULL)?.is_empty() && modulus.len() * 8 <= RSA_BITS_MAX && fits
            }
            DSA => {
                positive_integers::<1>(key)?;
                positive_integers::<3>(parameters.read(SEQUENCE)?).is_some()
            }
            ELLIPTIC_CURVE => is_uncompressed_point(algorithm, key),
            ED25519 | X25519 => parameters.next().is_none() && key.len() == 32,
            _ => true,
        };
        fields.finish(is_valid)?.then_some(PublicKey {
            encoded,
            algorithm,
            key,
            rsa_bits,
        })
    }

    /// Returns the size in bits of an RSA key that is too short.
    pub(crate) fn short_rsa_bits(&self) -> Option<usize> {
        self.rsa_bits.filter(|bits| *bits < RSA_BITS_MIN)
    }

    /// Verifies `signature` with the first of `algorithms` that is for this type of key.
    pub(crate) fn verify<'b>(
        &self,
        algorithms: impl IntoIterator<Item = &'b &'static dyn SignatureVerificationAlgorithm>,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), Rejection> {
        let mut algorithms = algorithms.into_iter();
        let algorithm = algorithms.find(|it| *it.public_key_alg_id() == *self.algorithm);
        algorithm
            .and_then(|it| it.verify_signature(self.key, message, signature).ok())
            .ok_or(Rejection::BadSignature)
    }
}

fn positive_integers<const N: usize>(bytes: &[u8]) -> Option<[&[u8]; N]> {
    let positive =
        |(tag, content)| der::unsigned(content).filter(|it| tag == INTEGER && !it.is_empty());
    let integers: Vec<_> = Values::parse(bytes)?.map(positive).collect::<Option<_>>()?;
    integers.try_into().ok()
}

fn is_uncompressed_point(algorithm: &[u8], key: &[u8]) -> bool {
    let is_on_curve = if *algorithm == *alg_id::ECDSA_P256 {
        p256::PublicKey::from_sec1_bytes(key).is_ok()
    } else if *algorithm == *alg_id::ECDSA_P384 {
        p384::PublicKey::from_sec1_bytes(key).is_ok()
    } else {
        *algorithm == *alg_id::ECDSA_P521 && p521::PublicKey::from_sec1_bytes(key).is_ok()
    };
    is_on_curve && key.starts_with(&[4])
}
