//! One list of rules for each kind of history: [`gatehouse`], [`etcd`] with its log, and [`calls`] only.
//!
//! Two folders serve all topics on Gatehouse. [`replay`] compares every log entry and every read with the
//! [model](crate::model). [`attribution`] names the property that a wrong decision violates.

mod attribution;
pub(crate) mod calls;
pub(crate) mod etcd;
pub(crate) mod gatehouse;
pub(crate) mod replay;

use crate::facts::disturbances::check_faults_are_known;
use crate::facts::timeline::{Timeline, events};
use crate::property::Property;
use crate::record::validation::ensure_checkable;
use crate::record::{History, HistoryEventKind, RuleSet};
use crate::report::diagnosis::Diagnosis;
use crate::report::findings::CheckFindings;
use crate::search;
use crate::verdict::Verdict;

/// Runs `check` if `history` can be checked by a rule set, and returns one finding for each cause.
fn report_causes(
    history: &History,
    rules: RuleSet,
    check: impl FnOnce(&Timeline<'_>, &mut CheckFindings),
) -> Diagnosis {
    let mut findings = CheckFindings::new(rules);
    // Only a simulation records the claims of JWTs and the members' clocks.
    let is_other_credential = |what: &HistoryEventKind| match what {
        HistoryEventKind::Signed(_) => history.header.etcd.is_none(),
        what => matches!(what, HistoryEventKind::Certified { .. }),
    };
    if let Err(malformed) = ensure_checkable(history) {
        findings.add_undecided(malformed);
    } else if events(history).any(|(_, what)| is_other_credential(what)) {
        let sentence =
            "the clients use JWTs or certificates, but only simple tokens can be checked";
        findings.add_undecided(Verdict::undecided(Property::History, sentence.into()));
    } else {
        let timeline = Timeline::of(history);
        check(&timeline, &mut findings);
        if let Some(finding) = check_faults_are_known(&timeline) {
            findings.add_undecided(finding);
        }
        if let Some(verdict) = search::check_unanswered(history) {
            findings.add_undecided(verdict);
        }
    }
    findings.into_diagnosis(history)
}
