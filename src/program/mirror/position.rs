//! The position of a mirror: the source revision up to which changes have been copied.
//!
//! The position is stored in the destination. Every transaction that applies changes also updates it, on condition that
//! no other writer has updated it since. Each change is therefore applied exactly once, despite broken connections and
//! killed processes.

use crate::args::commands::mirror::POSITION_KEY_PREFIX;
use gatehouse::pb::{etcdserverpb as pb, mvccpb};
use serde_json::{Value, json};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Replication progress of a mirror, as stored in the destination cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MirrorPosition {
    /// Id of the source cluster, from which the mirror copies.
    pub(super) cluster: u64,
    /// The revision of the source cluster up to which the mirror has copied changes. If `unfinished` is set, some of
    /// those changes are still missing from the destination.
    pub(super) revision: i64,
    /// Whether the mirror is in the middle of an update that takes several transactions in the destination cluster.
    /// There are two such updates: the copy of all keys, and the copy of a very large source revision.
    pub(super) unfinished: bool,
    /// Hash of the keys that the source cluster wrote at `revision`, or 0 if the hash is unknown.
    /// `revision_fingerprint` computes it.
    ///
    /// The mirror uses the hash to detect that the source was restored from a backup. Such a source can reach the same
    /// revision number again, but with different writes.
    pub(super) fingerprint: u64,
}

/// Computes a hash of the keys that were written in one revision. The hash does not depend on the order of the keys.
pub(super) fn revision_fingerprint<'k>(
    written: impl IntoIterator<Item = &'k mvccpb::KeyValue>,
) -> u64 {
    written.into_iter().fold(0, |hash, kv| {
        let numbers = [kv.create_revision, kv.version, kv.lease].map(i64::to_be_bytes);
        hash ^ xxh3_64_with_seed(numbers.as_flattened(), xxh3_64(&kv.key))
    })
}

impl MirrorPosition {
    /// Encodes the mirror's progress as human-readable JSON. The mirror saves this JSON in the destination cluster.
    pub(super) fn to_json(self, prefix: &str) -> String {
        json!({
            "from": format!("{:x}", self.cluster),
            "prefix": prefix,
            "revision": self.revision,
            "unfinished": self.unfinished,
            "marks": format!("{:x}", self.fingerprint),
        })
        .to_string()
    }

    /// Decodes the output of [`MirrorPosition::to_json`]. Returns `None` if the value is invalid, or if it was written
    /// by a mirror of a key prefix other than `prefix`.
    pub(super) fn from_json(value: &[u8], prefix: &str) -> Option<MirrorPosition> {
        let value: Value = serde_json::from_slice(value).ok()?;
        if value["prefix"] != prefix {
            return None;
        }
        Some(MirrorPosition {
            cluster: u64::from_str_radix(value["from"].as_str()?, 16).ok()?,
            revision: value["revision"].as_i64()?,
            unfinished: value["unfinished"].as_bool()?,
            // Positions written by earlier releases lack this field.
            fingerprint: match &value["marks"] {
                Value::String(marks) => u64::from_str_radix(marks, 16).ok()?,
                _ => 0,
            },
        })
    }
}

/// Whether `key` is a progress key, that is, a key in which a mirror saves how far it has copied. `own` is this
/// mirror's progress key. The progress keys of other mirrors are recognised too.
///
/// Progress keys are never copied, because they are meaningful only in the cluster that holds them.
pub(super) fn is_position_key(key: &[u8], own: &str) -> bool {
    key == own.as_bytes() || key.starts_with(POSITION_KEY_PREFIX.as_bytes())
}

/// Returns the start and exclusive end of the range of all keys that begin with `prefix`. An empty prefix selects all
/// keys.
pub(super) fn prefix_range(prefix: &str) -> (Vec<u8>, Vec<u8>) {
    let everything = (vec![0], vec![0]);
    let mut end = prefix.as_bytes().to_vec();
    // UTF-8 never contains the byte 0xff, so the increment cannot overflow.
    match end.last_mut() {
        None => everything,
        Some(last) => {
            *last += 1;
            (prefix.as_bytes().to_vec(), end)
        }
    }
}

/// Returns a transaction condition that detects whether another writer has changed the mirror's saved progress. The
/// progress is saved under `key` in the destination cluster. The condition holds if `key` still has the given
/// `mod_revision`. A `mod_revision` of 0 means that the key must not exist.
pub(super) fn position_unchanged(key: &str, mod_revision: i64) -> pb::Compare {
    pb::Compare {
        result: pb::compare::CompareResult::Equal.into(),
        target: pb::compare::CompareTarget::Mod.into(),
        key: key.to_owned().into(),
        target_union: Some(pb::compare::TargetUnion::ModRevision(mod_revision)),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirror_position_round_trips_through_json() {
        let position = MirrorPosition {
            cluster: u64::MAX,
            revision: 7,
            unfinished: true,
            fingerprint: u64::MAX,
        };
        let written = position.to_json("/a\"/");
        assert_eq!(
            MirrorPosition::from_json(written.as_bytes(), "/a\"/"),
            Some(position)
        );
        assert_eq!(MirrorPosition::from_json(written.as_bytes(), "/b/"), None);
        assert_eq!(MirrorPosition::from_json(b"1", ""), None);
        let earlier = br#"{"from":"7","prefix":"","revision":9,"unfinished":false}"#;
        assert_eq!(
            MirrorPosition::from_json(earlier, "").map(|read| read.fingerprint),
            Some(0)
        );
    }

    #[test]
    fn key_prefix_is_converted_to_a_key_range() {
        assert_eq!(prefix_range(""), (vec![0], vec![0]));
        assert_eq!(prefix_range("/a/"), (b"/a/".to_vec(), b"/a0".to_vec()));
    }
}
