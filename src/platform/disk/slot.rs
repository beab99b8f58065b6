//! The slot type of the register.

/// Size in bytes of a register slot. Each slot is on its own page, so that a torn write cannot damage both.
pub const REGISTER_BYTES: usize = 64;

/// The contents of one register slot.
pub type Slot = [u8; REGISTER_BYTES];
