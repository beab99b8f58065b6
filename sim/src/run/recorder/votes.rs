//! Votes must survive a power cut (P11). A member that forgets one can vote twice in a term, but two leaders come of that so seldom
//! that no search would see them.

use gatehouse_judge::words::seconds;
use std::collections::BTreeMap;

/// The newest vote of each member.
#[derive(Default)]
pub(crate) struct Votes {
    /// Term and candidate, by member.
    sent: BTreeMap<u64, (u64, u64)>,
    /// The first vote that a member had forgotten when it started, in one sentence.
    pub(crate) forgotten: Option<String>,
}

impl Votes {
    pub(super) fn sent(&mut self, member: u64, term: u64, candidate: u64) {
        self.sent.insert(member, (term, candidate));
    }

    pub(super) fn recalled(&mut self, member: u64, term: u64, candidate: u64, at_us: u64) {
        if let Some(&(voted_in, voted_for)) = self.sent.get(&member)
            && (term < voted_in || term == voted_in && candidate != voted_for)
        {
            self.forgotten.get_or_insert(format!(
                "n{member} forgot a vote: it voted in term {voted_in}, and started again at {} in term {term} without that vote", seconds(at_us)
            ));
        }
    }
}
