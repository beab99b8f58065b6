//! The steps of a race that happen to members: faults, restarts, snapshots, changes of keys, and delays.

use super::step::{Importance, Participant, RaceStep};
use super::subjects::{RaceSubjects, annotations};
use gatehouse::window::ServerDelayPoint;
use gatehouse_judge::record::{
    Annotation, AnnotationKind, FaultEvent, History, HistoryEventKind, RaftMessageDeliveryOutcome,
};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

const FAULTS_MAX: usize = 4;
const STALLS_MAX: usize = 4;
const RANDOM_DELAYS_MAX: usize = 2;

/// Time before the race in which a fault is still shown.
const FAULT_LEAD_US: u64 = 2_000_000;

/// A shorter random delay is within the variation of ordinary latencies.
const RANDOM_DELAY_MIN_US: u64 = 15_000;

/// Longest time between the end of a delay and the step that it has delayed.
const DELAYED_STEP_US: u64 = 10_000;

/// Longest time between the end of a delay and a proposal that directly follows it.
const PROPOSAL_GAP_US: u64 = 1_500;

/// Returns the faults of the race, whose first and last steps are at the times in `span`.
pub(super) fn steps(
    history: &History,
    subjects: &RaceSubjects<'_>,
    span: (u64, u64),
) -> Vec<RaceStep> {
    let is_subject = |step: &RaceStep| match step.from {
        Some(Participant::Member(member)) => subjects.members.contains(&member),
        _ => true,
    };
    let blamed = subjects
        .members
        .first()
        .map(|member| Participant::Member(*member));
    let (mut steps, mut seen, mut faults) = (Vec::new(), BTreeSet::new(), 0);
    let all = member_events(history, &subjects.members).into_iter().rev();
    let (mut stalls, all): (Vec<_>, Vec<_>) =
        all.partition(|step| step.importance == Importance::Cause);
    // A stall can do its harm long before a call shows it, and at another member.
    stalls.retain(|step| step.at_us <= span.1);
    stalls.sort_by_key(|step| (step.from != blamed, step.label != "crashes"));
    steps.extend(stalls.into_iter().take(STALLS_MAX));
    for mut step in all
        .into_iter()
        .filter(|step| step.at_us <= span.1 && is_subject(step))
    {
        let is_origin =
            step.importance == Importance::Decision && (step.from == blamed || step.from.is_none());
        // A reload ends the effect of a damaged key file.
        if step.label == "key file" && (!is_origin || seen.contains("new keys")) {
            continue;
        }
        if is_origin && seen.insert(step.label.clone()) {
            steps.push(step);
        } else if step.at_us.saturating_add(FAULT_LEAD_US) >= span.0 && faults < FAULTS_MAX {
            (step.importance, faults) = (Importance::Disturbance, faults + 1);
            steps.push(step);
        }
    }
    steps
}

pub(super) fn inconsistency(subjects: &RaceSubjects<'_>) -> Option<RaceStep> {
    Some(RaceStep {
        is_blamed: subjects.blamed.is_none(),
        ..annotated(
            subjects.inconsistency?,
            "check",
            "differs",
            Importance::Cause,
        )
    })
}

/// Returns a step for the first raft message that was lost, with the number of all that were.
pub(super) fn lost_messages(history: &History) -> Option<RaceStep> {
    let groups = history.events.iter().flat_map(|event| match &event.what {
        HistoryEventKind::Messages { messages } => &messages[..],
        _ => &[],
    });
    let all = groups.flat_map(|group| group.sent.iter().map(move |sent| (group, sent)));
    let lost = all.clone().filter_map(|(group, sent)| match sent {
        (ms, RaftMessageDeliveryOutcome::Lost(reason)) => Some((*ms, group, reason)),
        _ => None,
    });
    let (ms, first, reason) = lost.clone().min_by_key(|(ms, ..)| *ms)?;
    let (from, to, kind, lost, all) =
        (first.from, first.to, &first.kind, lost.count(), all.count());
    let text = format!(
        "n{from}'s {kind} to n{to} is lost ({reason}); the run loses {lost} of {all} raft messages"
    );
    let note = Annotation::new(
        AnnotationKind::Inconsistency,
        ms.saturating_mul(1_000),
        from,
        text,
    );
    Some(annotated(&note, "fault", "lost", Importance::Disturbance))
}

