//! The fields of a response that describe the cluster. Members appear by their numbers, and an unknown ID as 0.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The members, alarms, status and hash in one response of a simulated etcd. Fields that the response lacks are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ClusterReport {
    /// Voters in the list of members, in ascending order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub voters: Vec<u64>,
    /// Learners in the list of members, in ascending order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub learners: Vec<u64>,
    /// Each member in the list that has a second peer URL, in ascending order, with the number of that URL.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub second_urls: Vec<(u64, u8)>,
    /// Members with a NOSPACE alarm.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub no_space: BTreeSet<u64>,
    /// Members with an alarm of another type, such as CORRUPT.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub other_alarms: BTreeSet<u64>,
    /// Remaining fields of a response to Status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<ReportedStatus>,
    /// Remaining fields of a response to HashKV.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<ReportedHash>,
}

/// A response to HashKV, without its header.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ReportedHash {
    /// Hash of the keys.
    pub value: u32,
    /// Revision of the compaction from which the hash covers all versions of the keys, or -1.
    pub compact_revision: i64,
}

/// A response to Status, without its revision, applied index and alarms.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ReportedStatus {
    /// Member that the header names.
    pub member: u64,
    /// Leader, if the member knows one.
    pub leader: Option<u64>,
    /// Raft term.
    pub term: u64,
    /// Commit index.
    pub committed: u64,
    /// Whether the member is a learner.
    pub is_learner: bool,
    /// Size of the database.
    pub size_bytes: i64,
    /// Size of the database without its free pages.
    pub used_bytes: i64,
    /// Quota, or `None` if the release has no such field.
    pub quota_bytes: Option<i64>,
    /// Quota that the plan has set, if any.
    pub planned_quota_bytes: Option<i64>,
}
