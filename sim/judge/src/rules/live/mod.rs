//! Checks the history of a real cluster, which holds only the clients' calls, or of a simulated etcd, which also holds
//! the committed log. Violations are grouped by their cause, and each cause is reported once. `docs/testing-etcd.md`
//! describes the checks, and the rule sets that say what etcd and Gatehouse may do.
//!
//! ```
//! use gatehouse_judge::live::{RuleSet, ToleratedServerBehaviour, check};
//! use gatehouse_judge::record::{Event, Header, History, Op, Outcome, HistoryEventKind};
//!
//! let (code, message) = ("InvalidArgument".into(), "etcdserver: revision of auth store is old".into());
//! let events = [
//!     HistoryEventKind::Invoke { call: 1, client: "alice".into(), member: 1, token: None, op: Box::new(Op::Leases {}) },
//!     HistoryEventKind::Return { call: 1, outcome: Outcome::Refused { code, message } },
//! ];
//! let events = events.into_iter().map(|what| Event { at_us: 0, what }).collect();
//! let history = History { header: Header::new("example", 1), events };
//!
//! assert_eq!(check(&history, RuleSet::Gatehouse).findings[0].signature, "token/old-auth-revision");
//! assert_eq!(check(&history, RuleSet::Etcd).tolerated[&ToleratedServerBehaviour::OldAuthRevision], 1);
//! ```

mod log_checks;
mod order;

#[cfg(test)]
mod tests;

pub use crate::record::RuleSet;
pub use crate::report::causes::{covers, is_known_signature};
pub use crate::report::live_report::{Finding, Report, ViolationImpact};
pub use crate::report::tolerances::ToleratedServerBehaviour;

use crate::facts::live::indexed_history::IndexedHistory;
use crate::record::validation::ensure_checkable;
use crate::record::{History, HistoryEventKind};
use crate::report::findings::CheckFindings;
use crate::report::live_findings;
use crate::rules::members::etcd_recovery::ForcedCluster;
use crate::rules::{access, leases, locks, watches};
use crate::verdict::{Verdict, VerdictKind};

/// Checks the clients' calls in `history` against the rule set `rules`, and returns a report with one violation for
/// each cause. Events that members of Gatehouse recorded are ignored.
///
/// The verdict is `Undecided` if the history is malformed, or depends on something that it does not record, such as the
/// claims of a JWT or the expiry of a lease.
pub fn check(history: &History, rules: RuleSet) -> Report {
    let mut findings = CheckFindings::new(rules);
    // Only a simulation records the claims of JWTs and the members' clocks.
    let is_other_credential = |what: &HistoryEventKind| match what {
        HistoryEventKind::Signed(_) => history.header.etcd.is_none(),
        what => matches!(what, HistoryEventKind::Certified { .. }),
    };
    if let Err(malformed) = ensure_checkable(history) {
        findings.add_undecided(malformed);
    } else if history
        .events
        .iter()
        .any(|event| is_other_credential(&event.what))
    {
        let sentence =
            "the clients use JWTs or certificates, but only simple tokens can be checked";
        findings.add_undecided(Verdict {
            kind: VerdictKind::Undecided,
            ..Verdict::violation("history", sentence.to_owned(), Vec::new())
        });
    } else {
        match ForcedCluster::find(history) {
            Some(forced) => check_both_clusters(&forced, rules, &mut findings),
            None => check_calls(&IndexedHistory::of(history, rules), &mut findings),
        }
        if let Some(finding) = crate::facts::disturbances::check_faults_are_known(history) {
            findings.add_undecided(finding.verdict);
        }
        if let Some(verdict) = crate::search::check_unanswered(history) {
            findings.add_undecided(verdict);
        }
    }
    findings.into_report(history)
}

fn check_both_clusters(forced: &ForcedCluster<'_>, rules: RuleSet, findings: &mut CheckFindings) {
    let former = forced.former_history();
    let former = IndexedHistory::of(&former, rules);
    check_calls(&former, findings);
    forced.check_kept(&former, findings);
    // The second history repeats most calls of the first.
    findings.clear_counts();
    check_calls(&IndexedHistory::of(&forced.new_history(), rules), findings);
}

fn check_calls(indexed: &IndexedHistory<'_>, findings: &mut CheckFindings) {
    if let Some(log) = &indexed.log {
        // The simulator gives up the log if it cannot read it. The calls after that would all look wrong.
        if (indexed.history.end()).is_some_and(|end| end.is_err_and(|it| it.property == "history"))
        {
            return;
        }
        access::live_decisions::check(indexed, findings);
        watches::live_events::check_permissions(indexed, findings);
        leases::live_keys::check_disclosure(indexed, findings);
        return log_checks::check(indexed, log, findings);
    }
    if let Some((call, reason)) = leases::live_keys::find_uncheckable(indexed) {
        return findings.add_uncheckable(&call, reason);
    }
    let decisions = access::live_decisions::check(indexed, findings);
    watches::live_events::check(indexed, findings);
    watches::live_events::check_permissions(indexed, findings);
    leases::live_keys::check(indexed, findings);
    locks::live_holders::check(indexed, findings);
    leases::live_keys::check_disclosure(indexed, findings);
    // The linearization search models a single store, so it is skipped if the members held different states.
    if live_findings::disagreement(indexed.history).is_none() {
        order::check(indexed, &decisions, findings);
    }
}
