//! Parses private keys on the curve P-521, which `ring` lacks.

use p521::SecretKey;
use p521::pkcs8::DecodePrivateKey as _;
use sec1::EcPrivateKey;

/// Length of a P-521 scalar whose leading zero byte was dropped. The scalars of smaller curves are shorter.
const SCALAR_BYTES_MIN: usize = 65;

/// Parses a PKCS#8 or SEC1 key. Returns `None` if it is malformed or belongs to another curve.
pub(crate) fn parse_p521_key(der: &[u8]) -> Option<SecretKey> {
    let Ok(key) = EcPrivateKey::try_from(der) else {
        return SecretKey::from_pkcs8_der(der).ok();
    };
    // The conversion checks the curve's name if there is one, but pads a short scalar with zeros.
    let may_be_p521 = key.parameters.is_some() || key.private_key.len() >= SCALAR_BYTES_MIN;
    SecretKey::try_from(key).ok().filter(|_| may_be_p521)
}
