//! A client of the fake cluster. It sends one call at a time and advances it by one step on each turn.

use super::cluster::FakeCluster;
use super::recorder::{MEMBERS, Recorder};
use super::workload;
use crate::model::{Caller, Refusal};
use crate::random::Rng;
use crate::record::{Op, Outcome, Reply, What};
use crate::text::Text;

/// Number of responses per thousand that are lost.
const LOST_PER_MILLE: u64 = 5;

pub(super) struct FakeClient {
    name: Text,
    /// User as which the client logs in.
    pub(super) user: Text,
    /// Number of the login whose token the client holds.
    pub(super) token: Option<u64>,
    phase: CallPhase,
}

/// A call that has been sent and has not returned.
struct ActiveCall {
    call: u64,
    member: u64,
    token: Option<u64>,
    op: Op,
}

/// Progress of a client's current call.
enum CallPhase {
    Idle,
    Sent(ActiveCall),
    /// The call has been proposed. `stamp` is the auth revision at which a write's token was looked up, or the epoch in
    /// which a login's password was verified.
    Proposed {
        sent: ActiveCall,
        request_id: u64,
        stamp: u64,
    },
    /// The call is in the log at `index`, but the member that received it may not have applied it yet.
    Committed {
        sent: ActiveCall,
        index: u64,
        answer: Result<Reply, Refusal>,
    },
}

impl FakeClient {
    pub(super) fn new(number: u64) -> FakeClient {
        FakeClient {
            name: format!("c{number}").into(),
            user: workload::user(number),
            token: None,
            phase: CallPhase::Idle,
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        !matches!(self.phase, CallPhase::Idle)
    }

    /// Sends a call to a random member.
    pub(super) fn send(
        &mut self,
        op: Op,
        token: Option<u64>,
        recorder: &mut Recorder,
        rng: &mut Rng,
    ) {
        recorder.calls += 1;
        let (call, member) = (recorder.calls, rng.between(1, MEMBERS));
        recorder.push(What::Invoke {
            call,
            client: self.name.clone(),
            member,
            token,
            op: Box::new(op.clone()),
        });
        self.phase = CallPhase::Sent(ActiveCall {
            call,
            member,
            token,
            op,
        });
    }

    /// Advances the current call by one step, or sends a new call if the client is idle.
    pub(super) fn advance(
        &mut self,
        cluster: &mut FakeCluster,
        recorder: &mut Recorder,
        rng: &mut Rng,
    ) {
        match std::mem::replace(&mut self.phase, CallPhase::Idle) {
            CallPhase::Idle => {
                let (op, token) = workload::next(&self.user, self.token, cluster, recorder, rng);
                self.send(op, token, recorder, rng);
            }
            CallPhase::Sent(sent) => self.handle(sent, cluster, recorder),
            CallPhase::Proposed {
                sent,
                request_id,
                stamp,
            } => self.commit(sent, request_id, stamp, cluster),
            CallPhase::Committed {
                sent,
                index,
                answer,
            } => {
                if rng.chance_per_mille(LOST_PER_MILLE) {
                    self.lose(&sent, recorder);
                    return;
                }
                cluster.catch_up(sent.member, index, recorder);
                self.end(&sent, answer, recorder);
            }
        }
    }

    /// Handles a call on its member, which answers a read or proposes a write.
    fn handle(&mut self, sent: ActiveCall, cluster: &mut FakeCluster, recorder: &mut Recorder) {
        let accounts = cluster.model.accounts();
        let (stamp, refusal) = match &sent.op {
            Op::Login { user, password } => {
                let is_correct = accounts.is_password(user, password);
                let epoch = accounts.epoch(user).unwrap_or(0);
                (epoch, (!is_correct).then_some(Refusal::AuthFailed))
            }
            op if workload::is_read(op) => return self.read(&sent, cluster, recorder),
            _ => {
                let is_valid = sent
                    .token
                    .is_none_or(|login| cluster.model.is_token_valid(login));
                let refusal = (!is_valid).then_some(Refusal::InvalidToken);
                (accounts.revision(), refusal)
            }
        };
        // The member waits for a ReadIndex before it looks up a password or a token.
        cluster.catch_up(sent.member, cluster.index, recorder);
        if let Some(refusal) = refusal {
            self.serve(&sent, cluster, recorder);
            self.end(&sent, Err(refusal), recorder);
            return;
        }
        let request_id = cluster.propose(sent.member, sent.call, recorder);
        self.phase = CallPhase::Proposed {
            sent,
            request_id,
            stamp,
        };
    }

    fn read(&mut self, sent: &ActiveCall, cluster: &mut FakeCluster, recorder: &mut Recorder) {
        cluster.catch_up(sent.member, cluster.index, recorder);
        let caller = sent
            .token
            .map_or(Caller::Anonymous, |login| Caller::Bearer { login });
        self.serve(sent, cluster, recorder);
        let answer = cluster.model.read(caller, &sent.op);
        self.end(sent, answer, recorder);
    }

    fn serve(&self, sent: &ActiveCall, cluster: &FakeCluster, recorder: &mut Recorder) {
        recorder.push(What::Served {
            member: sent.member,
            call: sent.call,
            index: cluster.index,
        });
    }

    fn commit(&mut self, sent: ActiveCall, request_id: u64, stamp: u64, cluster: &mut FakeCluster) {
        let answer = match &sent.op {
            Op::Login { user, password } => {
                if !cluster.commit_login(request_id, sent.call, (user, password), stamp) {
                    self.phase = CallPhase::Sent(sent); // The login is retried.
                    return;
                }
                Ok(Reply::default())
            }
            op => cluster.commit(request_id, sent.token, stamp, op),
        };
        self.phase = CallPhase::Committed {
            sent,
            index: cluster.index,
            answer,
        };
    }

    fn end(&mut self, sent: &ActiveCall, answer: Result<Reply, Refusal>, recorder: &mut Recorder) {
        if matches!(sent.op, Op::Login { .. }) {
            self.token = answer.is_ok().then_some(sent.call);
        } else if answer == Err(Refusal::InvalidToken) {
            self.token = None;
        }
        let outcome = match answer {
            Ok(reply) => Outcome::Ok(Box::new(reply)),
            Err(refusal) => Outcome::Refused {
                code: "FailedPrecondition".into(),
                message: format!("etcdserver: {}", refusal.text()).into(),
            },
        };
        let call = sent.call;
        recorder.push(What::Return { call, outcome });
    }

    fn lose(&mut self, sent: &ActiveCall, recorder: &mut Recorder) {
        let outcome = Outcome::Unknown {
            code: "DeadlineExceeded".into(),
            message: "the call's deadline passed".into(),
        };
        let call = sent.call;
        recorder.push(What::Return { call, outcome });
    }
}
