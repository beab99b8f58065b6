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
use crate::node::token::planted_login_queue::PlantedLoginQueue;
use crate::node::token::reports::TokenUseReporter;
use crate::node::token::uses::RecentlyUsedTokens;
use crate::node::watch::AppliedEntryEffects;
use crate::planted::{Bug, planted};
use crate::platform::Clock;
use crate::state::{Op, State, StoreWrite};
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of tokens in one expiry proposal. Further tokens wait for the next tick.
const TOKENS_PER_EXPIRY_MAX: usize = 1024;

/// Proposes refreshes for the simple tokens used on this member and, on the leader, the expiry of idle tokens.
pub(in crate::node) struct TokenLifetimeManager {
    clock: Clock,
    uses: Arc<RecentlyUsedTokens>,
    proposer: InternalProposer,
    reports: TokenUseReporter,
    deadlines: TokenDeadlines,
    report: Option<InternalProposalHandle>,
    expiry: Option<InternalProposalHandle>,
    /// Queue of applied logins, used only by the planted bug `TokenKeeperLockCycle`.
    planted_login_queue: PlantedLoginQueue,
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
            expiry: None,
            planted_login_queue: PlantedLoginQueue::new(),
        }
    }

    /// Records the term in which this member is the leader, or `None` if it is not. A change cancels any expiry
    /// proposal from the earlier term that has not been sent.
    pub(in crate::node) fn set_leader_term(&mut self, term: Option<u64>) {
        if self.deadlines.set_leader_term(term) {
            self.expiry = None;
        }
    }

    /// Records that the applied index of `state` has been reached by now. The leader derives token expiry times from
    /// these samples.
    pub(in crate::node) fn applied(&mut self, state: &State) {
        let index = state.meta().applied_index;
        self.deadlines.applied(self.clock.mono(), index);
    }

    /// Planted bug: queues the applied logins for the next tick, and waits while the queue is full. Only a tick empties
    /// the queue, and ticks run in the same event loop, so a full queue deadlocks the loop.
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

    /// Returns the token refresh and token expiry proposals that are due. The refresh comes first, so that a token that
    /// was just used is refreshed before its expiry is applied.
    pub(in crate::node) fn tick(
        &mut self,
        state: &State,
    ) -> impl Iterator<Item = Proposal> + use<> {
        let now = self.clock.mono();
        self.planted_login_queue.drain();
        self.applied(state);
        let report = self.report(now, state);
        report.into_iter().chain(self.expire(now, state))
    }

    fn report(&mut self, now: Duration, state: &State) -> Option<Proposal> {
        self.reports.used(now, self.uses.take());
        match self.report.as_mut().map(InternalProposalHandle::status) {
            None => {}
            Some(InternalProposalStatus::Applied) => self.reports.arrived(),
            Some(InternalProposalStatus::Pending) if !self.reports.is_overdue(now) => return None,
            Some(InternalProposalStatus::Pending | InternalProposalStatus::Lost) => {
                self.reports.lost()
            }
        }
        self.report = None;
        let tokens = self.reports.next(now, |key| state.token(key).is_some())?;
        let (pending, proposal) = self.proposer.begin(Op::TokenRefresh(tokens));
        self.report = Some(pending);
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