/// Returns the last truncation of `member`'s log and its last compaction. Both release space and change its counts.
pub(super) fn last_removals(history: &History, member: u64) -> Vec<RaceStep> {
    let mut last = BTreeMap::new();
    for event in &history.events {
        let (label, text) = match &event.what {
            HistoryEventKind::Truncated {
                member: at,
                first_index,
            } if *at == member => (
                "truncates",
                format!("n{member} truncates its log before index {first_index}"),
            ),
            HistoryEventKind::Applied(entry)
                if entry.member == member
                    && entry.kind.ends_with("compact")
                    && entry.decision == "ok" =>
            {
                (
                    "compacts",
                    format!("n{member} compacts its keys at index {}", entry.index),
                )
            }
            _ => continue,
        };
        let note = Annotation::new(AnnotationKind::Inconsistency, event.at_us, member, text);
        last.insert(
            label,
            annotated(&note, "entry", label, Importance::Decision),
        );
    }
    last.into_values().collect()
}

/// Returns the first restart or snapshot of the blamed member after `after_us`, or a step that says that the member has
/// none in the whole run.
pub(super) fn next_replacement(
    history: &History,
    subjects: &RaceSubjects<'_>,
    after_us: u64,
) -> Option<RaceStep> {
    let member = *subjects.members.first()?;
    let mut all = member_events(history, &subjects.members);
    all.retain(|step| {
        step.from == Some(Participant::Member(member))
            && ["restart", "snapshot"].contains(&&*step.label)
    });
    if all.is_empty() && history.header.rules.is_none() {
        let text = format!("n{member} never restarts or installs a snapshot in this run");
        let note = Annotation::new(AnnotationKind::Inconsistency, after_us, member, text);
        return Some(annotated(
            &note,
            "check",
            "no restart",
            Importance::Disturbance,
        ));
    }
    all.into_iter().find(|step| step.at_us > after_us)
}

/// Returns the last `count` faults up to `until_us`, of `member` or of all. Of those that differ only in their numbers,
/// it returns the last.
pub(super) fn last_faults(
    history: &History,
    member: Option<u64>,
    until_us: Option<u64>,
    count: usize,
) -> Vec<RaceStep> {
    let mut seen = BTreeSet::new();
    let all = member_events(history, member.as_slice()).into_iter().rev();
    let all = all.filter(|step| member.is_none() || step.from == member.map(Participant::Member));
    let all = all.filter(|step| until_us.is_none_or(|until_us| step.at_us <= until_us));
    let distinct = all.filter(|step| seen.insert(step.text.replace(char::is_numeric, "")));
    let mut steps = Vec::from_iter(distinct.take(count));
    steps.reverse();
    steps
}

