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
//! # Signatures
//!
//! | cause | signatures |
//! |---|---|
//! | access to keys without permission | `kv/permission`, `kv/prev-kv`, `kv/read-without-access`, `put/lease`, `txn/nested`, `txn/prev-kv`, `txn/lease`, `lock/permission`, `watch/permission`, `watch/open-ended`, `watch/outlives-permission` |
//! | access to leases without permission | `lease/anonymous`, `lease/unreadable-key`, `lease-revoke/keys`, `lease-keep-alive/keys`, `lease-time-to-live/keys`, `leases/keys` |
//! | administration without permission | `cluster-info/anonymous`, `compact/permission`, `alarm/permission`, `membership/permission`, `snapshot/permission`, `maintenance/permission`, `auth/permission` |
//! | wrong logins, tokens and denials | `login/wrong-result`, `login/wrong-result/accepted`, `login/wrong-result/rejected`, `token/invalid-accepted`, `token/valid-rejected`, `token/old-auth-revision`, `permission/wrongly-denied` |
//! | no order of the calls explains the responses | `order/none`, `order/none/stale-read`, `order/none/lost-write`, `order/none/uncommitted-write`, `order/none/unrequested-write`, `order/none/rejected-write-applied`, `order/none/wrong-response` |
//! | wrong watches | `watch/event-outside-range`, `watch/wrong-events`, `watch/wrong-end`, `watch/wrong-progress`, `watch/wrong-response` |
//! | wrong leases and locks | `lease/wrong-keys`, `lease/reported-gone`, `lease/reported-live`, `lease/wrong-list`, `lease/wrong-ttl`, `lease/expired-early`, `lease/overdue`, `kv/missing-lease`, `lock/wrong-holder` |
//! | other | `call/wrong-header`, `call/wrong-error`, `call/unanswered`, `members/disagree`, `members/wrong-response`, `member/crash`, `cluster/stuck`, `plan/unmet-expectation` |
//!
//! A signature can end in further parts, called *details*. For example, `token/invalid-accepted/kv/simple/expired`
//! means that a key-value call was accepted with a simple token that had expired.
//!
//! | signature | details that can follow it |
//! |---|---|
//! | `token/invalid-accepted`, `call/…`, `order/none/wrong-response` | the kind of call: `kv`, `watch`, `lease`, `lock`, `auth`, `cluster-info`, `membership` or `maintenance` |
//! | `token/invalid-accepted/…` | the kind of token (`simple` or `jwt`), then why it was invalid: `password-changed`, `user-deleted`, `auth-disabled`, `expired` or `forged` |
//! | `token/valid-rejected` | `jwt` for a JWT. For a simple token, whether the rejecting member had applied the login that issued the token: `login-not-applied` (the login was its next entry to apply), `far-behind` (it had not applied earlier entries either), `login-applied`, or `login-in-snapshot` (it received the login in a snapshot) |
//! | `watch/wrong-events` | a lost event: `missing-put` or `missing-deletion`, then `compacted` if its revision was compacted |
//! | `watch/wrong-events` | an event that was delivered but is wrong: `before-start` (older than the start revision), `out-of-order`, `unexpected` (not the event that the committed log calls for) or `previous-value` (wrong `prev_kv`) |
//! | `watch/wrong-progress` | the progress notification arrived before events that it should have followed (`before-events`), went back to an earlier revision (`out-of-order`), or named a future revision (`unexpected`) |
//! | `watch/wrong-response` | `duplicate-id` (two open watches share an ID); `not-open` (events for a watch that is not open); `not-cancelled` (the member did not confirm a cancel request); `compact-revision` (no compaction happened at the reported revision); `header` (wrong revision in the header); `metadata` (an event has the wrong creation revision, version or lease) |
//! | `watch/wrong-events/…`, `watch/wrong-progress`, `watch/wrong-end` | `overdue`: the watch stayed open, but a response that was due never came |
//! | `kv/read-without-access` | the read saw the data as it was after access was revoked (`revoked`), after authentication was enabled (`auth-enabled`), or before access was granted (`before-grant`) |
//! | `members/wrong-response` | a membership change or MoveLeader was wrongly `accepted` or `rejected`; the `list` of members or the `alarms` were wrong; or a field of Status was: `id`, `leader`, `term`, `index`, `learner`, `size` or `quota`; or the `hash` from HashKV was |
//! | `lease/wrong-keys` | `missing-key`: an attached key is not listed |
//! | `lease/wrong-ttl`, `lease/overdue` | `checkpoint-lost`: the lease had more time than its checkpoint leaves; `checkpoint-missing` (only after `lease/overdue`): a checkpoint was due, and not made |
//! | `order/none/wrong-response/kv` | `low-revision`: the response has a lower revision than the cluster had reached |
//! | `order/none/rejected-write-applied` | `unreadable-revision`: the write is in a transaction that had to be rejected, because it also reads a compacted or future revision |
//! | `watch/wrong-…` | `after-snapshot`: the member installed a snapshot during the watch |
//! | `token/…`, or any finding about a wrong denial or an accepted invalid token | `after-snapshot`: the member has installed a snapshot since it started |
//! | a wrong response about a lease, `lease/expired-early` | `after-fault`: the call (for `lease/expired-early`, the lease's lifetime) overlapped a fault or the recovery from one |
//! | `member/crash` | the function in which the member crashed, or words from its fatal log message; `out-of-memory` (the member needed over 1 GiB); `hang` (the member did not block for 10 CPU-seconds, or waited 10 s in a system call) |
//!
//! # Example
//!
//! ```
//! use gatehouse_judge::live::{RuleSet, ToleratedServerBehaviour};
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
pub use crate::report::causes::{PLAN, STUCK, covers, is_known_signature};
pub use crate::report::crash::{CRASH, crash_finding};
pub use crate::report::tolerances::ToleratedServerBehaviour;
