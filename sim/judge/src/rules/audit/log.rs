//! Checks the members' audit logs against the raft log entries that they applied (property P24).
//!
//! A member's final state comes from two sources: the entries that it applied and did not lose in a crash, and the
//! snapshots that it installed. The member's audit log must have a `change` record for each auth change among those
//! entries. It must also have a `gap` record for the entries that each snapshot skipped.
//!
//! Every `change` record must agree with the raft log, so that a reader can recognise a duplicate by its log index. The
//! log indices of the records must increase, except after a restart or a failed write.

use super::targets::user_and_role;
use crate::facts::gatehouse::{AgreedLogEntry, GatehouseFacts};
use crate::facts::timeline::{Timeline, events};
use crate::property::Property;
use crate::record::HistoryEventKind;
use crate::report::findings::CheckFindings;
use crate::rules::audit::records::WRITE_DELAY_US;
use crate::subjects::Subjects;
use serde::Deserialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

const PROPERTY: Property = Property::P24;

/// The v3 API's RPCs that change the auth state. Each pair holds the RPC's name as an audit record shows it, and the
/// name that a history uses for the RPC's raft log entry.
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

/// One JSON line of a member's audit log, reduced to the fields that the checker needs.
#[derive(Default, Deserialize)]
#[serde(default)]
struct AuditRecord {
    event: String,
    call: String,
    user: String,
    target_user: Value,
    target_role: Value,
    index: u64,
    auth_revision: u64,
    first_index: u64,
    last_index: u64,
}

/// One increase of a member's applied index. The member either applied one log entry or installed a snapshot.
struct AppliedEntryOrInstalledSnapshot {
    indices: RangeInclusive<u64>,
    /// True if the applied index increased because the member installed a snapshot. False if the member applied one log
    /// entry.
    is_snapshot: bool,
    at_us: u64,
}

/// The contents of one member's audit log, and the facts about that member that are needed to check the log. These
/// facts are the entries that it applied, the snapshots that it installed, and its disk faults.
#[derive(Default)]
struct MemberAuditEvents<'h> {
    /// The member's applied index, or `None` if the member has not started yet.
    applied: Option<u64>,
    /// The increases of the member's applied index, oldest first. An increase that a crash undid is not listed.
    advances: Vec<AppliedEntryOrInstalledSnapshot>,
    has_had_disk_fault: bool,
    /// Ranges of log indices whose audit records are allowed to be missing. The member had suffered a disk fault, and
    /// reported that it made these entries durable without being able to sync their audit records.
    excused: Vec<RangeInclusive<u64>>,
    lines: Vec<&'h str>,
    /// The history event that records the last lines of the member's audit log, as `(event index, time in
    /// microseconds)`. `None` if the history does not contain this audit log.
    read: Option<(usize, u64)>,
}

