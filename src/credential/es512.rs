//! ES512 for JWTs: ECDSA over P-521 with SHA-512 (RFC 7518, section 3.4). The `jsonwebtoken` crate does not support it.

use super::jwt_keys::{JwtError, SEC1, invalid_key, private_block, public_key};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use p521::ecdsa::signature::{Signer as _, Verifier as _};
use p521::ecdsa::{Signature, SigningKey, VerifyingKey};
use p521::pkcs8::{DecodePrivateKey as _, DecodePublicKey as _};
use p521::{PublicKey, SecretKey};
use serde_json::{Map, Value};

const METHOD: &str = "ES512";

/// The keys with which a member signs and verifies JWTs that use the ES512 algorithm. A member that only verifies
/// tokens has no signing key.
pub(super) struct Es512Keys {
    signing: Option<SigningKey>,
    verifying: VerifyingKey,
}

impl Es512Keys {
    /// Parses the private and the public key for the ES512 algorithm from PEM. As with [`super::jwt_keys::read`],
    /// either key may be omitted, and a missing public key is derived from the private key.
    ///
    /// # Errors
    /// Returns a [`JwtError`] if both keys are missing or a key cannot be parsed.
    pub(super) fn read(
        private: Option<&[u8]>,
        public: Option<&[u8]>,
    ) -> Result<Es512Keys, JwtError> {
        let secret = private.map(secret_key).transpose()?;
        let public = match (public, &secret) {
            (Some(text), _) => {
                let key = public_key(text)?;
                let key = PublicKey::from_public_key_der(key.contents());
                key.map_err(|cause| invalid_key("pub-key")(&cause))?
            }
            (None, Some(secret)) => secret.public_key(),
            (None, None) => return Err(JwtError::MissingKey("pub-key")),
        };
        let signing = secret.map(|secret| SigningKey::from_bytes(&secret.to_bytes()));
        let verifying = VerifyingKey::from_affine(*public.as_affine());
        Ok(Es512Keys {
            signing: signing
                .transpose()
                .map_err(|cause| invalid_key("priv-key")(&cause))?,
            verifying: verifying.map_err(|cause| invalid_key("pub-key")(&cause))?,
        })
    }

    pub(super) fn can_sign(&self) -> bool {
        self.signing.is_some()
    }

    /// Signs `claims` and returns the JWT, or `None` if there is no signing key.
    pub(super) fn sign(&self, claims: &Value) -> Option<String> {
        let key = self.signing.as_ref()?;
        let header = format!(r#"{{"typ":"JWT","alg":"{METHOD}"}}"#);
        let signed = format!(
            "{}.{}",
            BASE64.encode(header),
            BASE64.encode(claims.to_string())
        );
        let signature: Signature = key.sign(signed.as_bytes());
        Some(format!("{signed}.{}", BASE64.encode(signature.to_bytes())))
    }

    /// Returns the claims of `token` if it has a valid ES512 signature for this key.
    pub(super) fn verify(&self, token: &str) -> Option<Map<String, Value>> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let parse = |text: &str| -> Option<Map<String, Value>> {
            serde_json::from_slice(&BASE64.decode(text).ok()?).ok()
        };
        if parse(header)?.get("alg")?.as_str()? != METHOD {
            return None;
        }
        let signature = Signature::from_slice(&BASE64.decode(signature).ok()?).ok()?;
        self.verifying.verify(signed.as_bytes(), &signature).ok()?;
        parse(claims)
    }
}

fn secret_key(text: &[u8]) -> Result<SecretKey, JwtError> {
    let block = private_block(text)?;
    let der = block.contents();
    let failed = invalid_key("priv-key");
    if block.tag() == SEC1 {
        SecretKey::from_sec1_der(der).map_err(|cause| failed(&cause))
    } else {
        SecretKey::from_pkcs8_der(der).map_err(|cause| failed(&cause))
    }
}
