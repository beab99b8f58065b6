//! Merges the log entries that the members reported as applied into one raft log, called the agreed log.
//!
//! The agreed log ends at the first missing entry or at the first entry on which members disagree (P9), because the
//! states after it are unknown. A member that skips an entry or applies it twice violates P11.

use super::describe;
use super::run::{ClientCall, ClientCallTable};
use crate::facts::timeline::{HistoryEventNumberAndTime, events};
use crate::property::Property;
use crate::record::{
    EntryAppliedEvent, FORCE_NEW_CLUSTER_KIND, History, HistoryEventKind, Op, QUOTA_ALARM_KIND,
    SnapshotInstalledEvent, words,
};
use crate::report::findings::CheckFindings;
use crate::subjects::Subjects;
use crate::support::dense_map::DenseMap;
use std::collections::BTreeMap;

/// Kinds of log entries that do not come from a client's call to the v3 API.
///
/// The cluster proposes most of them by itself: token refreshes, token expiries, lease expiries, lease checkpoints,
/// automatic compactions, updates of the cluster version, and the attributes that a member publishes after it joins.
/// The list also has the entry that `--force-new-cluster` writes.
///
/// Requests to the v2 API are listed too. They do not affect the v3 state, and they are checked separately.
pub(crate) const INTERNAL_KINDS: [&str; 9] = [
    "token-refresh",
    "token-expire",
    "lease-expire",
    "lease-checkpoint",
    "member-publish",
    "auto-compact",
    "cluster-version",
    FORCE_NEW_CLUSTER_KIND,
    "v2",
];

/// One entry of the raft log, as reconstructed from the records of all members.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AgreedLogEntry<'h> {
    /// The description of this log entry that was recorded by the first member to apply it.
    pub(crate) applied: &'h EntryAppliedEvent,
    /// The history event in which the first member applied this log entry.
    pub(crate) first_applied: HistoryEventNumberAndTime,
    /// Number of the client call that proposed this log entry. `None` for entries that raft or the cluster created
    /// itself.
    pub(crate) call: Option<u64>,
}

impl AgreedLogEntry<'_> {
    /// Whether the request in this log entry was accepted when it was applied, and so took effect.
    pub(crate) fn is_ok(&self) -> bool {
        self.applied.decision == "ok"
    }
}

/// The raft log as reconstructed from the records of all members.
#[derive(Debug, Default)]
pub(crate) struct AgreedLog<'h> {
    entries: DenseMap<AgreedLogEntry<'h>>,
    /// Log index of the cluster's initial, empty state. The first log entry has the next index.
    pub(crate) base: u64,
    /// Last log index that can be checked. Up to this index, the log has no gaps and all members agree on every entry.
    pub(crate) end: u64,
    /// Index of each call's first log entry, by call number.
    by_call: DenseMap<u64>,
    /// Log indices of the calls that appear more than once in the raft log. The map's key is the call number, and the
    /// value lists the indices of all entries of that call.
    repeated: BTreeMap<u64, Vec<u64>>,
}

