//! Reads the requests of a client-streaming call: consecutive JSON objects in a body that may stay open as long as the
//! stream.

use super::body::too_long_error;
use super::codec::from_json;
use crate::api::grpc::RequestMemory;
use axum::body::{Body, BodyDataStream};
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt as _;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use tonic::Status;

/// Incremental reader of the JSON requests in a streaming HTTP body.
pub(super) struct JsonRequestStreamReader {
    descriptor: MessageDescriptor,
    body: BodyDataStream,
    splitter: JsonObjectSplitter,
    bytes_max: usize,
    memory: RequestMemory,
}

impl JsonRequestStreamReader {
    pub(super) fn new(
        descriptor: MessageDescriptor,
        body: Body,
        bytes_max: usize,
        memory: RequestMemory,
    ) -> JsonRequestStreamReader {
        JsonRequestStreamReader {
            descriptor,
            body: body.into_data_stream(),
            splitter: JsonObjectSplitter::default(),
            bytes_max,
            memory,
        }
    }

    /// Returns the next request, or `None` at the end of the body.
    pub(super) async fn next(&mut self) -> Result<Option<DynamicMessage>, Status> {
        loop {
            if let Some(object) = self.splitter.next() {
                return from_json(self.descriptor.clone(), &object).map(Some);
            }
            let rest = self.splitter.bytes.trim_ascii_start();
            if rest.first().is_some_and(|first| *first != b'{') {
                // More input cannot make this a valid request, and a WebSocket may never end, so stop reading.
                break;
            }
            if self.splitter.bytes.len() > self.bytes_max {
                return Err(too_long_error(self.bytes_max));
            }
            self.memory.reserve(self.splitter.bytes.len())?;
            match self.body.next().await {
                Some(Ok(part)) => self.splitter.bytes.extend_from_slice(&part),
                Some(Err(_)) => {
                    return Err(Status::invalid_argument("the request body is truncated"));
                }
                None => break,
            }
        }
        let rest = std::mem::take(&mut self.splitter.bytes);
        match rest.trim_ascii() {
            [] => Ok(None),
            // Decode the incomplete remainder, so that the parser's error says what is missing.
            rest => from_json(self.descriptor.clone(), rest).map(Some),
        }
    }
}

/// Splits a byte stream into top-level JSON objects, scanning each byte once.
#[derive(Default)]
struct JsonObjectSplitter {
    /// Buffered input that has not been returned as an object yet.
    bytes: BytesMut,
    scanned: usize,
    /// Current nesting depth in the JSON text: the number of `{` that have no matching `}` yet.
    depth: usize,
    in_string: bool,
    escaped: bool,
}

impl JsonObjectSplitter {
    fn next(&mut self) -> Option<Bytes> {
        while let Some(byte) = self.bytes.get(self.scanned) {
            self.scanned += 1;
            match byte {
                _ if self.escaped => self.escaped = false,
                b'\\' if self.in_string => self.escaped = true,
                b'"' => self.in_string = !self.in_string,
                _ if self.in_string => {}
                b'{' => self.depth += 1,
                b'}' => {
                    self.depth = self.depth.saturating_sub(1);
                    if self.depth == 0 {
                        let object = self.bytes.split_to(self.scanned).freeze();
                        self.scanned = 0;
                        return Some(object);
                    }
                }
                _ => {}
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_objects_are_split_correctly_for_any_chunk_size() {
        let (one, other) = (r#"{"a":{"b":"}\"{"}}"#, r#" {"c":[{},{}]}"#);
        let sent = format!("{one}{other}\n{{\"d\"");
        for size in 1..=sent.len() {
            let (mut objects, mut found) = (JsonObjectSplitter::default(), Vec::new());
            for part in sent.as_bytes().chunks(size) {
                objects.bytes.extend_from_slice(part);
                found.extend(std::iter::from_fn(|| objects.next()));
            }
            assert_eq!(found, [one, other], "in parts of {size}");
            assert_eq!(&objects.bytes[..], b"\n{\"d\"");
        }
    }
}
