//! Checks the members' audit logs against the entries that they applied (P24).
//!
//! A member's final state results from the entries that it applied and did not lose in a crash, and from the snapshots
//! that it installed. Its audit log must have a `change` record for each auth change among those entries, and a `gap`
//! record for the entries that each snapshot skipped. Every `change` record must agree with the raft log, so a repeat
//! can be recognised by its index. Indices must increase, except after a restart or a failed write.

use super::evidence::{AgreedLogEntry, IndexedHistory};
use super::findings::CheckFindings;
use crate::record::{Event, Op, V2Ask, What};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

const PROPERTY: &str = "P24";

/// Time that a member has to write a record, in microseconds. Later entries need none when the log is read.
const WRITE_DELAY_US: u64 = 1_000_000;

/// The calls that change the auth state of the v3 API, each with the kind of its log entry.
const AUTH_CHANGES: [(&str, &str); 11] = [
    ("AuthEnable", "auth-enable"),
    ("AuthDisable", "auth-disable"),
    ("UserAdd", "user-add"),
    ("UserDelete", "user-delete"),
    ("UserChangePassword", "change-password"),
    ("UserGrantRole", "grant-role"),
    ("UserRevokeRole", "revoke-role"),
    ("RoleAdd", "role-add"),
    ("RoleDelete", "role-delete"),
    ("RoleGrantPermission", "grant-permission"),
    ("RoleRevokePermission", "revoke-permission"),
];

/// The fields of an audit record that the check reads.
#[derive(Default, Deserialize)]
#[serde(default)]
struct AuditRecord {
    event: String,
    call: String,
    user: String,
    index: u64,
    auth_revision: u64,
    first_index: u64,
    last_index: u64,
}

/// A step by which a member's applied index advanced.
struct AppliedIndexAdvance {
    indices: RangeInclusive<u64>,
    /// Whether a snapshot skipped the entries. Otherwise the member applied one entry.
    is_snapshot: bool,
    at_us: u64,
}

/// The events of one member that concern its audit log.
#[derive(Default)]
struct MemberAuditEvents<'h> {
    /// Applied index, or `None` before the first start.
    applied: Option<u64>,
    /// Steps that led to the member's current state.
    advances: Vec<AppliedIndexAdvance>,
    has_had_disk_fault: bool,
    /// Entries whose records a faulty disk did not take before the store was synced.
    excused: Vec<RangeInclusive<u64>>,
    lines: Vec<&'h str>,
    /// Number and time of the event in which the audit log was read.
    read: Option<(usize, u64)>,
}

impl MemberAuditEvents<'_> {
    fn advance(&mut self, index: u64, is_snapshot: bool, at_us: u64) {
        if let Some(before) = self.applied.replace(index).filter(|before| *before < index) {
            let first = if is_snapshot { before + 1 } else { index };
            self.advances.push(AppliedIndexAdvance {
                indices: first..=index,
                is_snapshot,
                at_us,
            });
        }
    }

    fn restart(&mut self, index: u64, at_us: u64) {
        self.advances
            .retain(|advance| *advance.indices.end() <= index);
        for excused in &mut self.excused {
            *excused = *excused.start()..=index.min(*excused.end());
        }
        // The index is higher than before if the power failed just after a snapshot had become durable.
        self.advance(index, true, at_us);
    }
}

/// Checks the audit log of every member for which the history has one.
pub(super) fn check(evidence: &IndexedHistory<'_>, findings: &mut CheckFindings) {
    let events = &evidence.history.events;
    if !events
        .iter()
        .any(|event| matches!(event.what, What::AuditLog { .. }))
    {
        return;
    }
    let changes = auth_changes(evidence);
    for (member, events) in events_by_member(events) {
        let Some((event, read_us)) = events.read else {
            continue;
        };
        let parse = |line: &&str| serde_json::from_str::<AuditRecord>(line).ok();
        let records: Vec<Option<AuditRecord>> = events.lines.iter().map(parse).collect();
        let problem = wrong_record(evidence, &records)
            .or_else(|| missing_record(&events, read_us, &changes, &records));
        if let Some((problem, index)) = problem {
            let calls = evidence.log.entry(index).and_then(|entry| entry.call);
            let sentence = format!("the audit log of n{member} {problem}");
            findings.violation(event, PROPERTY, &sentence, calls.into_iter().collect());
        }
    }
}

fn events_by_member(events: &[Event]) -> BTreeMap<u64, MemberAuditEvents<'_>> {
    let mut members: BTreeMap<u64, MemberAuditEvents<'_>> = BTreeMap::new();
    for (event, Event { at_us, what }) in events.iter().enumerate() {
        match what {
            What::Started { member, index } => {
                members.entry(*member).or_default().restart(*index, *at_us)
            }
            What::Applied(applied) => {
                let member = members.entry(applied.member).or_default();
                member.advance(applied.index, false, *at_us);
            }
            What::Installed(installed) => {
                let member = members.entry(installed.member).or_default();
                member.advance(installed.index, true, *at_us);
            }
            What::Fault { what } => {
                if let Some(member) = member_with_disk_fault(what) {
                    members.entry(member).or_default().has_had_disk_fault = true;
                }
            }
            What::AuditLagged {
                member,
                first_index,
                index,
            } => {
                let member = members.entry(*member).or_default();
                if member.has_had_disk_fault {
                    member.excused.push(*first_index..=*index);
                }
            }
            What::AuditLog { member, lines } => {
                let member = members.entry(*member).or_default();
                member.lines.extend(lines.iter().map(String::as_str));
                member.read = Some((event, *at_us));
            }
            _ => {}
        }
    }
    members
}

