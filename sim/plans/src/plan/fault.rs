//! The faults of a plan: their kind, target, start and duration.

use super::split::split;
use super::{MemberSelector, RandomRange};
use serde::{Deserialize, Deserializer, Serialize};

/// A fault that a plan injects.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Fault {
    /// The kind of the fault and its target.
    #[serde(flatten)]
    pub kind: FaultKind,
    /// The start and duration of the fault.
    #[serde(flatten)]
    pub when: FaultTime,
}

/// The start and duration of a fault.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FaultTime {
    /// Time at which the fault starts, in milliseconds of virtual time. By default, the time counts from the start of
    /// the clients. If `wait_for` or `wait_for_start` names a step, the time counts from that step instead.
    pub at_ms: RandomRange,
    /// Label of a step that triggers the fault. If set, `at_ms` counts from the time at which that step returns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_for: Option<String>,
    /// Label of a step that triggers the fault. If set, `at_ms` counts from the time at which that step is sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_for_start: Option<String>,
    /// Duration of the fault, in milliseconds. If unset, the fault lasts until another fault undoes it, or until all
    /// faults are healed at the end of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub for_ms: Option<RandomRange>,
}

/// Names of all fields of [`FaultTime`]. A test checks that this list is complete.
const TIME_FIELDS: [&str; 4] = ["at_ms", "wait_for", "wait_for_start", "for_ms"];

