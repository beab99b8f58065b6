//! Lists what has taken effect in a history, in the same form for Gatehouse and for etcd.

use crate::facts::etcd::ReplayedLog;
use crate::facts::gatehouse::ClientCallTable;
use crate::facts::timeline::{Timeline, events};
use crate::model::ReferenceModel;
use crate::record::{
    ClusterTiming, EntryAppliedEvent, FORCE_NEW_CLUSTER_KIND, HistoryEventKind, Op,
};
use std::collections::BTreeSet;

/// A log entry that was accepted.
pub(super) struct Effect<'h> {
    /// Position of the history event by which it had taken effect.
    pub(super) event: usize,
    pub(super) index: u64,
    pub(super) call: Option<u64>,
    pub(super) kind: EffectKind<'h>,
}

#[derive(Clone, Copy)]
pub(super) enum EffectKind<'h> {
    Request(&'h Op),
    /// An entry that Gatehouse has proposed by itself.
    Internal(&'h EntryAppliedEvent),
}

/// Returns the effects of the v3 API, in the order of their events.
pub(super) fn read<'h>(timeline: &Timeline<'h>, calls: &ClientCallTable<'h>) -> Vec<Effect<'h>> {
    match timeline.history.header.timing {
        Some(timing) => of_etcd(timeline, timing),
        None => of_gatehouse(timeline, calls),
    }
}

fn of_gatehouse<'h>(timeline: &Timeline<'h>, calls: &ClientCallTable<'h>) -> Vec<Effect<'h>> {
    // A forced new cluster can use an index again.
    let mut seen = BTreeSet::new();
    let effects = events(timeline.history).filter_map(|(at, what)| {
        let HistoryEventKind::Applied(entry) = what else {
            return None;
        };
        let call = calls.proposals.get(&entry.request_id);
        let call = call.and_then(|(number, _)| calls.calls.get(number));
        let is_new = seen.insert((entry.index, entry.digest));
        (is_new && entry.decision == "ok").then(|| Effect {
            event: at.event,
            index: entry.index,
            call: call.map(|it| it.number),
            kind: call.map_or(EffectKind::Internal(entry), |it| EffectKind::Request(it.op)),
        })
    });
    effects.collect()
}

fn of_etcd<'h>(timeline: &Timeline<'h>, timing: ClusterTiming) -> Vec<Effect<'h>> {
    let log = ReplayedLog::of(timeline, timing);
    let is_login = |op: &Op| matches!(op, Op::Login { .. });
    let requests = log.entries().filter_map(|(index, entry)| {
        let op = entry.op.filter(|op| entry.is_executed && !is_login(op))?;
        Some((entry.event, index, entry.call, op))
    });
    // The entry of a login names no call, and some releases write none.
    let logins = timeline.calls.values();
    let logins = logins.filter(|call| is_login(call.op) && call.reply().is_some());
    let logins = logins.map(|call| {
        let (event, index) = match log.login_indices(call) {
            Some(indices) => (log.entry(*indices.start()).event, *indices.start()),
            None => (call.ended, *log.indices(call.interval()).end()),
        };
        (event, index, Some(call.number), call.op)
    });
    let mut all = Vec::from_iter(requests.chain(logins));
    all.sort_by_key(|(event, ..)| *event);
    let effects = all.into_iter().map(|(event, index, call, op)| Effect {
        event,
        index: index as u64,
        call,
        kind: EffectKind::Request(op),
    });
    effects.collect()
}

/// Returns the state before the first effect.
pub(super) fn initial_model(
    timeline: &Timeline<'_>,
    calls: &ClientCallTable<'_>,
) -> ReferenceModel {
    let header = &timeline.history.header;
    let mut model = ReferenceModel::with_rules(header.tokens);
    for jwt in calls.signed.values() {
        model.register_jwt(jwt);
    }
    for (number, user) in &calls.certificates {
        model.register_certificate(*number, user);
    }
    let mut members = BTreeSet::from_iter(1..=header.members);
    for call in timeline.calls.values() {
        if let Op::MemberAdd { new, .. } = call.op {
            members.remove(new);
        }
    }
    model.set_initial_members(members);
    model
}

impl Effect<'_> {
    /// Whether this is the end of a token or a lease that no client has asked for.
    pub(super) fn is_expiry(&self) -> bool {
        match self.kind {
            EffectKind::Request(op) => self.call.is_none() && matches!(op, Op::LeaseRevoke { .. }),
            EffectKind::Internal(entry) => ["token-expire", "lease-expire"].contains(&&*entry.kind),
        }
    }

    /// Applies the effect, whoever has sent it, unless `model` lacks its preconditions.
    pub(super) fn apply_to(&self, model: &mut ReferenceModel) {
        let index = self.index;
        match (self.kind, self.call) {
            // A JWT is registered from the start.
            (EffectKind::Request(Op::Login { user, password }), Some(login)) => {
                if model.token(login).is_none() {
                    model.issue(index, login, user, password, index);
                }
            }
            (EffectKind::Request(op), _) => {
                if model.check(op).is_ok() {
                    model.perform(index, op);
                }
            }
            (EffectKind::Internal(entry), _) => match (entry.kind.as_str(), &entry.lease) {
                ("token-refresh", _) => model.refresh(index, &entry.tokens),
                ("token-expire", _) => _ = model.expire(index, &entry.tokens),
                ("lease-expire", Some(lease)) => model.expire_lease(lease),
                (FORCE_NEW_CLUSTER_KIND, _) => {
                    let revisions = (entry.auth_revision, entry.kv_revision);
                    model.force_new_cluster(index, entry.member, revisions);
                }
                _ => {}
            },
        }
    }
}
