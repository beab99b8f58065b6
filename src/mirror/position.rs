//! The position of a mirror: the source revision up to which changes have been copied.
//!
//! The position is stored in the destination. Every transaction that applies changes also updates it, on condition that
//! no other writer has updated it since. Each change is therefore applied exactly once, despite broken connections and
//! killed processes.

use super::copied_ranges::CopiedRanges;
use super::settings::POSITION_KEY_PREFIX;
use super::writers::RevisionWriters;
use crate::pb::mvccpb;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Largest number of lease ids in the position key, which every transaction of the mirror writes.
const RESTORING_LEASES_MAX: usize = 256;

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
    /// The source revision that the destination had copied completely before the unfinished update began. It is 0
    /// during the first comparison, and meaningless unless `unfinished` is set.
    pub(super) base: i64,
    /// Hash of the keys that the source cluster wrote at `revision`, or 0 if the hash is unknown.
    /// `revision_fingerprint` computes it.
    ///
    /// The mirror uses the hash to detect that the source was restored from a backup. Such a source can reach the same
    /// revision number again, but with different writes.
    pub(super) fingerprint: u64,
}

/// Computes a hash of the keys that were written in one revision. The hash does not depend on the order of the keys.
/// It is never 0, even without keys.
pub(super) fn revision_fingerprint<'k>(
    written: impl IntoIterator<Item = &'k mvccpb::KeyValue>,
) -> u64 {
    let hash = written.into_iter().fold(0, |hash, kv| {
        let numbers = [kv.create_revision, kv.version, kv.lease].map(i64::to_be_bytes);
        hash ^ xxh3_64_with_seed(numbers.as_flattened(), xxh3_64(&kv.key))
    });
    hash.max(1)
}

impl MirrorPosition {
    /// Returns the last source revision whose changes have all been copied.
    pub(super) fn finished_revision(self) -> i64 {
        if self.unfinished {
            self.base
        } else {
            self.revision
        }
    }
}

/// The leases whose keys the destination may lack, because the lease ended there. Such keys wait to be copied again. A
/// lease is listed before it is granted again, so an absent key of an existing, unlisted lease was deleted by a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RestoringLeases {
    Listed(BTreeSet<i64>),
    /// There are too many to list.
    Any,
}

impl Default for RestoringLeases {
    fn default() -> RestoringLeases {
        RestoringLeases::Listed(BTreeSet::new())
    }
}

impl RestoringLeases {
    pub(super) fn contains(&self, id: i64) -> bool {
        match self {
            RestoringLeases::Listed(ids) => ids.contains(&id),
            RestoringLeases::Any => true,
        }
    }

    pub(super) fn includes(&self, other: &RestoringLeases) -> bool {
        match other {
            RestoringLeases::Listed(ids) => ids.iter().all(|id| self.contains(*id)),
            RestoringLeases::Any => self == other,
        }
    }

    pub(super) fn with(mut self, more: impl IntoIterator<Item = i64>) -> RestoringLeases {
        if let RestoringLeases::Listed(ids) = &mut self {
            ids.extend(more);
            if ids.len() > RESTORING_LEASES_MAX {
                return RestoringLeases::Any;
            }
        }
        self
    }

    fn to_json(&self) -> Value {
        match self {
            RestoringLeases::Listed(ids) => json!(ids),
            RestoringLeases::Any => json!(true),
        }
    }

    fn from_json(value: &Value) -> RestoringLeases {
        let ids = value.as_array().into_iter().flatten();
        match value {
            Value::Bool(true) => RestoringLeases::Any,
            _ => RestoringLeases::Listed(ids.filter_map(Value::as_i64).collect()),
        }
    }
}

/// Contents of the position key: the position, and what the mirror has to remember about the destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PositionRecord {
    pub(super) position: MirrorPosition,
    /// Empty unless the position is unfinished.
    pub(super) copied_ranges: CopiedRanges,
    pub(super) writers: RevisionWriters,
    /// A destination revision that is older than every source change after the position.
    pub(super) settled: i64,
    pub(super) restoring: RestoringLeases,
    /// Number of source changes that were not copied because of a conflict.
    pub(super) conflicts: u64,
    /// The source's auth revision that the operator has confirmed last.
    pub(super) auth_revision: Option<u64>,
}

impl PositionRecord {
    /// Encodes the record as human-readable JSON.
    pub(super) fn to_json(&self, prefix: &str) -> String {
        json!({
            "from": format!("{:x}", self.position.cluster),
            "prefix": prefix,
            "revision": self.position.revision,
            "unfinished": self.position.unfinished,
            "base": self.position.base,
            "copied": self.copied_ranges.to_json(),
            "marks": format!("{:x}", self.position.fingerprint),
            "writers": self.writers.to_numbers(),
            "settled": self.settled,
            "restoring": self.restoring.to_json(),
            "conflicts": self.conflicts,
            "auth": self.auth_revision,
        })
        .to_string()
    }