/// Returns the member that the description of a fault names, if it is one such as `disk of n1 stalls`.
fn member_with_disk_fault(description: &str) -> Option<u64> {
    let (member, _) = description.strip_prefix("disk of n")?.split_once(' ')?;
    member.parse().ok()
}

/// Returns the indices of the log entries that are known to have changed the auth state.
fn auth_changes(evidence: &IndexedHistory<'_>) -> BTreeSet<u64> {
    let mut changes = BTreeSet::new();
    // Only the response tells whether a v2 request was accepted. Its last entry is then the accepted one.
    let mut last_v2_entries = BTreeMap::new();
    for entry in evidence.log.entries().filter(|entry| entry.is_ok()) {
        let applied = entry.applied;
        if AUTH_CHANGES
            .iter()
            .any(|(_, kind)| *kind == applied.kind.as_str())
        {
            changes.insert(applied.index);
        } else if let Some((call, _)) = evidence.run.proposals.get(&applied.request_id) {
            let call = evidence.run.call(*call);
            if call.is_ok() && is_v2_auth_change(call.op) {
                last_v2_entries.insert(call.number, applied.index);
            }
        }
    }
    changes.extend(last_v2_entries.into_values());
    changes
}

fn is_v2_auth_change(op: &Op) -> bool {
    matches!(op, Op::V2 { ask, .. } if !ask.is_read() && !matches!(ask, V2Ask::Put { .. }))
}

/// Describes the first `change` record that is out of order or differs from the raft log, and returns its index.
/// `records` has `None` for each line that a power cut or a disk error has damaged.
fn wrong_record(
    evidence: &IndexedHistory<'_>,
    records: &[Option<AuditRecord>],
) -> Option<(String, u64)> {
    let mut previous = 0;
    for record in records {
        let Some(record) = record else {
            // The damaged line may have been a `start` record.
            previous = 0;
            continue;
        };
        let AuditRecord { call, index, .. } = record;
        match record.event.as_str() {
            "start" | "rewrite" => previous = 0,
            "gap" => previous = previous.max(record.last_index),
            "change" if *index <= previous => {
                return Some((
                    format!("has {call} at index {index} after index {previous}"),
                    *index,
                ));
            }
            "change" => {
                previous = *index;
                let difference = match evidence.log.entry(*index) {
                    Some(entry) => difference(record, entry),
                    None => Some("no member applied that index".to_owned()),
                };
                if let Some(difference) = difference {
                    return Some((
                        format!("has {call} at index {index}, but {difference}"),
                        *index,
                    ));
                }
            }
            _ => {}
        }
    }
    None
}

fn difference(record: &AuditRecord, entry: &AgreedLogEntry<'_>) -> Option<String> {
    let applied = entry.applied;
    let kind = applied.kind.as_str();
    let is_v2 = kind == "v2" && record.call.starts_with("V2");
    if !is_v2 && !AUTH_CHANGES.contains(&(record.call.as_str(), kind)) {
        Some(format!("that entry is of the kind `{kind}`"))
    } else if !entry.is_ok() {
        Some(format!(
            "that entry was rejected with `{}`",
            applied.decision
        ))
    } else if !is_v2 && record.user != applied.user.as_str() {
        Some(format!(
            "its user is \"{}\" and not \"{}\"",
            applied.user, record.user
        ))
    } else if record.auth_revision != applied.auth_revision {
        let (expected, found) = (applied.auth_revision, record.auth_revision);
        Some(format!(
            "the auth revision there is {expected} and not {found}"
        ))
    } else {
        None
    }
}

/// Describes the first auth change or snapshot of a member that has no record, and returns its index.
fn missing_record(
    member: &MemberAuditEvents<'_>,
    read_us: u64,
    changes: &BTreeSet<u64>,
    records: &[Option<AuditRecord>],
) -> Option<(String, u64)> {
    let of_event = |event: &'static str| {
        records
            .iter()
            .flatten()
            .filter(move |record| record.event == event)
    };
    let recorded: BTreeSet<u64> = of_event("change").map(|record| record.index).collect();
    let is_due =
        |advance: &&AppliedIndexAdvance| advance.at_us.saturating_add(WRITE_DELAY_US) <= read_us;
    member.advances.iter().filter(is_due).find_map(|advance| {
        let (first, last) = (*advance.indices.start(), *advance.indices.end());
        let is_marked = |gap: &AuditRecord| (gap.first_index, gap.last_index) == (first, last);
        if member.excused.iter().any(|excused| excused.contains(&last)) {
            None
        } else if advance.is_snapshot && !of_event("gap").any(is_marked) {
            Some((
                format!("does not mark that a snapshot skipped the indices {first} to {last}"),
                last,
            ))
        } else if !advance.is_snapshot && changes.contains(&last) && !recorded.contains(&last) {
            Some((
                format!("lacks the auth change that the member applied at index {last}"),
                last,
            ))
        } else {
            None
        }
    })
}
