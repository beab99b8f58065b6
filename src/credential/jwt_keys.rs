//! The key with which a member signs JWTs. In PEM, it may be PKCS#8, PKCS#1 or SEC1.

use super::public_keys::{
    ELLIPTIC, JwtKeyType, P256, P384, VerificationKey, describe_unused_blocks, pem_blocks,
};
use crate::platform::parse_p521_key;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use jsonwebtoken::{EncodingKey, Header};
use p521::ecdsa::signature::Signer as _;
use p521::elliptic_curve::sec1::ToSec1Point as _;
use p521::pkcs8::der::asn1::{AnyRef, OctetStringRef};
use p521::pkcs8::{AlgorithmIdentifierRef, PrivateKeyInfoRef};
use pem::Pem;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, ECDSA_P384_SHA384_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair,
    KeyPair as _, RsaKeyPair,
};
use serde_json::{Value, json};
use std::fmt::Display;
use x509_cert::der::Encode as _;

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

/// Label of the PEM block that holds an elliptic-curve private key in the SEC1 format.
const SEC1: &str = "EC PRIVATE KEY";

/// Label of the PEM block that names the curve of a key.
const CURVE_PARAMETERS: &str = "EC PARAMETERS";

#[derive(Clone)]
pub(super) struct SigningKey {
    pub(super) method: String,
    /// The verification key that matches this signing key.
    pub(super) public: VerificationKey,
    private: PrivateKey,
}

#[derive(Clone)]
enum PrivateKey {
    /// A key for ES512 (RFC 7518, section 3.4), which the `jsonwebtoken` crate does not support.
    P521(p521::ecdsa::SigningKey),
    Other(EncodingKey),
}

impl SigningKey {
    /// Reads the key for the signing `method`, which needs a key of type `kind`. `text` is a PEM file, or the secret
    /// itself for an HMAC method.
    ///
    /// # Errors
    /// Returns a message that explains why the key cannot be used. It contains no key material.
    pub(super) fn read(method: &str, kind: JwtKeyType, text: &[u8]) -> Result<SigningKey, String> {
        let (private, public) = match kind {
            JwtKeyType::Hmac => (
                PrivateKey::Other(EncodingKey::from_secret(text).map_err(message)?),
                text.to_vec(),
            ),
            JwtKeyType::Rsa => read_rsa(&private_block(text)?)?,
            JwtKeyType::P256 | JwtKeyType::P384 => read_ecdsa(kind, &private_block(text)?)?,
            JwtKeyType::P521 => read_p521(&private_block(text)?)?,
            JwtKeyType::Ed25519 => read_ed25519(&private_block(text)?)?,
        };
        Ok(SigningKey {
            method: method.to_owned(),
            public: VerificationKey::new(kind, &public)?,
            private,
        })
    }

    /// Returns a JWT with `claims`, signed with this key. If `id` is given, it becomes the key id (`kid`) in the
    /// token's header.
    pub(super) fn sign(&self, id: Option<&str>, claims: &Value) -> Option<String> {
        match &self.private {
            PrivateKey::Other(key) => {
                let mut header = Header::new(self.method.parse().ok()?);
                header.kid = id.map(ToOwned::to_owned);
                jsonwebtoken::encode(&header, claims, key).ok()
            }
            PrivateKey::P521(key) => {
                let mut header = json!({ "typ": "JWT", "alg": self.method });
                if let Some(id) = id {
                    header["kid"] = id.into();
                }
                let message = [&header, claims].map(|part| BASE64.encode(part.to_string()));
                let message = message.join(".");
                let signature: p521::ecdsa::Signature = key.try_sign(message.as_bytes()).ok()?;
                Some(format!("{message}.{}", BASE64.encode(signature.to_bytes())))
            }
        }
    }
}

fn message(cause: impl Display) -> String {
    cause.to_string()
}

/// Returns the block of a PEM file that holds the private key. A block of curve parameters is skipped, because `openssl
/// ecparam -genkey` writes such a block before the key.
fn private_block(text: &[u8]) -> Result<Pem, String> {
    let mut blocks = pem_blocks(text)?.into_iter();
    let key = blocks.find(|block| block.tag() != CURVE_PARAMETERS);
    key.ok_or_else(|| "the file contains no PEM key".to_owned())
}

