//! Checks that raft votes survive a power cut (property P11). A member that loses its vote can vote twice in one term,
//! but this produces two leaders too rarely for random testing to find, so the vote is checked directly.

use gatehouse_judge::property::Property;
use gatehouse_judge::subjects::Subjects;
use gatehouse_judge::verdict::Verdict;
use gatehouse_judge::words::seconds;
use std::collections::BTreeMap;

/// Tracks the latest raft vote of each member, to detect votes that are lost across a restart.
#[derive(Default)]
pub(crate) struct VoteTracker {
    /// The latest raft vote that each member has sent, as a pair of term and candidate. The key is the member's number.
    sent: BTreeMap<u64, (u64, u64)>,
}

impl VoteTracker {
    pub(super) fn record_vote(&mut self, member: u64, term: u64, candidate: u64) {
        self.sent.insert(member, (term, candidate));
    }

    /// Returns a violation if `member` has sent a vote that it does not find on its disk.
    pub(super) fn check_after_restart(
        &self,
        member: u64,
        term: u64,
        candidate: u64,
        at_us: u64,
    ) -> Option<Verdict> {
        let &(voted_in, voted_for) = self.sent.get(&member)?;
        (term < voted_in || term == voted_in && candidate != voted_for).then(|| {
            let sentence = format!(
                "n{member} forgot its raft vote: it voted in term {voted_in}, but restarted at {} in term {term} \
                 without that vote", seconds(at_us)
            );
            let mut subjects = Subjects::at(&[member], None);
            subjects.at_us = Some(at_us);
            Verdict::violation(Property::P11, sentence).about(subjects)
        })
    }
}
