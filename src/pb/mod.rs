//! Generated protobuf types and gRPC services. The other files in this folder are generated from `proto/` and checked
//! in. `cargo run -p gatehouse-proto-gen` regenerates them, and `cargo test -p gatehouse-proto-gen` fails if they are
//! out of date.

#![allow(missing_docs, reason = "generated code; documented in proto/")]
#![allow(clippy::pedantic, reason = "generated code")]
#![allow(clippy::allow_attributes_without_reason, reason = "generated code")]
#![allow(unreachable_pub, reason = "generated code")]

use std::marker::PhantomData;
use tonic::codec::{BufferSettings, Codec};
use tonic_prost::{ProstCodec, ProstDecoder, ProstEncoder};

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

/// Initial size of the two buffers of a call. A larger message makes them grow, but the allocator is faster for
/// this size than for tonic's default of 8 KiB.
const BUFFER_BYTES: usize = 1 << 10;

/// Size up to which the messages of a stream are sent together. It is tonic's default.
const BATCH_BYTES: usize = 32 << 10;

/// tonic's protobuf codec, with smaller initial buffers.
#[derive(Default)]
struct SmallBufferCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Codec for SmallBufferCodec<T, U>
where
    T: prost::Message + 'static,
    U: prost::Message + Default + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = ProstDecoder<U>;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstCodec::<T, U>::raw_encoder(BufferSettings::new(BUFFER_BYTES, BATCH_BYTES))
    }

    fn decoder(&mut self) -> ProstDecoder<U> {
        ProstCodec::<T, U>::raw_decoder(BufferSettings::new(BUFFER_BYTES, BATCH_BYTES))
    }
}