/// Describes the blocks of a PEM file that follow its private key, such as a certificate, if there are any.
pub(super) fn unused_private_blocks(text: &[u8]) -> Option<String> {
    let blocks = pem_blocks(text).ok()?;
    let key = blocks
        .iter()
        .position(|block| block.tag() != CURVE_PARAMETERS)?;
    describe_unused_blocks(&blocks, |at| at <= key)
}

/// A private key together with the bytes of its public key. The bytes are in the format that [`VerificationKey::new`]
/// expects.
type KeyPair = (PrivateKey, Vec<u8>);

fn read_rsa(block: &Pem) -> Result<KeyPair, String> {
    let (pair, pkcs1) = if block.tag() == "RSA PRIVATE KEY" {
        let pair = RsaKeyPair::from_der(block.contents()).map_err(message)?;
        (pair, block.contents())
    } else {
        let pair = RsaKeyPair::from_pkcs8(block.contents()).map_err(message)?;
        let wrapped = PrivateKeyInfoRef::try_from(block.contents()).map_err(message)?;
        (pair, wrapped.private_key.as_bytes())
    };
    let key = EncodingKey::from_rsa_der(pkcs1);
    Ok((PrivateKey::Other(key), pair.public_key().as_ref().to_vec()))
}

fn read_ecdsa(kind: JwtKeyType, block: &Pem) -> Result<KeyPair, String> {
    let (name, curve, signing) = match kind {
        JwtKeyType::P256 => ("P-256", P256, &ECDSA_P256_SHA256_FIXED_SIGNING),
        _ => ("P-384", P384, &ECDSA_P384_SHA384_FIXED_SIGNING),
    };
    let mut der = block.contents().to_vec();
    // `ring` reads only PKCS#8.
    if block.tag() == SEC1 {
        let algorithm = AlgorithmIdentifierRef {
            oid: ELLIPTIC,
            parameters: Some(AnyRef::from(&curve)),
        };
        let key = OctetStringRef::new(block.contents()).map_err(message)?;
        let wrapped = PrivateKeyInfoRef::new(algorithm, key);
        der = wrapped.to_der().map_err(message)?;
    }
    let pair = EcdsaKeyPair::from_pkcs8(signing, &der, &ring::rand::SystemRandom::new());
    let pair = pair.map_err(|cause| {
        format!("expected an unencrypted key on the named curve {name}, with its uncompressed public point ({cause})")
    })?;
    let public = pair.public_key().as_ref().to_vec();
    Ok((PrivateKey::Other(EncodingKey::from_ec_der(&der)), public))
}

fn read_p521(block: &Pem) -> Result<KeyPair, String> {
    let secret = parse_p521_key(block.contents())
        .ok_or("expected an unencrypted key on the named curve P-521")?;
    let key = p521::ecdsa::SigningKey::from_bytes(&secret.to_bytes()).map_err(message)?;
    let public = secret.public_key().to_sec1_point(false);
    Ok((PrivateKey::P521(key), public.as_bytes().to_vec()))
}

fn read_ed25519(block: &Pem) -> Result<KeyPair, String> {
    let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(block.contents()).map_err(message)?;
    let key = EncodingKey::from_ed_der(block.contents());
    Ok((PrivateKey::Other(key), pair.public_key().as_ref().to_vec()))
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
        assert_eq!(signer.verify(&token, 0).unwrap().0.revision, Some(7));
        for public in public {
            let verifier = Jwt::new(method, None, *public, ttl).unwrap();
            assert!(verifier.sign(&"alice".into(), 7, 0).is_none());
            assert_eq!(verifier.verify(&token, 0).unwrap().0.revision, Some(7));
            let mut cut = token.clone();
            cut.pop();
            assert!(verifier.verify(&cut, 0).is_err());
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
                "an RSA key needs 2048 to 8192 bits, but this key has 1024",
            ),
            (
                "PS512",
                key!("rsa.key"),
                "the PEM block PRIVATE KEY is not a public key",
            ),
            (
                "ES512",
                key!("p521.key"),
                "the PEM block PRIVATE KEY is not a public key",
            ),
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

    /// The keys are from `openssl ec -no_public`.
    #[test]
    fn only_a_p521_key_may_lack_its_public_point() {
        check("ES512", key!("p521-no-point.key"), &[]);
        for (method, key, expected) in [
            ("ES512", key!("p256-no-point.key"), "curve P-521"),
            ("ES512", key!("brainpool512-no-point.key"), "curve P-521"),
            ("ES256", key!("p256-no-point.key"), "public point"),
        ] {
            let error = Jwt::new(method, key, None, Duration::from_secs(60)).unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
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