/// The kind of a fault, with its target and parameters.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub enum FaultKind {
    /// Cuts a member's power. Data that was not synced may be lost or torn, and the machine is silent until it boots,
    /// which it does after `for_ms`.
    Kill {
        /// The member that loses power.
        member: MemberSelector,
    },
    /// Kills a member's process. Its machine closes the connections, refuses new ones, and keeps the data that was not
    /// synced. The member restarts after `for_ms`.
    Crash {
        /// The member whose process dies.
        member: MemberSelector,
    },
    /// Restarts a member, whether or not it was killed before.
    Restart {
        /// The member to restart.
        member: MemberSelector,
        /// Version of Gatehouse to install on the member before it restarts. A member is never downgraded.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        version: Option<String>,
    },
    /// Starts a spare machine for the first time. It then joins the cluster, to which it must have been added.
    Join {
        /// Number of the spare machine. It has no raft role yet by which to select it.
        member: u64,
    },
    /// Pauses a member, leaving its connections open. The member resumes after `for_ms`.
    Pause {
        /// The member to pause.
        member: MemberSelector,
    },
    /// Resumes a paused member.
    Resume {
        /// The member to resume.
        member: MemberSelector,
    },
    /// Partitions the network between two groups of members and clients. Other clients still reach both groups.
    Partition {
        /// The members of the first group.
        a: Vec<MemberSelector>,
        /// The members of the second group, unless they are in the first.
        b: Vec<MemberSelector>,
        /// The directions in which messages are blocked.
        #[serde(default, skip_serializing_if = "LinkDirection::is_both")]
        direction: LinkDirection,
    },
    /// Cuts a member off from its peers, so that it lags. Clients can still reach it.
    CutOff {
        /// The member to cut off.
        member: MemberSelector,
        /// The directions in which messages are blocked. With `OneWay`, the member receives nothing, but its own
        /// messages arrive.
        #[serde(default, skip_serializing_if = "LinkDirection::is_both")]
        direction: LinkDirection,
    },
    /// Cuts a member, usually the leader, off from its peers until they have elected a leader. The member is
    /// reconnected `for_ms` after that election.
    ///
    /// Clients can still reach the member in the meantime. Their writes leave uncommitted entries in its log, which it
    /// must later truncate.
    CutPeers {
        /// The member to cut off.
        member: MemberSelector,
    },
    /// Cuts a member off from both its peers and all clients.
    Isolate {
        /// The member to isolate.
        member: MemberSelector,
    },
    /// Changes the latency of all messages.
    Latency {
        /// The new one-way latency, in milliseconds.
        ms: RandomRange,
    },
    /// Slows down the network links between two groups of members and clients.
    SlowLink {
        /// The members of the first group.
        a: Vec<MemberSelector>,
        /// The members of the second group, unless they are in the first.
        b: Vec<MemberSelector>,
        /// Time for which each message is held back, in milliseconds.
        ms: RandomRange,
        /// The directions in which messages are held back.
        #[serde(default, skip_serializing_if = "LinkDirection::is_both")]
        direction: LinkDirection,
    },
    /// Loses a fraction of all network messages. Each loss delays its connection by a round trip.
    Loss {
        /// Fraction of the messages to drop, from 0 to 0.9.
        rate: f64,
    },
    /// Drops, duplicates or delays individual raft messages, which also reorders them. Also drops or delays calls that
    /// one member forwards to another.
    Messages {
        /// The fractions of messages to drop, duplicate and delay.
        fates: MessageFaultRates,
    },
    /// Makes a member's clock run fast or slow, which affects its raft ticks and token lifetimes. Overrides the
    /// member's `cluster.drift_ppm`.
    ClockDrift {
        /// The member whose clock drifts.
        member: MemberSelector,
        /// The drift in parts per million. A positive value makes the clock fast.
        ppm: i64,
    },
    /// Sets a member's wall clock forward or back. The clock's rate does not change.
    ClockJump {
        /// The member whose wall clock jumps.
        member: MemberSelector,
        /// Offset of the member's wall clock from the true time, in milliseconds. A negative value sets the clock back.
        ms: i64,
    },
    /// Cuts a member's power once it has performed a given number of disk operations, so that it can crash in the
    /// middle of a commit to disk. The member restarts `for_ms` later.
    PowerCut {
        /// The member that loses power.
        member: MemberSelector,
        /// Number of disk operations (reads, writes and syncs) that the member performs before its power is cut.
        operations: RandomRange,
    },
    /// Corrupts bytes on a member's disk (bit rot). Unless `running` is set, the member's power is cut first, and it
    /// restarts from the damaged disk after `for_ms`.
    DiskRot {
        /// The member whose disk is corrupted.
        member: MemberSelector,
        /// Number of bytes to corrupt. Only bytes in allocated disk blocks are chosen.
        #[serde(default = "one", skip_serializing_if = "is_one")]
        bytes: u64,
        /// Whether the member keeps running while its disk is corrupted.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        running: bool,
    },
    /// Cuts a member's power and erases its disk. After `for_ms`, the member restarts with its old identity but an
    /// empty disk. It must then detect that it has lost its data. Detection is possible because the peers remember that
    /// this member has run before. On etcd, the machine becomes a spare instead.
    DiskLoss {
        /// The member whose disk is erased.
        member: MemberSelector,
    },
    /// Makes a member's disk operations fail with an I/O error. If the member stops because of the errors, it is
    /// restarted when the fault ends.
    DiskError {
        /// The member whose disk fails.
        member: MemberSelector,
        /// The kind of operation that fails.
        operation: DiskOperation,
        /// Number of operations that fail, starting with the next one. By default, all operations of the selected kind
        /// fail until the fault ends.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        next: Option<u64>,
    },
    /// Limits the free space on a member's disk, so that a write that needs more space fails. When the fault ends, the
    /// limit is lifted, and the member is restarted if it has stopped because of the full disk.
    DiskFull {
        /// The member whose disk is full.
        member: MemberSelector,
        /// Remaining free space in bytes. Space is allocated in blocks of 4096 bytes.
        room: RandomRange,
    },
    /// Stalls a member's disk, so that nothing becomes durable.
    DiskStall {
        /// The member whose disk stalls.
        member: MemberSelector,
    },
    /// Makes every sync on a member's disk slow.
    DiskSlow {
        /// The member whose disk is slow.
        member: MemberSelector,
        /// Duration of one sync, in milliseconds.
        ms: RandomRange,
    },
    /// Cuts the power of all members, and restarts one of them with `--force-new-cluster`. That member keeps the flag
    /// on later restarts too. The other members boot again after `for_ms`, and must not disturb the new cluster. The
    /// fault does nothing if the chosen member has no usable data. On etcd, the member must be a voter and loses the flag
    /// again, and the others stay down.
    ForceNewCluster {
        /// The member that restarts with `--force-new-cluster`.
        member: MemberSelector,
    },
    /// Undoes all other faults, except a slow link, a corrupted or lost disk, and a forced new cluster.
    Heal {},
}

