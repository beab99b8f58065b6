//! The cryptography of TLS. It comes from `ring`, which is deterministic under simulation. The RustCrypto crates add
//! the ECDSA variants that `ring` lacks: the curve P-521, and SHA-512 on every curve.

use crate::platform::parse_p521_key;
use p521::ecdsa::signature::hazmat::PrehashVerifier as _;
use p521::ecdsa::signature::{self, Signer as _};
use ring::digest::{self, SHA256, SHA384, SHA512};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::alg_id::{
    ECDSA_P256, ECDSA_P384, ECDSA_P521, ECDSA_SHA256, ECDSA_SHA384, ECDSA_SHA512,
};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer,
};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{SignatureAlgorithm, SignatureScheme};
use std::fmt;
use std::sync::{Arc, LazyLock};

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// Returns the rustls `CryptoProvider` that all TLS configurations use. It is the provider based on `ring`, extended
/// with the ECDSA variants that `ring` lacks.
pub(super) fn provider() -> CryptoProvider {
    CryptoProvider {
        signature_verification_algorithms: algorithms(),
        ..ring_provider()
    }
}

/// Returns the algorithms that verify the signatures in certificates, revocation lists and handshakes.
pub(super) fn algorithms() -> WebPkiSupportedAlgorithms {
    static ALL: LazyLock<Vec<Algorithm>> = LazyLock::new(|| {
        let ring = ring_provider().signature_verification_algorithms;
        let added = ADDED.iter().map(|added| added as Algorithm);
        ring.all.iter().copied().chain(added).collect()
    });
    // The first algorithm of a scheme is the one for TLS 1.3. In TLS 1.2, a scheme names only the hash, not the curve.
    static LISTS: LazyLock<Vec<(SignatureScheme, Vec<Algorithm>)>> = LazyLock::new(|| {
        let ring = ring_provider().signature_verification_algorithms;
        let p521 = (SignatureScheme::ECDSA_NISTP521_SHA512, &[][..]);
        let extend = |(scheme, known): (SignatureScheme, &[Algorithm])| {
            let added = ADDED.iter().filter(|added| added.scheme == scheme);
            let added = added.map(|added| added as Algorithm);
            (scheme, known.iter().copied().chain(added).collect())
        };
        ring.mapping
            .iter()
            .copied()
            .chain([p521])
            .map(extend)
            .collect()
    });
    static MAPPING: LazyLock<Vec<(SignatureScheme, &[Algorithm])>> = LazyLock::new(|| {
        LISTS
            .iter()
            .map(|(scheme, list)| (*scheme, &list[..]))
            .collect()
    });
    WebPkiSupportedAlgorithms {
        all: &ALL,
        mapping: &MAPPING,
    }
}

#[expect(
    deprecated,
    reason = "providers with post-quantum key exchange use randomness outside the simulation's control"
)]
fn ring_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// Parses a private key. Returns `None` if it is malformed or of an unsupported type or size.
pub(super) fn signing_key(key: PrivateKeyDer<'static>) -> Option<Arc<dyn SigningKey>> {
    let loaded = ring_provider()
        .key_provider
        .load_private_key(key.clone_key());
    loaded.ok().or_else(|| {
        let secret = parse_p521_key(key.secret_der())?;
        let key = p521::ecdsa::SigningKey::from_bytes(&secret.to_bytes()).ok()?;
        Some(Arc::new(P521Key(key)) as Arc<dyn SigningKey>)
    })
}

/// Verifies a signature. The arguments are the public key, the hash of the message, and the signature.
type VerifyFn = fn(&[u8], &[u8], &[u8]) -> signature::Result<()>;

/// Verifier for ECDSA signatures that use one particular combination of curve and hash function.
#[derive(Debug)]
struct EcdsaVerifier {
    curve: AlgorithmIdentifier,
    verify: VerifyFn,
    hash: &'static digest::Algorithm,
    id: AlgorithmIdentifier,
    scheme: SignatureScheme,
}

static P521_SHA512: EcdsaVerifier = EcdsaVerifier {
    curve: ECDSA_P521,
    verify: verify_p521,
    hash: &SHA512,
    id: ECDSA_SHA512,
    scheme: SignatureScheme::ECDSA_NISTP521_SHA512,
};

static ADDED: [EcdsaVerifier; 5] = [
    EcdsaVerifier { ..P521_SHA512 },
    EcdsaVerifier {
        curve: ECDSA_P384,
        verify: verify_p384,
        ..P521_SHA512
    },
    EcdsaVerifier {
        curve: ECDSA_P256,
        verify: verify_p256,
        ..P521_SHA512
    },
    EcdsaVerifier {
        hash: &SHA384,
        id: ECDSA_SHA384,
        scheme: SignatureScheme::ECDSA_NISTP384_SHA384,
        ..P521_SHA512
    },
    EcdsaVerifier {
        hash: &SHA256,
        id: ECDSA_SHA256,
        scheme: SignatureScheme::ECDSA_NISTP256_SHA256,
        ..P521_SHA512
    },
];

impl SignatureVerificationAlgorithm for EcdsaVerifier {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let hash = digest::digest(self.hash, message);
        (self.verify)(public_key, hash.as_ref(), signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.id
    }
}

fn verify_p256(key: &[u8], hash: &[u8], signature: &[u8]) -> signature::Result<()> {
    let signature = p256::ecdsa::Signature::from_der(signature)?;
    p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash, &signature)
}

fn verify_p384(key: &[u8], hash: &[u8], signature: &[u8]) -> signature::Result<()> {
    let signature = p384::ecdsa::Signature::from_der(signature)?;
    p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash, &signature)
}

fn verify_p521(key: &[u8], hash: &[u8], signature: &[u8]) -> signature::Result<()> {
    let signature = p521::ecdsa::Signature::from_der(signature)?;
    p521::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(hash, &signature)
}

#[derive(Clone)]
struct P521Key(p521::ecdsa::SigningKey);

impl fmt::Debug for P521Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("P521Key")
    }
}

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let is_offered = offered.contains(&self.scheme());
        is_offered.then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        let point = p521::ecdsa::VerifyingKey::from(&self.0).to_sec1_point(false);
        Some(public_key_to_spki(&ECDSA_P521, point))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        let signed: signature::Result<p521::ecdsa::Signature> = self.0.try_sign(message);
        let signed = signed.map_err(|_| rustls::Error::General("P-521 signing failed".into()))?;
        Ok(signed.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_of_a_smaller_curve_is_not_taken_for_p521() {
        let is_accepted = |length: u8| {
            let mut der = vec![0x30, length + 5, 0x02, 1, 1, 0x04, length];
            der.extend((0..length).map(|_| 1));
            signing_key(PrivateKeyDer::Sec1(der.into())).is_some()
        };
        assert_eq!([32, 48, 66].map(is_accepted), [false, false, true]);
    }
}