impl MemberAuditEvents<'_> {
    fn advance(&mut self, index: u64, is_snapshot: bool, at_us: u64) {
        if let Some(before) = self.applied.replace(index).filter(|before| *before < index) {
            let first = if is_snapshot { before + 1 } else { index };
            self.advances.push(AppliedEntryOrInstalledSnapshot {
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

/// Checks each audit log that the history contains against the raft log entries that its member applied.
pub(crate) fn check(evidence: &GatehouseFacts<'_>, findings: &mut CheckFindings) {
    if !events(evidence.history).any(|(_, what)| matches!(what, HistoryEventKind::AuditLog { .. }))
    {
        return;
    }
    let members = events_by_member(evidence.timeline);
    let changes = auth_changes(evidence, &members);
    for (member, events) in members {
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
            let subjects = Subjects::at(&[member], Some(index)).with_calls(calls);
            findings.violation(event, PROPERTY, &sentence, subjects);
        }
    }
}

fn events_by_member<'h>(timeline: &Timeline<'h>) -> BTreeMap<u64, MemberAuditEvents<'h>> {
    let mut members: BTreeMap<u64, MemberAuditEvents<'_>> = BTreeMap::new();
    for (at, what) in events(timeline.history) {
        match what {
            HistoryEventKind::Started { member, index } => {
                let member = members.entry(*member).or_default();
                member.restart(*index, at.at_us);
            }
            HistoryEventKind::Applied(applied) => {
                let member = members.entry(applied.member).or_default();
                member.advance(applied.index, false, at.at_us);
            }
            HistoryEventKind::Installed(installed) => {
                let member = members.entry(installed.member).or_default();
                member.advance(installed.index, true, at.at_us);
            }
            HistoryEventKind::Fault { .. } => {
                let fault = timeline.faults[&at.event];
                // After `--force-new-cluster`, the history omits what the member applied once the old cluster's log had
                // diverged. A higher applied index at its next start therefore does not prove that it installed a
                // snapshot.
                if let Some(member) = fault.survivor() {
                    members.entry(member).or_default().applied = None;
                }
                if let Some(member) = fault.member_with_disk_fault() {
                    members.entry(member).or_default().has_had_disk_fault = true;
                }
            }
            HistoryEventKind::AuditLagged {
                member,
                first_index,
                index,
            } => {
                let member = members.entry(*member).or_default();
                if member.has_had_disk_fault {
                    member.excused.push(*first_index..=*index);
                }
            }
            HistoryEventKind::AuditLog { member, lines } => {
                let member = members.entry(*member).or_default();
                member.lines.extend(lines.iter().map(String::as_str));
                member.read = Some((at.event, at.at_us));
            }
            _ => {}
        }
    }
    members
}

/// Returns the indices of the log entries that are known to have changed the auth state. The entry of a v2 request does not
/// show that, so it counts if any member has recorded it as a change.
fn auth_changes(
    evidence: &GatehouseFacts<'_>,
    members: &BTreeMap<u64, MemberAuditEvents<'_>>,
) -> BTreeSet<u64> {
    let lines = members.values().flat_map(|member| &member.lines);
    let v2_records = lines.filter(|line| line.contains("\"V2"));
    let v2_records = v2_records.filter_map(|line| serde_json::from_str::<AuditRecord>(line).ok());
    let recorded = v2_records.filter(|record| record.event == "change");
    let recorded = BTreeSet::from_iter(recorded.map(|record| record.index));
    let entries = evidence.log.entries().filter(|entry| entry.is_ok());
    let changes = entries.map(|entry| entry.applied).filter(|applied| {
        let is_v3_change = AUTH_CHANGES.iter().any(|(_, kind)| applied.kind == *kind);
        is_v3_change || applied.kind == "v2" && recorded.contains(&applied.index)
    });
    changes.map(|applied| applied.index).collect()
}

/// Finds the first `change` record of an audit log that is out of order or disagrees with the raft log. Returns a
/// description of the problem, and the raft log index in that record.
///
/// `records` has one element per line of the audit log. The element is `None` if a power failure or a disk error
/// damaged the line.
fn wrong_record(
    evidence: &GatehouseFacts<'_>,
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
                    Some(entry) => difference(evidence, record, entry),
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

fn difference(
    evidence: &GatehouseFacts<'_>,
    record: &AuditRecord,
    entry: &AgreedLogEntry<'_>,
) -> Option<String> {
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
        let targets = user_and_role(evidence.run.call(entry.call?).op);
        let mut fields = targets
            .iter()
            .zip([&record.target_user, &record.target_role]);
        let ((name, expected), found) = fields.find(|((_, expected), found)| expected != *found)?;
        Some(format!("its {name} is {expected} and not {found}"))
    }
}

/// Finds the first record that is missing from a member's audit log. Each auth change that the member applied needs a
/// record, and so does each snapshot that it installed.
///
/// Returns a description of the missing record, and the raft log index of the change or snapshot. `read_us` is the time
/// at which the audit log was read, and `changes` holds the log indices of all auth changes.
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
    let is_due = |advance: &&AppliedEntryOrInstalledSnapshot| {
        advance.at_us.saturating_add(WRITE_DELAY_US) <= read_us
    };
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
            let before = recorded.range(..last).rev().take(3);
            let near = BTreeSet::from_iter(before.chain(recorded.range(last..).take(3)));
            let near = Vec::from_iter(near.into_iter().map(u64::to_string)).join(", ");
            let (count, all) = (recorded.len(), changes.len());
            let problem = format!(
                "lacks the auth change that the member applied at index {last}; it has {count} \
                 of the run's {all} changes, and the nearest are at the indices [{near}]"
            );
            Some((problem, last))
        } else {
            None
        }
    })
}
