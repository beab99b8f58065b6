//! Parses JWT keys from PEM. A signing key may be PKCS#8, PKCS#1 or SEC1. A verification key may be a public key or a
//! certificate that contains one.

use super::public_keys::{self, ELLIPTIC, P256, P384};
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey};
use p521::pkcs8::der::asn1::AnyRef;
use p521::pkcs8::{AlgorithmIdentifierRef, PrivateKeyInfo};
use pem::Pem;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair,
    EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _, RsaKeyPair,
};
use x509_cert::der::{Decode as _, Encode as _};

/// Error for a JWT configuration whose signing method or keys are invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JwtError {
    /// The signing method is unknown.
    #[error(
        "sign-method: '{0}' is not one of HS256, HS384, HS512, RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512, EdDSA"
    )]
    Method(String),
    /// A required key is missing. Either no key was given at all, or an HMAC signing method such as `HS256` was given
    /// no secret. The field is the name of the option that must supply the key, such as `priv-key`.
    #[error("{0}: a key is needed")]
    MissingKey(&'static str),
    /// A JWT key is invalid. The first field is the option that supplied the key, such as `priv-key`. The second field
    /// is the reason why the key is invalid. The error message never contains key material.
    #[error("{0}: {1}")]
    Key(&'static str, String),
    /// The public key does not match the private key.
    #[error("public and private keys don't match")]
    Mismatch,
}

type JwtKeyPair = (Option<EncodingKey>, DecodingKey);

/// Parses the JWT keys, and returns the signing key and the verification key. The signing key comes from `private`, and
/// is absent if `private` is `None`. The verification key comes from `public`, or is derived from `private` if `public`
/// is `None`.
///
/// # Errors
/// Returns a [`JwtError`] if both keys are missing or a key is invalid for `method`.
pub(super) fn read(
    method: Algorithm,
    private: Option<&[u8]>,
    public: Option<&[u8]>,
) -> Result<JwtKeyPair, JwtError> {
    let signing = private.map(|pem| signing_key(method, pem)).transpose()?;
    // Derive the public key even if one is given, because this detects a private key that cannot sign.
    let derived = private
        .map(|pem| derive_public_key(method, pem))
        .transpose()?;
    let given = public
        .map(|pem| verification_key(method, pem))
        .transpose()?;
    let verifying = given.or(derived);
    Ok((signing, verifying.ok_or(JwtError::MissingKey("pub-key"))?))
}

fn is_rsa(method: Algorithm) -> bool {
    !matches!(
        method,
        Algorithm::ES256 | Algorithm::ES384 | Algorithm::EdDSA
    )
}

pub(super) fn invalid_key(name: &'static str) -> impl Fn(&dyn std::fmt::Display) -> JwtError {
    move |cause| JwtError::Key(name, cause.to_string())
}

/// Label of the PEM block that holds an elliptic-curve private key in the SEC1 format.
pub(super) const SEC1: &str = "EC PRIVATE KEY";

/// Returns the block of a PEM file that holds the private key. A block of curve parameters is skipped, because `openssl
/// ecparam -genkey` writes such a block before the key.
pub(super) fn private_block(text: &[u8]) -> Result<Pem, JwtError> {
    let blocks = pem::parse_many(text).map_err(|cause| invalid_key("priv-key")(&cause))?;
    let mut blocks = blocks.into_iter();
    let key = blocks.find(|block| block.tag() != "EC PARAMETERS");
    key.ok_or_else(|| invalid_key("priv-key")(&"the file contains no PEM key"))
}

/// Reads the private key from a PEM file. The key is returned in the PKCS#8 or PKCS#1 format, because the
/// `jsonwebtoken` crate accepts only those two.
fn private_key(method: Algorithm, text: &[u8]) -> Result<Pem, JwtError> {
    let block = private_block(text)?;
    let curve = match method {
        Algorithm::ES256 if block.tag() == SEC1 => P256,
        Algorithm::ES384 if block.tag() == SEC1 => P384,
        _ => return Ok(block),
    };
    let curve = AnyRef::from(&curve);
    let algorithm = AlgorithmIdentifierRef {
        oid: ELLIPTIC,
        parameters: Some(curve),
    };
    let wrapped = PrivateKeyInfo::new(algorithm, block.contents()).to_der();
    let wrapped = wrapped.map_err(|cause| invalid_key("priv-key")(&cause))?;
    Ok(Pem::new("PRIVATE KEY", wrapped))
}

fn signing_key(method: Algorithm, text: &[u8]) -> Result<EncodingKey, JwtError> {
    let text = pem::encode(&private_key(method, text)?);
    let text = text.as_bytes();
    let key = match method {
        Algorithm::EdDSA => EncodingKey::from_ed_pem(text),
        Algorithm::ES256 | Algorithm::ES384 => EncodingKey::from_ec_pem(text),
        _ => EncodingKey::from_rsa_pem(text),
    };
    key.map_err(|cause| invalid_key("priv-key")(&cause))
}

/// Extracts the public key from a PEM file. The file may contain either the public key alone or a certificate that
/// includes the key.
pub(super) fn public_key(text: &[u8]) -> Result<Pem, JwtError> {
    let pem = pem::parse(text).map_err(|cause| invalid_key("pub-key")(&cause))?;
    match pem.tag() {
        "CERTIFICATE" => key_of_certificate(pem.contents()),
        "PUBLIC KEY" | "RSA PUBLIC KEY" => Ok(pem),
        other => Err(invalid_key("pub-key")(&format!(
            "{other} is not a public key"
        ))),
    }
}

fn verification_key(method: Algorithm, text: &[u8]) -> Result<DecodingKey, JwtError> {
    let key = public_key(text)?;
    public_keys::check(method, &key).map_err(|cause| invalid_key("pub-key")(&cause))?;
    let text = pem::encode(&key).into_bytes();
    let key = match method {
        Algorithm::EdDSA => DecodingKey::from_ed_pem(&text),
        Algorithm::ES256 | Algorithm::ES384 => DecodingKey::from_ec_pem(&text),
        _ => DecodingKey::from_rsa_pem(&text),
    };
    key.map_err(|cause| invalid_key("pub-key")(&cause))
}

fn key_of_certificate(der: &[u8]) -> Result<Pem, JwtError> {
    let certificate = x509_cert::Certificate::from_der(der)
        .and_then(|certificate| certificate.tbs_certificate.subject_public_key_info.to_der());
    let key = certificate.map_err(|cause| invalid_key("pub-key")(&cause))?;
    Ok(Pem::new("PUBLIC KEY", key))
}

/// Derives the verification key from a private key in PEM format.
fn derive_public_key(method: Algorithm, text: &[u8]) -> Result<DecodingKey, JwtError> {
    let pem = private_key(method, text)?;
    let der = pem.contents();
    let rejected = |cause: ring::error::KeyRejected| invalid_key("priv-key")(&cause);
    if is_rsa(method) {
        let pair = if pem.tag() == "RSA PRIVATE KEY" {
            RsaKeyPair::from_der(der)
        } else {
            RsaKeyPair::from_pkcs8(der)
        };
        let pair = pair.map_err(rejected)?;
        return Ok(DecodingKey::from_rsa_der(pair.public_key().as_ref()));
    }
    if method == Algorithm::EdDSA {
        let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(der).map_err(rejected)?;
        return Ok(DecodingKey::from_ed_der(pair.public_key().as_ref()));
    }
    let curve: &'static EcdsaSigningAlgorithm = if method == Algorithm::ES256 {
        &ECDSA_P256_SHA256_FIXED_SIGNING
    } else {
        &ECDSA_P384_SHA384_FIXED_SIGNING
    };
    let pair = EcdsaKeyPair::from_pkcs8(curve, der, &ring::rand::SystemRandom::new());
    let pair = pair.map_err(rejected)?;
    Ok(DecodingKey::from_ec_der(pair.public_key().as_ref()))
}

