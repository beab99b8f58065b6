//! Remembers the revisions at which a client won elections of etcd's Election service.

use gatehouse_judge::record::{Op, Reply};
use gatehouse_judge::text::Text;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Create revision that a client sends for the leader key in Proclaim and Resign requests when it has not won the
/// election. This is the revision of an empty store, so it matches no leader key.
const NEVER_ELECTED: i64 = 1;

/// The create revisions of the leader keys that a client got from its successful Campaign calls. The map is keyed by
/// election name and lease ID. The client needs the revision later, because Proclaim and Resign requests must include
/// it.
#[derive(Default)]
pub(super) struct ElectionLeaderKeyCreateRevisions(BTreeMap<(Text, i64), i64>);

impl ElectionLeaderKeyCreateRevisions {
    /// If `op` is a Proclaim or Resign call, fills in the create revision of the leader key from the client's earlier
    /// Campaign. A plan cannot contain that revision, because it is not known in advance. Any other operation is
    /// returned unchanged.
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

    /// If `op` is a Campaign call, stores the create revision of the leader key that `reply` holds. Does nothing for
    /// any other call.
    pub(super) fn record_campaign(&mut self, op: &Op, reply: &Reply) {
        if let (Op::Campaign { name, lease, .. }, Some(leader)) = (op, reply.kvs.first()) {
            self.0
                .insert((name.clone(), *lease), leader.create_revision);
        }
    }
}
