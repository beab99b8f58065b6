//! Protobuf conversions for the v2 API: rows of the store and log entries.

pub(super) mod entry;
mod row;

#[cfg(test)]
mod tests;

pub(crate) use row::{row_from_bytes, row_to_bytes};
