//! Key pairs for every asymmetric JWT signing method, in the encodings that a member reads. The keys are test data and
//! protect nothing.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use gatehouse_plans::plan::KEY_ROTATIONS_MAX;
use gatehouse_plans::rng::Rng;
use jsonwebtoken::{Algorithm, EncodingKey};
use p521::ecdsa::signature::{Signer as _, Verifier as _};
use p521::ecdsa::{Signature, SigningKey, VerifyingKey};
use ring::signature::{ED25519, Ed25519KeyPair, KeyPair as _, UnparsedPublicKey};
use serde_json::{Value, json};
use std::sync::LazyLock;

macro_rules! test_file {
    ($name:literal) => {
        include_str!(concat!("../../../src/credential/testdata/", $name))
    };
}

/// Number of a key that no key file lists. It signs forged tokens.
pub(crate) const UNTRUSTED_KEY: u64 = 0;

/// Number of the identity provider's key of each type. The cluster's keys have the numbers from 1 to the one before.
pub(crate) const PROVIDER_KEY: u64 = KEY_ROTATIONS_MAX + 2;

/// Number of a key that a JWKS lists only in entries that members must skip.
pub(crate) const UNUSABLE_KEY: u64 = PROVIDER_KEY + 1;

/// RSA public key with fewer bits than a member accepts.
pub(crate) const SHORT_RSA_KEY: &str = test_file!("rsa1024.pub");

/// Message for the `expect` calls on the built-in keys. Plan validation accepts only the methods that they support.
pub(crate) const KEYS_ARE_VALID: &str =
    "the built-in JWT keys support every signing method that a plan may name";

/// Starts of the DER encodings of an Ed25519 private and public key (RFC 8410). The 32 bytes of the key follow.
const ED25519_PRIVATE: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
const ED25519_PUBLIC: &[u8] = b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00";

/// DER encoding of the algorithm identifier of a P-521 key (RFC 5480).
const P521_ALGORITHM: &[u8] =
    b"\x30\x10\x06\x07\x2a\x86\x48\xce\x3d\x02\x01\x06\x05\x2b\x81\x04\x00\x23";

/// Size of a P-521 secret or coordinate, in bytes.
const P521_BYTES: usize = 66;

#[derive(Clone, Copy, PartialEq, Eq)]
enum KeyType {
    Rsa,
    P256,
    P384,
    P521,
    Ed25519,
}

/// A key pair that signs JWTs.
pub(crate) struct JwtKey {
    kind: KeyType,
    /// Private key in PKCS#8 DER.
    private: Vec<u8>,
    /// Public key as a DER `SubjectPublicKeyInfo`.
    public: Vec<u8>,
}

