//! Checks installed snapshots, and the in-memory data that members derive from their stored state. A snapshot must
//! match the state that other members had at its log index (P9). Derived data must equal what a restart would rebuild
//! (P10).

use crate::facts::gatehouse::AgreedLog;
use crate::property::Property;
use crate::record::{EntryAppliedEvent, Event, History, HistoryEventKind, SnapshotInstalledEvent};
use crate::report::findings::CheckFindings;
use crate::subjects::Subjects;

/// Checks that every snapshot which a member installed matches the state at the snapshot's log index.
///
/// The function also looks at the members' self-checks, in which a member compares its in-memory data with the data
/// that a restart would rebuild. It reports a violation for each self-check that found a difference.
pub(crate) fn check(history: &History, log: &AgreedLog<'_>, findings: &mut CheckFindings) {
    for (event, Event { what, .. }) in history.events.iter().enumerate() {
        match what {
            HistoryEventKind::Installed(installed) => {
                check_installed(event, installed, log, findings)
            }
            HistoryEventKind::Compared {
                member,
                index,
                equal: false,
            } => {
                let sentence = format!(
                    "n{member}'s derived data at index {index} differs from what a restart would rebuild from its store"
                );
                findings.violation(
                    event,
                    Property::P10,
                    &sentence,
                    Subjects::at(&[*member], Some(*index)),
                );
            }
            _ => {}
        }
    }
}

fn check_installed(
    event: usize,
    installed: &SnapshotInstalledEvent,
    log: &AgreedLog<'_>,
    findings: &mut CheckFindings,
) {
    let SnapshotInstalledEvent { member, index, .. } = installed;
    let Some(entry) = log.entry(*index) else {
        let problem = format!(
            "n{member} installed a snapshot of index {index}, but no member recorded that index"
        );
        findings.undecided(event, problem, Vec::new());
        return;
    };
    if let Some((name, one, other)) = difference(entry.applied, installed) {
        let first = entry.applied.member;
        let sentence = format!(
            "n{member} installed a snapshot of index {index} whose {name} is {other}, but the value was {one} when \
             n{first} applied that index"
        );
        findings.violation(
            event,
            Property::P9,
            &sentence,
            Subjects::at(&[*member, first], Some(*index)),
        );
    }
}

/// Compares an installed snapshot with the state that a member recorded after applying the log entry at the same index.
///
/// Returns the first field that differs. The tuple holds the field's name, its value after the log entry, and its value
/// in the snapshot.
fn difference(
    applied: &EntryAppliedEvent,
    installed: &SnapshotInstalledEvent,
) -> Option<(&'static str, String, String)> {
    let fields = [
        ("term", applied.term, installed.term),
        ("digest", applied.digest, installed.digest),
        (
            "auth revision",
            applied.auth_revision,
            installed.auth_revision,
        ),
    ];
    let numbers = fields.map(|(name, one, other)| (name, one.to_string(), other.to_string()));
    let rest = [
        (
            "auth flag",
            applied.auth_enabled.to_string(),
            installed.auth_enabled.to_string(),
        ),
        (
            "key-value revision",
            applied.kv_revision.to_string(),
            installed.kv_revision.to_string(),
        ),
    ];
    let mut all = numbers.into_iter().chain(rest);
    all.find(|(_, one, other)| one != other)
}
