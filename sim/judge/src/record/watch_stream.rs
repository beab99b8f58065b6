//! The single responses on the stream of a watch call, of which its [`Reply`](super::Reply) has only the events.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// A response for one of the watches on a stream. Fragments are joined.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct WatchResponse {
    /// 0 for the watch of the call, a positive number for one of its twins, and -1 for the whole stream.
    pub watch_id: i64,
    /// Key-value revision in the header.
    pub revision: i64,
    /// Whether it answers a request to create a watch.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub created: bool,
    /// Whether it ends or rejects the watch.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub canceled: bool,
    /// Revision of the compaction that has ended the watch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compact_revision: Option<i64>,
    /// The events, without their values.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<WatchEventMetadata>,
}

/// The key of a watch event with its revisions and lease. A deletion has only the key and `mod_revision`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct WatchEventMetadata {
    /// The key that was written or deleted.
    pub key: Text,
    /// Revision of the event.
    pub mod_revision: i64,
    /// Revision of the put that created the key.
    pub create_revision: i64,
    /// Number of puts since the key was created.
    pub version: i64,
    /// ID of the key's lease, or 0.
    pub lease: i64,
}