impl JwtKey {
    /// Returns the key with `number` for an asymmetric signing `method`. Only `EdDSA` and `ES512` have more than one
    /// key; the other methods ignore `number`.
    pub(crate) fn of(method: &str, number: u64) -> &'static JwtKey {
        static ED25519_KEYS: LazyLock<Vec<JwtKey>> =
            LazyLock::new(|| (0..=UNUSABLE_KEY).map(JwtKey::ed25519).collect());
        static P521_KEYS: LazyLock<Vec<JwtKey>> =
            LazyLock::new(|| (0..=UNUSABLE_KEY).map(JwtKey::p521).collect());
        static STORED_KEYS: LazyLock<[JwtKey; 3]> = LazyLock::new(|| {
            [
                (
                    KeyType::P256,
                    test_file!("p256.key"),
                    test_file!("p256.pub"),
                ),
                (
                    KeyType::P384,
                    test_file!("p384.key"),
                    test_file!("p384.pub"),
                ),
                (KeyType::Rsa, test_file!("rsa.key"), test_file!("rsa.pub")),
            ]
            .map(|(kind, private, public)| JwtKey {
                kind,
                private: pem::parse(private).expect(KEYS_ARE_VALID).into_contents(),
                public: pem::parse(public).expect(KEYS_ARE_VALID).into_contents(),
            })
        });
        let number = usize::try_from(number).expect("key numbers are small");
        match method {
            "EdDSA" => &ED25519_KEYS[number],
            "ES512" => &P521_KEYS[number],
            "ES256" => &STORED_KEYS[0],
            "ES384" => &STORED_KEYS[1],
            _ => &STORED_KEYS[2],
        }
    }

    fn ed25519(number: u64) -> JwtKey {
        let seed = [number, 0, 0, 0].map(u64::to_le_bytes);
        let pair = Ed25519KeyPair::from_seed_unchecked(seed.as_flattened()).expect(KEYS_ARE_VALID);
        JwtKey {
            kind: KeyType::Ed25519,
            private: [ED25519_PRIVATE, seed.as_flattened()].concat(),
            public: [ED25519_PUBLIC, pair.public_key().as_ref()].concat(),
        }
    }

    fn p521(number: u64) -> JwtKey {
        let mut secret = [1; P521_BYTES];
        secret[P521_BYTES - 8..].copy_from_slice(&number.to_be_bytes());
        let key = SigningKey::from_slice(&secret).expect(KEYS_ARE_VALID);
        let point = VerifyingKey::from(&key).to_sec1_point(false);
        let private: [&[u8]; 4] = [
            b"\x30\x60\x02\x01\x00",
            P521_ALGORITHM,
            b"\x04\x49\x30\x47\x02\x01\x01\x04\x42",
            &secret,
        ];
        let public: [&[u8]; 4] = [
            b"\x30\x81\x9b",
            P521_ALGORITHM,
            b"\x03\x81\x86\x00",
            point.as_bytes(),
        ];
        JwtKey {
            kind: KeyType::P521,
            private: private.concat(),
            public: public.concat(),
        }
    }

    /// Returns the private key in every PEM encoding of its type, beginning with PKCS#8.
    pub(crate) fn private_pems(&self) -> Vec<String> {
        let mut encodings = vec![to_pem("PRIVATE KEY", &self.private)];
        // The PKCS#1 and SEC1 encodings are the last field of the PKCS#8 encoding.
        encodings.extend(match self.kind {
            KeyType::Rsa => Some(to_pem("RSA PRIVATE KEY", &self.private[26..])),
            KeyType::P256 => Some(test_file!("p256.sec1").to_owned()),
            KeyType::P384 => Some(test_file!("p384.sec1").to_owned()),
            KeyType::P521 => Some(to_pem("EC PRIVATE KEY", &self.private[25..])),
            KeyType::Ed25519 => None,
        });
        encodings
    }

    /// Returns the public key in every PEM encoding of its type except a certificate, beginning with the usual one.
    pub(crate) fn public_pems(&self) -> Vec<String> {
        let mut encodings = vec![to_pem("PUBLIC KEY", &self.public)];
        if self.kind == KeyType::Rsa {
            encodings.push(to_pem("RSA PUBLIC KEY", &self.public[24..]));
        }
        if self.kind == KeyType::P521 {
            let (x, y) = tail(&self.public, 2 * P521_BYTES).split_at(P521_BYTES);
            let sign = [2 + y[P521_BYTES - 1] % 2];
            let compressed: [&[u8]; 5] = [b"\x30\x58", P521_ALGORITHM, b"\x03\x44\x00", &sign, x];
            encodings.push(to_pem("PUBLIC KEY", &compressed.concat()));
        }
        encodings
    }

    /// Returns a PEM certificate for the public key, if the test data has one.
    pub(crate) fn certificate(&self) -> Option<&'static str> {
        match self.kind {
            KeyType::Rsa => Some(test_file!("rsa.crt")),
            KeyType::P256 => Some(test_file!("p256.crt")),
            KeyType::P384 | KeyType::P521 | KeyType::Ed25519 => None,
        }
    }

    /// Returns the public key as a JSON Web Key. With `omits_zeros`, the coordinates of a point lack their leading zero
    /// bytes, as with some identity providers.
    pub(crate) fn jwk(&self, omits_zeros: bool) -> Value {
        let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        let point = |curve: &str, width: usize| {
            let (x, y) = tail(&self.public, 2 * width).split_at(width);
            let [x, y] = [x, y].map(|number| {
                let zeros = number.iter().take_while(|byte| omits_zeros && **byte == 0);
                encode(&number[zeros.count()..])
            });
            json!({ "kty": "EC", "crv": curve, "x": x, "y": y })
        };
        match self.kind {
            // The encoding ends with the 256 bytes of the modulus and 5 bytes for the exponent 65537.
            KeyType::Rsa => {
                json!({ "kty": "RSA", "n": encode(&tail(&self.public, 261)[..256]), "e": "AQAB" })
            }
            KeyType::P256 => point("P-256", 32),
            KeyType::P384 => point("P-384", 48),
            KeyType::P521 => point("P-521", P521_BYTES),
            KeyType::Ed25519 => {
                json!({ "kty": "OKP", "crv": "Ed25519", "x": encode(tail(&self.public, 32)) })
            }
        }
    }

    /// Returns the signature of `message` in base64url. `method` must fit the type of the key.
    pub(crate) fn sign(&self, method: &str, message: &str) -> String {
        let key = match self.kind {
            KeyType::Rsa => EncodingKey::from_rsa_der(&self.private[26..]),
            KeyType::P256 | KeyType::P384 => EncodingKey::from_ec_der(&self.private),
            KeyType::Ed25519 => EncodingKey::from_ed_der(&self.private),
            KeyType::P521 => {
                let key = SigningKey::from_slice(tail(&self.private, P521_BYTES));
                let signature: Signature = key.expect(KEYS_ARE_VALID).sign(message.as_bytes());
                return URL_SAFE_NO_PAD.encode(signature.to_bytes());
            }
        };
        let method = method.parse().expect(KEYS_ARE_VALID);
        sign(message, &key, method)
    }

    /// Whether this key made `signature` for `message`. Only the types of key that can rotate are supported: Ed25519
    /// and P-521.
    pub(crate) fn has_signed(&self, message: &str, signature: &[u8]) -> bool {
        if self.kind == KeyType::P521 {
            let key = VerifyingKey::from_sec1_bytes(tail(&self.public, 2 * P521_BYTES + 1));
            let key = key.expect(KEYS_ARE_VALID);
            let signature = Signature::from_slice(signature);
            return signature.is_ok_and(|parsed| key.verify(message.as_bytes(), &parsed).is_ok());
        }
        let key = UnparsedPublicKey::new(&ED25519, tail(&self.public, 32));
        key.verify(message.as_bytes(), signature).is_ok()
    }
}

