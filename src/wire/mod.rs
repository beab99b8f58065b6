//! Conversions between protobuf messages and the types of `state`: client requests and responses, log entries, and
//! stored permissions. This module makes no permission checks.

pub(crate) mod answer;
pub(crate) mod entry;
mod member;
mod permission;
pub(crate) mod request;
pub(crate) mod since;
mod v2;

#[cfg(test)]
mod tests;

pub(crate) use member::{alarm_from_pb, alarm_to_pb, shown_member};
pub(crate) use permission::{permission_from_pb, permission_to_pb};
pub(crate) use v2::{row_from_bytes, row_to_bytes};
