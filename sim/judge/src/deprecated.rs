//! Types and functions of earlier releases, kept so that programs written against them still build (`CONTRIBUTING.md`).
//!
//! The types in [`history`] are frozen, because callers construct them and match them exhaustively. The checker works on their
//! successors in [`record`]; the functions here convert between the two through the JSON form that both share.
//!
//! The file is long because all deprecated items of a crate stay in one place.

#![expect(deprecated, reason = "this file implements the deprecated items")]

use crate::history_file::{self, HistoryError};
use crate::judgement::{self, Judgement};
use crate::marks::{self, CoverageCounts};
use crate::search::workload::{self, WorkloadParams};
use crate::search::{self, Budget, SearchOutcome};
use crate::verdict::Verdict;
use crate::{input_file, record, synthetic, words};
use history::{Header, History, Op};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{BufRead, BufReader};
use std::path::Path;

/// Frozen history types. New code uses [`record`].
#[expect(
    missing_docs,
    reason = "the successors document the fields and variants"
)]
pub mod history {
    use super::convert_known;
    use crate::record;
    use crate::text::Text;
    use crate::verdict::Verdict;
    use serde::{Deserialize, Serialize};

    pub use crate::record::{
        AuthStatus, Compare, FORMAT_VERSION, Failure, GetOptions, Grant, GrantKind, Outcome,
        PutOptions, Reply, SortBy, V2Ask, WatchOptions, place_key,
    };

    pub use super::record_aliases::*;

    /// Frozen predecessor of [`record::History`], which documents the fields.
    #[deprecated(note = "use `record::History`")]
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    pub struct History {
        pub header: Header,
        pub events: Vec<Event>,
    }

