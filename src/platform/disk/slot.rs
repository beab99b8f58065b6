//! The type of a slot: one of the two copies of the value in the commit register, the file that holds the commit
//! counter.

/// Size in bytes of one of the two copies (slots) of the value in the commit counter's file. Each copy is on its own
/// page, so that a torn write cannot damage both.
pub const REGISTER_BYTES: usize = 64;

/// The bytes of one of the two copies (slots) of the value in the commit counter's file.
pub type CommitRegisterSlot = [u8; REGISTER_BYTES];
