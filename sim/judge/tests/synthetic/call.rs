//! Takes a call through the fake cluster, one processing stage at a time. As in the server, a member looks up tokens
//! and checks passwords in its own state, and a write is accepted or rejected at its position in the log.

use super::cluster::FakeCluster;
use crate::model::{Caller, Refusal};
use crate::record::words::op_name;
use crate::record::{EntryAppliedEvent, HistoryEventKind, Op, Reply};

/// Processing stage that a call has reached in the fake cluster, from being sent to being answered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CallProcessingStage {
    /// The member has not processed the call yet.
    Sent,
    /// The call is a read. It is waiting until its member has applied the log up to `index`.
    Reading { index: u64 },
    /// The member has accepted the caller's token or password. `stamp` identifies the auth state at that check:
    /// - For a write, it is the auth revision at which the member looked up the token.
    /// - For a login, it is the user's epoch, a number that changes whenever the user's password changes.
    Authenticated { stamp: u64 },
    /// The member has proposed the call to raft, but the call's log entry is not committed yet. `stamp` is an auth
    /// revision that identifies the auth state in which the member checked the token or the password.
    Proposed { stamp: u64, request_id: u64 },
    /// The call's entry is committed at the log index `index`. The call is waiting until its member has applied that
    /// entry.
    Committed { index: u64 },
    /// The response is ready.
    Answered,
}

/// A call that a client has sent to the fake cluster, with its progress and its response.
pub(super) struct FakeCall {
    pub(super) number: u64,
    pub(super) member: u64,
    /// The token that this call presents, if any. The token is identified by the call number of the login that issued
    /// it.
    pub(super) token: Option<u64>,
    /// Whether the member ignored the call's token because auth was disabled at the time. The call then continues as an
    /// anonymous call.
    pub(super) is_token_ignored: bool,
    pub(super) op: Op,
    pub(super) stage: CallProcessingStage,
    /// Whether the client gets no response.
    pub(super) is_lost: bool,
    /// The response or rejection, or `None` until the cluster has executed the call.
    pub(super) response: Option<Result<Reply, Refusal>>,
}

impl FakeCall {
    /// Moves the call to its next processing stage, such as from proposed to committed. The call stays where it is if
    /// it must wait for a paused member.
    pub(super) fn advance(&mut self, cluster: &mut FakeCluster<'_>) {
        self.stage = match self.stage {
            CallProcessingStage::Sent => self.begin(cluster),
            CallProcessingStage::Reading { index } if cluster.catch_up(self.member, index) => {
                self.record_served(cluster);
                let response = cluster
                    .applied_state(self.member)
                    .1
                    .read(self.caller(), &self.op);
                self.decide(response, cluster);
                CallProcessingStage::Answered
            }
            CallProcessingStage::Authenticated { stamp } => {
                let request_id = cluster.next_request_id(self.member);
                cluster.recorder.push(HistoryEventKind::Proposed {
                    member: self.member,
                    call: self.number,
                    request_id,
                });
                CallProcessingStage::Proposed { stamp, request_id }
            }
            CallProcessingStage::Proposed { stamp, request_id } => {
                self.commit(stamp, request_id, cluster)
            }
            CallProcessingStage::Committed { index } if cluster.catch_up(self.member, index) => {
                CallProcessingStage::Answered
            }
            waiting => waiting,
        };
    }

    fn begin(&mut self, cluster: &mut FakeCluster<'_>) -> CallProcessingStage {
        let issued = self.token.and_then(|login| cluster.model.token(login));
        let login_index = issued.map_or(0, |token| token.index);
        match self.op {
            Op::Login { .. } => self.check_password(cluster),
            Op::Get {
                serializable: true, ..
            } => CallProcessingStage::Reading { index: login_index },
            Op::Get { .. }
            | Op::AuthStatus {}
            | Op::UserGet { .. }
            | Op::UserList {}
            | Op::RoleGet { .. }
            | Op::RoleList {} => CallProcessingStage::Reading {
                index: cluster.index,
            },
            _ if cluster.catch_up(self.member, login_index) => self.look_up_token(cluster),
            _ => CallProcessingStage::Sent,
        }
    }