    /// Frozen predecessor of [`record::Header`], which documents the fields.
    #[deprecated(note = "use `record::Header`")]
    #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    pub struct Header {
        pub format: String,
        pub version: u32,
        pub scenario: String,
        pub seed: u64,
        pub bug: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub commit: Option<String>,
        pub members: u64,
        #[serde(default)]
        pub tokens: TokenRules,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub signed: Option<SignedRules>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub retention: Option<Retention>,
    }

    /// Frozen predecessor of [`record::Event`], which documents the fields.
    #[deprecated(note = "use `record::Event`")]
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    pub struct Event {
        pub at_us: u64,
        #[serde(flatten)]
        pub what: What,
    }

    /// Frozen predecessor of [`record::HistoryEventKind`], which documents the fields.
    #[deprecated(note = "use `record::HistoryEventKind`")]
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "event", rename_all = "kebab-case")]
    pub enum What {
        Invoke {
            call: u64,
            client: Text,
            member: u64,
            #[serde(default, skip_serializing_if = "Option::is_none")]
            token: Option<u64>,
            op: Box<Op>,
        },
        Return {
            call: u64,
            outcome: Outcome,
        },
        Proposed {
            member: u64,
            call: u64,
            request_id: u64,
        },
        Served {
            member: u64,
            call: u64,
            index: u64,
        },
        Applied(Box<Applied>),
        Started {
            member: u64,
            index: u64,
        },
        Truncated {
            member: u64,
            first_index: u64,
        },
        SnapshotSent {
            member: u64,
            to: u64,
            index: u64,
        },
        Installed(Box<Installed>),
        Compared {
            member: u64,
            index: u64,
            equal: bool,
        },
        Role {
            member: u64,
            term: u64,
            leader: bool,
        },
        Fault {
            what: String,
        },
        Certified {
            client: Text,
            user: Text,
        },
        Signed(Box<Signed>),
        Clock {
            member: u64,
            ahead_us: i64,
            drift_ppm: i64,
        },
        Healed,
        Probe {
            member: u64,
            index: u64,
            kv_hash: u32,
            auth_hash: u64,
            digest: u64,
        },
        Messages {
            messages: Box<[Messages]>,
        },
        Over {
            #[serde(default, skip_serializing_if = "Option::is_none")]
            failure: Option<Box<Failure>>,
        },
    }

    /// Frozen predecessor of [`record::Op`], which documents the fields.
    #[deprecated(note = "use `record::Op`")]
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    #[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
    pub enum Op {
        Login {
            user: Text,
            password: Text,
        },
        AuthEnable {},
        AuthDisable {},
        AuthStatus {},
        UserAdd {
            user: Text,
            password: Text,
        },
        UserDelete {
            user: Text,
        },
        UserGet {
            user: Text,
        },
        UserList {},
        ChangePassword {
            user: Text,
            password: Text,
        },
        GrantRole {
            user: Text,
            role: Text,
        },
        RevokeRole {
            user: Text,
            role: Text,
        },
        RoleAdd {
            role: Text,
        },
        RoleDelete {
            role: Text,
        },
        RoleGet {
            role: Text,
        },
        RoleList {},
        GrantPermission {
            role: Text,
            grant: Grant,
        },
        RevokePermission {
            role: Text,
            key: Text,
            #[serde(default, skip_serializing_if = "Text::is_empty")]
            range_end: Text,
        },
        Put {
            key: Text,
            value: Text,
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            prev_kv: bool,
            #[serde(default, skip_serializing_if = "is_zero")]
            lease: i64,
        },
        Get {
            key: Text,
            #[serde(default, skip_serializing_if = "Text::is_empty")]
            range_end: Text,
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            serializable: bool,
            #[serde(default, skip_serializing_if = "is_zero")]
            limit: i64,
            #[serde(default, skip_serializing_if = "is_zero")]
            revision: i64,
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            count_only: bool,
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            in_parts: bool,
        },
        Delete {
            key: Text,
            #[serde(default, skip_serializing_if = "Text::is_empty")]
            range_end: Text,
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            prev_kv: bool,
        },
        Txn {
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            compare: Vec<Compare>,
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            success: Vec<Op>,
            #[serde(default, skip_serializing_if = "Vec::is_empty")]
            failure: Vec<Op>,
        },
        LeaseGrant {
            lease: i64,
            ttl: i64,
        },
        LeaseRevoke {
            lease: i64,
        },
        LeaseKeepAlive {
            lease: i64,
        },
        LeaseTimeToLive {
            lease: i64,
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            keys: bool,
        },
        Leases {},
        Lock {
            name: Text,
            lease: i64,
        },
        Unlock {
            name: Text,
            lease: i64,
        },
        Campaign {
            name: Text,
            lease: i64,
            value: Text,
        },
        Proclaim {
            name: Text,
            lease: i64,
            value: Text,
            #[serde(default, skip_serializing_if = "is_zero")]
            elected: i64,
        },
        Resign {
            name: Text,
            lease: i64,
            #[serde(default, skip_serializing_if = "is_zero")]
            elected: i64,
        },
        MemberAdd {
            new: u64,
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            learner: bool,
        },
        MemberPromote {
            new: u64,
        },
        MemberRemove {
            old: u64,
        },
        Compact {
            revision: i64,
        },
        AlarmRaise {
            of: u64,
        },
        AlarmDisarm {
            of: u64,
        },
        MemberList {},
        Alarms {},
        MoveLeader {
            to: u64,
        },
        Defragment {},
        Watch {
            key: Text,
            #[serde(default, skip_serializing_if = "Text::is_empty")]
            range_end: Text,
            #[serde(default, skip_serializing_if = "is_zero")]
            start_revision: i64,
            for_ms: u64,
        },
        V2 {
            #[serde(default, skip_serializing_if = "Text::is_empty")]
            user: Text,
            #[serde(default, skip_serializing_if = "Text::is_empty")]
            password: Text,
            ask: V2Ask,
        },
        PutWith {
            key: Text,
            #[serde(default, skip_serializing_if = "Text::is_empty")]
            value: Text,
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            prev_kv: bool,
            #[serde(default, skip_serializing_if = "is_zero")]
            lease: i64,
            #[serde(default)]
            options: PutOptions,
        },
        GetWith {
            key: Text,
            #[serde(default, skip_serializing_if = "Text::is_empty")]
            range_end: Text,
            #[serde(default, skip_serializing_if = "std::ops::Not::not")]
            serializable: bool,
            #[serde(default, skip_serializing_if = "is_zero")]
            limit: i64,
            #[serde(default, skip_serializing_if = "is_zero")]
            revision: i64,
            #[serde(default)]
            options: Box<GetOptions>,
        },
        WatchWith {
            key: Text,
            #[serde(default, skip_serializing_if = "Text::is_empty")]
            range_end: Text,
            #[serde(default, skip_serializing_if = "is_zero")]
            start_revision: i64,
            for_ms: u64,
            #[serde(default)]
            options: WatchOptions,
        },
        Leader {
            name: Text,
        },
    }

    fn is_zero(number: &i64) -> bool {
        *number == 0
    }

    impl History {
        /// See [`record::History::ending`].
        pub fn ending(&self, objection: Option<&Verdict>) -> Event {
            let at_us = self.events.last().map_or(0, |event| event.at_us);
            let failure = objection.map(|verdict| Box::new(Failure::from(verdict)));
            Event {
                at_us,
                what: What::Over { failure },
            }
        }

        /// See [`record::History::end`].
        pub fn end(&self) -> Option<Result<(), &Failure>> {
            match &self.events.last()?.what {
                What::Over { failure } => Some(failure.as_deref().map_or(Ok(()), Err)),
                _ => None,
            }
        }
    }

    impl From<&History> for record::History {
        fn from(history: &History) -> record::History {
            record::History {
                header: convert_known(&history.header),
                events: history.events.iter().map(convert_known).collect(),
            }
        }
    }

    impl Op {
        /// See [`record::Op::is_about_leases`].
        pub fn is_about_leases(&self) -> bool {
            self.successor().is_about_leases()
        }

        /// See [`record::Op::has_options`].
        pub fn has_options(&self) -> bool {
            self.successor().has_options()
        }

        /// See [`record::Op::is_maintenance`].
        pub fn is_maintenance(&self) -> bool {
            self.successor().is_maintenance()
        }

        /// See [`record::Op::is_data`].
        pub fn is_data(&self) -> bool {
            self.successor().is_data()
        }

        /// See [`record::Op::is_local`].
        pub fn is_local(&self) -> bool {
            self.successor().is_local()
        }

        /// See [`record::Op::place`].
        pub fn place(&self) -> Option<Op> {
            self.successor().place().as_ref().map(convert_known)
        }

        pub(super) fn successor(&self) -> record::Op {
            convert_known(self)
        }
    }
}

