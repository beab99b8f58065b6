//! Former names of public items, kept so that programs written against earlier releases still build (`CONTRIBUTING.md`).
//!
//! Enums are re-exported under the old name, because a type alias cannot import variants.

#[deprecated(note = "renamed to `MachineRunState`")]
pub use crate::machine::MachineRunState as Condition;
