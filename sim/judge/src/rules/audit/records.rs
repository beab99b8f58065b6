//! Pairs the calls that a member received with the `call` records of its audit log (property P24).
//!
//! The checks of the v3 and the v2 API say which records a call needs. A record has no call number, so any record with
//! the right contents will do, but each record counts for one call only.

use crate::facts::timeline::Timeline;
use crate::record::{HistoryEventKind, Outcome};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Maximum time between an event and the writing of its audit record, in microseconds.
pub(crate) const WRITE_DELAY_US: u64 = 1_000_000;

/// Time after which a member has given up on any request, in microseconds. A fault can keep it from learning earlier
/// that the client has left.
const REQUEST_TIMEOUT_US: u64 = 10_000_000;

/// Time after the end of a call by which its record is durable, in microseconds. `docs/audit.md` says "about a second",
/// and the rest allows for slow syncs.
const SYNC_DELAY_US: u64 = 3_000_000;

/// Maximum length of a name or key in an audit record, in bytes. A longer one is cut.
const TEXT_BYTES_MAX: usize = 1_024;

/// Size beyond which the lists of a record get no further items, in bytes.
const LIST_END_BYTES_MAX: usize = 16 << 10;

/// The values of `--audit-level`, from the fewest records to the most.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AuditLevel {
    Auth,
    Writes,
    Reads,
}

#[derive(Clone)]
pub(crate) struct ExpectedRecord {
    pub(crate) call: u64,
    /// The lowest level that has the record, unless the call is known to be denied.
    pub(crate) level: AuditLevel,
    /// Fields, each with the values that it may have. The value `null` stands for an absent field.
    fields: Vec<(&'static str, Vec<Value>)>,
    /// Fields that must be present, but whose values the history does not show.
    present: Vec<&'static str>,
}

impl ExpectedRecord {
    /// Creates the expectation that the call with this number has a record with the RPC `name` and one of `decisions`.
    pub(crate) fn new(
        call: u64,
        name: &str,
        level: AuditLevel,
        decisions: &[&str],
    ) -> ExpectedRecord {
        ExpectedRecord {
            call,
            level: if decisions == ["denied"] {
                AuditLevel::Auth
            } else {
                level
            },
            fields: vec![
                ("call", vec![json!(name)]),
                ("decision", decisions.iter().map(|it| json!(it)).collect()),
            ],
            present: Vec::new(),
        }
    }

    pub(crate) fn require(&mut self, fields: impl IntoIterator<Item = (&'static str, Value)>) {
        let fields = fields.into_iter();
        self.fields
            .extend(fields.map(|(name, value)| (name, vec![value])));
    }

    pub(crate) fn require_one_of(&mut self, name: &'static str, values: Vec<Value>) {
        self.fields.push((name, values));
    }

    pub(crate) fn require_present(&mut self, name: &'static str) {
        self.present.push(name);
    }

    fn has_index(&self) -> bool {
        self.fields.iter().any(|(name, _)| *name == "index")
    }

    fn is_met_by(&self, record: &Value) -> bool {
        self.wrong_fields(record).next().is_none()
    }

    fn wrong_fields(&self, record: &Value) -> impl Iterator<Item = &'static str> {
        let wrong = self.fields.iter().filter(|(name, values)| {
            !values.iter().any(|value| match value {
                Value::Array(items) => has_list(record, name, items),
                value => record[name] == *value,
            })
        });
        let absent = self.present.iter().filter(|name| record[name].is_null());
        wrong.map(|(name, _)| *name).chain(absent.copied())
    }

    /// Lists the fields, such as `call "Put", decision "allowed"`.
    pub(crate) fn describe(&self) -> String {
        let fields = self
            .fields
            .iter()
            .filter(|(_, values)| values != &[Value::Null]);
        let fields = fields.map(|(name, values)| {
            let values: Vec<String> = values.iter().map(Value::to_string).collect();
            format!("{name} {}", values.join(" or "))
        });
        let present = self.present.iter().map(|name| format!("any {name}"));
        fields.chain(present).collect::<Vec<_>>().join(", ")
    }
}

/// Whether the list `name` of `record` has all `items`, or as many as fit and the number of the others.
fn has_list(record: &Value, name: &str, items: &[Value]) -> bool {
    let Some(listed) = record[name]
        .as_array()
        .filter(|listed| items.starts_with(listed))
    else {
        return false;
    };
    items.get(listed.len()).is_none_or(|next| {
        record[format!("{name}_omitted")] == items.len() - listed.len()
            && record.to_string().len() + next.to_string().len() >= LIST_END_BYTES_MAX
    })
}

/// Facts about a call that a member received.
#[derive(Clone, Copy, Default)]
pub(crate) struct Reception {
    /// Number of times that the member began to handle the call. A stream counts once, and once more for each request.
    pub(crate) count: u64,
    /// Whether the member had finished starting, so that it examined the request at once.
    pub(crate) is_examined: bool,
    at_us: u64,
}

#[derive(Default)]
struct SentCall<'h> {
    invoked_us: u64,
    reception: Reception,
    returned: Option<(u64, &'h Outcome)>,
}

/// The `call` records of one member, and the calls to it whose records no crash can have lost.
#[derive(Default)]
pub(crate) struct CallRecords<'h> {
    lines: Vec<&'h str>,
    /// Index and time of the history event that holds the last lines of the audit log.
    pub(crate) read: Option<(usize, u64)>,
    calls: BTreeMap<u64, SentCall<'h>>,
    has_served: bool,
    has_had_disk_fault: bool,
    /// Time at which the member last received a call or applied an entry.
    active_us: u64,
    /// Whether the run had any fault.
    has_faults: bool,
}

