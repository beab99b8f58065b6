//! Run-time switches for mutation testing (`sim/mutants`).
//!
//! The server in this repository never calls [`is_active`]. `cargo mutate` inserts one call for each mutant into a copy
//! of the source. The switches apply to the whole process, so a process that changes them runs one plan at a time.

use std::cmp;
use std::sync::atomic::{AtomicBool, Ordering};

/// Upper bound for the number of a mutant.
pub const MUTANTS_MAX: usize = 1 << 13;

static ACTIVE: [AtomicBool; MUTANTS_MAX] = [const { AtomicBool::new(false) }; MUTANTS_MAX];
static REACHED: [AtomicBool; MUTANTS_MAX] = [const { AtomicBool::new(false) }; MUTANTS_MAX];

/// Whether the mutant `number` is switched on. Also records that the mutant was reached.
#[cfg(simulated)]
#[inline(never)]
pub fn is_active(number: usize) -> bool {
    REACHED[number].store(true, Ordering::Relaxed);
    ACTIVE[number].load(Ordering::Relaxed)
}

/// Whether the folder `GATEHOUSE_MUTANT_SWITCHES` has the file `NUMBER.active`. Also creates `NUMBER.reached` there.
/// Files are needed because a test of the real server starts several processes.
#[cfg(not(simulated))]
pub fn is_active(number: usize) -> bool {
    use std::sync::OnceLock;
    static SWITCHES: [OnceLock<bool>; MUTANTS_MAX] = [const { OnceLock::new() }; MUTANTS_MAX];
    *SWITCHES[number].get_or_init(|| {
        std::env::var_os("GATEHOUSE_MUTANT_SWITCHES").is_some_and(|folder| {
            let file = std::path::Path::new(&folder).join(number.to_string());
            let recorded = std::fs::write(file.with_extension("reached"), "");
            recorded.is_ok() && file.with_extension("active").exists()
        })
    })
}

/// The left operand of a comparison, with the number of the mutant that inverts the result for equal operands.
pub struct Boundary<'a, T: ?Sized>(pub usize, pub &'a T);

impl<T: PartialOrd + ?Sized> PartialEq<&T> for Boundary<'_, T> {
    fn eq(&self, other: &&T) -> bool {
        self.1 == *other
    }
}

impl<T: PartialOrd + ?Sized> PartialOrd<&T> for Boundary<'_, T> {
    fn partial_cmp(&self, other: &&T) -> Option<cmp::Ordering> {
        self.1.partial_cmp(other)
    }

    fn lt(&self, other: &&T) -> bool {
        (self.1 < *other) != self.inverts(other)
    }

    fn le(&self, other: &&T) -> bool {
        (self.1 <= *other) != self.inverts(other)
    }

    fn gt(&self, other: &&T) -> bool {
        (self.1 > *other) != self.inverts(other)
    }

    fn ge(&self, other: &&T) -> bool {
        (self.1 >= *other) != self.inverts(other)
    }
}

impl<T: PartialOrd + ?Sized> Boundary<'_, T> {
    fn inverts(&self, other: &T) -> bool {
        self.1 == other && is_active(self.0)
    }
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

#[cfg(all(test, simulated))]
mod tests {
    use super::*;

    #[test]
    fn boundary_mutant_changes_only_comparisons_of_equal_values() {
        let compare = |a: u8, b: u8| {
            [
                Boundary(7, &a) < &b,
                Boundary(7, &a) <= &b,
                Boundary(7, &a) > &b,
                Boundary(7, &a) >= &b,
            ]
        };
        assert_eq!(compare(1, 1), [false, true, false, true]);
        activate(&[7]);
        assert_eq!(compare(1, 1), [true, false, true, false]);
        assert_eq!(take_reached(), [7]);
        assert_eq!(compare(1, 2), [true, true, false, false]);
        assert!(take_reached().is_empty());
        activate(&[]);
    }
}
