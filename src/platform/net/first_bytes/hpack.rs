//! Removes an `:authority` that h2 would reject from an HPACK header block (RFC 7541).
//!
//! A removed field never enters h2's dynamic table, so later references to the client's table are renumbered. h2's
//! table holds the client's entries without the removed ones, and therefore never evicts an entry before the client
//! does. That is why neither the contents nor the sizes of the entries are tracked here.

use http::uri::Authority;
use std::borrow::Cow;

/// Index of `:authority` in the static table. The entry's value is empty, which h2 rejects.
const AUTHORITY_INDEX: usize = 1;

/// Index of the newest entry of the dynamic table.
const DYNAMIC_INDEX: usize = 62;

/// Maximum encoded size of an `:authority` that is kept, in bytes. A host name has at most 253.
const AUTHORITY_BYTES_MAX: usize = 512;

/// The symbols of HPACK's Huffman code (appendix B) with codes of 5 to 13 bits, in the order of their codes. They
/// include every character of a host and port.
const HUFFMAN_SYMBOLS: [&[u8]; 9] = [
    b"012aceiost",
    b" %-./3456789=A_bdfghlmnpru",
    b":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz",
    b"&*,;XZ",
    b"",
    b"!\"()?",
    b"'+|",
    b"#>",
    b"\0$@[]~",
];

/// The entries of the client's dynamic table that are named `:authority`. Bit 0 is the newest entry. A table of 4,096
/// bytes, which is the limit that the server announces, has at most 128 entries.
#[derive(Clone, Copy, Default)]
pub(super) struct AuthorityEntries {
    named: u128,
    /// The entries that h2's table lacks.
    removed: u128,
}

/// The change that one field of a header block needs.
enum FieldEdit {
    Keep,
    Remove,
    /// Replaces the index at the start of the field, which takes `index_bytes` and has the prefix `mask`.
    Renumber {
        index: usize,
        index_bytes: usize,
        mask: u8,
    },
}

impl AuthorityEntries {
    /// Returns the complete header `block` as h2 must see it, and records the entries that it adds to the table. The
    /// result is borrowed if the block needs no change, and `None` if the block is not valid HPACK.
    pub(super) fn filter<'b>(&mut self, block: &'b [u8]) -> Option<Cow<'b, [u8]>> {
        let (mut rest, mut output, mut copied) = (block, Vec::new(), 0);
        while let Some(&first) = rest.first() {
            let start = block.len() - rest.len();
            match self.read_field(first, &mut rest)? {
                FieldEdit::Keep => {}
                FieldEdit::Remove => {
                    output.extend_from_slice(&block[copied..start]);
                    copied = block.len() - rest.len();
                }
                FieldEdit::Renumber {
                    index,
                    index_bytes,
                    mask,
                } => {
                    output.extend_from_slice(&block[copied..start]);
                    write_index(&mut output, first & !mask, mask, index)?;
                    copied = start + index_bytes;
                }
            }
        }
        if copied == 0 {
            return Some(Cow::Borrowed(block));
        }
        output.extend_from_slice(&block[copied..]);
        Some(Cow::Owned(output))
    }

    /// Advances `rest` past one field (section 6), whose first byte is `first`.
    fn read_field(&mut self, first: u8, rest: &mut &[u8]) -> Option<FieldEdit> {
        let (mask, has_value, is_inserted) = match first {
            0x80.. => (0x7f, false, false),
            0x40..0x80 => (0x3f, true, true),
            // A new size of the table.
            0x20..0x40 => return read_integer(rest, 0x1f).map(|_| FieldEdit::Keep),
            _ => (0x0f, true, false),
        };
        let before = rest.len();
        let sent_index = read_integer(rest, mask)?;
        let index_bytes = before - rest.len();
        let (index, mut is_authority) = self.look_up(sent_index)?;
        let mut is_removed = index == AUTHORITY_INDEX;
        if has_value {
            if index == 0 {
                let name = read_string(rest).filter(|name| !name.bytes.is_empty())?;
                is_authority = name.is_authority_name();
            }
            let value = read_string(rest)?;
            is_removed = is_authority && !value.is_valid_authority();
        }
        if is_inserted {
            self.named = self.named << 1 | u128::from(is_authority);
            self.removed = self.removed << 1 | u128::from(is_removed);
        }
        Some(match (is_removed, index == sent_index) {
            (true, _) => FieldEdit::Remove,
            (false, true) => FieldEdit::Keep,
            (false, false) => FieldEdit::Renumber {
                index,
                index_bytes,
                mask,
            },
        })
    }

    /// Returns h2's index for the client's `index`, and whether that entry is named `:authority`. A removed entry
    /// becomes the static entry of that name.
    fn look_up(self, index: usize) -> Option<(usize, bool)> {
        let Some(age) = index.checked_sub(DYNAMIC_INDEX) else {
            return Some((index, index == AUTHORITY_INDEX));
        };
        let bit = 1_u128.checked_shl(u32::try_from(age).ok()?)?;
        if self.removed & bit != 0 {
            return Some((AUTHORITY_INDEX, true));
        }
        let newer_removed = (self.removed & (bit - 1)).count_ones() as usize;
        Some((index - newer_removed, self.named & bit != 0))
    }
}