impl<'h> AgreedLog<'h> {
    /// Builds one raft log by merging the entries that each member reported as applied. Reports a problem to `findings`
    /// if members disagree about an entry, if an entry is missing, or if an entry is applied twice.
    pub(crate) fn merge(
        history: &'h History,
        run: &ClientCallTable<'h>,
        findings: &mut CheckFindings,
    ) -> AgreedLog<'h> {
        let mut log = AgreedLog {
            end: u64::MAX,
            ..AgreedLog::default()
        };
        let mut members = ApplyOrderChecker::default();
        for (position, what) in events(history) {
            match what {
                HistoryEventKind::Applied(applied) => {
                    members.apply(position, applied, findings);
                    log.add(position, applied, run, findings);
                }
                HistoryEventKind::Installed(installed) => {
                    members.install(position, installed, findings)
                }
                HistoryEventKind::Started { member, index } => members.start(*member, *index),
                HistoryEventKind::Served {
                    member,
                    call,
                    index,
                } => members.serve(position, *member, *call, *index, findings),
                _ => {}
            }
        }
        log.find_extent(members.first_start.unwrap_or(0), findings);
        log.check_at_most_once(run, findings);
        log
    }

    /// Returns the log entry at `index`, even if it comes after a gap or a disagreement between members.
    pub(crate) fn entry(&self, index: u64) -> Option<&AgreedLogEntry<'h>> {
        self.entries.get(&index)
    }

    /// Returns all log entries in index order, including those after a gap or a disagreement between members.
    pub(crate) fn entries(&self) -> impl Iterator<Item = &AgreedLogEntry<'h>> {
        self.entries.values()
    }

    /// Returns the log entry that determined the outcome of the call numbered `call`.
    ///
    /// A call that was proposed repeatedly has several log entries. The result is the accepted entry if there is one,
    /// and otherwise the last rejected entry. An entry that only tells the member to retry a login does not count.
    pub(crate) fn deciding_entry(&self, call: u64) -> Option<&AgreedLogEntry<'h>> {
        let first = self.by_call.get(&call)?;
        let indices = match self.repeated.get(&call) {
            Some(indices) => indices,
            None => std::slice::from_ref(first),
        };
        let entries = indices.iter().map(|index| &self.entries[index]);
        let mut decided = entries.filter(|entry| entry.applied.decision != "again");
        let accepted = decided.clone().find(|entry| entry.is_ok());
        accepted.or_else(|| decided.next_back())
    }

    /// Returns a history event by which the member had examined the credentials of `call`, or `None` if the call never
    /// returned. Normally this is the call's return. But a request can reach the member after its client has given up,
    /// for example when a partition heals. The result is then the event in which the call's log entry was applied.
    pub(crate) fn handled_by(&self, call: &ClientCall<'_>) -> Option<HistoryEventNumberAndTime> {
        let (returned, _) = call.returned()?;
        let entry = self.deciding_entry(call.number);
        let applied = entry.map(|entry| entry.first_applied);
        let is_later = |applied: &HistoryEventNumberAndTime| applied.event > returned.event;
        let late = applied.filter(|applied| call.known_outcome().is_none() && is_later(applied));
        Some(late.unwrap_or(returned))
    }

    fn add(
        &mut self,
        position: HistoryEventNumberAndTime,
        applied: &'h EntryAppliedEvent,
        run: &ClientCallTable<'h>,
        findings: &mut CheckFindings,
    ) {
        if let Some(first) = self.entries.get(&applied.index) {
            if let Some(difference) = difference(first.applied, applied) {
                let (one, other) = (first.applied.member, applied.member);
                let index = applied.index;
                let subjects = Subjects::at(&[one, other], Some(index)).with_calls(first.call);
                let of = first.call.map_or_else(String::new, |call| {
                    format!(", {}", describe::call(run.call(call)))
                });
                let who = match one == other {
                    true => format!("the results of n{one} before and after its restart"),
                    false => format!("n{one} and n{other}"),
                };
                let sentence = format!("{who} differ at index {index}{of}: {difference}");
                findings.violation(position.event, Property::P9, &sentence, subjects);
                self.end = self.end.min(index.saturating_sub(1));
            }
            return;
        }
        let call = self.match_call(position, applied, run, findings);
        if let Some(call) = call {
            self.index_by_call(call, applied.index);
        }
        self.entries.insert(
            applied.index,
            AgreedLogEntry {
                applied,
                first_applied: position,
                call,
            },
        );
    }

    fn index_by_call(&mut self, call: u64, index: u64) {
        if let Some(first) = self.by_call.get(&call) {
            let indices = self.repeated.entry(call).or_insert_with(|| vec![*first]);
            indices.push(index);
        } else {
            self.by_call.insert(call, index);
        }
    }

    /// Returns the number of the call that proposed the log entry `applied`.
    ///
    /// If the entry matches no proposal in the history, the function reports this to `findings`. It also marks the log
    /// as uncheckable from this entry on.
    fn match_call(
        &mut self,
        position: HistoryEventNumberAndTime,
        applied: &EntryAppliedEvent,
        run: &ClientCallTable<'h>,
        findings: &mut CheckFindings,
    ) -> Option<u64> {
        let EntryAppliedEvent {
            index,
            request_id,
            kind,
            ..
        } = applied;
        if (*request_id == 0 && kind.is_empty())
            || INTERNAL_KINDS.contains(&kind.as_str())
            || kind.starts_with(QUOTA_ALARM_KIND)
        {
            return None;
        }
        let proposal = run.proposals.get(request_id);
        let problem = match proposal {
            None => Some(format!(
                "the `{kind}` entry at index {index} belongs to no call that was proposed"
            )),
            Some((call, proposed)) if position < *proposed => Some(format!(
                "call {call} was applied at index {index} before it was proposed"
            )),
            Some((call, _)) if !has_kind(run.call(*call).op, kind) => Some(format!(
                "the entry at index {index} has kind `{kind}`, but belongs to {}",
                describe::call(run.call(*call))
            )),
            Some(_) => None,
        };
        if let Some(problem) = problem {
            findings.undecided(position.event, problem, Vec::new());
            self.end = self.end.min(index.saturating_sub(1));
        }
        proposal.map(|(call, _)| *call)
    }

    /// Determines the range of log indices that can be checked, and stores it in the fields `base` and `end`.
    ///
    /// The range starts at `first_start`, the applied index of the cluster's initial state. It ends before the first
    /// missing index, or before the first entry whose term is lower than the term of the previous entry.
    fn find_extent(&mut self, first_start: u64, findings: &mut CheckFindings) {
        self.base = first_start;
        let mut contiguous = self.base;
        let mut last_term = 0;
        for (index, entry) in self.entries.iter() {
            if entry.applied.term < last_term {
                let term = entry.applied.term;
                let problem = format!(
                    "index {index} has term {term}, but the previous entry has term {last_term}"
                );
                findings.undecided(entry.first_applied.event, problem, Vec::new());
                break;
            }
            last_term = entry.applied.term;
            let missing = contiguous.saturating_add(1);
            if index > missing {
                let problem = format!("the log has a gap: no member recorded index {missing}");
                findings.undecided(entry.first_applied.event, problem, Vec::new());
                break;
            }
            contiguous = contiguous.max(index);
        }
        self.end = self.end.min(contiguous);
    }

    /// Checks that each call takes effect at most once. This must hold even if the call was proposed to raft several
    /// times under different request ids.
    fn check_at_most_once(&self, run: &ClientCallTable<'_>, findings: &mut CheckFindings) {
        for (call, indices) in &self.repeated {
            let entries = indices.iter().map(|index| &self.entries[index]);
            let mut effects = entries.filter(|entry| entry.is_ok());
            if let (Some(first), Some(second)) = (effects.next(), effects.next()) {
                let sentence = format!(
                    "{} took effect twice, at index {} and again at index {}",
                    describe::call(run.call(*call)),
                    first.applied.index,
                    second.applied.index
                );
                findings.violation(
                    second.first_applied.event,
                    Property::P11,
                    &sentence,
                    vec![*call],
                );
            }
        }
    }
}

