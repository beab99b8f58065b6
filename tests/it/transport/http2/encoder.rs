//! HPACK encoder (RFC 7541) that chooses a random one of the valid representations of each field.

use crate::rng::Rng;
use std::collections::VecDeque;

/// Length in bits of the Huffman code of each byte (appendix B), as digits in base 32. The code is canonical, so the
/// lengths determine it.
const CODE_LENGTHS: &str = "\
    dnsssssssoussussssssssusssssssss6aacd68baa8b8666555666666678f6ca\
    d67777777777777777777777878djde6f56565666577666567655677777fbeds\
    kmkkmmmnmnnnnnonoomnonnnnlmnmnnomlkmmnnlnmmolmnnllmlnmnnkmmmnmmn\
    qqkjmnmpqqqrrqopjlqrrqrollqqsrrrkoklmllnmmppooqnqrqqrrrrrsrrrrrq";

/// The start of the static table.
const STATIC_TABLE: [(&str, &str); 6] = [
    (":authority", ""),
    (":method", "GET"),
    (":method", "POST"),
    (":path", "/"),
    (":path", "/index.html"),
    (":scheme", "http"),
];

const TABLE_BYTES_MAX: usize = 4_096;

pub(super) type Field = (&'static str, Vec<u8>);

/// The encoder of one connection.
pub(super) struct HeaderEncoder {
    /// The dynamic table, with the newest entry first.
    table: VecDeque<Field>,
    table_bytes_max: usize,
    /// The Huffman code of each byte, and its length.
    codes: [(u64, u32); 256],
}

impl HeaderEncoder {
    pub(super) fn new() -> HeaderEncoder {
        let (mut codes, mut next) = ([(0, 0); 256], 0);
        for length in 1..=30 {
            next <<= 1;
            for (byte, digit) in CODE_LENGTHS.chars().enumerate() {
                if digit.to_digit(32) == Some(length) {
                    codes[byte] = (next, length);
                    next += 1;
                }
            }
        }
        HeaderEncoder {
            table: VecDeque::new(),
            table_bytes_max: TABLE_BYTES_MAX,
            codes,
        }
    }

    pub(super) fn encode(&mut self, fields: &[Field], rng: &mut Rng) -> Vec<u8> {
        let mut block = Vec::new();
        if rng.chance(5) {
            self.table_bytes_max =
                rng.pick(&[0, 100, 300, 1_000, TABLE_BYTES_MAX, TABLE_BYTES_MAX]);
            write_integer(&mut block, 0x20, 0x1f, self.table_bytes_max);
            self.evict();
        }
        for field in fields {
            self.write_field(&mut block, field, rng);
        }
        block
    }

    fn write_field(&mut self, block: &mut Vec<u8>, (name, value): &Field, rng: &mut Rng) {
        let fixed = (1..).zip(STATIC_TABLE.map(|(name, value)| (name, value.as_bytes())));
        let dynamic = (62..).zip(self.table.iter().map(|(name, value)| (*name, &value[..])));
        let (mut named, mut equal) = (vec![0], Vec::new());
        for (index, entry) in fixed.chain(dynamic).filter(|(_, entry)| entry.0 == *name) {
            named.push(index);
            equal.extend((entry.1 == value).then_some(index));
        }
        if !equal.is_empty() && rng.chance(70) {
            return write_integer(block, 0x80, 0x7f, rng.pick(&equal));
        }
        let (kind, mask) = rng.pick(&[(0x40, 0x3f), (0x40, 0x3f), (0, 0x0f), (0x10, 0x0f)]);
        let index = rng.pick(&named);
        write_integer(block, kind, mask, index);
        if index == 0 {
            self.write_string(block, name.as_bytes(), rng);
        }
        self.write_string(block, value, rng);
        if kind == 0x40 {
            self.table.push_front((name, value.clone()));
            self.evict();
        }
    }

    fn evict(&mut self) {
        let size = |(name, value): &Field| 32 + name.len() + value.len();
        while self.table.iter().map(size).sum::<usize>() > self.table_bytes_max {
            self.table.pop_back();
        }
    }

    fn write_string(&self, block: &mut Vec<u8>, text: &[u8], rng: &mut Rng) {
        if rng.chance(50) {
            write_integer(block, 0, 0x7f, text.len());
            return block.extend(text);
        }
        let (mut coded, mut bits, mut count) = (Vec::new(), 0_u64, 0);
        for byte in text {
            let (code, length) = self.codes[usize::from(*byte)];
            (bits, count) = (bits << length | code, count + length);
            while count >= 8 {
                count -= 8;
                coded.push((bits >> count).to_le_bytes()[0]);
            }
        }
        if count > 0 {
            coded.push((bits << (8 - count) | 0xff >> count).to_le_bytes()[0]);
        }
        write_integer(block, 0x80, 0x7f, coded.len());
        block.extend(coded);
    }
}

fn write_integer(block: &mut Vec<u8>, kind: u8, mask: u8, number: usize) {
    let low_byte = |number: usize| number.to_le_bytes()[0];
    let Some(mut rest) = number.checked_sub(mask.into()) else {
        return block.push(kind | low_byte(number));
    };
    block.push(kind | mask);
    while rest >= 0x80 {
        block.push(0x80 | low_byte(rest));
        rest >>= 7;
    }
    block.push(low_byte(rest));
}
