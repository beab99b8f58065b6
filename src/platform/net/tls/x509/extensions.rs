//! The extensions of a certificate (RFC 5280, section 4.2). An extension that Go knows must be well-formed even if
//! nothing here uses it.

use super::der::{self, BIT_STRING, BOOLEAN, INTEGER, OCTET_STRING, OID, Values};
use super::name_constraints::NameConstraints;
use super::names::AlternativeNames;
use super::policies::Policies;
use std::collections::BTreeSet;

const SUBJECT_KEY_ID: &[u8] = b"\x55\x1d\x0e";
const KEY_USAGE: &[u8] = b"\x55\x1d\x0f";
const ALTERNATIVE_NAMES: &[u8] = b"\x55\x1d\x11";
const BASIC_CONSTRAINTS: &[u8] = b"\x55\x1d\x13";
const NAME_CONSTRAINTS: &[u8] = b"\x55\x1d\x1e";
const CRL_DISTRIBUTION_POINTS: &[u8] = b"\x55\x1d\x1f";
const POLICIES: &[u8] = b"\x55\x1d\x20";
const POLICY_MAPPINGS: &[u8] = b"\x55\x1d\x21";
const AUTHORITY_KEY_ID: &[u8] = b"\x55\x1d\x23";
const POLICY_CONSTRAINTS: &[u8] = b"\x55\x1d\x24";
const EXTENDED_KEY_USAGE: &[u8] = b"\x55\x1d\x25";
const INHIBIT_ANY_POLICY: &[u8] = b"\x55\x1d\x36";
const AUTHORITY_INFO_ACCESS: &[u8] = b"\x2b\x06\x01\x05\x05\x07\x01\x01";

/// The bit `keyCertSign` in the first byte of the key usage.
const KEY_CERT_SIGN: u8 = 0x04;

/// An extended key usage.
#[derive(Clone, Copy)]
pub(crate) struct Usage(&'static [u8]);

impl Usage {
    pub(crate) const SERVER_AUTH: Usage = Usage(b"\x2b\x06\x01\x05\x05\x07\x03\x01");
    pub(crate) const CLIENT_AUTH: Usage = Usage(b"\x2b\x06\x01\x05\x05\x07\x03\x02");
    const ANY: Usage = Usage(b"\x55\x1d\x25\x00");
}

#[derive(Default)]
pub(super) struct Extensions<'a> {
    pub(super) is_ca: bool,
    /// Maximum number of intermediate certificates below this one.
    pub(super) path_length: Option<u64>,
    /// Whether the key usage lists usages, and `keyCertSign` is not among them.
    pub(super) lacks_key_cert_sign: bool,
    usages: Vec<&'a [u8]>,
    pub(super) names: AlternativeNames<'a>,
    pub(super) name_constraints: Option<NameConstraints<'a>>,
    pub(super) policies: Policies<'a>,
    /// Identifier of the certificate's own key, or empty.
    pub(super) subject_key_id: &'a [u8],
    /// Identifier of the issuer's key, or empty.
    pub(super) authority_key_id: &'a [u8],
    pub(super) has_unknown_critical: bool,
}

impl<'a> Extensions<'a> {
    /// Parses the list of extensions. The error names the malformed part.
    pub(super) fn parse(list: &'a [u8]) -> Result<Self, &'static str> {
        let split = |mut fields: Values<'a>| {
            let id = der::oid(fields.read(OID)?)?;
            let is_critical = fields.optional(BOOLEAN, der::boolean)? == Some(true);
            let value = fields.read(OCTET_STRING)?;
            fields.finish((id, is_critical, value))
        };
        let list = Values::of_sequence(list).and_then(|it| it.sequences(split));
        let (mut extensions, mut seen) = (Extensions::default(), BTreeSet::new());
        for (id, is_critical, value) in list.ok_or("list of extensions")? {
            if !seen.insert(id) {
                return Err("list of extensions, which has a duplicate");
            }
            extensions.add(id, is_critical, value)?;
        }
        Ok(extensions)
    }