/// Checks that each member applies the log entries in order, without skipping or repeating one. To do so, it tracks
/// each member's applied index.
#[derive(Debug, Default)]
struct ApplyOrderChecker {
    applied: BTreeMap<u64, u64>,
    /// Applied index at which the cluster began. Each member has an applied index on disk when it starts for the first
    /// time, and this is the lowest of those values.
    first_start: Option<u64>,
}

impl ApplyOrderChecker {
    fn start(&mut self, member: u64, index: u64) {
        if self.applied.insert(member, index).is_none() {
            self.first_start = Some(self.first_start.map_or(index, |first| first.min(index)));
        }
    }

    fn apply(
        &mut self,
        position: HistoryEventNumberAndTime,
        applied: &EntryAppliedEvent,
        findings: &mut CheckFindings,
    ) {
        let EntryAppliedEvent { member, index, .. } = applied;
        let Some(last) = self.applied.insert(*member, *index) else {
            return;
        };
        if last.checked_add(1) == Some(*index) {
            return;
        }
        let sentence = if *index > last {
            format!("n{member} skipped entries between index {last} and index {index}")
        } else {
            format!("n{member} applied index {index} again after index {last}, without a restart")
        };
        findings.violation(
            position.event,
            Property::P11,
            &sentence,
            Subjects::at(&[*member], Some(*index)),
        );
    }

