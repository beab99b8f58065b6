//! Sends the calls of the generated gRPC clients either as they are, or through the JSON gateway. Every RPC therefore has a
//! single implementation in this crate.

use bytes::{Buf as _, BufMut as _, Bytes};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use gatehouse::platform::{Channel, ResponseBody};
use http::{HeaderMap, HeaderValue, Request, Response, header};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use prost::Message as _;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use serde_json::Value;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::{Code, Status};
use tower::Service;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallTransport {
    Grpc,
    Json,
}

/// A connection to a member, with the transport of one call.
#[derive(Clone)]
pub(super) struct CallChannel(pub(super) Channel, pub(super) CallTransport);

impl Service<Request<Body>> for CallChannel {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Status>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        match self.1 {
            CallTransport::Grpc => self.0.call(request).map_ok(|it| it.map(Body::new)).boxed(),
            CallTransport::Json => through_gateway(self.0.clone(), request).boxed(),
        }
    }
}

async fn through_gateway(
    mut channel: Channel,
    request: Request<Body>,
) -> Result<Response<Body>, Status> {
    let (head, body) = request.into_parts();
    let (path, method) = gatehouse::gateway_route(head.uri.path())
        .ok_or_else(|| Status::unimplemented("the JSON gateway has no path for this call"))?;
    let mut request = Request::post(format!("http://member/v3/{path}"));
    for (name, value) in &head.headers {
        match name.as_str() {
            "token" => request = request.header(header::AUTHORIZATION, value),
            "x-request-id" | "grpc-timeout" => request = request.header(name, value),
            _ => {}
        }
    }
    let input = method.input();
    let body = body.map_frame(move |frame| frame.map_data(|data| to_json(&input, data)));
    let request = request.body(Body::new(body)).map_err(internal)?;
    let (head, body) = channel.call(request).await?.into_parts();
    if !head.status.is_success() {
        let text = body.collect().await?.to_bytes();
        let error = serde_json::from_slice(&text)
            .ok()
            .and_then(|it| error_in(&it));
        return Err(error.unwrap_or_else(|| Status::unknown(head.status.as_str())));
    }
    let (output, is_stream) = (method.output(), method.is_server_streaming());
    let messages = lines(body).map(move |line| {
        let mut json: Value = serde_json::from_slice(&line?).map_err(internal)?;
        if is_stream {
            json = error_in(&json).map_or_else(|| Ok(json["result"].take()), Err)?;
        }
        to_grpc(&output, json).map(Frame::data)
    });
    let end = HeaderMap::from_iter([(Status::GRPC_STATUS, HeaderValue::from(0))]);
    let frames = messages.chain(stream::iter([Ok(Frame::trailers(end))]));
    Ok(Response::new(Body::new(StreamBody::new(frames))))
}

/// Converts whole gRPC messages to lines of JSON.
fn to_json(descriptor: &MessageDescriptor, mut data: Bytes) -> Bytes {
    let mut text = Vec::new();
    while data.has_remaining() {
        let (_is_compressed, length) = (data.get_u8(), data.get_u32());
        let message = DynamicMessage::decode(descriptor.clone(), data.split_to(length as usize));
        let message = message.expect("tonic has encoded a message of this type");
        serde_json::to_writer(&mut text, &message).expect("every message has a JSON form");
        text.push(b'\n');
    }
    text.into()
}

fn to_grpc(descriptor: &MessageDescriptor, json: Value) -> Result<Bytes, Status> {
    let message = DynamicMessage::deserialize(descriptor.clone(), json).map_err(internal)?;
    let mut data = vec![0];
    data.put_u32(u32::try_from(message.encoded_len()).map_err(internal)?);
    message.encode(&mut data).map_err(internal)?;
    Ok(data.into())
}

/// Splits a body into lines. The last one needs no line end.
fn lines(body: ResponseBody) -> impl stream::Stream<Item = Result<Vec<u8>, Status>> {
    let start = (body.into_data_stream().fuse(), Vec::new());
    stream::try_unfold(start, async |(mut chunks, mut line)| {
        let mut searched = 0;
        let end = loop {
            if let Some(at) = line[searched..].iter().position(|byte| *byte == b'\n') {
                break searched + at + 1;
            }
            searched = line.len();
            match chunks.try_next().await? {
                Some(chunk) => line.extend_from_slice(&chunk),
                None => break searched,
            }
        };
        let rest = line.split_off(end);
        Ok((end > 0).then_some((line, (chunks, rest))))
    })
}

/// Reads the error of a call, or that of a stream, which is nested in `error`.
fn error_in(json: &Value) -> Option<Status> {
    let error = [&json["error"], json]
        .into_iter()
        .find(|it| it.is_object())?;
    let code = i32::try_from(error["code"].as_i64()?).ok()?;
    Some(Status::new(
        Code::from_i32(code),
        error["message"].as_str()?,
    ))
}

fn internal(error: impl ToString) -> Status {
    Status::internal(error.to_string())
}
