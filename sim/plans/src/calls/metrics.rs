//! Reads a member's `/metrics`.

use gatehouse::platform::Channel;
use http::Request;
use http_body_util::BodyExt as _;
use tonic::body::Body;
use tower::Service as _;

/// Returns the metrics of the member at the other end of `channel`, in the Prometheus text format, or `None` if the
/// request fails. The request has no timeout and is not recorded in the history.
pub async fn fetch_metrics(mut channel: Channel) -> Option<String> {
    let request = Request::get("http://member/metrics").body(Body::empty());
    let response = channel.call(request.ok()?).await.ok()?;
    let body = response.into_body().collect().await.ok()?.to_bytes();
    String::from_utf8(body.to_vec()).ok()
}
