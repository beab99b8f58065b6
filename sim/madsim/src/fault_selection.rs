//! Gives each fault of `inject_faults` an ID, so that a seed can run again with only some of them.
//!
//! An ID depends on the fault's place in the schedule, and not on the faults before it.

use std::collections::BTreeSet;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::{Mutex, PoisonError};

/// Variable with the IDs of the only faults to inject, separated by commas. A number stands for all faults of calls in
/// that slot of time.
pub(crate) const FAULTS: &str = "GATEHOUSE_MADSIM_FAULTS";

/// Set only in the process of a seed.
static SELECTION: Mutex<Option<Selection>> = Mutex::new(None);

struct Selection {
    allowed: Option<BTreeSet<String>>,
    injected: Vec<String>,
}

/// Applies [`FAULTS`] to this process, and starts to collect the injected faults.
pub(crate) fn read_from_env() {
    let allowed = std::env::var(FAULTS).ok();
    *SELECTION.lock().unwrap_or_else(PoisonError::into_inner) = Some(Selection {
        allowed: allowed.map(|list| list.split(',').map(ToOwned::to_owned).collect()),
        injected: Vec::new(),
    });
}

/// Returns whether to inject the fault of this `kind` that is scheduled at `place`. Only a fault of a call has a `slot`.
pub(crate) fn admit(kind: &str, slot: Option<u64>, place: impl Hash) -> bool {
    let mut selection = SELECTION.lock().unwrap_or_else(PoisonError::into_inner);
    let Some(Selection { allowed, injected }) = selection.as_mut() else {
        return true;
    };
    let slot = slot.map(|slot| slot.to_string());
    let suffix = slot.as_ref().map(|slot| format!("@{slot}"));
    let id = format!(
        "{kind}-{:08x}{}",
        hash(place) >> 32,
        suffix.unwrap_or_default()
    );
    let is_allowed = allowed.as_ref().is_none_or(|allowed| {
        allowed.contains(&id) || slot.is_some_and(|slot| allowed.contains(&slot))
    });
    if is_allowed && !injected.contains(&id) {
        injected.push(id);
    }
    is_allowed
}

/// Returns the IDs of the faults that this process has injected, in the format of [`FAULTS`].
pub(crate) fn injected() -> String {
    let selection = SELECTION.lock().unwrap_or_else(PoisonError::into_inner);
    let injected = selection.as_ref().map(|it| it.injected.join(","));
    injected.unwrap_or_default()
}

pub(crate) fn slot_of(id: &str) -> Option<u64> {
    id.split_once('@')?.1.parse().ok()
}

/// Returns a hash that is the same in every process.
pub(crate) fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}
