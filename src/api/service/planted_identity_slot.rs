//! State for the planted bugs, such as `shared-identity-slot`, in which the calls of a member share one caller identity.

use crate::state::Caller;
use std::sync::{Mutex, PoisonError};

/// One client identity that all calls on a member share. It exists only for deliberately planted bugs, which use it to
/// mix up the identities of concurrent calls. Without those bugs, each call keeps its own identity and this value stays
/// `None`.
#[derive(Default)]
pub(super) struct SharedCallerForPlantedBugs(Mutex<Option<Caller>>);

impl SharedCallerForPlantedBugs {
    pub(super) fn set(&self, caller: &Caller) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(caller.clone());
    }

    pub(super) fn get(&self) -> Caller {
        let slot = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        slot.clone().unwrap_or(Caller::ANONYMOUS)
    }
}
