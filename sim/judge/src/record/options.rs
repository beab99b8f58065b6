//! The less common options of puts, reads and watches.

use super::is_zero;
use crate::text::Text;
use serde::{Deserialize, Serialize};

/// Options that make a put keep the key's current value or lease. With either option, the key must exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PutOptions {
    /// Whether to keep the current value.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore_value: bool,
    /// Whether to keep the current lease.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore_lease: bool,
}

/// Filters and sort order of a range request. A revision bound of 0 means no bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GetOptions {
    /// Field by which the pairs are sorted. Ties stay in key order.
    #[serde(default)]
    pub sort_by: SortBy,
    /// Whether to sort in descending order.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub descending: bool,
    /// Whether to omit the values.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keys_only: bool,
    /// Minimum mod revision of the returned keys.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub min_mod_revision: i64,
    /// Maximum mod revision of the returned keys.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub max_mod_revision: i64,
    /// Minimum create revision of the returned keys.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub min_create_revision: i64,
    /// Maximum create revision of the returned keys.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub max_create_revision: i64,
}

impl GetOptions {
    /// Builds the [`names`](super::Reply::names) field of a range response. It lists the lease of each returned key,
    /// followed by the string `more` if the limit truncated the result.
    ///
    /// The leases are omitted for a read at a past `revision`, because the checker's model does not keep past leases.
    pub fn names(revision: i64, leases: impl Iterator<Item = i64>, more: bool) -> Vec<Text> {
        let leases = leases.filter(|_| revision == 0);
        let leases = leases.map(|lease| format!("lease {lease}").into());
        leases.chain(more.then(|| "more".into())).collect()
    }
}

/// Field by which the pairs of a range response are sorted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SortBy {
    /// The key.
    #[default]
    Key,
    /// Number of puts since the key was created.
    Version,
    /// Revision of the put that created the key.
    CreateRevision,
    /// Revision of the last put.
    ModRevision,
    /// The value.
    Value,
}

/// Event filters and other options of a watch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WatchOptions {
    /// Whether to filter out put events.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_put: bool,
    /// Whether to filter out delete events.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_delete: bool,
    /// Whether to request each key's previous value. The [response](super::Reply::kvs) then has one key-value pair per
    /// event. The pair is empty if the key did not exist before the event.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prev_kv: bool,
    /// Whether to request progress notifications. Each notification is recorded as a nested
    /// [response](super::Reply::responses) that holds its revision and the number of events received before it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub progress: bool,
    /// Whether the client first opens a second, identical watch on the same stream. It cancels that extra watch halfway
    /// through the listening time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub twin: bool,
    /// Whether the client opens a second, identical watch on the same stream after the main one. It cancels that extra
    /// watch halfway through the listening time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub twin_behind: bool,
}
