//! Rules for the members themselves: they agree on the state, make progress, and report correctly about themselves. These
//! rules apply to simulated Gatehouse, except for those whose names begin with `etcd_`.

pub(crate) mod decision_records;
pub(crate) mod etcd_cluster;
pub(crate) mod etcd_hashes;
pub(crate) mod etcd_recovery;
pub(crate) mod member_status;
pub(crate) mod probes;
pub(crate) mod recovery;
pub(crate) mod removals;
pub(crate) mod response_headers;
pub(crate) mod snapshots;
pub(crate) mod stalls;
