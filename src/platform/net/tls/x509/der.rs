//! Decodes the DER values that certificates and revocation lists consist of. Every function returns `None` for a
//! malformed value.
//!
//! The types of `x509_cert` are not used, because they differ from Go in what they accept: they reject large object
//! identifiers and dates before 1970, and they reorder the attributes of a name.

use x509_cert::der::asn1::AnyRef;
use x509_cert::der::{DateTime, Decode as _, Reader as _, SliceReader, Tag};

pub(super) const BOOLEAN: u8 = 0x01;
pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const NULL: u8 = 0x05;
pub(super) const OID: u8 = 0x06;
pub(super) const UTC_TIME: u8 = 0x17;
pub(super) const GENERALIZED_TIME: u8 = 0x18;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;

/// Returns the tag `[number]` of a primitive value.
pub(super) const fn primitive(number: u8) -> u8 {
    0x80 | number
}

/// Returns the tag `[number]` of a value that contains other values.
pub(super) const fn constructed(number: u8) -> u8 {
    0xa0 | number
}

/// A list of values that is consumed from the front. As an iterator, it yields the tag and the content of each.
pub(super) struct Values<'a>(std::iter::Peekable<std::vec::IntoIter<(u8, &'a [u8])>>);

impl<'a> Values<'a> {
    /// Splits `bytes` into consecutive values.
    pub(super) fn parse(bytes: &'a [u8]) -> Option<Self> {
        let mut reader = SliceReader::new(bytes).ok()?;
        let mut values = Vec::new();
        while !reader.is_finished() {
            let encoded = reader.tlv_bytes().ok()?;
            values.push((split(encoded)?.0, encoded));
        }
        Some(Values(values.into_iter().peekable()))
    }

    /// Returns the elements of the one sequence that `bytes` consists of.
    pub(super) fn of_sequence(bytes: &'a [u8]) -> Option<Self> {
        Values::parse(only(bytes, SEQUENCE)?)
    }

