//! State for the planted bugs `shared-identity-slot`, in which all calls of a member share one caller identity.

use crate::state::Caller;
use std::sync::{Mutex, PoisonError};

/// A single caller identity shared by all calls of a member. Only planted bugs use it. Normally each call has its own
/// caller and this stays empty.
#[derive(Default)]
pub(super) struct PlantedSharedCaller(Mutex<Option<Caller>>);

impl PlantedSharedCaller {
    pub(super) fn set(&self, caller: &Caller) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(caller.clone());
    }

    pub(super) fn get(&self) -> Caller {
        let slot = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        slot.clone().unwrap_or(Caller::ANONYMOUS)
    }
}
