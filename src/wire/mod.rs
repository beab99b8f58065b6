//! Conversions between protobuf messages and the types of `state`: client requests and responses, log entries, and
//! stored permissions. This module makes no permission checks.

pub(crate) mod entry;
pub(crate) mod entry_version;
mod history;
mod member;
mod permission;
pub(crate) mod request;
pub(crate) mod response;
mod v2;

#[cfg(test)]
mod tests;

pub(crate) use history::{history_from_pb, history_to_pb};
pub(crate) use member::{alarm_from_pb, alarm_to_pb, member_record_to_pb};
pub(crate) use permission::{permission_from_pb, permission_to_pb};
pub(crate) use v2::{row_from_bytes, row_to_bytes};
