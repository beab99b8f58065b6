//! Records in the timeline how a client's calls fail. It runs in the client, because a member learns nothing of a call
//! that is lost or times out.

use crate::call_faults::{self, Call};
use crate::timeline;
use gatehouse::pb::etcdserverpb::WatchResponse;
use gatehouse::platform::Channel;
use http_body_util::BodyExt as _;
use prost::Message as _;
use std::ffi::CStr;
use tonic::body::Body;
use tonic::{Code, Status};

struct Unanswered<'a>(&'a str);

impl Drop for Unanswered<'_> {
    fn drop(&mut self) {
        timeline::record_call(format!("{} timed out or was dropped by its caller", self.0));
    }
}

/// Awaits one `step` of `call`, and records the call if it is dropped in the meantime.
pub(crate) async fn record_if_dropped<T>(call: &str, step: impl Future<Output = T>) -> T {
    let unanswered = Unanswered(call);
    let output = step.await;
    std::mem::forget(unanswered);
    output
}

pub(crate) fn rpc_name(request: &http::Request<Body>) -> &str {
    request.uri().path().rsplit('/').next().unwrap_or_default()
}

/// Returns the name of the madsim node that runs the current task.
#[expect(
    unsafe_code,
    reason = "madsim tells the name only through libc's `gethostname`"
)]
pub(crate) fn machine_name() -> String {
    let mut name = [0_u8; 256];
    // SAFETY: the buffer is longer than the length passed.
    unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len() - 1) };
    let name = CStr::from_bytes_until_nul(&name).unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Sends `request` to the member at `address` through `channel`, and records any failure.
pub(crate) async fn send(
    address: String,
    channel: Channel,
    request: http::Request<Body>,
) -> Result<http::Response<Body>, Status> {
    let details = Call {
        machine: machine_name(),
        method: rpc_name(&request).to_owned(),
        address,
    };
    let call = details.to_string();
    let is_watch = details.method == "Watch";
    let answer = call_faults::send(details, channel, request);
    let response = record_if_dropped(&call, answer).await;
    let response = response.inspect_err(|status| record_status(&call, status))?;
    record_headers(&call, response.headers());
    let (broken_call, mut unread) = (call.clone(), Vec::new());
    Ok(response.map(|body| {
        let body = body.map_frame(move |frame| {
            if let Some(trailers) = frame.trailers_ref() {
                record_headers(&call, trailers);
            } else if let Some(data) = frame.data_ref().filter(|_| is_watch) {
                unread.extend_from_slice(data);
                record_watch_responses(&call, &mut unread);
            }
            frame
        });
        Body::new(body.map_err(move |status| {
            record_status(&broken_call, &status);
            status
        }))
    }))
}

fn record_headers(call: &str, headers: &http::HeaderMap) {
    if let Some(status) = Status::from_header_map(headers) {
        record_status(call, &status);
    }
}

fn record_status(call: &str, status: &Status) {
    if status.code() != Code::Ok {
        timeline::record_call(format!("{call} failed: {}", status.message()));
    }
}

/// Consumes the complete messages in `unread`. etcd cancels a watch with a message, and keeps the stream open.
fn record_watch_responses(call: &str, unread: &mut Vec<u8>) {
    // A gRPC message follows a compression flag and its length.
    while let Some(([_, length @ ..], rest)) = unread.split_first_chunk::<5>()
        && let Some(message) = rest.get(..u32::from_be_bytes(*length) as usize)
    {
        let response = WatchResponse::decode(message).unwrap_or_default();
        unread.drain(..5 + message.len());
        let outcome = match (response.canceled, response.compact_revision) {
            // This line shows on which member a silent watch waits.
            (false, _) if response.created => "was created".to_owned(),
            (false, _) => continue,
            (true, 0) if response.cancel_reason.is_empty() => {
                "was cancelled by its caller".to_owned()
            }
            (true, 0) => format!("was cancelled: {}", response.cancel_reason),
            (true, revision) => format!("was cancelled: compacted at revision {revision}"),
        };
        timeline::record_call(format!("{call} {outcome}"));
    }
}
