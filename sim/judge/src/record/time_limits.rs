//! The time limits of a simulated Gatehouse, which the simulator derives from the plan.

use serde::{Deserialize, Serialize};

/// The times that a cluster without faults may take, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TimeLimits {
    /// Time until a stream's client hears of a change that its member has applied.
    pub delivery_ms: u64,
    /// Time until the leader has noticed that something is due, and has committed an entry for it.
    pub commit_ms: u64,
    /// Time until a call is answered.
    pub response_ms: u64,
    /// Further time for a call with a password, and for each other such call that overlaps it.
    pub hash_ms: u64,
    /// Further time for Defragment and Snapshot, unless the plan does not bound the size of the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance_ms: Option<u64>,
    /// Time before its expiry until which a renewal must keep a lease alive.
    pub renewal_ms: u64,
    /// Time until a member has caught up after a fault.
    pub recovery_ms: u64,
    /// Time in which the mirror copies each key that its clients keep changing, or 0 without a mirror.
    pub copy_ms: u64,
    /// The election timeout.
    pub election_ms: u64,
    /// The shortest timeout of any call.
    pub timeout_ms: u64,
    /// The median of the timeouts.
    pub usual_timeout_ms: u64,
    /// The members' `--max-staleness`, which also holds during faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_staleness_ms: Option<u64>,
    /// The default bound on staleness, which applies to keys and backups once a user exists. Releases up to 0.8 had none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_staleness_ms: Option<u64>,
    /// Whether the members have a quota, and so may reject a write without an alarm.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_quota: bool,
    /// Whether the network or the disks are too slow for the plan's timeouts, so that the cluster need not keep a leader.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_lack_leader: bool,
}

/// The limits for a history that states none. They suit a local network.
impl Default for TimeLimits {
    fn default() -> TimeLimits {
        TimeLimits {
            delivery_ms: 2_000,
            commit_ms: 2_000,
            response_ms: 2_000,
            hash_ms: 0,
            maintenance_ms: None,
            // etcd's clients renew a lease of 5 s more than 3 s before its expiry.
            renewal_ms: 3_000,
            copy_ms: 0,
            recovery_ms: 2_000,
            election_ms: 2_000,
            timeout_ms: 0,
            usual_timeout_ms: 0,
            max_staleness_ms: None,
            key_staleness_ms: None,
            has_quota: false,
            may_lack_leader: false,
        }
    }
}