    /// Checks the password of a login call. Before the check, the member must apply all committed log entries. This
    /// models the ReadIndex wait of a real member.
    fn check_password(&mut self, cluster: &mut FakeCluster<'_>) -> CallProcessingStage {
        let Op::Login { user, password } = &self.op else {
            unreachable!("passwords are checked only for login calls");
        };
        let is_current = cluster.catch_up(self.member, cluster.index);
        if !is_current && !cluster.options.skips_login_read_index {
            return CallProcessingStage::Sent;
        }
        let accounts = cluster.applied_state(self.member).1.accounts();
        let refusal = match accounts.epoch(user) {
            _ if !accounts.is_enabled() => Refusal::NotEnabled,
            Some(stamp) if accounts.is_password(user, password) => {
                return CallProcessingStage::Authenticated { stamp };
            }
            _ => Refusal::AuthFailed,
        };
        self.record_served(cluster);
        self.decide(Err(refusal), cluster);
        CallProcessingStage::Answered
    }

    /// Checks the token of a write call. The member looks the token up in its own copy of the state, which is stale if
    /// the member is paused.
    fn look_up_token(&mut self, cluster: &mut FakeCluster<'_>) -> CallProcessingStage {
        let is_current = cluster.catch_up(self.member, cluster.index);
        let (_, state) = cluster.applied_state(self.member);
        if !state.accounts().is_enabled() {
            // The member ignores the token, so the caller is anonymous even if auth is enabled before the commit.
            self.is_token_ignored = self.token.take().is_some();
        }
        let is_valid = self.token.is_none_or(|login| state.is_token_valid(login));
        if is_valid || self.skips_auth_check(cluster) {
            let stamp = state.accounts().revision();
            return CallProcessingStage::Authenticated { stamp };
        }
        // Only sometimes record the log index at which the member rejected the token. The checker must accept the
        // rejection with and without this record.
        if is_current && cluster.rng.chance(50) {
            self.record_served(cluster);
        }
        self.decide(Err(Refusal::InvalidToken), cluster);
        CallProcessingStage::Answered
    }

    /// Commits a proposed call: executes it on the model and appends it to the log. Returns the call's next stage.
    ///
    /// A login starts again from its first stage if its password check is out of date. That is the case if, since the
    /// check, auth was disabled, the user was deleted, or the user's password was changed.
    fn commit(
        &mut self,
        stamp: u64,
        request_id: u64,
        cluster: &mut FakeCluster<'_>,
    ) -> CallProcessingStage {
        let index = cluster.index + 1;
        let response = if let Op::Login { user, password } = &self.op {
            let accounts = cluster.model.accounts();
            if !accounts.is_enabled() || accounts.epoch(user) != Some(stamp) {
                cluster.append(cluster.entry(request_id, "login", "again"));
                return CallProcessingStage::Sent;
            }
            if cluster.model.can_issue_token(user) {
                cluster
                    .model
                    .issue(index, self.number, user, password, index);
                Ok(Reply::default())
            } else {
                Err(Refusal::TooManyTokens)
            }
        } else {
            match cluster.model.apply(index, self.caller(), &self.op) {
                Err(_) if self.skips_auth_check(cluster) => {
                    cluster.accepts_next_put = false;
                    Ok(cluster.model.perform(index, &self.op))
                }
                response => response,
            }
        };
        let decision = response.as_ref().err().map_or("ok", |error| error.text());
        let issued = self.token.and_then(|login| cluster.model.token(login));
        cluster.append(EntryAppliedEvent {
            user: issued.map(|token| token.user.clone()).unwrap_or_default(),
            header_auth_revision: self.token.map_or(0, |_| stamp),
            ..cluster.entry(request_id, op_name(&self.op), decision)
        });
        self.decide(response, cluster);
        CallProcessingStage::Committed { index }
    }

    /// Returns whether the fake cluster accepts this call even if the call's token or permission check fails. This is
    /// true only for the put with which the generator deliberately adds a violation to the history.
    fn skips_auth_check(&self, cluster: &FakeCluster<'_>) -> bool {
        cluster.accepts_next_put && !self.is_lost && matches!(self.op, Op::Put { .. })
    }

    fn caller(&self) -> Caller {
        self.token
            .map_or(Caller::Anonymous, |login| Caller::Bearer { login })
    }

    fn record_served(&self, cluster: &mut FakeCluster<'_>) {
        let (index, _) = cluster.applied_state(self.member);
        cluster.recorder.push(HistoryEventKind::Served {
            member: self.member,
            call: self.number,
            index,
        });
    }

    fn decide(&mut self, response: Result<Reply, Refusal>, cluster: &mut FakeCluster<'_>) {
        if response.is_ok() || !self.is_lost {
            cluster.recorder.order.push(self.number);
        }
        self.response = Some(match response {
            // A caller whose token was ignored gets an invalid-token error, so that it logs in again.
            Err(Refusal::UserEmpty) if self.is_token_ignored => Err(Refusal::InvalidToken),
            response => response,
        });
    }
}