/// Returns all faults and similar events in time order. Those that replace a member's state or keys are decisions, and
/// stalls are causes.
fn member_events(history: &History, preferred: &[u64]) -> Vec<RaceStep> {
    let files = annotations(history, AnnotationKind::FileChange);
    let mut steps = Vec::from_iter(
        files.map(|file| annotated(file, "fault", "key file", Importance::Decision)),
    );
    let (mut started, mut keys, mut has_leader) = (BTreeSet::new(), BTreeMap::new(), false);
    for (number, event) in history.events.iter().enumerate() {
        let fault = FaultEvent::of(&event.what);
        let (label, text, importance) = match &event.what {
            HistoryEventKind::Started { member, index } => {
                match describe_start(*member, *index, started.insert(*member), has_leader) {
                    Some((label, text)) => (label, text, Importance::Decision),
                    None => continue,
                }
            }
            HistoryEventKind::Installed(snapshot) => (
                "snapshot",
                format!(
                    "n{} installs a snapshot of index {}",
                    snapshot.member, snapshot.index
                ),
                Importance::Decision,
            ),
            HistoryEventKind::KeysLoaded {
                member,
                oldest_key,
                newest_key,
                signing_key,
            } => {
                let loaded = (oldest_key, newest_key, signing_key);
                if keys
                    .insert(member, loaded)
                    .is_none_or(|before| before == loaded)
                {
                    continue;
                }
                let text = format!(
                    "n{member} reloads its JWT key files: keys {oldest_key} to {newest_key}, signing key {signing_key}"
                );
                ("new keys", text, Importance::Decision)
            }
            HistoryEventKind::Role {
                member,
                term,
                leader,
            } if std::mem::replace(&mut has_leader, true) => {
                let role = if *leader { "leader" } else { "follower" };
                let text = format!("n{member} becomes {role} in term {term}");
                (role, text, Importance::Disturbance)
            }
            // The member's own event follows.
            _ if fault.is_some_and(is_restart) && !started.is_empty() => continue,
            HistoryEventKind::Fault { what } => {
                let (label, importance) = classify_fault(what.borrowed());
                (label, what.to_string(), importance)
            }
            _ => continue,
        };
        steps.push(RaceStep {
            at_us: event.at_us,
            event: number,
            kind: "fault",
            from: participant(&event.what, preferred),
            to: None,
            label: label.to_owned(),
            text: if label == "fault" && !preferred.is_empty() {
                format!("fault: {text}")
            } else {
                text
            },
            is_blamed: false,
            call: None,
            importance,
            is_clock_fault: fault.is_some_and(is_clock_fault),
        });
    }
    steps.sort_by_key(|step| step.at_us);
    steps
}

/// Returns a member that `event` affects, if possible one of `preferred`.
fn participant(event: &HistoryEventKind, preferred: &[u64]) -> Option<Participant> {
    let members = match event {
        HistoryEventKind::Fault { what } if what.borrowed().survivor().is_none() => what.members(),
        HistoryEventKind::Installed(snapshot) => vec![snapshot.member],
        HistoryEventKind::Started { member, .. }
        | HistoryEventKind::KeysLoaded { member, .. }
        | HistoryEventKind::Role { member, .. } => vec![*member],
        _ => Vec::new(),
    };
    let member = members.into_iter().min_by_key(|it| !preferred.contains(it));
    member.map(Participant::Member)
}

fn is_restart(fault: FaultEvent<&str>) -> bool {
    matches!(
        fault,
        FaultEvent::Restart { .. } | FaultEvent::RestartWithoutData { .. }
    )
}

fn is_clock_fault(fault: FaultEvent<&str>) -> bool {
    matches!(
        fault,
        FaultEvent::ClockDrift { .. } | FaultEvent::ClockOffset { .. }
    )
}

fn classify_fault(fault: FaultEvent<&str>) -> (&'static str, Importance) {
    match fault {
        FaultEvent::Stall(stall) if stall.crashes => ("crashes", Importance::Cause),
        FaultEvent::Stall(_) => ("stalls", Importance::Cause),
        FaultEvent::ForceNewCluster { .. } => ("new cluster", Importance::Decision),
        // The recorder notes what a member itself has done in the same kind of event.
        FaultEvent::DidNotStart { .. }
        | FaultEvent::TailRemoved { .. }
        | FaultEvent::Deleted { .. }
        | FaultEvent::LargeTransaction { .. } => ("event", Importance::Disturbance),
        fault if fault.exited_member().is_some() => ("event", Importance::Disturbance),
        _ => ("fault", Importance::Disturbance),
    }
}

/// Returns the label and the text of a start, unless it belongs to the start of the cluster.
fn describe_start(
    member: u64,
    index: u64,
    is_first: bool,
    has_leader: bool,
) -> Option<(&'static str, String)> {
    Some(match (is_first, index) {
        (true, 0) if has_leader => (
            "start",
            format!("n{member} starts for the first time, without data"),
        ),
        (true, _) => return None,
        (false, 0) => (
            "restart",
            format!("n{member} restarts without any applied entry"),
        ),
        (false, _) => (
            "restart",
            format!("n{member} restarts from its disk, at index {index}"),
        ),
    })
}

