//! Rows of the store: record encoding, checksums and ordered insertion.

pub(super) mod entry;
pub(super) mod in_order;
pub(super) mod record;
pub(super) mod sealed;
pub(super) mod version;
