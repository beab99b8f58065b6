//! Conversion of a cluster's history to and from protobuf.

use crate::pb::gatehousepb as pb;
use crate::state::{ClusterHistory, HistoryId};
use pb::history::Id;

pub(crate) fn history_to_pb(ClusterHistory { origin, id }: ClusterHistory) -> pb::History {
    let id = match id {
        HistoryId::Unknown => None,
        HistoryId::Joining => Some(Id::Joining(true)),
        HistoryId::Pending => Some(Id::Pending(true)),
        HistoryId::Drawn(id) => Some(Id::Drawn(id)),
    };
    pb::History { origin, id }
}

pub(crate) fn history_from_pb(pb::History { origin, id }: pb::History) -> ClusterHistory {
    let id = match id {
        None => HistoryId::Unknown,
        Some(Id::Joining(_)) => HistoryId::Joining,
        Some(Id::Pending(_)) => HistoryId::Pending,
        Some(Id::Drawn(id)) => HistoryId::Drawn(id),
    };
    ClusterHistory { origin, id }
}