    /// Reads the next value if it has `tag`, and returns its content.
    pub(super) fn read(&mut self, tag: u8) -> Option<&'a [u8]> {
        only(self.read_encoded(tag)?, tag)
    }

    /// Reads the next value if it has `tag`, and returns it with its tag and length.
    pub(super) fn read_encoded(&mut self, tag: u8) -> Option<&'a [u8]> {
        Some(self.0.next_if(|(found, _)| *found == tag)?.1)
    }

    /// Reads the next value if it has `tag`, and decodes it with `decode`.
    pub(super) fn optional<T>(
        &mut self,
        tag: u8,
        decode: impl FnOnce(&'a [u8]) -> Option<T>,
    ) -> Option<Option<T>> {
        self.read(tag)
            .map_or(Some(None), |content| decode(content).map(Some))
    }

    /// Returns `result` if no value is left.
    pub(super) fn finish<T>(mut self, result: T) -> Option<T> {
        self.next().is_none().then_some(result)
    }

    /// Decodes all remaining values, which must be sequences, with `decode`.
    pub(super) fn sequences<T>(
        self,
        mut decode: impl FnMut(Values<'a>) -> Option<T>,
    ) -> Option<Vec<T>> {
        self.map(|(tag, content)| decode(Values::parse(content).filter(|_| tag == SEQUENCE)?))
            .collect()
    }
}

impl<'a> Iterator for Values<'a> {
    type Item = (u8, &'a [u8]);

    fn next(&mut self) -> Option<Self::Item> {
        split(self.0.next()?.1)
    }
}

/// Returns the content of the one value that `bytes` consists of, which must have `tag`.
pub(super) fn only(bytes: &[u8], tag: u8) -> Option<&[u8]> {
    let (found, content) = split(bytes)?;
    (found == tag).then_some(content)
}

/// Returns the tag and the content of the one value that `bytes` consists of. Like Go, this rejects a tag of several
/// bytes.
fn split(bytes: &[u8]) -> Option<(u8, &[u8])> {
    let tag = bytes.first().filter(|tag| *tag & 0x1f != 0x1f)?;
    Some((*tag, AnyRef::from_der(bytes).ok()?.value()))
}

pub(super) fn boolean(content: &[u8]) -> Option<bool> {
    matches!(content, [0 | 0xff]).then(|| content != [0])
}

/// Returns the big-endian digits of an integer that is not negative, without leading zeros.
pub(super) fn unsigned(content: &[u8]) -> Option<&[u8]> {
    match content {
        [] | [0x80..=0xff, ..] | [0, ..0x80, ..] => None,
        [0, digits @ ..] | digits => Some(digits),
    }
}

/// Decodes an integer between 0 and `i64::MAX`.
pub(super) fn count(content: &[u8]) -> Option<u64> {
    let digits = unsigned(content).filter(|_| content.len() <= 8)?;
    Some(digits.iter().fold(0, |sum, it| (sum << 8) | u64::from(*it)))
}

/// Returns the bytes of a bit string, whose unused bits must be zero.
pub(super) fn bits(content: &[u8]) -> Option<&[u8]> {
    let (unused, bytes) = content.split_first()?;
    let zeros = bytes.last().map_or(0, |last| last.trailing_zeros().min(7));
    (u32::from(*unused) <= zeros).then_some(bytes)
}

/// Validates an object identifier whose numbers may have any size.
pub(super) fn large_oid(content: &[u8]) -> Option<&[u8]> {
    let is_minimal = oid_numbers(content).all(|number| number[0] != 0x80);
    (is_minimal && *content.last()? < 0x80).then_some(content)
}

/// Validates an object identifier whose numbers must fit into 31 bits.
pub(super) fn oid(content: &[u8]) -> Option<&[u8]> {
    let fits = |number: &[u8]| number.len() < 5 || (number.len() == 5 && number[0] < 0x88);
    large_oid(content).filter(|_| oid_numbers(content).all(fits))
}

fn oid_numbers(content: &[u8]) -> impl Iterator<Item = &[u8]> {
    content.split_inclusive(|byte| *byte < 0x80)
}

/// Decodes a time into seconds since the Unix epoch. An earlier time becomes 0.
pub(super) fn time((tag, content): (u8, &[u8])) -> Option<u64> {
    let digits = content.strip_suffix(b"Z")?;
    let pairs = digits.chunks(2).map(|pair| match pair {
        [high @ b'0'..=b'9', low @ b'0'..=b'9'] => Some((high - b'0') * 10 + (low - b'0')),
        _ => None,
    });
    let pairs: Vec<u8> = pairs.collect::<Option<_>>()?;
    let (year, [month, day, hour, minute, second]) = pairs.split_last_chunk()?;
    let year = match (tag, year) {
        (UTC_TIME, [year @ ..50]) => 2000 + u16::from(*year),
        (UTC_TIME, [year]) => 1900 + u16::from(*year),
        (GENERALIZED_TIME, [century, year]) => u16::from(*century) * 100 + u16::from(*year),
        _ => return None,
    };
    let in_year = |year| DateTime::new(year, *month, *day, *hour, *minute, *second).ok();
    match year {
        // The calendar repeats every 400 years.
        ..1970 => in_year(2000 + year % 400).map(|_| 0),
        _ => Some(in_year(year)?.unix_duration().as_secs()),
    }
}

/// Decodes a string of one of the types that a distinguished name may contain.
pub(super) fn text((tag, content): (u8, &[u8])) -> Option<String> {
    let latin_1 = || content.iter().copied().map(char::from).collect();
    let is_printable = |it: &u8| it.is_ascii_alphanumeric() || b" '()+,-./:=?*&".contains(it);
    let is_numeric = |it: &u8| it.is_ascii_digit() || *it == b' ';
    match Tag::from_der(&[tag]).ok()? {
        Tag::Utf8String => String::from_utf8(content.to_vec()).ok(),
        Tag::NumericString => content.iter().all(is_numeric).then(latin_1),
        Tag::PrintableString => content.iter().all(is_printable).then(latin_1),
        Tag::Ia5String => content.is_ascii().then(latin_1),
        Tag::TeletexString => Some(latin_1()),
        Tag::BmpString => {
            let units = content.strip_suffix(&[0, 0]).unwrap_or(content).chunks(2);
            let decode = |unit: &[u8]| match u16::from_be_bytes(unit.try_into().ok()?) {
                0xfdd0..=0xfdef | 0xfffe.. => None,
                unit => char::from_u32(unit.into()),
            };
            units.map(decode).collect()
        }
        _ => None,
    }
}
