//! The evidence of one or more runs that a plan's expected denials depend on its removals of access.

#[derive(Clone, Debug, Default)]
pub(crate) struct DenialEvidence {
    /// Name of the first step that expected a denial after a removal, and got it.
    pub(super) first: Option<String>,
    /// Whether some call has had one answer with the removals, and another without them.
    pub(super) is_proved: bool,
}

impl DenialEvidence {
    pub(crate) fn add(&mut self, other: &DenialEvidence) {
        self.first = self.first.take().or_else(|| other.first.clone());
        self.is_proved |= other.is_proved;
    }

    /// Returns the name of an expected denial, if no call is known to depend on the removals.
    pub(crate) fn unproved(&self) -> Option<&str> {
        self.first.as_deref().filter(|_| !self.is_proved)
    }
}
