//! Checks that raft votes survive a power cut (property P11). A member that loses its vote can vote twice in one term,
//! but this produces two leaders too rarely for random testing to find, so the vote is checked directly.

use gatehouse_judge::words::seconds;
use std::collections::BTreeMap;

/// Tracks the latest raft vote of each member, to detect votes that are lost across a restart.
#[derive(Default)]
pub(crate) struct VoteTracker {
    /// The latest raft vote that each member has sent, as a pair of term and candidate. The key is the member's number.
    sent: BTreeMap<u64, (u64, u64)>,
    /// Message that describes the first lost raft vote of the run, if any. A vote is lost if a member sent it, but did
    /// not find it on disk after a restart.
    pub(crate) first_lost_vote: Option<String>,
}

impl VoteTracker {
    pub(super) fn record_vote(&mut self, member: u64, term: u64, candidate: u64) {
        self.sent.insert(member, (term, candidate));
    }

    pub(super) fn check_after_restart(
        &mut self,
        member: u64,
        term: u64,
        candidate: u64,
        at_us: u64,
    ) {
        if let Some(&(voted_in, voted_for)) = self.sent.get(&member)
            && (term < voted_in || term == voted_in && candidate != voted_for)
        {
            self.first_lost_vote.get_or_insert(format!(
                "n{member} forgot its raft vote: it voted in term {voted_in}, but restarted at {} in term {term} \
                 without that vote", seconds(at_us)
            ));
        }
    }
}
