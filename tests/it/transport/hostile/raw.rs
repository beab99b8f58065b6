//! gRPC client that sends arbitrary bytes as messages.

use gatehouse::platform::{Channel, ChannelOptions};
use http::uri::PathAndQuery;
use prost::bytes::{Buf as _, BufMut as _, Bytes};
use tokio_stream::{StreamExt as _, iter, pending};
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::{Request, Status, Streaming};

/// Returns the gRPC method path for the RPC named `call`.
fn path(call: &str) -> PathAndQuery {
    let service = match call {
        "Range" | "RangeStream" | "Put" | "DeleteRange" | "Txn" | "Compact" => "etcdserverpb.KV",
        "Watch" => "etcdserverpb.Watch",
        "Alarm" | "Status" | "Hash" | "HashKV" | "Snapshot" | "Defragment" | "MoveLeader"
        | "Downgrade" => "etcdserverpb.Maintenance",
        "Lock" | "Unlock" => "v3lockpb.Lock",
        "Campaign" | "Proclaim" | "Leader" | "Observe" | "Resign" => "v3electionpb.Election",
        call if call.starts_with("Lease") => "etcdserverpb.Lease",
        call if call.starts_with("Member") => "etcdserverpb.Cluster",
        _ => "etcdserverpb.Auth",
    };
    let path = format!("/{service}/{call}");
    path.parse()
        .expect("an RPC name is a valid URI path segment")
}

/// gRPC connection that sends raw bytes instead of encoded messages.
pub(super) struct RawGrpcClient(Channel);

/// Open gRPC stream that the client neither closes nor reads.
pub(super) struct IdleGrpcStream(
    #[expect(dead_code, reason = "the field only keeps the stream open")] Streaming<Bytes>,
);

impl RawGrpcClient {
    pub(super) fn new(address: &str) -> RawGrpcClient {
        RawGrpcClient(Channel::new(address, ChannelOptions::default()))
    }

    /// Sends `message` to the RPC named `call`, and waits for the first response or for the end of the response stream.
    pub(super) async fn call(
        &self,
        call: &str,
        token: Option<(&'static str, Vec<u8>)>,
        message: Vec<u8>,
    ) -> Result<(), Status> {
        let mut request = Request::new(iter([Bytes::from(message)]));
        if let Some((key, token)) = token {
            // A token that is not a valid metadata value is dropped, because no client library could send it.
            if let Ok(value) = token.as_slice().try_into() {
                request.metadata_mut().insert(key, value);
            }
        }
        let mut client = tonic::client::Grpc::new(self.0.clone());
        ready(&mut client).await?;
        let responses = client.streaming(request, path(call), RawCodec).await?;
        responses.into_inner().message().await.map(drop)
    }

    /// Opens a gRPC stream for the RPC named `call`, sends one message and leaves the stream open. Returns `None` if
    /// the member rejects the stream.
    pub(super) async fn open(&self, call: &str, message: Vec<u8>) -> Option<IdleGrpcStream> {
        let messages = iter([Bytes::from(message)]).chain(pending());
        let mut client = tonic::client::Grpc::new(self.0.clone());
        ready(&mut client).await.ok()?;
        let opened = client.streaming(Request::new(messages), path(call), RawCodec);
        opened
            .await
            .ok()
            .map(|responses| IdleGrpcStream(responses.into_inner()))
    }
}

async fn ready(client: &mut tonic::client::Grpc<Channel>) -> Result<(), Status> {
    let ready = client.ready().await;
    ready.map_err(|error| Status::unavailable(error.to_string()))
}

/// Codec that passes message bytes through unchanged.
#[derive(Clone, Copy)]
struct RawCodec;

impl Codec for RawCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = RawCodec;
    type Decoder = RawCodec;

    fn encoder(&mut self) -> RawCodec {
        *self
    }

    fn decoder(&mut self) -> RawCodec {
        *self
    }
}

impl Encoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn encode(&mut self, message: Bytes, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.put(message);
        Ok(())
    }
}

impl Decoder for RawCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        let left = buffer.remaining();
        Ok(Some(buffer.copy_to_bytes(left)))
    }
}