/// Returns the scheduled delays, the holds, and the longest random delays of the blamed call and the logins among `steps`.
/// A delay does not name its call, so a step is matched with a delay that [fits it](can_have_delayed), or with one that
/// stalled its member at that time.
pub(super) fn delays(
    history: &History,
    subjects: &RaceSubjects<'_>,
    steps: &[RaceStep],
) -> Vec<RaceStep> {
    let length = |delay: &Annotation| delay.until_us.saturating_sub(delay.from_us);
    let mut random = Vec::new();
    for step in steps
        .iter()
        .filter(|step| ["check", "response"].contains(&step.kind))
    {
        let is_near = |delay: &&Annotation| {
            step.from == Some(Participant::Member(delay.member))
                && (delay.from_us..=delay.until_us.saturating_add(DELAYED_STEP_US))
                    .contains(&step.at_us)
        };
        let is_login = step.call.is_some_and(|it| subjects.is_login(it));
        let request = steps
            .iter()
            .find(|it| it.kind == "request" && it.call == step.call);
        let own = annotations(history, AnnotationKind::RandomDelay)
            .filter(|delay| (step.is_blamed || is_login) && is_near(delay))
            .filter(|delay| request.is_some_and(|it| it.at_us <= delay.from_us))
            .filter(|delay| can_have_delayed(delay, step, is_login))
            .max_by_key(|delay| delay.until_us);
        let stall = annotations(history, AnnotationKind::RandomMemberDelay).find(is_near);
        let found = own
            .into_iter()
            .chain(stall)
            .filter(|delay| length(delay) >= RANDOM_DELAY_MIN_US);
        random.extend(found.map(|delay| (step.is_blamed, delay)));
    }
    random.sort_by_key(|(is_blamed, delay)| Reverse((*is_blamed, length(delay))));
    random.dedup_by_key(|(_, delay)| *delay);
    let random = random
        .into_iter()
        .take(RANDOM_DELAYS_MAX)
        .map(|(_, delay)| (delay, Importance::Disturbance));
    let scheduled = annotations(history, AnnotationKind::ScheduledDelay)
        .map(|delay| (delay, Importance::Cause));
    let step = |(delay, importance)| annotated(delay, "delay", "delayed", importance);
    let all = scheduled.chain(random).map(step);
    all.chain(holds(history)).collect()
}

/// Whether `step` can follow the window of `delay`.
fn can_have_delayed(delay: &Annotation, step: &RaceStep, is_login: bool) -> bool {
    let is_at = |point: ServerDelayPoint| delay.window.as_deref() == Some(point.name());
    let Some(gap_us) = step.at_us.checked_sub(delay.until_us) else {
        return false;
    };
    let is_proposal = step.label == "proposes";
    if is_at(ServerDelayPoint::PasswordCheckedToProposed) {
        is_proposal && is_login && gap_us <= PROPOSAL_GAP_US
    } else if is_at(ServerDelayPoint::TokenResolvedToProposed) {
        is_proposal && !is_login && gap_us <= PROPOSAL_GAP_US
    } else if is_at(ServerDelayPoint::ReadIndexToCheck) || is_at(ServerDelayPoint::CheckToRead) {
        !is_proposal && !is_login
    } else {
        true
    }
}

fn holds(history: &History) -> impl Iterator<Item = RaceStep> {
    // A follower's two connections from the leader are held separately.
    let mut seen = BTreeSet::new();
    history.annotations().filter_map(move |hold| {
        let importance = match hold.kind {
            AnnotationKind::Hold => Importance::Disturbance,
            AnnotationKind::MessageHold => Importance::Replication,
            _ => return None,
        };
        (seen.insert(&hold.description)).then(|| annotated(hold, "delay", "held", importance))
    })
}

fn annotated(
    annotation: &Annotation,
    kind: &'static str,
    label: &str,
    importance: Importance,
) -> RaceStep {
    RaceStep {
        at_us: annotation.from_us,
        event: usize::MAX,
        kind,
        from: Some(Participant::Member(annotation.member)),
        to: annotation.to.map(Participant::Member),
        label: label.to_owned(),
        text: annotation.description.clone(),
        is_blamed: false,
        call: None,
        importance,
        is_clock_fault: false,
    }
}
