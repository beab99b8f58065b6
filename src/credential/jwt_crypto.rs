//! Crypto provider for the `jsonwebtoken` crate, on top of `ring`, which TLS uses too.
//!
//! The crate's own providers do not fit: `aws-lc-rs` keeps random state for the whole process, so simulations would not
//! repeat, and the `rsa` crate does not sign in constant time (RUSTSEC-2023-0071).

use jsonwebtoken::crypto::{CryptoProvider, JwtSigner, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::signature::{Error, Signer, Verifier};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind, EncodingKey};
use ring::error::Unspecified;
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{
    self as ring_signature, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, RsaEncoding,
    RsaKeyPair, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |algorithm, key| {
        check_family(*algorithm, key.family())?;
        Ok(Box::new(KeyWithAlgorithm(*algorithm, key.clone())))
    },
    verifier_factory: |algorithm, key| {
        check_family(*algorithm, key.family())?;
        Ok(Box::new(KeyWithAlgorithm(*algorithm, key.clone())))
    },
    key_utils: KeyUtils::new_unimplemented(),
};

/// Makes `ring` the crypto provider of the `jsonwebtoken` crate for this process, unless the process already has one.
pub fn install_crypto_provider() {
    // All providers compute the same signatures, so a provider that is already installed can be kept.
    let _ = PROVIDER.install_default();
}

/// Checks that a key's `family` (HMAC, RSA, elliptic curve or EdDSA) fits the signing `algorithm`. This ensures that a
/// public key is never used as an HMAC secret.
fn check_family(algorithm: Algorithm, family: AlgorithmFamily) -> Result<(), ErrorKind> {
    match family.algorithms().contains(&algorithm) {
        true => Ok(()),
        false => Err(ErrorKind::InvalidAlgorithm),
    }
}

/// The parameters with which `ring` implements one signing method.
enum RingSigningScheme {
    Hmac(hmac::Algorithm),
    Rsa(&'static dyn RsaEncoding, &'static RsaParameters),
    Ecdsa(
        &'static EcdsaSigningAlgorithm,
        &'static dyn VerificationAlgorithm,
    ),
    Ed25519,
}

impl RingSigningScheme {
    fn of(algorithm: Algorithm) -> Option<RingSigningScheme> {
        use ring_signature as s;
        Some(match algorithm {
            Algorithm::HS256 => RingSigningScheme::Hmac(hmac::HMAC_SHA256),
            Algorithm::HS384 => RingSigningScheme::Hmac(hmac::HMAC_SHA384),
            Algorithm::HS512 => RingSigningScheme::Hmac(hmac::HMAC_SHA512),
            Algorithm::RS256 => {
                RingSigningScheme::Rsa(&s::RSA_PKCS1_SHA256, &s::RSA_PKCS1_2048_8192_SHA256)
            }
            Algorithm::RS384 => {
                RingSigningScheme::Rsa(&s::RSA_PKCS1_SHA384, &s::RSA_PKCS1_2048_8192_SHA384)
            }
            Algorithm::RS512 => {
                RingSigningScheme::Rsa(&s::RSA_PKCS1_SHA512, &s::RSA_PKCS1_2048_8192_SHA512)
            }
            Algorithm::PS256 => {
                RingSigningScheme::Rsa(&s::RSA_PSS_SHA256, &s::RSA_PSS_2048_8192_SHA256)
            }
            Algorithm::PS384 => {
                RingSigningScheme::Rsa(&s::RSA_PSS_SHA384, &s::RSA_PSS_2048_8192_SHA384)
            }
            Algorithm::PS512 => {
                RingSigningScheme::Rsa(&s::RSA_PSS_SHA512, &s::RSA_PSS_2048_8192_SHA512)
            }
            Algorithm::ES256 => RingSigningScheme::Ecdsa(
                &s::ECDSA_P256_SHA256_FIXED_SIGNING,
                &s::ECDSA_P256_SHA256_FIXED,
            ),
            Algorithm::ES384 => RingSigningScheme::Ecdsa(
                &s::ECDSA_P384_SHA384_FIXED_SIGNING,
                &s::ECDSA_P384_SHA384_FIXED,
            ),
            Algorithm::EdDSA => RingSigningScheme::Ed25519,
            _ => return None,
        })
    }

    fn sign(self, key: &[u8], message: &[u8]) -> Result<Vec<u8>, Unspecified> {
        let random = SystemRandom::new();
        Ok(match self {
            RingSigningScheme::Hmac(hash) => {
                let tag = hmac::sign(&hmac::Key::new(hash, key), message);
                tag.as_ref().to_vec()
            }
            RingSigningScheme::Rsa(padding, _) => {
                let pair = RsaKeyPair::from_der(key)?;
                let mut signature = vec![0; pair.public().modulus_len()];
                pair.sign(padding, &random, message, &mut signature)?;
                signature
            }
            RingSigningScheme::Ecdsa(curve, _) => {
                let pair = EcdsaKeyPair::from_pkcs8(curve, key, &random)?;
                pair.sign(&random, message)?.as_ref().to_vec()
            }
            RingSigningScheme::Ed25519 => {
                let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(key)?;
                pair.sign(message).as_ref().to_vec()
            }
        })
    }

    fn verify(
        self,
        key: &DecodingKeyKind,
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), Unspecified> {
        let key = match (key, &self) {
            (DecodingKeyKind::SecretOrDer(key), _) => key,
            (
                DecodingKeyKind::RsaModulusExponent { n, e },
                RingSigningScheme::Rsa(_, parameters),
            ) => {
                return RsaPublicKeyComponents { n, e }.verify(parameters, message, signature);
            }
            (DecodingKeyKind::RsaModulusExponent { .. }, _) => return Err(Unspecified),
        };
        let algorithm: &'static dyn VerificationAlgorithm = match self {
            RingSigningScheme::Hmac(hash) => {
                return hmac::verify(&hmac::Key::new(hash, key), message, signature);
            }
            RingSigningScheme::Rsa(_, parameters) => parameters,
            RingSigningScheme::Ecdsa(_, curve) => curve,
            RingSigningScheme::Ed25519 => &ring_signature::ED25519,
        };
        UnparsedPublicKey::new(algorithm, key).verify(message, signature)
    }
}

/// A key together with the signing method for which it is used.
struct KeyWithAlgorithm<K>(Algorithm, K);

impl Signer<Vec<u8>> for KeyWithAlgorithm<EncodingKey> {
    fn try_sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let scheme = RingSigningScheme::of(self.0).ok_or_else(Error::new)?;
        let signed = scheme.sign(self.1.as_bytes(), message);
        signed.map_err(|Unspecified| Error::new())
    }
}

impl JwtSigner for KeyWithAlgorithm<EncodingKey> {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}

impl Verifier<Vec<u8>> for KeyWithAlgorithm<DecodingKey> {
    fn verify(&self, message: &[u8], signature: &Vec<u8>) -> Result<(), Error> {
        let scheme = RingSigningScheme::of(self.0).ok_or_else(Error::new)?;
        let verified = scheme.verify(self.1.kind(), message, signature);
        verified.map_err(|Unspecified| Error::new())
    }
}

impl JwtVerifier for KeyWithAlgorithm<DecodingKey> {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}