    /// Records that a member installed a raft snapshot. The snapshot may make the member skip log entries. Reports a
    /// violation if the snapshot does not raise the member's applied index.
    fn install(
        &mut self,
        position: HistoryEventNumberAndTime,
        installed: &SnapshotInstalledEvent,
        findings: &mut CheckFindings,
    ) {
        let SnapshotInstalledEvent { member, index, .. } = installed;
        let last = self.applied.insert(*member, *index);
        if let Some(last) = last.filter(|last| last >= index) {
            let sentence = format!(
                "n{member} installed a snapshot of index {index}, although it had already applied index {last}"
            );
            findings.violation(
                position.event,
                Property::P11,
                &sentence,
                Subjects::at(&[*member], Some(*index)),
            );
        }
    }

    fn serve(
        &self,
        position: HistoryEventNumberAndTime,
        member: u64,
        call: u64,
        index: u64,
        findings: &mut CheckFindings,
    ) {
        let applied = self.applied.get(&member).copied().unwrap_or(0);
        if index > applied {
            let sentence = format!(
                "n{member} answered call {call} from the state at index {index}, but had applied only up to index {applied}"
            );
            findings.violation(position.event, Property::P4, &sentence, vec![call]);
        }
    }
}

/// Compares what two members recorded for the same log entry. Returns a description of the first field that differs, or
/// `None` if the records are equal.
fn difference(one: &EntryAppliedEvent, other: &EntryAppliedEvent) -> Option<String> {
    if is_same(one, other) {
        return None;
    }
    let fields = [
        ("term", one.term.to_string(), other.term.to_string()),
        (
            "request id",
            one.request_id.to_string(),
            other.request_id.to_string(),
        ),
        ("operation", one.kind.to_string(), other.kind.to_string()),
        ("user", one.user.to_string(), other.user.to_string()),
        (
            "stamped auth revision",
            one.header_auth_revision.to_string(),
            other.header_auth_revision.to_string(),
        ),
        (
            "decision",
            one.decision.to_string(),
            other.decision.to_string(),
        ),
        (
            "auth revision",
            one.auth_revision.to_string(),
            other.auth_revision.to_string(),
        ),
        (
            "auth flag",
            one.auth_enabled.to_string(),
            other.auth_enabled.to_string(),
        ),
        (
            "oldest revision",
            one.compacted.to_string(),
            other.compacted.to_string(),
        ),
        (
            "key-value revision",
            one.kv_revision.to_string(),
            other.kv_revision.to_string(),
        ),
        (
            "tokens",
            words::tokens(&one.tokens),
            words::tokens(&other.tokens),
        ),
        (
            "lease",
            words::lease(one.lease.as_deref()),
            words::lease(other.lease.as_deref()),
        ),
        // This comes last, because it does not say what differs.
        ("digest", one.digest.to_string(), other.digest.to_string()),
    ];
    let (name, one, other) = fields.into_iter().find(|(_, one, other)| one != other)?;
    Some(format!("{name} `{one}` and `{other}`"))
}

/// Whether two members recorded the same data for one log entry.
fn is_same(one: &EntryAppliedEvent, other: &EntryAppliedEvent) -> bool {
    let EntryAppliedEvent {
        member: _,
        index,
        term,
        request_id,
        kind,
        user,
        header_auth_revision,
        decision,
        auth_revision,
        auth_enabled,
        compacted,
        kv_revision,
        digest,
        tokens,
        lease,
        since_0_10,
        deleted_role,
    } = one;
    *index == other.index
        && *deleted_role == other.deleted_role
        && *since_0_10 == other.since_0_10
        && *term == other.term
        && *request_id == other.request_id
        && *kind == other.kind
        && *user == other.user
        && *header_auth_revision == other.header_auth_revision
        && *decision == other.decision
        && *auth_revision == other.auth_revision
        && *auth_enabled == other.auth_enabled
        && *compacted == other.compacted
        && *kv_revision == other.kv_revision
        && *digest == other.digest
        && *tokens == other.tokens
        && *lease == other.lease
}

/// Whether a log entry of the kind `kind` can belong to a call with the operation `op`.
///
/// Normally `kind` must equal the name that history files use for the operation. The entry of a login can also have
/// etcd's name `authenticate`.
fn has_kind(op: &Op, kind: &str) -> bool {
    words::op_name(op) == kind || matches!((op, kind), (Op::Login { .. }, "authenticate"))
}