impl<'h> CallRecords<'h> {
    /// Returns the records of each member whose audit log is in the history.
    pub(crate) fn by_member(timeline: &Timeline<'h>) -> BTreeMap<u64, CallRecords<'h>> {
        let mut members: BTreeMap<u64, CallRecords<'h>> = BTreeMap::new();
        let mut faults_us = Vec::new();
        for (number, event) in timeline.history.events.iter().enumerate() {
            match &event.what {
                HistoryEventKind::Started { member, .. } => {
                    members.entry(*member).or_default().restart(&faults_us);
                }
                HistoryEventKind::Applied(applied) => {
                    members.entry(applied.member).or_default().active_us = event.at_us;
                }
                HistoryEventKind::Invoke { call, member, .. } => {
                    let calls = &mut members.entry(*member).or_default().calls;
                    calls.entry(*call).or_default().invoked_us = event.at_us;
                }
                HistoryEventKind::Received { member, call } => {
                    members
                        .entry(*member)
                        .or_default()
                        .receive(*call, event.at_us);
                }
                HistoryEventKind::Served { member, .. }
                | HistoryEventKind::Proposed { member, .. } => {
                    members.entry(*member).or_default().has_served = true;
                }
                HistoryEventKind::Return { call, outcome } => {
                    if let Some(call) = members.values_mut().find_map(|it| it.calls.get_mut(call)) {
                        call.returned = Some((event.at_us, outcome));
                    }
                }
                HistoryEventKind::Fault { .. } => {
                    faults_us.push(event.at_us);
                    if let Some(member) = timeline.faults[&number].member_with_disk_fault() {
                        members.entry(member).or_default().has_had_disk_fault = true;
                    }
                }
                HistoryEventKind::AuditLog { member, lines } => {
                    let member = members.entry(*member).or_default();
                    member.lines.extend(lines.iter().map(String::as_str));
                    (member.read, member.has_faults) =
                        (Some((number, event.at_us)), !faults_us.is_empty());
                }
                _ => {}
            }
        }
        members.retain(|_, member| member.read.is_some());
        members
    }

    /// Forgets the calls whose records a crash may have lost. `faults_us` has the times of all faults so far.
    fn restart(&mut self, faults_us: &[u64]) {
        let is_durable = |call: &SentCall<'_>| {
            let answered = call
                .returned
                .filter(|(_, outcome)| !matches!(outcome, Outcome::Unknown { .. }));
            answered.is_some_and(|(end_us, _)| {
                let syncing = call.invoked_us..=end_us.saturating_add(SYNC_DELAY_US);
                *syncing.end() <= self.active_us
                    && !faults_us.iter().any(|at_us| syncing.contains(at_us))
            })
        };
        self.calls
            .retain(|_, call| !self.has_had_disk_fault && is_durable(call));
        self.has_served = false;
    }

    fn receive(&mut self, call: u64, at_us: u64) {
        self.active_us = at_us;
        if let Some(call) = self.calls.get_mut(&call) {
            call.reception = Reception {
                count: call.reception.count + 1,
                is_examined: self.has_served,
                at_us,
            };
        }
    }

    /// Returns the calls that the member had finished in time to write their records, if it received them at all.
    pub(crate) fn due_calls(&self) -> impl Iterator<Item = (u64, Reception, &'h Outcome)> {
        self.calls.iter().filter_map(|(number, call)| {
            let (mut end_us, outcome) = call.returned?;
            if matches!(outcome, Outcome::Unknown { .. }) {
                let waited_us = end_us.saturating_sub(call.invoked_us);
                let handled_us = waited_us.max(u64::from(self.has_faults) * REQUEST_TIMEOUT_US);
                end_us = end_us.max(call.reception.at_us.saturating_add(handled_us));
            }
            let is_due = end_us.saturating_add(WRITE_DELAY_US) <= self.read?.1;
            is_due.then_some((*number, call.reception, outcome))
        })
    }

    /// Whether the log has a `change` record of the call `name` at the log index `index`.
    pub(crate) fn has_change(&self, name: &str, index: u64) -> bool {
        let lines = self.lines.iter().filter(|line| line.contains(name));
        let mut records = lines.filter_map(|line| serde_json::from_str::<Value>(line).ok());
        records.any(|it| it["event"] == "change" && it["call"] == name && it["index"] == index)
    }

