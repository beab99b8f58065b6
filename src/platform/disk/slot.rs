//! The type of a slot: one of the two copies of the value in the commit register, the file that holds the commit
//! counter.

/// Size in bytes of one copy of the commit counter, which counts the store's database commits. The counter's file holds
/// two copies. Each copy is in a page of its own, so that a torn write cannot damage both.
pub const REGISTER_BYTES: usize = 64;

/// The bytes of one copy of the commit counter, which counts the store's database commits. The counter's file holds two
/// such copies, which are called slots.
pub type CommitRegisterSlot = [u8; REGISTER_BYTES];
