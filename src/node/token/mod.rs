//! Refreshes simple tokens that are in use and expires idle ones, through internal proposals made on ticks. Every
//! member proposes a refresh for the tokens that its clients have used. The leader proposes expiry, and so does a follower
//! if the leader is late. Whether a token really expires is decided when the expiry entry is applied.

pub(in crate::node) mod ages;
mod grace;
mod reports;
pub(in crate::node) mod uses;

use crate::config::Config;
use crate::node::barriers::ReadIndexBatcher;
use crate::node::freshness::{BackgroundBarrier, LastBarrier};
use crate::node::proposal::internal::{
    InternalProposalHandle, InternalProposalStatus, InternalProposer,
};
use crate::node::proposal::{Proposal, RequestIdGenerator};
use crate::node::token::ages::EntryAges;
use crate::node::token::grace::ExpiryGrace;
use crate::node::token::reports::TokenUseReporter;
use crate::node::token::uses::RecentlyUsedTokens;
use crate::platform::Clock;
use crate::state::{Op, State};
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of auth tokens that one proposal expires. If more tokens have expired, they wait for the next tick.
const TOKENS_PER_EXPIRY_MAX: usize = 1024;

/// The state that request handlers also need to accept a token.
pub(in crate::node) struct SharedTokenState {
    pub(in crate::node) uses: Arc<RecentlyUsedTokens>,
    pub(in crate::node) ages: Arc<EntryAges>,
    pub(in crate::node) last_barrier: Arc<LastBarrier>,
}

/// Proposes the log entries that extend the lifetime of the simple tokens that clients have used on this member, and those
/// that expire idle tokens.
pub(in crate::node) struct TokenLifetimeManager {
    member_id: u64,
    lifetime: Duration,
    clock: Clock,
    shared: SharedTokenState,
    proposer: InternalProposer,
    reports: TokenUseReporter,
    grace: ExpiryGrace,
    term: u64,
    /// The leader's id, or 0.
    leader: u64,
    barrier: Option<BackgroundBarrier>,
    report: Option<InternalProposalHandle>,
    /// Raft term in which `report` was proposed.
    report_term: u64,
    expiry: Option<InternalProposalHandle>,
}

impl TokenLifetimeManager {
    pub(in crate::node) fn new(
        config: &Config,
        clock: Clock,
        shared: SharedTokenState,
        request_ids: &Arc<RequestIdGenerator>,
    ) -> TokenLifetimeManager {
        TokenLifetimeManager {
            member_id: config.member_id,
            lifetime: config.token_ttl,
            clock,
            shared,
            proposer: InternalProposer::new(config, request_ids),
            reports: TokenUseReporter::new(config.token_ttl),
            grace: ExpiryGrace::new(config.election_ticks(), config.token_ttl),
            term: 0,
            leader: 0,
            barrier: None,
            report: None,
            report_term: 0,
            expiry: None,
        }
    }

    /// Records the term and its leader. If either has changed, an expiry that has not been sent yet is cancelled.
    pub(in crate::node) fn set_leader(&mut self, term: u64, leader: u64) {
        if (self.term, self.leader) != (term, leader) {
            (self.term, self.leader, self.expiry) = (term, leader, None);
        }
    }

    /// Starts the idle time of the tokens that were issued or refreshed up to the applied index of `state`.
    pub(in crate::node) fn applied(&mut self, state: &State) {
        if state.has_simple_tokens() {
            self.shared.ages.applied(state.meta().applied_index);
        }
    }

    /// Returns the proposals that are due now: at most one that refreshes recently used tokens, and at most one that
    /// expires idle tokens. The refresh proposal comes first, so that a token that was just used is refreshed before
    /// the expiry proposal is applied.
    pub(in crate::node) fn tick(
        &mut self,
        state: &State,
        barriers: &mut ReadIndexBatcher,
    ) -> impl Iterator<Item = Proposal> + use<> {
        let now = self.clock.mono();
        self.shared
            .ages
            .confirm(&self.shared.last_barrier, state.meta().applied_index);
        self.applied(state);
        self.renew_barrier(state, barriers);
        let report = self.report(now, state);
        report.into_iter().chain(self.expire(now, state))
    }

    pub(in crate::node) fn is_idle(&self) -> bool {
        self.report.is_none() && self.expiry.is_none() && self.reports.is_idle()
    }

    /// Passes a barrier four times in a lifetime. The first use of a token at this member then needs none of its own, and
    /// succeeds for a while after the quorum is lost.
    fn renew_barrier(&mut self, state: &State, barriers: &mut ReadIndexBatcher) {
        let last = &self.shared.last_barrier;
        self.barrier
            .take_if(|it| it.poll(state.meta().applied_index, last) || self.leader == 0);
        if self.barrier.is_none()
            && self.leader != 0
            && state.has_simple_tokens()
            && !last.is_within(self.lifetime / 4)
        {
            self.barrier = Some(BackgroundBarrier::begin(last.now(), barriers));
        }
    }

    fn report(&mut self, now: Duration, state: &State) -> Option<Proposal> {
        let (term, exists) = (self.term, |key: &_| state.token(key).is_some());
        self.reports.used(now, self.shared.uses.take(exists));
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
        let tokens = self.reports.next(now, exists)?;
        let (pending, proposal) = self.proposer.begin(Op::TokenRefresh(tokens));
        (self.report, self.report_term) = (Some(pending), term);
        Some(proposal)
    }

    fn expire(&mut self, now: Duration, state: &State) -> Option<Proposal> {
        let may_expire = self.grace.tick(now, self.term, self.leader != 0);
        self.expiry.take_if(|it| {
            it.has_forward_failed() || !matches!(it.status(), InternalProposalStatus::Pending)
        });
        if !may_expire || self.expiry.is_some() {
            return None;
        }
        // A follower may know a greater age than a leader that has lagged.
        let ages = &self.shared.ages;
        let age = if self.leader == self.member_id {
            ages.expiry_age()
        } else {
            ages.overdue_age()
        };
        let due = state.tokens_refreshed_until(ages.older_than(age));
        let due: Vec<_> = due.take(TOKENS_PER_EXPIRY_MAX).collect();
        if due.is_empty() {
            return None;
        }
        let (pending, proposal) = self.proposer.begin(Op::TokenExpire(due));
        self.expiry = Some(pending);
        Some(proposal)
    }
}
