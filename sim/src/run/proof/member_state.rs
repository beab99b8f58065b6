//! Reads from a history what a member of Gatehouse or etcd knew at one moment.

use gatehouse_judge::calls::Call;
use gatehouse_judge::record::{FaultEvent, History, HistoryEventKind};

#[derive(Default)]
pub(super) struct MemberAtMoment {
    /// Whether no member has become the leader since this one.
    pub(super) is_leader: bool,
    /// Whether it has become the leader, and has not stepped down.
    pub(super) believes_to_lead: bool,
    pub(super) starts: u64,
    pub(super) lacks_change: bool,
    pub(super) has_change_from_snapshot: bool,
}

impl MemberAtMoment {
    /// The change follows the call `begin`. It is the first expiry of a token from then on, or else the call `change`.
    pub(super) fn read(
        history: &History,
        own: u64,
        at_us: u64,
        [begin, change]: [&Call<'_>; 2],
    ) -> MemberAtMoment {
        let mut it = MemberAtMoment::default();
        // The entry of the change lies after the first of these indices, and not after the second.
        let (mut before, mut after, mut applied, mut installed) = (0, 0, 0, 0);
        // The start of etcd is recorded only if a fault causes it, which it does not for the first three members.
        let is_etcd = history.header.etcd.is_some();
        it.starts += u64::from(is_etcd && own <= 3);
        let is_expiry =
            |what: &_| matches!(what, HistoryEventKind::Applied(it) if it.kind == "token-expire");
        let mut later = history.events.iter().skip(begin.sent);
        let expiry = later.find(|it| is_expiry(&it.what));
        let changed_us = expiry.map_or(change.sent_us, |it| it.at_us.min(change.sent_us));
        for event in history.events.iter().take_while(|it| it.at_us <= at_us) {
            let (member, index, is_snapshot) = match event.what {
                HistoryEventKind::Applied(ref it) => (it.member, it.index, false),
                HistoryEventKind::Installed(ref it) => (it.member, it.index, true),
                HistoryEventKind::Reached {
                    member,
                    index,
                    snapshot,
                } => (member, index, snapshot),
                HistoryEventKind::Role { member, leader, .. } => {
                    it.is_leader = if leader {
                        member == own
                    } else {
                        it.is_leader && member != own
                    };
                    it.believes_to_lead = if member == own {
                        leader
                    } else {
                        it.believes_to_lead
                    };
                    continue;
                }
                HistoryEventKind::Started { member, .. } => {
                    it.starts += u64::from(member == own);
                    continue;
                }
                ref what => {
                    let is_restart = matches!(FaultEvent::of(what), Some(FaultEvent::Restart { member } | FaultEvent::ForceNewCluster { survivor: member }) if member == own);
                    it.starts += u64::from(is_etcd && is_restart);
                    continue;
                }
            };
            for (highest, is_raised) in [
                (&mut before, event.at_us < changed_us),
                (&mut after, event.at_us <= change.ended_us),
                (&mut applied, member == own),
                (&mut installed, member == own && is_snapshot),
            ] {
                if is_raised {
                    *highest = index.max(*highest);
                }
            }
        }
        (it.lacks_change, it.has_change_from_snapshot) = (applied <= before, installed >= after);
        it
    }
}
