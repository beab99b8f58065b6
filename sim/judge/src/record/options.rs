//! The less common options of puts, reads and watches.

use super::is_zero;
use crate::text::Text;
use serde::{Deserialize, Serialize};

/// What a put leaves as it is. The key must exist then.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PutOptions {
    /// Keep the value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore_value: bool,
    /// Keep the lease.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore_lease: bool,
}

/// Which pairs of a range are answered, and in which order. A bound of 0 is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GetOptions {
    /// Field by which the pairs are sorted; equal ones stay in the order of their keys.
    #[serde(default)]
    pub sort_by: SortBy,
    /// Greatest first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub descending: bool,
    /// Leave the values out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keys_only: bool,
    /// Lowest revision of the last put.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub min_mod_revision: i64,
    /// Highest one.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub max_mod_revision: i64,
    /// Lowest revision of the put that created the key.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub min_create_revision: i64,
    /// Highest one.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub max_create_revision: i64,
}

impl GetOptions {
    /// The [names](super::Reply::names) of an answer: the lease of each pair, then `more` if the limit has cut some off. Of an older
    /// `revision` the leases are left out, since the model does not keep them.
    pub fn names(revision: i64, leases: impl Iterator<Item = i64>, more: bool) -> Vec<Text> {
        let leases = leases.filter(|_| revision == 0);
        let leases = leases.map(|lease| format!("lease {lease}").into());
        leases.chain(more.then(|| "more".into())).collect()
    }
}

/// A field of a pair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SortBy {
    /// The key.
    #[default]
    Key,
    /// Puts since creation.
    Version,
    /// Revision of the put that created the key.
    CreateRevision,
    /// Revision of the last put.
    ModRevision,
    /// The value.
    Value,
}

/// What a watch asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WatchOptions {
    /// Leave puts out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_put: bool,
    /// Leave deletions out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_delete: bool,
    /// Ask for previous pairs. The [answer](super::Reply::kvs) has one for each change, an empty one where there was none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prev_kv: bool,
    /// Ask for progress notifications. Each is a [response](super::Reply::responses) with its revision and the count of changes
    /// before it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub progress: bool,
    /// Open an equal watch on the same stream first, and cancel it halfway.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub twin: bool,
    /// The same, but the equal watch is opened second.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub twin_behind: bool,
}
