//! Parses a certificate (RFC 5280, section 4.1). Parsing does not make it trusted.

use super::der::{self, BIT_STRING, INTEGER, OID, SEQUENCE, SET, Values};
use super::extensions::Extensions;
use super::names::AlternativeNames;
use super::public_key::PublicKey;
use super::rejection::Rejection;

const COMMON_NAME: &[u8] = b"\x55\x04\x03";
/// Value of the version field in version 3. X.509 counts from 0.
const VERSION_3: u64 = 2;

/// A well-formed certificate. Raw fields hold the content of a value, without its tag and length.
pub(crate) struct Certificate<'a> {
    /// The whole certificate.
    pub(super) encoded: &'a [u8],
    pub(super) signed: Signed<'a>,
    /// Whether the certificate has version 3. Earlier versions have no extensions.
    pub(super) is_version_3: bool,
    pub(super) serial: &'a [u8],
    pub(super) issuer: &'a [u8],
    /// First and last second of the validity, counted from the Unix epoch.
    pub(in crate::platform::net::tls) validity: (u64, u64),
    pub(crate) subject: &'a [u8],
    /// The subject's common name (CN), or the last one if it has several. It is empty if there is none.
    pub(crate) common_name: String,
    pub(crate) key: PublicKey<'a>,
    pub(super) extensions: Extensions<'a>,
}

/// The outer structure that certificates and revocation lists share.
pub(super) struct Signed<'a> {
    /// The signed value, with its tag and length.
    pub(super) message: &'a [u8],
    pub(super) algorithm: &'a [u8],
    pub(super) signature: &'a [u8],
}

impl<'a> Certificate<'a> {
    pub(crate) fn parse(encoded: &'a [u8]) -> Result<Self, Rejection> {
        Certificate::parse_fields(encoded).map_err(Rejection::Malformed)
    }

    pub(crate) fn names(&self) -> &AlternativeNames<'a> {
        &self.extensions.names
    }

    pub(super) fn is_self_issued(&self) -> bool {
        self.issuer == self.subject
    }

    fn parse_fields(encoded: &'a [u8]) -> Result<Self, &'static str> {
        let (signed, mut fields) = Signed::parse(encoded).ok_or("structure")?;
        let version = fields.optional(der::constructed(0), |it| {
            der::count(der::only(it, INTEGER)?)
        });
        let version = version.map(Option::unwrap_or_default);
        let version = version.filter(|it| *it <= VERSION_3).ok_or("version")?;
        let serial = fields.read(INTEGER).and_then(der::unsigned);
        let serial = serial.ok_or("serial number, which must not be negative")?;
        let algorithm = fields.read(SEQUENCE).filter(|it| *it == signed.algorithm);
        let algorithm = algorithm.and_then(|it| der::oid(Values::parse(it)?.read(OID)?));
        algorithm.ok_or("signature algorithm")?;
        let (issuer, _) = fields.read(SEQUENCE).and_then(name).ok_or("issuer")?;
        let validity = fields.read(SEQUENCE).and_then(validity).ok_or("validity")?;
        let (subject, common_name) = fields.read(SEQUENCE).and_then(name).ok_or("subject")?;
        let key = fields
            .read_encoded(SEQUENCE)
            .and_then(PublicKey::parse)
            .ok_or("public key")?;
        if version > 0 {
            // The unique identifiers of the issuer and the subject are obsolete.
            fields.read(der::primitive(1));
            fields.read(der::primitive(2));
        }
        let extensions = match fields.read(der::constructed(3)) {
            None => Extensions::default(),
            Some(list) if version == VERSION_3 => Extensions::parse(list)?,
            Some(_) => return Err("version, which allows no extensions"),
        };
        let certificate = Certificate {
            encoded,
            signed,
            is_version_3: version == VERSION_3,
            serial,
            issuer,
            validity,
            subject,
            common_name,
            key,
            extensions,
        };
        fields.finish(certificate).ok_or("structure")
    }
}

impl<'a> Signed<'a> {
    /// Also returns the fields of the signed value.
    pub(super) fn parse(encoded: &'a [u8]) -> Option<(Self, Values<'a>)> {
        let mut parts = Values::of_sequence(encoded)?;
        let message = parts.read_encoded(SEQUENCE)?;
        let signed = Signed {
            message,
            algorithm: parts.read(SEQUENCE)?,
            signature: parts.read(BIT_STRING)?.strip_prefix(&[0])?,
        };
        parts.finish((signed, Values::of_sequence(message)?))
    }
}

/// Validates a distinguished name, and returns it with its last common name.
fn name(content: &[u8]) -> Option<(&[u8], String)> {
    let attribute = |mut fields: Values<'_>| {
        let is_common_name = der::oid(fields.read(OID)?)? == COMMON_NAME;
        let value = der::text(fields.next()?)?;
        fields.finish(is_common_name.then_some(value))
    };
    let mut common_name = None;
    for (tag, set) in Values::parse(content)? {
        let found = Values::parse(set)
            .filter(|_| tag == SET)?
            .sequences(attribute)?;
        common_name = found.into_iter().flatten().next_back().or(common_name);
    }
    Some((content, common_name.unwrap_or_default()))
}

fn validity(content: &[u8]) -> Option<(u64, u64)> {
    let mut times = Values::parse(content)?;
    let validity = (der::time(times.next()?)?, der::time(times.next()?)?);
    times.finish(validity)
}