#[cfg(test)]
mod tests {
    use super::super::jwt::{Jwt, JwtError};
    use std::time::Duration;

    /// Loads a key file from the test data. The files were created with `openssl genpkey`, `openssl pkey -pubout` and
    /// `openssl req -x509`. They are used only in tests, so they are not secret.
    macro_rules! key {
        ($name:literal) => {
            Some(&include_bytes!(concat!("testdata/", $name))[..])
        };
    }

    #[track_caller]
    fn check(method: &str, private: Option<&[u8]>, public: &[Option<&[u8]>]) {
        let ttl = Duration::from_secs(60);
        let signer = Jwt::new(method, private, None, ttl).unwrap();
        let token = signer.sign(&"alice".into(), 7, 0).unwrap();
        assert_eq!(signer.verify(&token, 0).unwrap().revision, 7);
        for public in public {
            let verifier = Jwt::new(method, None, *public, ttl).unwrap();
            assert!(verifier.sign(&"alice".into(), 7, 0).is_none());
            assert_eq!(verifier.verify(&token, 0).unwrap().revision, 7);
            let mut cut = token.clone();
            cut.pop();
            assert!(verifier.verify(&cut, 0).is_none());
            Jwt::new(method, private, *public, ttl).unwrap();
        }
    }

    #[test]
    fn tokens_can_be_signed_and_verified_with_every_jwt_algorithm() {
        let rsa = [key!("rsa.pub"), key!("rsa.crt")];
        for method in ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"] {
            check(method, key!("rsa.key"), &rsa);
        }
        check(
            "ES256",
            key!("p256.key"),
            &[key!("p256.pub"), key!("p256.crt")],
        );
        check("ES384", key!("p384.key"), &[key!("p384.pub")]);
        let p521 = [key!("p521.pub"), key!("p521.crt")];
        check("ES512", key!("p521.key"), &p521);
        // SEC1 keys, with and without the curve parameters that `openssl ecparam -genkey` writes first.
        check("ES256", key!("p256.sec1"), &[key!("p256.pub")]);
        check("ES384", key!("p384.sec1"), &[key!("p384.pub")]);
        check("ES512", key!("p521.sec1"), &p521);
        check("EdDSA", key!("ed25519.key"), &[key!("ed25519.pub")]);
    }

    #[test]
    fn error_for_unusable_jwt_key_states_the_reason() {
        let error_for = |method, public| {
            let error_for = Jwt::new(method, None, public, Duration::from_secs(60));
            error_for.unwrap_err().to_string()
        };
        for (method, public, reason) in [
            (
                "RS256",
                key!("rsa1024.pub"),
                "RS256 needs a key of 2048 to 8192 bits, but this key has 1024",
            ),
            ("PS512", key!("rsa.key"), "PRIVATE KEY is not a public key"),
            ("ES512", key!("p521.key"), "PRIVATE KEY is not a public key"),
            ("ES384", key!("p256.pub"), "wrong key type for ES384"),
            ("ES256", key!("p384.pub"), "wrong key type for ES256"),
            ("RS256", key!("p256.crt"), "wrong key type for RS256"),
            ("EdDSA", key!("rsa.pub"), "wrong key type for EdDSA"),
        ] {
            assert_eq!(error_for(method, public), format!("pub-key: {reason}"));
        }
        let small = Jwt::new(
            "RS256",
            key!("rsa1024.key"),
            key!("rsa1024.pub"),
            Duration::from_secs(60),
        );
        let reason = small.unwrap_err().to_string();
        assert!(reason.starts_with("priv-key: "), "{reason}");
    }

    #[test]
    fn jwt_private_key_must_match_the_public_key_and_the_algorithm() {
        let ttl = Duration::from_secs(60);
        let mixed = Jwt::new("RS256", key!("rsa.key"), key!("other.pub"), ttl);
        assert_eq!(mixed.unwrap_err(), JwtError::Mismatch);
        for method in ["ES256", "ES384", "ES512"] {
            let foreign = Jwt::new(method, key!("ed25519.key"), None, ttl).unwrap_err();
            assert!(foreign.to_string().starts_with("priv-key: "), "{foreign}");
        }
    }
}
