//! Checks a run on etcd by etcd's rules, and returns one failure for each cause.

use super::cluster::MemberFailure;
use gatehouse_clients::findings::PlanFailure;
use gatehouse_judge::live::{RuleSet, check};
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::{Verdict, VerdictKind};

/// Returns the verdict for a failure of an etcd process.
pub(super) fn of_member(failure: MemberFailure) -> Verdict {
    let (kind, property, sentence, explanation) = match failure {
        MemberFailure::Crash(member, exit) => {
            let sentence = format!("n{member} {}", exit.event);
            (VerdictKind::Stuck, "P17", sentence, exit.log)
        }
        MemberFailure::Settings(exit) => {
            let sentence = format!(
                "etcd does not start with these settings: {}",
                exit.log.last().unwrap_or(&exit.event)
            );
            (VerdictKind::Undecided, "settings", sentence, Vec::new())
        }
        MemberFailure::Host(error) => {
            let sentence = format!("this machine cannot run etcd: {error}");
            (VerdictKind::Undecided, "host", sentence, Vec::new())
        }
    };
    Verdict {
        kind,
        property: Some(property.to_owned()),
        sentence,
        calls: Vec::new(),
        explanation,
    }
}

/// Returns the run's verdict, and its failures with the most severe first. `crash` is the verdict of a crashed member.
/// Failures whose signature is in `ignored` do not count.
pub(super) fn of_history(
    history: &History,
    crash: Option<&Verdict>,
    ignored: &[String],
) -> (Verdict, Vec<PlanFailure>) {
    let report = check(history, RuleSet::Etcd);
    let ending = history
        .end()
        .and_then(Result::err)
        .map_or_else(Verdict::ok, Verdict::from);
    let mut failures = PlanFailure::all_of(&report.findings, &ending, crash);
    failures.retain(|failure| !ignored.contains(&failure.signature));
    let worst = failures.first().map(|failure| failure.verdict.clone());
    // An ignored finding must not hide a failure of the simulator, or a check that could not decide.
    let other =
        Some(ending).filter(|ending| !matches!(ending.kind, VerdictKind::Ok | VerdictKind::Stuck));
    let verdict = worst.or(other).or(report.undecided);
    (verdict.unwrap_or_else(Verdict::ok), failures)
}