    /// Returns whether the extended key usage, if there is one, allows `usage`.
    pub(super) fn allow(&self, usage: Usage) -> bool {
        let mut listed = self.usages.iter();
        self.usages.is_empty() || listed.any(|it| [usage.0, Usage::ANY.0].contains(it))
    }

    fn add(&mut self, id: &[u8], is_critical: bool, value: &'a [u8]) -> Result<(), &'static str> {
        let mut is_unknown = false;
        match id {
            SUBJECT_KEY_ID | AUTHORITY_KEY_ID | AUTHORITY_INFO_ACCESS if is_critical => {
                return Err("key identifier or authority information, which must not be critical");
            }
            SUBJECT_KEY_ID => {
                self.subject_key_id = der::only(value, OCTET_STRING).ok_or("key identifier")?;
            }
            AUTHORITY_KEY_ID => {
                let mut fields = Values::of_sequence(value).ok_or("key identifier")?;
                self.authority_key_id = fields.read(der::primitive(0)).unwrap_or_default();
            }
            BASIC_CONSTRAINTS => {
                (self.is_ca, self.path_length) =
                    basic_constraints(value).ok_or("basic constraints extension")?;
            }
            KEY_USAGE => {
                self.lacks_key_cert_sign = lacks_key_cert_sign(value).ok_or("key usage")?
            }
            EXTENDED_KEY_USAGE => self.usages = usages(value).ok_or("extended key usage")?,
            ALTERNATIVE_NAMES => {
                self.names = AlternativeNames::parse(value).ok_or("subject alternative name")?;
                is_unknown = self.names.len() == 0;
            }
            NAME_CONSTRAINTS => {
                let constraints = NameConstraints::parse(value).ok_or("name constraint")?;
                is_unknown = constraints.has_unknown_kind();
                self.name_constraints = Some(constraints);
            }
            POLICIES => self.policies.parse_list(value).ok_or("policy")?,
            POLICY_MAPPINGS => self
                .policies
                .parse_mappings(value)
                .ok_or("policy mapping")?,
            POLICY_CONSTRAINTS => self
                .policies
                .parse_constraints(value)
                .ok_or("policy constraint")?,
            INHIBIT_ANY_POLICY => self
                .policies
                .parse_inhibit_any(value)
                .ok_or("policy constraint")?,
            CRL_DISTRIBUTION_POINTS => {
                check_distribution_points(value).ok_or("CRL distribution point")?
            }
            AUTHORITY_INFO_ACCESS => {
                check_access_descriptions(value).ok_or("authority information extension")?
            }
            _ => is_unknown = true,
        }
        self.has_unknown_critical |= is_critical && is_unknown;
        Ok(())
    }
}

fn basic_constraints(value: &[u8]) -> Option<(bool, Option<u64>)> {
    let mut fields = Values::of_sequence(value)?;
    let is_ca = fields.optional(BOOLEAN, der::boolean)? == Some(true);
    let path_length = fields.optional(INTEGER, der::count)?;
    fields.finish((is_ca, path_length))
}

fn lacks_key_cert_sign(value: &[u8]) -> Option<bool> {
    let bits = der::bits(der::only(value, BIT_STRING)?)?;
    let byte = |index| bits.get(index).copied().unwrap_or(0);
    // Nine usages are defined.
    let lists_any = byte(0) != 0 || byte(1) >= 0x80;
    Some(lists_any && byte(0) & KEY_CERT_SIGN == 0)
}

fn usages(value: &[u8]) -> Option<Vec<&[u8]>> {
    let usage = |(tag, content)| der::oid(content).filter(|_| tag == OID);
    Values::of_sequence(value)?.map(usage).collect()
}

fn check_distribution_points(value: &[u8]) -> Option<()> {
    let full_name = |name| Values::parse(der::only(name, der::constructed(0))?);
    let points =
        Values::of_sequence(value)?.sequences(|mut it| it.optional(der::constructed(0), full_name));
    points.map(drop)
}

fn check_access_descriptions(value: &[u8]) -> Option<()> {
    let methods = Values::of_sequence(value)?.sequences(|mut it| der::oid(it.read(OID)?));
    methods.map(drop)
}
