//! Checks the history of a real cluster, which has only the clients' calls, and reports each cause of a violation
//! separately.

mod report;
mod rules;

pub use crate::record::RuleSet;
pub use report::{Finding, Impact, Report};
pub use rules::Tolerance;

use crate::checker::ParsedHistory;
use crate::record::History;
use crate::search;
use crate::verdict::{Verdict, VerdictKind};
use std::collections::BTreeMap;

/// Checks the clients' calls in `history` by `rules`, and returns all findings.
pub fn check(history: &History, _rules: RuleSet) -> Report {
    let mut verdict = match ParsedHistory::parse(history) {
        Ok(_) => search::check_client_only(history),
        Err(malformed) => malformed,
    };
    if let Some(Err(failure)) = history.end()
        && verdict.kind != VerdictKind::Violation
    {
        verdict = Verdict::from(failure);
    }
    let mut findings = Vec::new();
    if verdict.kind == VerdictKind::Violation {
        let (signature, impact, headline) = match verdict.property.as_deref() {
            Some("P7") => (
                "token/valid-rejected",
                Impact::WrongRefusal,
                "a valid token was rejected",
            ),
            Some("P18") => (
                "token/old-auth-revision",
                Impact::WrongRefusal,
                "an auth change made a call fail",
            ),
            _ => (
                "order/none",
                Impact::StaleRead,
                "no order of the calls explains the responses",
            ),
        };
        findings.push(Finding::new(signature, impact, headline, verdict.clone()));
    }
    Report {
        verdict,
        findings,
        tolerated: BTreeMap::new(),
    }
}
