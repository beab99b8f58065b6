//! Remembers the revisions at which a client won elections of etcd's Election service.

use gatehouse_judge::record::{Op, Reply};
use gatehouse_judge::text::Text;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Create revision that Proclaim and Resign send if the client has not won the election. It is the revision of an empty
/// store, so it matches no leader key.
const NEVER_ELECTED: i64 = 1;

/// The create revision of the leader key from each successful Campaign, keyed by election name and lease ID. Proclaim
/// and Resign requests must include this revision.
#[derive(Default)]
pub(super) struct ElectionRevisions(BTreeMap<(Text, i64), i64>);

impl ElectionRevisions {
    /// Fills in the leader key's revision in a Proclaim or Resign, because a plan cannot know the revision in advance.
    /// Returns other operations unchanged.
    pub(super) fn fill_in_revision<'o>(&self, op: &'o Op) -> Cow<'o, Op> {
        let mut op = Cow::Borrowed(op);
        if let Op::Proclaim { elected: 0, .. } | Op::Resign { elected: 0, .. } = &*op
            && let Op::Proclaim {
                name,
                lease,
                elected,
                ..
            }
            | Op::Resign {
                name,
                lease,
                elected,
            } = op.to_mut()
        {
            let revision = self.0.get(&(name.clone(), *lease));
            *elected = revision.copied().unwrap_or(NEVER_ELECTED);
        }
        op
    }

    /// Stores the leader key's revision if `op` is a Campaign.
    pub(super) fn record_campaign(&mut self, op: &Op, reply: &Reply) {
        if let (Op::Campaign { name, lease, .. }, Some(leader)) = (op, reply.kvs.first()) {
            self.0
                .insert((name.clone(), *lease), leader.create_revision);
        }
    }
}
