//! A linearizability checker for client histories. Given calls and responses in real-time order, it decides whether a
//! single order of the calls explains every response. If none does, it reports the calls that conflict.
//!
//! ```
//! use gatehouse_judge::linearizability::{History, check};
//! use gatehouse_judge::objects::{Register, RegisterResponse::{Done, Value}, RegisterCall};
//!
//! let mut history = History::new();
//! for value in ["1", "2"] {
//!     let call = history.invoke("alice", RegisterCall::write("x", value));
//!     history.answer(call, Done);
//! }
//! let call = history.invoke("bob", RegisterCall::read("x"));
//! history.answer(call, Value("1".into()));
//!
//! let verdict = check(&Register::default(), &history);
//! assert!(verdict.sentence.ends_with("bob: read 1 (events 5 to 6) has no place in the order: the state was 2 at that time"));
//! assert_eq!(verdict.explanation, [
//!     "no order explains the answers of these 3 calls; without any one of them, there is one:",
//!     "  alice: write 1 (events 1 to 2)",
//!     "  alice: write 2 (events 3 to 4)",
//!     "  bob: read 1 (events 5 to 6)",
//! ]);
//! ```
//!
//! Any system can be checked once it is described as a [`Model`](linearizability::Model); `examples/lock_service.rs`
//! does this for locks. The crate `gatehouse-check` reads histories recorded by other tools.
//!
//! # Authentication and authorisation
//!
//! For a run of Gatehouse, the checker verifies every authentication and authorisation decision. It reads only the
//! history and depends on neither the server nor the simulator.
//!
//! ```
//! use gatehouse_judge::record::{Event, Header, History, Op, Outcome, HistoryEventKind};
//! use gatehouse_judge::verdict_of;
//!
//! let op = Box::new(Op::put("k", "1"));
//! let (code, message) = ("PermissionDenied".into(), "etcdserver: permission denied".into());
//! let events = [
//!     HistoryEventKind::Invoke { call: 1, client: "alice".into(), member: 1, token: None, op },
//!     HistoryEventKind::Return { call: 1, outcome: Outcome::Refused { code, message } },
//! ];
//! let events = events.into_iter().zip(1..).map(|(what, at_us)| Event { at_us, what }).collect();
//! let header = Header::new("example", 1);
//! let verdict = verdict_of(&History { header, events });
//! assert!(verdict.sentence.contains("put k"), "auth was off all the time: {}", verdict.sentence);
//! assert_eq!(verdict.calls, [1]);
//! ```

#![expect(
    clippy::result_large_err,
    reason = "a check returns its finding at most once"
)]

// Maps, random numbers and strings.
mod support;
pub mod text;

// Verdicts.
pub mod property;
pub mod subjects;
pub mod verdict;

// Histories: their events, calls and files.
pub mod record;

// Checks for any system, which know nothing of Gatehouse's histories.
pub mod linearizability;
pub mod objects;

// The reference model of etcd's behaviour.
mod model;

// The checker. `judgement` chooses one of the `passes`, whose `rules` query the `facts` and add findings to a `report`.
pub mod black_box;
mod facts;
mod judgement;
mod passes;
mod report;
mod rules;

// The search for an order of the calls, which reads only what the clients saw.
#[doc(hidden)]
pub mod search;

// What a run has tested.
#[doc(hidden)]
pub mod counterfactual;

// Coverage points.
#[doc(hidden)]
pub mod marks;

// Generated histories, for tests and benchmarks.
#[cfg(any(test, feature = "synthetic"))]
#[doc(hidden)]
#[path = "../tests/synthetic/mod.rs"]
pub mod synthetic;

pub use judgement::{Effort, judge, verdict_of};
#[doc(hidden)]
pub use model::{KeyRange, Refusal, has_duplicate_key};
pub use record::files::history_file;
#[doc(hidden)]
pub use record::{calls, files::input_file, operations, words};
pub use report::diagnosis::{Diagnosis, RevokedAccessStats};
pub use report::{coverage, summary};
#[doc(hidden)]
pub use rules::workloads;
#[doc(hidden)]
pub use support::abbreviate;
