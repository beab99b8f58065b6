//! Generated clients. Each has at most one open call, which advances through stages until it returns or is abandoned.

use super::HistoryGenerator;
use crate::checker::tests::script::*;
use crate::record::Op;

/// Progress of a generated call inside the cluster.
#[derive(Clone, Copy, Debug)]
pub(super) enum CallStage {
    Idle,
    /// The call was sent and has not been processed yet.
    Sent(u64),
    /// A write whose token has been looked up. `named` is false if auth was disabled at that point.
    Resolved {
        call: u64,
        revision: u64,
        named: bool,
    },
    /// A write that is proposed and not yet committed.
    Proposed {
        call: u64,
        request: u64,
        revision: u64,
        named: bool,
    },
    /// A login whose password was correct in `epoch`.
    PasswordChecked {
        call: u64,
        request: u64,
        epoch: u64,
    },
    /// A committed call that waits for its member to apply it.
    Committed(u64),
    /// A read that waits for its member to apply `index`.
    Barrier {
        call: u64,
        index: u64,
    },
}

/// A generated client and its current call.
pub(super) struct GeneratedClient {
    pub(super) name: String,
    pub(super) token: Option<u64>,
    pub(super) member: u64,
    pub(super) op: Op,
    pub(super) stage: CallStage,
}

impl HistoryGenerator {
    /// Makes client `number` abandon its current call.
    pub(super) fn abandon_call(&mut self, number: usize) {
        let stage = self.clients[number].stage;
        let call = match stage {
            CallStage::Idle => return,
            CallStage::Sent(call)
            | CallStage::Resolved { call, .. }
            | CallStage::Committed(call)
            | CallStage::Barrier { call, .. } => call,
            CallStage::Proposed { call, .. } | CallStage::PasswordChecked { call, .. } => {
                self.abandoned.push(stage);
                call
            }
        };
        self.script.time_out(call);
        self.clients[number].stage = CallStage::Idle;
    }

    pub(super) fn advance(&mut self, number: usize, stage: CallStage) -> CallStage {
        match stage {
            CallStage::Idle => self.send(number),
            CallStage::Sent(call) => self.begin(number, call),
            CallStage::Resolved {
                call,
                revision,
                named,
            } => {
                let request = self.script.propose(call);
                CallStage::Proposed {
                    call,
                    request,
                    revision,
                    named,
                }
            }
            CallStage::Proposed { call, .. } | CallStage::PasswordChecked { call, .. } => {
                let Some(answer) = self.commit(stage) else {
                    return CallStage::Sent(call);
                };
                let index = self.script.index();
                self.answers.insert(call, (index, answer));
                CallStage::Committed(call)
            }
            CallStage::Committed(call) => {
                let (index, answer) = self.answers[&call].clone();
                let GeneratedClient { member, ref op, .. } = self.clients[number];
                if self.script.applied(member) < index {
                    return stage; // The member has not applied the entry yet.
                }
                if answer.is_ok() && matches!(op, Op::Login { .. }) {
                    self.tokens.push(call);
                }
                self.script.respond(call, answer);
                CallStage::Idle
            }
            CallStage::Barrier { call, index } => {
                let applied = self.script.applied(self.clients[number].member);
                let token = self.clients[number].token;
                if applied < index || !self.has_applied_login(token, applied) {
                    return stage; // The member has not caught up yet.
                }
                let answer = self.script.serve(call, applied);
                self.script.respond(call, answer);
                CallStage::Idle
            }
        }
    }

    fn send(&mut self, number: usize) -> CallStage {
        let member = 1 + self.random.below(MEMBERS);
        let op = self.random.op();
        let is_login = matches!(op, Op::Login { .. });
        let token = (!is_login && self.random.chance(90)).then(|| {
            // Use only recent tokens, which are more likely to be valid.
            let back = self.random.below((self.tokens.len() as u64).min(6));
            self.tokens[self.tokens.len() - 1 - usize::try_from(back).unwrap()]
        });
        let name = self.clients[number].name.clone();
        let call = self.script.invoke(&name, member, token, op.clone());
        let client = &mut self.clients[number];
        (client.member, client.token, client.op) = (member, token, op);
        CallStage::Sent(call)
    }
}
