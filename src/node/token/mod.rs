//! Refreshes simple tokens that are in use and expires idle ones, through internal proposals made on ticks. Every
//! member proposes a refresh for the tokens that its clients have used, but only the leader proposes expiry. Whether a
//! token really expires is decided when the expiry entry is applied.

mod deadlines;
mod planted_login_queue;
mod reports;
pub(in crate::node) mod uses;

use crate::config::Config;
use crate::node::proposal::internal::{
    InternalProposalHandle, InternalProposalStatus, InternalProposer,
};
use crate::node::proposal::{Proposal, RequestIdGenerator};
use crate::node::token::deadlines::TokenDeadlines;
use crate::node::token::planted_login_queue::PlantedBugLoginQueue;
use crate::node::token::reports::TokenUseReporter;
use crate::node::token::uses::RecentlyUsedTokens;
use crate::node::watch::AppliedEntryEffects;
use crate::planted::{Bug, planted};
use crate::platform::Clock;
use crate::state::{Op, State, StoreWrite};
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of auth tokens that one proposal expires. If more tokens have expired, they wait for the next tick.
const TOKENS_PER_EXPIRY_MAX: usize = 1024;

/// Manages the lifetime of simple auth tokens. On every member, it proposes log entries that extend the lifetime of the
/// tokens that clients have used on that member. On the leader, it also proposes log entries that expire idle tokens.
pub(in crate::node) struct TokenLifetimeManager {
    clock: Clock,
    uses: Arc<RecentlyUsedTokens>,
    proposer: InternalProposer,
    reports: TokenUseReporter,
    deadlines: TokenDeadlines,
    report: Option<InternalProposalHandle>,
    /// Raft term in which `report` was proposed.
    report_term: u64,
    expiry: Option<InternalProposalHandle>,
    /// Queue of the logins that this member has applied. It is used only when the simulator switches on the planted bug
    /// `TokenKeeperLockCycle`.
    planted_login_queue: PlantedBugLoginQueue,
}

impl TokenLifetimeManager {
    pub(in crate::node) fn new(
        config: &Config,
        clock: Clock,
        uses: &Arc<RecentlyUsedTokens>,
        request_ids: &Arc<RequestIdGenerator>,
    ) -> TokenLifetimeManager {
        TokenLifetimeManager {
            clock,
            uses: Arc::clone(uses),
            proposer: InternalProposer::new(config, request_ids),
            reports: TokenUseReporter::new(config.token_ttl),
            deadlines: TokenDeadlines::new(config.token_ttl),
            report: None,
            report_term: 0,
            expiry: None,
            planted_login_queue: PlantedBugLoginQueue::new(),
        }
    }

    /// Records the term in which this member is the leader. `None` means that it is not the leader. If the value
    /// changes, a token expiry proposal that was made in the earlier term and has not been sent yet is cancelled.
    pub(in crate::node) fn set_leader_term(&mut self, term: Option<u64>) {
        if self.deadlines.set_leader_term(term) {
            self.expiry = None;
        }
    }

    /// Records the applied index of `state` together with the current time. The leader uses these (time, index) samples
    /// to determine when tokens expire.
    pub(in crate::node) fn applied(&mut self, state: &State) {
        let index = state.meta().applied_index;
        self.deadlines.applied(self.clock.mono(), index);
    }

    /// Implements the planted bug `TokenKeeperLockCycle`, a deadlock that the simulator can switch on.
    ///
    /// The function adds the logins in `effects` to a bounded queue, and waits while the queue is full. Only a tick of
    /// the event loop empties the queue. The waiting function blocks the event loop, so that tick never comes.
    pub(in crate::node) async fn planted_wait_for_login_queue(
        &self,
        effects: &[AppliedEntryEffects],
    ) {
        if planted(Bug::TokenKeeperLockCycle) {
            let writes = effects.iter().flat_map(|effects| &effects.writes);
            let is_login = |write: &&StoreWrite| matches!(write, StoreWrite::Token(_, Some(token)) if token.refresh_count == 0);
            self.planted_login_queue
                .put(writes.filter(is_login).count())
                .await;
        }
    }

    /// Returns the proposals that are due now: at most one that refreshes recently used tokens, and at most one that
    /// expires idle tokens. The refresh proposal comes first, so that a token that was just used is refreshed before
    /// the expiry proposal is applied.
    pub(in crate::node) fn tick(
        &mut self,
        state: &State,
        term: u64,
    ) -> impl Iterator<Item = Proposal> + use<> {
        let now = self.clock.mono();
        self.planted_login_queue.drain();
        self.applied(state);
        let report = self.report(now, state, term);
        report.into_iter().chain(self.expire(now, state))
    }

    pub(in crate::node) fn is_idle(&self) -> bool {
        self.report.is_none() && self.expiry.is_none() && self.reports.is_idle()
    }

    fn report(&mut self, now: Duration, state: &State, term: u64) -> Option<Proposal> {
        self.reports.used(now, self.uses.take());
        if let Some(report) = &mut self.report {
            // Repeating a report that is merely slow would add to the backlog that delays it.
            let may_be_lost = report.has_forward_failed() || self.report_term < term;
            let is_needed = may_be_lost || self.reports.has_unreported();
            let must_replace = is_needed && self.reports.is_overdue(now);
            match report.status() {
                InternalProposalStatus::Applied => self.reports.mark_applied(),
                InternalProposalStatus::Pending if !must_replace => return None,
                InternalProposalStatus::Pending | InternalProposalStatus::Lost => {
                    self.reports.mark_lost()
                }
            }
        }
        self.report = None;
        let tokens = self.reports.next(now, |key| state.token(key).is_some())?;
        let (pending, proposal) = self.proposer.begin(Op::TokenRefresh(tokens));
        (self.report, self.report_term) = (Some(pending), term);
        Some(proposal)
    }

    fn expire(&mut self, now: Duration, state: &State) -> Option<Proposal> {
        let due = self.deadlines.poll(now);
        if let Some(InternalProposalStatus::Pending) =
            self.expiry.as_mut().map(InternalProposalHandle::status)
        {
            return None;
        }
        self.expiry = None;
        assert!(
            due <= Some(state.meta().applied_index),
            "only applied logins and refreshes can expire"
        );
        let due = state.tokens_refreshed_until(due?);
        let due: Vec<_> = due.take(TOKENS_PER_EXPIRY_MAX).collect();
        if due.is_empty() || planted(Bug::TokenLifetimeB) {
            return None;
        }
        let (pending, proposal) = self.proposer.begin(Op::TokenExpire(due));
        self.expiry = Some(pending);
        Some(proposal)
    }
}
