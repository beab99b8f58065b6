//! Generated protobuf types and gRPC services. The other files in this folder are generated from `proto/` and checked
//! in. `cargo run -p gatehouse-proto-gen` regenerates them, and `cargo test -p gatehouse-proto-gen` fails if they are
//! out of date.

#![allow(missing_docs, reason = "generated code; documented in proto/")]
#![allow(clippy::pedantic, reason = "generated code")]
#![allow(clippy::allow_attributes_without_reason, reason = "generated code")]
#![allow(unreachable_pub, reason = "generated code")]

// Keys and events.
#[rustfmt::skip]
pub mod mvccpb;

// Users, roles and permissions.
#[rustfmt::skip]
pub mod authpb;

// Leases as etcd stores them.
#[rustfmt::skip]
pub mod leasepb;

// Services and their messages.
#[rustfmt::skip]
pub mod etcdserverpb;

// Locks.
#[rustfmt::skip]
pub mod v3lockpb;

// Elections.
#[rustfmt::skip]
pub mod v3electionpb;

// Log entries, stored records and the peer protocol.
#[rustfmt::skip]
pub mod gatehousepb;

// A service for the transport tests.
#[cfg(test)]
#[rustfmt::skip]
pub(crate) mod gatehousetest;