/// A string literal as the client encoded it (section 5.2).
struct EncodedString<'b> {
    bytes: &'b [u8],
    is_huffman: bool,
}

impl EncodedString<'_> {
    fn is_authority_name(&self) -> bool {
        match self.is_huffman {
            true => self.bytes == b"\xb8\x3b\x53\x39\xec\x32\x7d\x7f",
            false => self.bytes == b":authority",
        }
    }

    /// Whether h2 accepts this value as an `:authority`.
    fn is_valid_authority(&self) -> bool {
        let is_valid = |text: &[u8]| Authority::try_from(text).is_ok();
        self.bytes.len() <= AUTHORITY_BYTES_MAX
            && match self.is_huffman {
                true => decode_huffman(self.bytes).is_some_and(|text| is_valid(&text)),
                false => is_valid(self.bytes),
            }
    }
}

/// Decodes a Huffman-coded string. Returns `None` if it has a symbol that is not in [`HUFFMAN_SYMBOLS`].
fn decode_huffman(bytes: &[u8]) -> Option<Vec<u8>> {
    let bits = |byte: &u8| [7, 6, 5, 4, 3, 2, 1, 0].map(|at| usize::from(byte >> at & 1));
    let mut text = Vec::with_capacity(2 * bytes.len());
    // The code is canonical: the codes of one length are consecutive numbers, and follow those of the shorter lengths.
    // `rank` is the position of the bits read so far among the codes of their length.
    let (mut rank, mut length) = (0, 0_usize);
    for bit in bytes.iter().flat_map(bits) {
        (rank, length) = (rank << 1 | bit, length + 1);
        let Some(group) = length.checked_sub(5) else {
            continue;
        };
        let symbols = HUFFMAN_SYMBOLS.get(group)?;
        match symbols.get(rank) {
            Some(symbol) => {
                text.push(*symbol);
                (rank, length) = (0, 0);
            }
            None => rank -= symbols.len(),
        }
    }
    // The remaining bits are padding.
    (length < 8).then_some(text)
}

fn read_string<'b>(rest: &mut &'b [u8]) -> Option<EncodedString<'b>> {
    let is_huffman = *rest.first()? >= 0x80;
    let length = read_integer(rest, 0x7f)?;
    let bytes = rest.split_off(..length)?;
    Some(EncodedString { bytes, is_huffman })
}

/// Advances `rest` past an integer (section 5.1) of at most five bytes, which is also h2's limit. `mask` selects the
/// bits of the first byte that belong to the integer.
fn read_integer(rest: &mut &[u8], mask: u8) -> Option<usize> {
    let mut number = usize::from(rest.split_off_first()? & mask);
    if number < usize::from(mask) {
        return Some(number);
    }
    for shift in [0, 7, 14, 21] {
        let byte = *rest.split_off_first()?;
        number += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// Appends a table index, which is below 256, as an integer whose first byte has the bits `kind` outside `mask`.
fn write_index(output: &mut Vec<u8>, kind: u8, mask: u8, index: usize) -> Option<()> {
    let index = u8::try_from(index).ok()?;
    match index.checked_sub(mask) {
        None => output.push(kind | index),
        Some(excess @ ..0x80) => output.extend([kind | mask, excess]),
        Some(excess) => output.extend([kind | mask, excess, 1]),
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_renumbered_after_an_entry_was_removed() {
        let mut entries = AuthorityEntries::default();
        let rows: [(&[u8], &[u8]); 6] = [
            (b"\x40\x01a\x01b\x41\x01/", b"\x40\x01a\x01b"),
            (b"\xbe\xbf\x81", b"\xbe"),
            (b"\x0f\x2f\x01h", b"\x01\x01h"),
            (b"\x7f\x00\x01c", b"\x7e\x01c"),
            (b"\x7f\x00\x01h", b"\x41\x01h"),
            (b"\xbe\xbf\xc0\xc1\x7e\x00", b"\xbe\xbf\xc0"),
        ];
        for (sent, expected) in rows {
            assert_eq!(entries.filter(sent).as_deref(), Some(expected), "{sent:x?}");
        }
    }

    #[test]
    fn huffman_decoder_reads_the_example_of_the_rfc() {
        let coded = b"\xf1\xe3\xc2\xe5\xf2\x3a\x6b\xa0\xab\x90\xf4\xff";
        assert_eq!(decode_huffman(coded).unwrap(), b"www.example.com");
    }
}