    /// Decodes the position key `stored`. Returns `None` if its value is invalid, or if it was written by a mirror of a
    /// key prefix other than `prefix`. Positions of earlier releases have only the first four fields of the JSON.
    pub(super) fn from_stored(stored: &mvccpb::KeyValue, prefix: &str) -> Option<PositionRecord> {
        let value: Value = serde_json::from_slice(&stored.value).ok()?;
        if value["prefix"] != prefix {
            return None;
        }
        let revision = |name: &str| value[name].as_i64().filter(|number| *number >= 0);
        let position = MirrorPosition {
            cluster: u64::from_str_radix(value["from"].as_str()?, 16).ok()?,
            revision: revision("revision")?,
            unfinished: value["unfinished"].as_bool()?,
            base: revision("base").unwrap_or(0),
            fingerprint: match &value["marks"] {
                Value::String(marks) => u64::from_str_radix(marks, 16).ok()?,
                _ => 0,
            },
        };
        let writers = match &value["writers"] {
            Value::Null => RevisionWriters::unrecorded(stored.create_revision, stored.mod_revision),
            numbers => {
                let numbers = numbers.as_array()?.iter().map(Value::as_i64);
                let numbers: Vec<i64> = numbers.collect::<Option<_>>()?;
                RevisionWriters::from_numbers(&numbers, stored.mod_revision)?
            }
        };
        Some(PositionRecord {
            position,
            copied_ranges: CopiedRanges::from_json(&value["copied"])?,
            writers,
            settled: revision("settled")
                .unwrap_or(i64::MAX)
                .min(stored.mod_revision),
            // An unfinished update of an earlier release did not list the leases that it granted.
            restoring: match position.unfinished && value["copied"].is_null() {
                true => RestoringLeases::Any,
                false => RestoringLeases::from_json(&value["restoring"]),
            },
            conflicts: value["conflicts"].as_u64().unwrap_or(0),
            auth_revision: value["auth"].as_u64(),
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

#[cfg(test)]
mod tests {
    use super::*;

    fn read(value: &str, prefix: &str) -> Option<PositionRecord> {
        let stored = mvccpb::KeyValue {
            value: value.to_owned().into(),
            create_revision: 5,
            mod_revision: 21,
            ..Default::default()
        };
        PositionRecord::from_stored(&stored, prefix)
    }

    #[test]
    fn mirror_position_round_trips_through_json() {
        let mut record = PositionRecord {
            position: MirrorPosition {
                cluster: u64::MAX,
                revision: 7,
                unfinished: true,
                base: 3,
                fingerprint: u64::MAX,
            },
            copied_ranges: CopiedRanges::default(),
            writers: RevisionWriters::starting_at(10),
            settled: 9,
            restoring: RestoringLeases::default().with([i64::MIN, 7]),
            conflicts: 2,
            auth_revision: Some(8),
        };
        record.copied_ranges.add(b"/a\"/\xff", 7);
        let written = record.to_json("/a\"/");
        record.writers.add_own(21);
        assert_eq!(read(&written, "/a\"/"), Some(record));
        assert_eq!(read(&written, "/b/"), None);
        assert_eq!(read("1", ""), None);
    }

    #[test]
    fn too_many_restoring_leases_are_stored_as_any_lease() {
        let listed = RestoringLeases::default().with(1..=256);
        assert!(listed.contains(256) && !listed.contains(300));
        assert!(RestoringLeases::from_json(&listed.with([257]).to_json()).contains(300));
    }

    #[test]
    fn mirror_position_of_an_earlier_release_is_read() {
        let earlier = r#"{"from":"7","prefix":"","revision":9,"unfinished":false}"#;
        let record = read(earlier, "").unwrap();
        assert_eq!(record.position.finished_revision(), 9);
        assert_eq!(record.position.fingerprint, 0);
        assert_eq!(record.writers, RevisionWriters::unrecorded(5, 21));
        assert!(!record.restoring.contains(7));
        let unfinished = read(&earlier.replace("false", "true"), "").unwrap();
        assert!(unfinished.restoring.contains(7));
    }

    #[test]
    fn key_prefix_is_converted_to_a_key_range() {
        assert_eq!(prefix_range(""), (vec![0], vec![0]));
        assert_eq!(prefix_range("/a/"), (b"/a/".to_vec(), b"/a0".to_vec()));
    }
}
