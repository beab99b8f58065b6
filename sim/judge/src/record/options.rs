//! The arguments of a watch, and the less common options of puts and reads.

use super::response::is_zero;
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
    /// The field by which the returned key-value pairs are sorted. Pairs that are equal in this field stay in key
    /// order.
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

/// The field by which the key-value pairs in the response to a range read are sorted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SortBy {
    /// Sort by the key.
    #[default]
    Key,
    /// Sort by the key's version, which is the number of puts since the key was created.
    Version,
    /// Sort by the key's create revision, which is the revision of the put that created the key.
    CreateRevision,
    /// Sort by the key's mod revision, which is the revision of its last put.
    ModRevision,
    /// Sort by the value.
    Value,
}

/// The arguments of a watch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WatchRequest {
    /// First key of the range.
    pub key: Text,
    /// End of the range, in the format of [`Grant::range_end`](super::Grant::range_end).
    #[serde(default, skip_serializing_if = "Text::is_empty")]
    pub range_end: Text,
    /// First revision to watch, or 0 to start with the next change.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub start_revision: i64,
    /// Time for which the client keeps the stream open and receives responses, in milliseconds.
    pub for_ms: u64,
    /// Options that filter the events or request additional information, such as previous values.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub options: WatchOptions,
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
    /// Whether each watch event should include the key's previous value. If true, the response's
    /// [`kvs`](super::Reply::kvs) field has one key-value pair for each event. That pair is empty if the key did not
    /// exist before the event.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prev_kv: bool,
    /// Whether to request progress notifications.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub progress: bool,
    /// Whether the client opens a duplicate (twin) of the watch on the same stream, before it opens the main watch. The
    /// client cancels the duplicate when half of the watch's duration has passed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub twin: bool,
    /// Whether the client opens a duplicate (twin) of the watch on the same stream, after it has opened the main watch.
    /// The client cancels the duplicate and opens it again with the same ID, and cancels it for good when half of the watch's duration has passed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub twin_behind: bool,
}