/// Predecessor of [`history_file::HeaderCheck`].
#[deprecated(note = "use `history_file::HeaderCheck`")]
pub type Objection<'o> = &'o dyn Fn(&Header) -> Option<(&'static str, String)>;

/// Predecessor of [`verdict_of`](crate::verdict_of).
#[deprecated(note = "use `verdict_of`")]
pub fn judge(history: &History) -> Verdict {
    judgement::verdict_of(&history.into())
}

/// Predecessor of [`assess`](crate::assess).
#[deprecated(note = "use `assess`")]
pub fn examine(history: &History) -> Judgement {
    judgement::assess(&history.into())
}

/// Predecessor of [`assess_briefly`](crate::assess_briefly).
#[deprecated(note = "use `assess_briefly`")]
pub fn examine_briefly(history: &History) -> Judgement {
    judgement::assess_briefly(&history.into())
}

/// Predecessor of [`history_file::load_history`](crate::history_file::load_history).
///
/// # Errors
/// Returns the errors of its successor, and [`HistoryError::Malformed`] for an event that the frozen types cannot
/// represent.
#[deprecated(note = "use `history_file::load_history`")]
pub fn read_history(path: impl AsRef<Path>) -> Result<History, HistoryError> {
    read_history_unless(path, &|_| None)
}

/// Predecessor of [`history_file::load_history_unless`](crate::history_file::load_history_unless).
///
/// # Errors
/// Returns the errors of its successor, and [`HistoryError::Malformed`] for an event that the frozen types cannot
/// represent.
#[deprecated(note = "use `history_file::load_history_unless`")]
pub fn read_history_unless(
    path: impl AsRef<Path>,
    object: Objection<'_>,
) -> Result<History, HistoryError> {
    let path = path.as_ref();
    let input = input_file::open(path).map_err(|cause| history_file::io_error(path, cause))?;
    read_history_from(path, BufReader::new(input), object)
}

/// Predecessor of [`history_file::load_history_from`](crate::history_file::load_history_from).
///
/// # Errors
/// Returns the errors of its successor, and [`HistoryError::Malformed`] for an event that the frozen types cannot
/// represent.
#[deprecated(note = "use `history_file::load_history_from`")]
pub fn read_history_from(
    file: &Path,
    input: impl BufRead,
    object: Objection<'_>,
) -> Result<History, HistoryError> {
    let check = |header: &record::Header| object(&freeze_header(header).ok()?);
    let history = history_file::load_history_from(file, input, &check)?;
    freeze(&history).map_err(|(line, cause)| HistoryError::Malformed {
        file: file.to_owned(),
        line,
        column: 1,
        what: format!(
            "this line is newer than the deprecated `history` types; use `load_history`: {cause}"
        ),
    })
}

/// Predecessor of [`history_file::save_history`](crate::history_file::save_history).
///
/// # Errors
/// Returns [`HistoryError::Io`] if the file cannot be written.
#[deprecated(note = "use `history_file::save_history`")]
pub fn write_history(path: impl AsRef<Path>, history: &History) -> Result<(), HistoryError> {
    history_file::save_history(path, &history.into())
}

/// Predecessor of [`words::op_name`](crate::words::op_name).
#[deprecated(note = "use `words::op_name`")]
pub fn kind(op: &Op) -> &'static str {
    words::op_name(&op.successor())
}