    /// Returns a clause that shows the record of the same call, if only one field of it is wrong and its index is right.
    pub(crate) fn near_miss(&self, missing: &ExpectedRecord) -> Option<String> {
        let mut lines = self.lines.iter().filter(|_| missing.has_index());
        lines.find_map(|line| {
            let record: Value = serde_json::from_str(line).ok()?;
            match Vec::from_iter(missing.wrong_fields(&record))[..] {
                [name] if name != "index" && !record["index"].is_null() => {
                    Some(match &record[name] {
                        Value::Null => {
                            format!("; a record at that index has all this except {name}")
                        }
                        value => format!("; a record at that index has {name} {value} instead"),
                    })
                }
                _ => None,
            }
        })
    }

    /// Returns the first of the `expected` records that the audit level covers and for which no record is left.
    pub(crate) fn first_missing<'e>(
        &self,
        expected: &'e [ExpectedRecord],
    ) -> Option<&'e ExpectedRecord> {
        let records = self
            .lines
            .iter()
            .map(|line| serde_json::from_str::<Value>(line));
        let mut records: Vec<Value> = records.flatten().collect();
        // Without a valid `start` record, nothing excuses a missing record.
        let start = records.iter().rfind(|it| it["event"] == "start");
        let level = match start
            .and_then(|start| start["level"].as_str())
            .unwrap_or_default()
        {
            "auth" => AuditLevel::Auth,
            "writes" => AuditLevel::Writes,
            _ => AuditLevel::Reads,
        };
        records.retain(|record| record["event"] == "call");
        let mut matching = RecordMatching {
            candidates: Vec::new(),
            owners: vec![None; records.len()],
        };
        // If two calls compete for a record, it belongs to the one of which more is known.
        let mut expected = Vec::from_iter(expected.iter().filter(|it| it.level <= level));
        expected.sort_by_key(|it| !it.has_index());
        expected.into_iter().find(|expected| {
            let candidates = (0..records.len()).filter(|at| expected.is_met_by(&records[*at]));
            !matching.add(candidates.collect())
        })
    }
}

/// A bipartite matching between expectations and records, both identified by their position.
struct RecordMatching {
    /// For each expectation, the records that meet it.
    candidates: Vec<Vec<usize>>,
    /// For each record, the expectation that it is assigned to.
    owners: Vec<Option<usize>>,
}

impl RecordMatching {
    /// Adds an expectation and assigns it one of `candidates`, reassigning other records along an augmenting path.
    /// Returns `false` if that is impossible.
    fn add(&mut self, candidates: Vec<usize>) -> bool {
        self.candidates.push(candidates);
        // For each visited record: the expectation that wants it, and the record which that one would give up.
        let mut wanted: BTreeMap<usize, (usize, Option<usize>)> = BTreeMap::new();
        let mut open = vec![(self.candidates.len() - 1, None)];
        while let Some((expectation, held)) = open.pop() {
            for &record in &self.candidates[expectation] {
                if wanted.contains_key(&record) {
                    continue;
                }
                wanted.insert(record, (expectation, held));
                if let Some(owner) = self.owners[record] {
                    open.push((owner, Some(record)));
                    continue;
                }
                let mut free = Some(record);
                while let Some(record) = free {
                    (self.owners[record], free) = (Some(wanted[&record].0), wanted[&record].1);
                }
                return true;
            }
        }
        false
    }
}

/// Returns a name or key as an audit record shows it.
pub(crate) fn escaped(text: &str) -> Value {
    let hex = |bytes: &[u8]| -> String {
        let digits = bytes.iter().map(|byte| format!("\\x{byte:02x}"));
        digits.collect::<Vec<_>>().concat()
    };
    let text = crate::record::key_bytes::bytes_of(text);
    let mut shown = String::new();
    for chunk in text[..text.len().min(TEXT_BYTES_MAX)].utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\\' => shown += "\\\\",
                _ if character.is_control() => shown += &hex(character.to_string().as_bytes()),
                _ => shown.push(character),
            }
        }
        shown += &hex(chunk.invalid());
    }
    if text.len() > TEXT_BYTES_MAX {
        return json!(format!("{shown}\\...({} bytes)", text.len()));
    }
    json!(shown)
}

#[cfg(test)]
mod tests {
    use super::RecordMatching;

    #[test]
    fn each_record_is_assigned_to_one_expectation_only() {
        let mut matching = RecordMatching {
            candidates: Vec::new(),
            owners: vec![None; 4],
        };
        let added = [&[0, 1][..], &[1, 2], &[0], &[0, 1, 2]].map(|it| matching.add(it.to_vec()));
        assert_eq!(added, [true, true, true, false]);
        assert_eq!(matching.owners, [Some(2), Some(0), Some(1), None]);
    }
}
