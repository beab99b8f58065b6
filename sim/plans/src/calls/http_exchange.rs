//! One HTTP request and its response, for the APIs that do not use gRPC.

use super::{CallContext, DEADLINE_GRACE};
use http::StatusCode;
use http::request::Builder;
use http_body_util::{BodyExt as _, Full};
use serde_json::Value;
use tonic::Status;
use tonic::body::Body;
use tower::Service as _;

impl CallContext<'_> {
    /// Sends an HTTP request, and waits for the response for at most the call's timeout. Returns the response's status
    /// code and JSON body. If the body is not valid JSON, it is returned as `null`.
    pub(super) async fn exchange(
        &self,
        request: Builder,
        body: String,
    ) -> Result<(StatusCode, Value), Status> {
        let request = request.body(Body::new(Full::from(body)));
        let request = request.map_err(|error| Status::internal(error.to_string()))?;
        let round_trip = async {
            let response = self.http.clone().call(request).await?;
            let (head, body) = response.into_parts();
            let body = body.collect().await?.to_bytes();
            Ok((
                head.status,
                serde_json::from_slice(&body).unwrap_or(Value::Null),
            ))
        };
        let timed_out = |_| Status::deadline_exceeded("the call's deadline passed");
        let response =
            tokio::time::timeout(self.timeout.saturating_add(DEADLINE_GRACE), round_trip).await;
        response.map_err(timed_out)?
    }
}