/// Predecessor of [`words::describe_op`](crate::words::describe_op).
#[deprecated(note = "use `words::describe_op`")]
pub fn op(op: &Op) -> String {
    words::describe_op(&op.successor())
}

/// Predecessor of [`marks::count`](crate::marks::count).
#[deprecated(note = "use `marks::count`")]
pub fn of_history(history: &History) -> CoverageCounts {
    marks::count(&history.into())
}

/// Predecessor of [`search::find_order`](crate::search::find_order).
#[deprecated(note = "use `search::find_order`")]
pub fn settle(history: &History, budget: Budget) -> SearchOutcome {
    search::find_order(&history.into(), budget)
}

/// Predecessor of [`search::workload::generate`](crate::search::workload::generate).
#[deprecated(note = "use `search::workload::generate`")]
pub fn make(seed: u64, size: WorkloadParams) -> History {
    make_with_order(seed, size).0
}

/// Predecessor of [`search::workload::generate_with_order`](crate::search::workload::generate_with_order).
#[deprecated(note = "use `search::workload::generate_with_order`")]
pub fn make_with_order(seed: u64, size: WorkloadParams) -> (History, Vec<u64>) {
    let (history, order) = workload::generate_with_order(seed, size);
    (freeze_generated(&history), order)
}

/// Predecessor of [`synthetic::generate`](crate::synthetic::generate).
#[deprecated(note = "use `synthetic::generate`")]
pub fn synthetic_history(calls: u64, seed: u64) -> History {
    freeze_generated(&synthetic::generate(calls, seed))
}

fn freeze_generated(history: &record::History) -> History {
    freeze(history).expect("the generators use only calls that the frozen types have")
}

/// Converts to the frozen types. An error comes with the line number that the offending event has in a file.
fn freeze(history: &record::History) -> Result<History, (usize, serde_json::Error)> {
    let header = freeze_header(&history.header).map_err(|cause| (1, cause))?;
    let events = (2..).zip(&history.events);
    // These events only add details, or their result is put into the last event.
    let events = events.filter(|(_, event)| {
        !matches!(
            event.what,
            record::HistoryEventKind::Annotations { .. }
                | record::HistoryEventKind::Found { .. }
                | record::HistoryEventKind::Workload { .. }
                | record::HistoryEventKind::WatchStream { .. }
        )
    });
    let events = events.map(|(line, event)| convert(event).map_err(|cause| (line, cause)));
    let mut events: Vec<history::Event> = events.collect::<Result<_, _>>()?;
    let found = crate::workloads::check(history, &mut Default::default());
    if let Some(history::What::Over { failure }) = events.last_mut().map(|event| &mut event.what)
        && !found.is_ok()
    {
        *failure = Some(Box::new((&found.verdict).into()));
    }
    Ok(History { header, events })
}

/// Converts a header to the frozen type. Without the newer settings, it is checked as in earlier releases.
fn freeze_header(header: &record::Header) -> serde_json::Result<Header> {
    convert(&record::Header {
        leader_restarts_leases: false,
        resumes_after_login: false,
        checks_backups_per_entry: false,
        logs_v2_callers: false,
        limits: None,
        versions: Vec::new(),
        omitted: Vec::new(),
        plan_hash: None,
        healthy_clients: Vec::new(),
        compares_at_start: false,
        general: false,
        rules: header
            .rules
            .filter(|rules| *rules != record::RuleSet::Gatehouse),
        ..header.clone()
    })
}

fn convert<T: Serialize, U: DeserializeOwned>(value: &T) -> serde_json::Result<U> {
    serde_json::from_value(serde_json::to_value(value)?)
}

/// Converts a value that both generations of types can represent.
fn convert_known<T: Serialize, U: DeserializeOwned>(value: &T) -> U {
    convert(value).expect("a successor has every field and variant of its frozen type")
}

