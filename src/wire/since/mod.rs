//! Computes the minimum cluster version that a log entry requires: the newest version that introduced any of its fields
//! or enum values.

mod table;

#[cfg(test)]
mod tests;

use crate::state::Version;
use bytes::Bytes;
use prost::encoding::{WireType, decode_key, decode_varint};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use table::SAYINGS;

/// The version table's entry for one protobuf field or enum value.
#[derive(Clone, Copy)]
struct Saying {
    since: Version,
    /// Name of the field's message or enum type, if its contents must be inspected too.
    holds: Option<&'static str>,
}

/// Returns the minimum cluster version that can decode an entry produced by [`super::entry::encode`].
pub(crate) fn needed(entry: &Bytes) -> Version {
    // Skip the first byte, which is the entry format version.
    in_message("InternalRaftRequest", entry.get(1..).unwrap_or_default())
}

fn in_message(message: &str, mut rest: &[u8]) -> Version {
    let mut needed = Version::OLDEST;
    while let Ok((number, wire_type)) = decode_key(&mut rest) {
        let saying = saying(message, number.into());
        let holds = saying.as_ref().and_then(|saying| saying.holds);
        needed = needed.max(saying.map_or(Version::OLDEST, |saying| saying.since));
        match wire_type {
            WireType::Varint => {
                let value = decode_varint(&mut rest).unwrap_or_default();
                let value = holds.and_then(|holds| self::saying(holds, value));
                needed = needed.max(value.map_or(Version::OLDEST, |value| value.since));
            }
            WireType::LengthDelimited => {
                let length = decode_varint(&mut rest).unwrap_or_default();
                let length = usize::try_from(length).unwrap_or(usize::MAX);
                let (held, behind) = rest.split_at(length.min(rest.len()));
                if let Some(holds) = holds {
                    needed = needed.max(in_message(holds, held));
                }
                rest = behind;
            }
            WireType::SixtyFourBit => rest = rest.get(8..).unwrap_or_default(),
            WireType::ThirtyTwoBit => rest = rest.get(4..).unwrap_or_default(),
            WireType::StartGroup | WireType::EndGroup => {}
        }
    }
    needed
}

/// Looks up a field or enum value by its number. A number that is not in the table came from a client, and every
/// version accepts it unchanged.
fn saying(holder: &str, number: u64) -> Option<Saying> {
    static READ: LazyLock<BTreeMap<(&str, u64), Saying>> = LazyLock::new(|| {
        let rows = SAYINGS.iter();
        rows.flat_map(|(since, holder, said)| read(*since, holder, said))
            .collect()
    });
    READ.get(&(holder, number)).copied()
}

/// Parses one row of the version table.
fn read(
    since: Version,
    holder: &'static str,
    said: &'static str,
) -> impl Iterator<Item = ((&'static str, u64), Saying)> {
    said.split(' ').filter_map(move |said| {
        let (_, meant) = said.split_once('=')?;
        let (number, holds) = match meant.split_once(':') {
            Some((number, holds)) => (number, Some(holds)),
            None => (meant, None),
        };
        Some(((holder, number.parse().ok()?), Saying { since, holds }))
    })
}
