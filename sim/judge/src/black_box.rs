//! Checks the history of a real cluster, which holds only the clients' calls, or of a simulated etcd, which also holds
//! the committed log. Violations are grouped by their cause, and each cause is reported once. `docs/testing-etcd.md`
//! has the limits of the checks, and the rule sets that say what etcd and Gatehouse may do.
//!
//! The verdict is `Undecided` if the history is malformed, or depends on something that it does not record, such as the
//! claims of a JWT or the expiry of a lease. Events that members of Gatehouse recorded are ignored.
//!
//! # Checks
//!
//! | subject | rule |
//! |---|---|
//! | each auth decision | The decision is correct for some state that the users and roles could have had during the call. |
//! | serializable reads and member lists, Status, Snapshot, the creation of a watch | The member may use stale data and permissions, but they must be at least as new as the state from which it gave its last linearizable response. A restart can take a member back to an older state. |
//! | watch events | Each event is in the watch's range, and was written by a call. Events come once and in order, and no acknowledged put is skipped. Under [`RuleSet::Gatehouse`], a watch must also deliver no event that was written after its user lost access. |
//! | leases | LeaseTimeToLive lists only keys that were attached to the lease and that the caller may read. A lease's keys are gone once it is revoked. |
//! | locks and elections | A lock or election has at most one holder at a time. The key and value of a reported leader were written by a call. |
//! | all logins, auth calls, key-value calls and compactions together | One order of these calls explains all their responses (linearizability). |
//!
//! # Checks with the committed log
//!
//! The simulator reads the members' write-ahead logs, so it can also check that:
//!
//! - each response comes from a committed state that is recent enough for that kind of call, and each acknowledged
//!   write has a log entry;
//! - a watch gets exactly the committed events that match it;
//! - tokens and leases expire on time. Even during a fault, a lease's remaining time is at least what its grant leaves,
//!   and at most its TTL plus an election timeout;
//! - with `lease_checkpoint_ms`, a lease that is not renewed has at most the time of its last checkpoint plus an
//!   election timeout, even after an election or a restart. If the interval is at least an election timeout plus 1 s,
//!   each checkpoint is also made on time;
//! - membership changes and MoveLeader succeed or fail as the members' roles, health and progress require, a learner has
//!   started before its promotion, and it serves only serializable reads, Status and Snapshot;
//! - a full store raises its alarm, and rejects only requests that may add data;
//! - each error has its gRPC code, and only a watch that can have fallen behind is cancelled as compacted;
//! - responses list the right voters, learners, peer URLs and alarms, and Status has the right ID, leader, term,
//!   indices, role and quota;
//! - HashKV fails only for a compacted or future revision, and hashes of the same revision and compact revision are
//!   equal;
//! - while the cluster has no fault, calls do not fail and a watch's last events arrive. The time allowed for each
//!   is 1 s plus ten round trips, and further round trips on a lossy network. A call is exempt if its client gives up
//!   sooner, and while it has to wait, for example for a lock that another client holds. The check also skips calls
//!   with forged tokens, calls to learners, and a membership change that raft drops because another is pending;
//! - a fault only suspends the deadline of a read, and that of a write whose entry its member has applied;
//! - after the faults, every member serves again. The checker allows 17 s for recovery after a fault, and calls may
//!   still fail in that time.
//!
//! # Not checked
//!
//! The manual sums up this list. Even with the committed log, no rule checks:
//!
//! - the result of Hash, the bytes of a snapshot, the terms and IDs in headers (except the member ID in Status), and
//!   the versions and exact sizes in Status;
//! - within 17 s of a fault, whether etcd was right to call members unhealthy or a learner lagging;
//! - how far a promoted learner had caught up, and how long an answered call took;
//! - whether etcd was right to cancel a watch as compacted, if its responses can have filled `watch_buffer`;
//! - which error a request gets if it is wrong in several ways;
//! - whether a lock, election, maintenance or membership error may have the code `Unknown`;
//! - the content of a health check;
//! - that Observe reports every leader, and the name and lease in the response to Campaign;
//! - during and shortly after a fault, the time limits of watches, leases and uncommitted writes, the term, commit
//!   index and sizes in Status, and whether the leader that it names still leads;
//! - the alarms of a member that was added during the run;
//! - whether lease and cluster calls that write no log entry extend a simple token's lifetime (releases differ);
//! - the expiry of a simple token at a member that has just restarted, which issues it again when it replays the login;
//! - that every progress request of a watch is answered (one answer is enough to pass);
//! - the size of a watch's fragments, and whether it gets previous values that it did not ask for;
//! - whether the second of two identical watches on a stream gets the right values and its last events.
//!
//! # Signatures
//!
//! A signature names a cause, and can end in further parts, called *details*. For example,
//! `token/invalid-accepted/kv/simple/expired` means that a key-value call was accepted with a simple token that had
//! expired. [`explain_signatures`] returns all of them with their meanings, and `gatehouse-sim signatures` prints them.
//!
//! # Example
//!
//! ```
//! use gatehouse_judge::black_box::{RuleSet, ToleratedServerBehaviour};
//! use gatehouse_judge::{Effort, judge};
//! use gatehouse_judge::record::{Event, Header, History, Op, Outcome, HistoryEventKind};
//!
//! let (code, message) = ("InvalidArgument".into(), "etcdserver: revision of auth store is old".into());
//! let events = [
//!     HistoryEventKind::Invoke { call: 1, client: "alice".into(), member: 1, token: None, op: Box::new(Op::Leases {}) },
//!     HistoryEventKind::Return { call: 1, outcome: Outcome::Refused { code, message } },
//! ];
//! let events = events.into_iter().map(|what| Event { at_us: 0, what }).collect();
//! let mut history = History { header: Header::new("example", 1), events };
//!
//! history.header.rules = Some(RuleSet::Gatehouse);
//! assert_eq!(judge(&history, Effort::Full).findings[0].signature, "token/old-auth-revision");
//! history.header.rules = Some(RuleSet::Etcd);
//! assert_eq!(judge(&history, Effort::Full).tolerated[&ToleratedServerBehaviour::OldAuthRevision], 1);
//! ```

pub use crate::record::RuleSet;
pub use crate::report::causes::{PLAN, STUCK, covers};
pub use crate::report::crash::{CRASH, crash_finding};
pub use crate::report::signatures::{
    SignatureDetail, SignatureMeaning, explain_signatures, is_known_signature,
};
pub use crate::report::tolerances::ToleratedServerBehaviour;
