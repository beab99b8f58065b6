//! Certificate revocation lists (RFC 5280, section 5.1). As in etcd, a list's signature, dates and extensions are not
//! checked: it is part of the configuration, and can only reject certificates.

use super::certificate::{Certificate, Signed};
use super::der::{self, GENERALIZED_TIME, INTEGER, SEQUENCE, UTC_TIME, Values};
use std::collections::BTreeSet;

#[derive(Clone, Debug)]
pub(crate) struct RevocationList {
    issuer: Vec<u8>,
    serials: BTreeSet<Vec<u8>>,
}

impl RevocationList {
    /// Parses a list of version 1 or 2. Returns `None` if it is malformed.
    pub(crate) fn parse(encoded: &[u8]) -> Option<Self> {
        let (_, mut fields) = Signed::parse(encoded)?;
        let _version = fields.read(INTEGER);
        let _algorithm = fields.read(SEQUENCE)?;
        let issuer = fields.read(SEQUENCE)?.to_vec();
        let _this_update = der::time(fields.next()?)?;
        let _next_update = fields
            .read(UTC_TIME)
            .or_else(|| fields.read(GENERALIZED_TIME));
        let entries = Values::parse(fields.read(SEQUENCE).unwrap_or_default())?;
        let serials = entries.sequences(|mut it| it.read(INTEGER).map(magnitude))?;
        let serials = serials.into_iter().collect();
        let _extensions = fields.read(der::constructed(0));
        fields.finish(RevocationList { issuer, serials })
    }

    pub(super) fn has_serial_of(&self, certificate: &Certificate<'_>) -> bool {
        self.serials.contains(certificate.serial)
    }

    pub(super) fn is_by_issuer_of(&self, certificate: &Certificate<'_>) -> bool {
        self.issuer == certificate.issuer
    }
}

/// Returns the absolute value of an integer, without leading zeros. etcd ignores the sign of a serial number.
fn magnitude(integer: &[u8]) -> Vec<u8> {
    let mut digits = integer.to_vec();
    if matches!(integer, [0x80..=0xff, ..]) {
        let mut carry = true;
        for digit in digits.iter_mut().rev() {
            (*digit, carry) = (!*digit).overflowing_add(carry.into());
        }
    }
    digits.into_iter().skip_while(|digit| *digit == 0).collect()
}
