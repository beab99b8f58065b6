//! The evidence of one or more runs that a plan's expected denials depend on its removals of access.

use std::collections::BTreeSet;

#[derive(Clone, Debug, Default)]
pub(crate) struct DenialEvidence {
    /// Name of the first step that expected a denial after a removal, and got it.
    pub(super) first: Option<String>,
    /// Whether some call has had one answer with the removals, and another without them.
    pub(super) is_proved: bool,
    /// Positions of the logins that follow a removal for their client. One that was both accepted and refused depends on it.
    pub(super) logins_after_removal: BTreeSet<(usize, usize)>,
    pub(super) accepted_logins: BTreeSet<(usize, usize)>,
    pub(super) refused_logins: BTreeSet<(usize, usize)>,
}

impl DenialEvidence {
    pub(crate) fn add(&mut self, other: &DenialEvidence) {
        self.first = self.first.take().or_else(|| other.first.clone());
        self.accepted_logins.extend(&other.accepted_logins);
        self.refused_logins.extend(&other.refused_logins);
        self.logins_after_removal
            .extend(&other.logins_after_removal);
        let mut logins = self.accepted_logins.intersection(&self.refused_logins);
        self.is_proved |=
            other.is_proved || logins.any(|it| self.logins_after_removal.contains(it));
    }

    /// Returns the name of an expected denial, if no call is known to depend on the removals.
    pub(crate) fn unproved(&self) -> Option<&str> {
        self.first.as_deref().filter(|_| !self.is_proved)
    }
}
