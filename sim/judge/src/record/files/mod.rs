//! Reads and writes the files that hold histories. The crate's root exports both modules.

pub mod history_file;
#[doc(hidden)]
pub mod input_file;
