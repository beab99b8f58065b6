//! Computes the minimum cluster version that a log entry requires: the newest version that introduced any of its fields
//! or enum values.
//!
//! - Before it rejects a request for a low cluster version, a member waits for one election timeout, because a new
//!   cluster sets its version right after it starts. The leader checks again when it appends the entry.
//! - The version is part of the replicated state, which the leader raises with `cluster_version_set`. A new cluster of
//!   one member begins with that member's version, and any other with 0.1. A restored cluster begins with 0.1, or with
//!   0.5 if the backup has an active maintenance role.

mod table;

#[cfg(test)]
mod tests;

use crate::state::Version;
use bytes::Bytes;
use prost::encoding::{WireType, decode_key, decode_varint};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use table::FIELD_VERSIONS;

/// Describes one protobuf field or enum value that can occur in a log entry. It holds the cluster version that
/// introduced the field or value. For a field that is itself a message or enum, it also holds the name of that type.
#[derive(Clone, Copy)]
struct ProtobufFieldMinClusterVersion {
    since: Version,
    /// Name of the field's protobuf message or enum type, if the field's contents must be checked too. A nested field
    /// or an enum value may need a newer cluster version than this field does.
    nested_type: Option<&'static str>,
}

/// Returns the lowest cluster version at which every member can decode `entry`. `entry` must have been produced by
/// [`super::entry::encode`].
pub(crate) fn required_version(entry: &Bytes) -> Version {
    // Skip the first byte, which is the entry format version.
    required_by_message("InternalRaftRequest", entry.get(1..).unwrap_or_default())
}

fn required_by_message(message: &str, mut rest: &[u8]) -> Version {
    let mut needed = Version::OLDEST;
    while let Ok((number, wire_type)) = decode_key(&mut rest) {
        let field = lookup_field(message, number.into());
        let nested_type = field.as_ref().and_then(|field| field.nested_type);
        needed = needed.max(field.map_or(Version::OLDEST, |field| field.since));
        match wire_type {
            WireType::Varint => {
                let value = decode_varint(&mut rest).unwrap_or_default();
                let value =
                    nested_type.and_then(|nested_type| self::lookup_field(nested_type, value));
                needed = needed.max(value.map_or(Version::OLDEST, |value| value.since));
            }
            WireType::LengthDelimited => {
                let length = decode_varint(&mut rest).unwrap_or_default();
                let length = usize::try_from(length).unwrap_or(usize::MAX);
                let (payload, tail) = rest.split_at(length.min(rest.len()));
                if let Some(nested_type) = nested_type {
                    needed = needed.max(required_by_message(nested_type, payload));
                }
                rest = tail;
            }
            WireType::SixtyFourBit => rest = rest.get(8..).unwrap_or_default(),
            WireType::ThirtyTwoBit => rest = rest.get(4..).unwrap_or_default(),
            WireType::StartGroup | WireType::EndGroup => {}
        }
    }
    needed
}

/// Looks up which cluster version introduced a protobuf field or enum value. `type_name` is the message or enum type,
/// and `number` is the number of the field or value.
///
/// Returns `None` if the table `FIELD_VERSIONS` does not list the number. Such a number needs no particular cluster
/// version: it can only have been copied from a client's request, and every server version accepts it unchanged.
fn lookup_field(type_name: &str, number: u64) -> Option<ProtobufFieldMinClusterVersion> {
    static FIELDS: LazyLock<BTreeMap<(&str, u64), ProtobufFieldMinClusterVersion>> =
        LazyLock::new(|| {
            let rows = FIELD_VERSIONS.iter();
            rows.flat_map(|(since, type_name, spec)| parse_row(*since, type_name, spec))
                .collect()
        });
    FIELDS.get(&(type_name, number)).copied()
}

/// Parses one row of `FIELD_VERSIONS`, the table that lists which cluster version introduced each protobuf field. The
/// row says that version `since` introduced the fields in `spec` to the type `type_name`.
///
/// `spec` is a space-separated list of `name=number` or `name=number:Type` items. Returns one element for each field,
/// keyed by the type name and the field number.
fn parse_row(
    since: Version,
    type_name: &'static str,
    spec: &'static str,
) -> impl Iterator<Item = ((&'static str, u64), ProtobufFieldMinClusterVersion)> {
    spec.split(' ').filter_map(move |spec| {
        let (_, definition) = spec.split_once('=')?;
        let (number, nested_type) = match definition.split_once(':') {
            Some((number, nested_type)) => (number, Some(nested_type)),
            None => (definition, None),
        };
        Some((
            (type_name, number.parse().ok()?),
            ProtobufFieldMinClusterVersion { since, nested_type },
        ))
    })
}
