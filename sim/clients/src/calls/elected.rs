//! What a client knows of the elections that it has won.

use gatehouse_judge::record::{Op, Reply};
use gatehouse_judge::text::Text;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// For who never was elected: the revision of an empty store, at which no key was created.
const NEVER: i64 = 1;

/// What a client was told when it was elected, by the election and its lease: it can speak as that leader alone.
#[derive(Default)]
pub(super) struct Elected(BTreeMap<(Text, i64), i64>);

impl Elected {
    /// `op` as it is sent: a plan does not know the revision that it needs.
    pub(super) fn complete<'o>(&self, op: &'o Op) -> Cow<'o, Op> {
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
            let told = self.0.get(&(name.clone(), *lease));
            *elected = told.copied().unwrap_or(NEVER);
        }
        op
    }

    /// Remembers the answer to a campaign.
    pub(super) fn note(&mut self, op: &Op, reply: &Reply) {
        if let (Op::Campaign { name, lease, .. }, Some(leader)) = (op, reply.kvs.first()) {
            self.0
                .insert((name.clone(), *lease), leader.create_revision);
        }
    }
}
