//! The state of a member's log and leader, which it reports to its peers in gRPC metadata. Operators compare the last entries
//! of two histories to choose between them.

use crate::node::metadata::{attach_id, id_of};
use std::fmt::{self, Display, Formatter};
use tonic::metadata::MetadataMap;

const LAST_INDEX_KEY: &str = "gatehouse-last-index";
const LAST_TERM_KEY: &str = "gatehouse-last-term";
const COMMITTED_KEY: &str = "gatehouse-committed";
const REVISION_KEY: &str = "gatehouse-revision";
const HAS_LEADER_KEY: &str = "gatehouse-has-leader";
const IS_SERVING_KEY: &str = "gatehouse-is-serving";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct MemberReport {
    pub(super) last_entry: LastEntry,
    /// Index of the last entry that the member knows to be committed.
    pub(super) committed: u64,
    /// The applied key-value revision.
    pub(super) revision: u64,
    pub(super) has_leader: bool,
    /// Whether the member's cluster has had a leader recently.
    pub(super) is_serving: bool,
}

impl MemberReport {
    pub(super) fn attach(self, metadata: &mut MetadataMap) {
        attach_id(LAST_INDEX_KEY, self.last_entry.index, metadata);
        attach_id(LAST_TERM_KEY, self.last_entry.term, metadata);
        attach_id(COMMITTED_KEY, self.committed, metadata);
        attach_id(REVISION_KEY, self.revision, metadata);
        attach_id(HAS_LEADER_KEY, self.has_leader.into(), metadata);
        attach_id(IS_SERVING_KEY, self.is_serving.into(), metadata);
    }

    /// Returns the report in `metadata`. Releases before 0.10.0 send none.
    pub(super) fn of(metadata: &MetadataMap) -> Option<MemberReport> {
        Some(MemberReport {
            last_entry: LastEntry {
                index: id_of(LAST_INDEX_KEY, metadata)?,
                term: id_of(LAST_TERM_KEY, metadata)?,
            },
            committed: id_of(COMMITTED_KEY, metadata)?,
            revision: id_of(REVISION_KEY, metadata)?,
            has_leader: id_of(HAS_LEADER_KEY, metadata)? != 0,
            is_serving: id_of(IS_SERVING_KEY, metadata)? != 0,
        })
    }
}

/// The position of the last entry in a member's log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LastEntry {
    pub(super) index: u64,
    pub(super) term: u64,
}

impl Display for LastEntry {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "last entry {} of term {}", self.index, self.term)
    }
}

/// Names a peer in a message, with its last entry if it has reported one.
pub(super) fn describe_peer(name: &str, report: Option<MemberReport>) -> String {
    match report {
        Some(report) => format!("{name} ({})", report.last_entry),
        None => name.to_owned(),
    }
}
