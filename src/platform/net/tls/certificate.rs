//! Reads names and other fields of an X.509 certificate. Nothing here verifies a certificate.
//!
//! Fields are kept as raw DER and decoded on demand. `x509_cert::Certificate` is not used, because it rejects
//! certificates that Go and webpki accept, and because it does not encode every field back to the same bytes.

use std::net::IpAddr;
use x509_cert::der::asn1::{AnyRef, BitStringRef, ObjectIdentifier, UintRef};
use x509_cert::der::{Decode as _, Tag, TagNumber, Tagged as _};
use x509_cert::ext::pkix::BasicConstraints;
use x509_cert::name::Name;

const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");
const SUBJECT_ALT_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.17");
const BASIC_CONSTRAINTS: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.19");
const RSA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.1");

pub(super) const VERSION_TAG: Tag = context_tag(TagNumber::N0, true);
pub(super) const EXTENSIONS_TAG: Tag = context_tag(TagNumber::N3, true);
const DNS_NAME_TAG: Tag = context_tag(TagNumber::N2, false);
const IP_ADDRESS_TAG: Tag = context_tag(TagNumber::N7, false);

const fn context_tag(number: TagNumber, constructed: bool) -> Tag {
    Tag::ContextSpecific {
        constructed,
        number,
    }
}

/// Smallest RSA modulus that `ring` accepts, in bits.
pub(super) const RSA_BITS_MIN: usize = 2048;

/// A certificate, split into its DER fields (RFC 5280, section 4.1).
pub(super) struct CertificateFields<'a> {
    /// The signed part of the certificate, `tbsCertificate`.
    pub(super) signed: AnyRef<'a>,
    /// The signature algorithm and the signature.
    pub(super) signature: [AnyRef<'a>; 2],
    /// The version field, which certificates of version 1 omit.
    pub(super) version: Option<AnyRef<'a>>,
    /// The six fields that every certificate has, in this order: serial number, signature algorithm, issuer, validity,
    /// subject and public key.
    pub(super) required: [AnyRef<'a>; 6],
    pub(super) extensions: Vec<AnyRef<'a>>,
}

impl<'a> CertificateFields<'a> {
    /// Splits a DER-encoded certificate into its fields. Returns `None` if the certificate is malformed, or if it has
    /// one of the obsolete fields `issuerUniqueID` and `subjectUniqueID`.
    pub(super) fn parse(der: &'a [u8]) -> Option<Self> {
        let [signed, algorithm, signature] = sequence(der)?.try_into().ok()?;
        let fields = elements(signed)?;
        let (version, fields) = match fields.split_first()? {
            (first, rest) if first.tag() == VERSION_TAG => (Some(*first), rest),
            _ => (None, &fields[..]),
        };
        let (required, optional) = fields.split_first_chunk()?;
        let extensions = match optional {
            [] => Vec::new(),
            [list] if version.is_some() && list.tag() == EXTENSIONS_TAG => sequence(list.value())?,
            _ => return None,
        };
        Some(CertificateFields {
            signed,
            signature: [algorithm, signature],
            version,
            required: *required,
            extensions,
        })
    }

    pub(super) fn issuer(&self) -> AnyRef<'a> {
        self.required[2]
    }

    pub(super) fn subject(&self) -> AnyRef<'a> {
        self.required[4]
    }

    /// Returns the common name (CN) of the certificate's subject, or `None` if it is missing or empty. If the subject
    /// has several common names, returns the last one, as Go does.
    pub(super) fn common_name(&self) -> Option<String> {
        let subject: Name = self.subject().decode_as().ok()?;
        let mut parts = subject.0.iter().flat_map(|part| part.0.iter());
        let name = &parts.rfind(|part| part.oid == COMMON_NAME)?.value;
        let is_text = match name.tag() {
            Tag::Utf8String => true,
            Tag::PrintableString | Tag::Ia5String | Tag::TeletexString => name.value().is_ascii(),
            _ => false,
        };
        let text = std::str::from_utf8(name.value()).ok()?;
        (is_text && !text.is_empty()).then(|| text.to_owned())
    }

    /// Returns the host names among the subject alternative names.
    pub(super) fn dns_names(&self) -> Vec<String> {
        let names = self.alternative_names(DNS_NAME_TAG);
        let text = |name| String::from_utf8_lossy(name).into_owned();
        names.map(text).collect()
    }

    /// Returns the IP addresses among the subject alternative names.
    pub(super) fn ip_addresses(&self) -> Vec<IpAddr> {
        let address = |bytes: &[u8]| {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let any = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            any.ok().map(|address| address.to_canonical())
        };
        let names = self.alternative_names(IP_ADDRESS_TAG);
        names.filter_map(address).collect()
    }

    /// Returns the position of the basic constraints extension in `extensions` if that extension marks the certificate
    /// as a CA (`CA:TRUE`). Otherwise returns `None`.
    pub(super) fn ca_extension(&self) -> Option<usize> {
        let (index, value) = self.extension(BASIC_CONSTRAINTS)?;
        BasicConstraints::from_der(value).ok()?.ca.then_some(index)
    }

    /// Returns the size of the public key in bits, rounded up to whole bytes, if it is an RSA key.
    pub(super) fn rsa_bits(&self) -> Option<usize> {
        let [algorithm, key] = elements(self.required[5])?.try_into().ok()?;
        let algorithm: ObjectIdentifier = elements(algorithm)?.first()?.decode_as().ok()?;
        if algorithm != RSA {
            return None;
        }
        let key: BitStringRef<'_> = key.decode_as().ok()?;
        let modulus: UintRef<'_> = sequence(key.as_bytes()?)?.first()?.decode_as().ok()?;
        Some(modulus.as_bytes().len() * 8)
    }

    fn alternative_names(&self, tag: Tag) -> impl Iterator<Item = &'a [u8]> {
        let extension = self.extension(SUBJECT_ALT_NAME);
        let names = extension.and_then(|(_, value)| sequence(value));
        let names = names.into_iter().flatten();
        names
            .filter(move |name| name.tag() == tag)
            .map(AnyRef::value)
    }

    /// Returns the index and the value of the first extension with the identifier `id`.
    fn extension(&self, id: ObjectIdentifier) -> Option<(usize, &'a [u8])> {
        let mut extensions = self.extensions.iter().enumerate();
        extensions.find_map(|(index, extension)| {
            let parts = elements(*extension)?;
            let found: ObjectIdentifier = parts.first()?.decode_as().ok()?;
            (found == id).then_some((index, parts.last()?.value()))
        })
    }
}

fn sequence(der: &[u8]) -> Option<Vec<AnyRef<'_>>> {
    Vec::from_der(der).ok()
}

fn elements(sequence: AnyRef<'_>) -> Option<Vec<AnyRef<'_>>> {
    sequence.decode_as().ok()
}