#[allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]
pub(crate) mod record_aliases {
    #[deprecated(note = "renamed to `EntryAppliedEvent`")]
    pub type Applied = crate::record::EntryAppliedEvent;
    #[deprecated(note = "renamed to `ReceivedWatchEvent`")]
    pub type Change = crate::record::ReceivedWatchEvent;
    #[deprecated(note = "renamed to `RangeOrInequalityCompare`")]
    pub type Condition = crate::record::RangeOrInequalityCompare;
    #[deprecated(note = "renamed to `SnapshotInstalledEvent`")]
    pub type Installed = crate::record::SnapshotInstalledEvent;
    #[deprecated(note = "renamed to `LeaseExpiryDetails`")]
    pub type LeaseNote = crate::record::LeaseExpiryDetails;
    #[deprecated(note = "renamed to `RaftMessageDeliveryOutcome`")]
    pub use crate::record::RaftMessageDeliveryOutcome as MessageEnd;
    #[deprecated(note = "renamed to `RaftMessageGroup`")]
    pub type Messages = crate::record::RaftMessageGroup;
    #[deprecated(note = "renamed to `CompareTargetValue`")]
    pub use crate::record::CompareTargetValue as Operand;
    #[deprecated(note = "renamed to `ReturnedKeyValue`")]
    pub type Pair = crate::record::ReturnedKeyValue;
    #[deprecated(note = "renamed to `CompareOperatorKind`")]
    pub use crate::record::CompareOperatorKind as Relation;
    #[deprecated(note = "renamed to `RecordedCompactionRetention`")]
    pub use crate::record::RecordedCompactionRetention as Retention;
    #[deprecated(note = "renamed to `IssuedJwt`")]
    pub type Signed = crate::record::IssuedJwt;
    #[deprecated(note = "renamed to `ClusterJwtSettings`")]
    pub type SignedRules = crate::record::ClusterJwtSettings;
    #[deprecated(note = "renamed to `RefreshedOrExpiredToken`")]
    pub type TokenNote = crate::record::RefreshedOrExpiredToken;
    #[deprecated(note = "renamed to `SimpleTokenSettings`")]
    pub type TokenRules = crate::record::SimpleTokenSettings;
    #[deprecated(note = "renamed to `WatchCallResult`")]
    pub type Watched = crate::record::WatchCallResult;
    #[deprecated(note = "renamed to `HistoryEventKind`")]
    pub use crate::record::HistoryEventKind as What;
}

#[allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]
pub(crate) mod summary_aliases {
    #[deprecated(note = "renamed to `VerdictSummary`")]
    pub type Summary = crate::summary::VerdictSummary;
}

#[allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]
pub(crate) mod search_aliases {
    #[deprecated(note = "renamed to `SearchOutcome`")]
    pub use crate::search::SearchOutcome as Settled;
    #[deprecated(note = "renamed to `NonLinearizabilityExplanation`")]
    pub type Explanation = crate::search::NonLinearizabilityExplanation;
    #[deprecated(note = "renamed to `NonLinearizabilityExplanation`")]
    pub type NoOrderExplanation = crate::search::NonLinearizabilityExplanation;
}

#[allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]
pub(crate) mod search_workload_aliases {
    #[deprecated(note = "renamed to `WorkloadParams`")]
    pub type Size = crate::search::workload::WorkloadParams;
}

#[allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]
pub(crate) mod words_aliases {
    #[deprecated(note = "renamed to `describe_v2_request`")]
    pub use crate::words::describe_v2_request as asked;
}

#[allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]
pub(crate) mod root_aliases {
    #[deprecated(note = "renamed to `KeyRange`")]
    pub type Span = crate::KeyRange;
}

#[allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]
pub(crate) mod marks_aliases {
    #[deprecated(note = "renamed to `CoverageCounts`")]
    pub type Marks = crate::marks::CoverageCounts;
    #[deprecated(note = "renamed to `CoveragePoint`")]
    pub use crate::marks::CoveragePoint as Mark;
}

#[allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]
pub(crate) mod checker_aliases {
    #[deprecated(note = "renamed to `RevokedAccessStats`")]
    pub type Staleness = crate::RevokedAccessStats;
}

#[allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]
pub(crate) mod linearizability_aliases {
    #[deprecated(note = "renamed to `PendingCallHandle`")]
    pub type Pending = crate::linearizability::PendingCallHandle;
}

