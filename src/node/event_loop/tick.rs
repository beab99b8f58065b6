//! The work that the event loop does once in each heartbeat interval.

use super::EventLoop;
use crate::node::barriers::RETRY_TICKS;
use crate::node::failure::MemberError;
use crate::node::histories::RaftProgress;
use crate::node::proposal::Proposal;
use crate::node::versions::required_version_for_internal;

/// The counters that a tick advances.
#[derive(Clone, Copy)]
struct Timers {
    read_ticks: Option<u32>,
    slow_reads: u64,
    catch_up_ticks: u32,
}

impl EventLoop {
    pub(super) fn tick(&mut self) -> Result<(), MemberError> {
        if cfg!(simulated) {
            self.observer.ticked(&|| self.first_busy_part());
        }
        let before = self.timers();
        #[cfg(simulated)]
        {
            // raft-rs draws the timeouts of all members on a thread from one generator.
            let raft = &mut self.raft.raft;
            if let Some(ticks) =
                crate::platform::election_timeout(raft.term, raft.election_timeout())
            {
                raft.set_randomized_election_timeout(ticks);
            }
        }
        self.raft.tick();
        self.peers.tick();
        self.stop_if_removed()?;
        let state = &self.applier.state;
        let progress = RaftProgress::of(&self.raft, state);
        (self.histories).tick(state, progress, self.peers.election_ticks())?;
        self.probe_peers_if_idle();
        self.tick_snapshots()?;
        self.proposals.prune(self.peers.election_ticks());
        self.proposals.retry_dropped();
        if let Some(context) = self.barriers.tick() {
            self.metrics.slow_reads.add(1);
            self.raft.read_index(context);
        }
        if cfg!(simulated) {
            self.assert_timers_advanced(before);
        }
        self.lease_keeper.append_checkpoint(&mut self.raft);
        let tokens = self
            .token_keeper
            .tick(&self.applier.state, &mut self.barriers);
        let leases = self.lease_keeper.tick(&self.applier.state);
        for proposal in tokens.chain(leases) {
            let required_version =
                required_version_for_internal(&self.applier.state, &proposal.entry);
            self.proposals.add(Proposal {
                required_version,
                ..proposal
            });
        }
        let state = &self.applier.state;
        let others = || self.peers.lowest_version(state.members().map(|(id, _)| id));
        if let Some(proposal) = self.version_keeper.tick(state, &self.histories, others) {
            // No version check is needed: all members have just reported that they support the new version.
            self.proposals.add(proposal);
        }
        Ok(())
    }

    fn timers(&self) -> Timers {
        Timers {
            read_ticks: self.barriers.ticks_waited(),
            slow_reads: self.metrics.slow_reads.get(),
            catch_up_ticks: self.proposals.ticks_since_catch_up(),
        }
    }

    fn assert_timers_advanced(&self, before: Timers) {
        let now = self.timers();
        let due = before.read_ticks.map(|ticks| (ticks + 1) % RETRY_TICKS);
        assert!(
            now.read_ticks.is_none() || now.read_ticks == due && !self.barriers.is_abandoned(),
            "a ReadIndex request must be retried periodically, and only while it has a caller"
        );
        assert_eq!(
            now.slow_reads - before.slow_reads,
            u64::from(now.read_ticks == Some(0)),
            "the metrics must count each repeated read"
        );
        assert!(
            now.catch_up_ticks == before.catch_up_ticks.saturating_add(1)
                && !self.proposals.has_dropped(),
            "a tick must age the proposals, and retry the dropped ones"
        );
    }
}
