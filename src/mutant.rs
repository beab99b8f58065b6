//! Run-time switches for mutation testing (`docs/mutation-testing.md`).
//!
//! The server in this repository never calls [`is_active`]. `cargo mutate` inserts one call for each mutant into a copy
//! of the source. The switches apply to the whole process, so a process that changes them runs one plan at a time.

use std::sync::atomic::{AtomicBool, Ordering};

/// Upper bound for the number of a mutant.
pub const MUTANTS_MAX: usize = 1 << 13;

static ACTIVE: [AtomicBool; MUTANTS_MAX] = [const { AtomicBool::new(false) }; MUTANTS_MAX];
static REACHED: [AtomicBool; MUTANTS_MAX] = [const { AtomicBool::new(false) }; MUTANTS_MAX];

/// Whether the mutant `number` is switched on. Also records that the mutant was reached.
#[inline(never)]
pub fn is_active(number: usize) -> bool {
    REACHED[number].store(true, Ordering::Relaxed);
    ACTIVE[number].load(Ordering::Relaxed)
}

/// Switches on exactly the mutants in `numbers`.
pub fn activate(numbers: &[usize]) {
    for (number, switch) in ACTIVE.iter().enumerate() {
        switch.store(numbers.contains(&number), Ordering::Relaxed);
    }
}

/// Returns the mutants that were reached since the previous call, in ascending order.
pub fn take_reached() -> Vec<usize> {
    let was_reached = |number: &usize| REACHED[*number].swap(false, Ordering::Relaxed);
    (0..MUTANTS_MAX).filter(was_reached).collect()
}
