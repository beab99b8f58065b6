//! Code that both runs and sequences use.

pub(crate) mod backup_file;
pub(crate) mod captured_log;
pub(crate) mod jwt_key;
pub(crate) mod reference_hashes;
pub(crate) mod session;
