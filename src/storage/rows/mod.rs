//! Rows of the store: record encoding, checksums and ordered insertion.

pub(super) mod bulk_insert;
pub(super) mod entry;
pub(super) mod record;
pub(super) mod row_checksum;
pub(super) mod version;
