//! Counts the cases of each rule, so that an `ok` says what it covers.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

macro_rules! rules {
    ($($variant:ident = $case:literal,)*) => {
        /// A rule of the checker. Each variant's description names one case of the rule.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        #[non_exhaustive]
        pub enum Rule {
            $(#[doc = $case] $variant,)*
        }

        impl Rule {
            /// All rules, by topic.
            pub const ALL: &[Rule] = &[$(Rule::$variant),*];

            /// Says what the rule requires of one case.
            pub fn description(self) -> &'static str {
                match self {
                    $(Rule::$variant => $case,)*
                }
            }
        }
    };
}

rules! {
    LogEntry = "a log entry is decided as the model decides it",
    Read = "a read matches the state that served it",
    Rejection = "a state during the call explains an error without a log entry",
    ErrorCode = "an error has its gRPC code",
    Answer = "a call to a running member that overlaps no fault is answered in time",
    AnswerDuringFault = "a call is answered in time if the active faults cannot delay it",
    TokenRefresh = "a use of a simple token is reported in time",
    TokenExpiry = "a simple token is not accepted after its idle limit",
    TokenIdleLimit = "no member accepts a simple token that was idle for two lifetimes",
    Staleness = "a call that a member decides alone meets the bound on staleness",
    QuotaAlarm = "a permitted write has caused a member's NOSPACE alarm",
    RemovedMember = "a removed member's proposal is not applied",
    JwtExpiry = "an accepted JWT has not expired",
    JwtKey = "an accepted JWT has a trusted key",
    ProviderExpiry = "a running call ends with its provider's token",
    WatchEvents = "a watch receives the right events in order",
    WatchDelivery = "a watch delivers its last event",
    WatchRevocation = "a revoked watch ends",
    LeaseExpiry = "a lease expires when its TTL has passed",
    LeaseTtl = "a response has the lease's TTL",
    LeaseRemaining = "a response has the lease's remaining time",
    LockHolder = "a lock or election call succeeds only in its turn",
    LockTurn = "a waiter that timed out has not missed its turn",
    LockCleanup = "a waiter that failed leaves no key",
    Observer = "an observer receives the leaders in order",
    Retention = "an old revision is compacted in time",
    Backup = "a backup ends when its user loses access",
    AuditRecord = "a call has its audit record",
    V2 = "a v2 call fits into one order with the others",
    MirroredKey = "the mirror copies the changes of a key",
    MirrorSignal = "the mirror keeps giving its signal to switch",
    OrdinaryCall = "a call is served beside greedy clients",
    MirroredValue = "the mirror copies every value of a key",
}

/// The numbers of cases of one rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CaseCounts {
    /// Cases in which the rule would have reported wrong behaviour.
    pub judged: u64,
    /// Cases in which it would not, for example because of a fault.
    pub excused: u64,
}

/// The cases of each rule in one or more runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleCoverage(BTreeMap<Rule, CaseCounts>);

impl RuleCoverage {
    /// Returns the cases of `rule`.
    pub fn of(&self, rule: Rule) -> CaseCounts {
        self.0.get(&rule).copied().unwrap_or_default()
    }

    /// Whether no rule had a case.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the cases of `other`.
    pub fn merge(&mut self, other: &RuleCoverage) {
        for (rule, counts) in &other.0 {
            let sum = self.0.entry(*rule).or_default();
            sum.judged = sum.judged.saturating_add(counts.judged);
            sum.excused = sum.excused.saturating_add(counts.excused);
        }
    }

    /// Counts one case, and returns `is_judged`.
    pub(crate) fn count(&mut self, rule: Rule, is_judged: bool) -> bool {
        let counts = self.0.entry(rule).or_default();
        counts.judged += u64::from(is_judged);
        counts.excused += u64::from(!is_judged);
        is_judged
    }
}