/// The fractions of messages that are dropped, duplicated or delayed. Each is from 0 to 0.9.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MessageFaultRates {
    /// Fraction of messages that never arrive.
    #[serde(default)]
    pub lost: f64,
    /// Fraction of messages that arrive twice. The fraction applies only to the messages that are not lost. The second
    /// copy of a message is delayed.
    #[serde(default)]
    pub twice: f64,
    /// Fraction of messages that are delayed. The fraction applies only to the messages that are neither lost nor
    /// duplicated.
    #[serde(default)]
    pub late: f64,
    /// Length of the delay, in milliseconds.
    pub ms: RandomRange,
}

/// A disk operation that can be made to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskOperation {
    /// A write.
    Write,
    /// A sync (fsync). A failed sync loses part of the data that it should have made durable.
    Sync,
}

pub(super) fn one() -> u64 {
    1
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
pub(super) fn is_one(count: &u64) -> bool {
    *count == 1
}

/// The directions of a network link that a fault affects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LinkDirection {
    /// Both directions.
    #[default]
    Both,
    /// The fault affects only messages from group `a` to group `b`.
    OneWay,
}

impl LinkDirection {
    #[expect(
        clippy::trivially_copy_pass_by_ref,
        reason = "serde passes a reference"
    )]
    fn is_both(&self) -> bool {
        *self == LinkDirection::Both
    }
}

impl<'de> Deserialize<'de> for Fault {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Fault, D::Error> {
        let (when, kind) = split(deserializer, &TIME_FIELDS)?;
        Ok(Fault { kind, when })
    }
}

impl FaultKind {
    /// Returns whether this kind of fault has a duration, so that `for_ms` applies to it.
    pub fn lasts(&self) -> bool {
        !matches!(
            self,
            FaultKind::Restart { .. }
                | FaultKind::Join { .. }
                | FaultKind::Resume { .. }
                | FaultKind::DiskRot { running: true, .. }
                | FaultKind::Heal {}
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn field_name_list_of_the_fault_time_struct_is_complete() {
        let time = FaultTime {
            at_ms: RandomRange { low: 1, high: 2 },
            wait_for: Some("a".into()),
            wait_for_start: Some("b".into()),
            for_ms: Some(RandomRange { low: 3, high: 3 }),
        };
        let table = toml::Table::try_from(time).unwrap();
        let mut names = TIME_FIELDS.to_vec();
        names.sort_unstable();
        assert_eq!(table.keys().map(String::as_str).collect::<Vec<_>>(), names);
    }

    #[test]
    fn faults_round_trip_through_toml() {
        for text in [
            "kind = \"partition\"\na = [1]\nb = [2, 3]\ndirection = \"one-way\"\nat_ms = [5, 9]\nfor_ms = 70\n",
            "kind = \"power-cut\"\nmember = \"leader\"\noperations = [0, 40]\nfor_ms = 70\n",
            "kind = \"disk-error\"\nmember = 2\noperation = \"sync\"\nnext = 3\n",
            "kind = \"disk-rot\"\nmember = 2\nbytes = 3\nrunning = true\n",
            "kind = \"disk-rot\"\nmember = 2\n",
            "kind = \"restart\"\nmember = 2\nversion = \"0.2\"\n",
        ] {
            let fault: Fault = toml::from_str(text).unwrap();
            assert_eq!(
                toml::from_str::<Fault>(&toml::to_string(&fault).unwrap()).unwrap(),
                fault
            );
        }
    }
}