/// Returns the HMAC of `message` in base64url, for one of the methods `HS256`, `HS384` and `HS512`.
pub(crate) fn sign_with_secret(method: &str, secret: &[u8], message: &str) -> String {
    let key = EncodingKey::from_secret(secret).expect(KEYS_ARE_VALID);
    sign(message, &key, method.parse().expect(KEYS_ARE_VALID))
}

fn sign(message: &str, key: &EncodingKey, method: Algorithm) -> String {
    // In a run on etcd, no member of this process has installed it.
    gatehouse::credential::jwt::install_crypto_provider();
    jsonwebtoken::crypto::sign(message.as_bytes(), key, method).expect(KEYS_ARE_VALID)
}

/// Returns the JWT with `header` and `claims`. `sign` gets the signed part of the token and returns its signature.
pub(crate) fn encode_jwt(
    header: &Value,
    claims: &Value,
    sign: impl FnOnce(&str) -> String,
) -> String {
    let parts = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    let message = parts.join(".");
    format!("{message}.{}", sign(&message))
}

/// Source of the choices between equally valid forms of keys and tokens. Without a generator, it always chooses the
/// first form, which is the most common one.
pub(crate) struct FormatChooser(pub(crate) Option<Rng>);

impl FormatChooser {
    /// Returns a number below `count`, or 0 if `count` is 0.
    pub(crate) fn below(&mut self, count: usize) -> usize {
        let last = count.saturating_sub(1) as u64;
        let chosen = self.0.as_mut().map_or(0, |rng| rng.between(0, last));
        usize::try_from(chosen).expect("the number is below a usize")
    }

    /// Returns one of `forms`, which must not be empty.
    pub(crate) fn one_of<T: Clone>(&mut self, forms: &[T]) -> T {
        forms[self.below(forms.len())].clone()
    }

    /// Decides whether to use an optional feature of a format.
    pub(crate) fn sometimes(&mut self) -> bool {
        self.below(2) == 1
    }
}

fn tail(bytes: &[u8], length: usize) -> &[u8] {
    &bytes[bytes.len() - length..]
}

fn to_pem(label: &str, der: &[u8]) -> String {
    let config = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF);
    pem::encode_config(&pem::Pem::new(label, der), config)
}