#[allow(
    missing_docs,
    reason = "the deprecation note names the documented successor"
)]
pub(crate) mod objects_aliases {
    #[deprecated(note = "renamed to `AppendableString`")]
    pub type Content = crate::objects::AppendableString;
    #[deprecated(note = "renamed to `KeyValueOperation`")]
    pub use crate::objects::KeyValueOperation as KeyValueAct;
    #[deprecated(note = "renamed to `KeyValueResponse`")]
    pub use crate::objects::KeyValueResponse as KeyValueAnswer;
    #[deprecated(note = "renamed to `RegisterOperation`")]
    pub use crate::objects::RegisterOperation as RegisterAct;
    #[deprecated(note = "renamed to `RegisterResponse`")]
    pub use crate::objects::RegisterResponse as RegisterAnswer;
    #[deprecated(note = "renamed to `VersionedRegisterResponse`")]
    pub type VersionedAnswer = crate::objects::VersionedRegisterResponse;
}

/// Frozen predecessors of the types in [`crate::jepsen`]. They know two formats and three models.
pub(crate) mod jepsen {
    use crate::history_file::HistoryError;
    use crate::jepsen::{DataModel, HistoryFormat, JepsenHistory};
    use crate::verdict::{Verdict, VerdictKind};
    use std::io::Read;
    use std::path::Path;

    /// Frozen predecessor of [`HistoryFormat`].
    #[deprecated(note = "use `HistoryFormat`")]
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Format {
        /// See [`HistoryFormat::Edn`].
        Edn,
        /// See [`HistoryFormat::Log`].
        Log,
    }

    impl Format {
        const ALL: [Format; 2] = [Format::Edn, Format::Log];

        fn successor(self) -> HistoryFormat {
            match self {
                Format::Edn => HistoryFormat::Edn,
                Format::Log => HistoryFormat::Log,
            }
        }

        /// Detects the format of a text. Returns `None` if it is neither EDN nor a Jepsen log.
        pub fn of(text: &str) -> Option<Format> {
            let format = HistoryFormat::of(text)?;
            Format::ALL
                .into_iter()
                .find(|old| old.successor() == format)
        }

        /// Returns the format's name for display.
        pub fn name(self) -> &'static str {
            self.successor().name()
        }
    }

    /// Frozen predecessor of [`DataModel`].
    #[deprecated(note = "use `DataModel`")]
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum Object {
        /// See [`DataModel::Register`].
        Register,
        /// See [`DataModel::CasRegister`].
        CasRegister,
        /// See [`DataModel::KeyValue`].
        KeyValue,
    }

    impl Object {
        /// All variants.
        pub const ALL: [Object; 3] = [Object::Register, Object::CasRegister, Object::KeyValue];

        fn successor(self) -> DataModel {
            match self {
                Object::Register => DataModel::Register,
                Object::CasRegister => DataModel::CasRegister,
                Object::KeyValue => DataModel::KeyValue,
            }
        }

        /// Returns the model's name on the command line.
        pub fn name(self) -> &'static str {
            self.successor().name()
        }
    }

    /// Frozen predecessor of [`JepsenHistory`].
    #[deprecated(note = "use `JepsenHistory`")]
    pub struct Recording {
        /// Format of the file.
        pub format: Format,
        /// The model against which the history is checked.
        pub object: Object,
        history: JepsenHistory,
    }

    impl Recording {
        /// Reads a history like [`JepsenHistory::read`].
        ///
        /// # Errors
        /// Also returns an error if [`Format`] or [`Object`] cannot represent the history.
        pub fn read(
            file: &Path,
            input: impl Read,
            object: Option<Object>,
        ) -> Result<Recording, HistoryError> {
            let history = JepsenHistory::read(file, input, object.map(Object::successor))?;
            let format = Format::ALL
                .into_iter()
                .find(|old| old.successor() == history.format);
            let object = Object::ALL
                .into_iter()
                .find(|old| old.successor() == history.model);
            let (format, object) = format.zip(object).ok_or_else(|| HistoryError::Malformed {
                file: file.to_owned(),
                line: 1,
                column: 1,
                what: "`Recording` does not support this format or model; use `JepsenHistory`"
                    .to_owned(),
            })?;
            Ok(Recording {
                format,
                object,
                history,
            })
        }

        /// See [`JepsenHistory::judge`].
        pub fn judge(&self) -> Verdict {
            self.history.judge()
        }

        /// See [`JepsenHistory::judge_briefly`].
        pub fn judge_briefly(&self) -> VerdictKind {
            self.history.judge_briefly()
        }

        /// Returns the number of calls.
        pub fn len(&self) -> usize {
            self.history.len()
        }

        /// Returns whether the history has no calls.
        pub fn is_empty(&self) -> bool {
            self.history.is_empty()
        }
    }
}
