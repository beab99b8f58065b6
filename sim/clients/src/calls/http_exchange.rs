//! One HTTP request and its response, for the APIs that do not use gRPC.

use super::{SLACK, Wire};
use http::StatusCode;
use http::request::Builder;
use http_body_util::{BodyExt as _, Full};
use serde_json::Value;
use tonic::Status;
use tonic::body::Body;
use tower::Service as _;

impl Wire<'_> {
    /// Sends a request within the call's timeout. A response body that is not JSON becomes `null`.
    pub(super) async fn exchange(
        &self,
        request: Builder,
        body: String,
    ) -> Result<(StatusCode, Value), Status> {
        let request = request.body(Body::new(Full::from(body)));
        let request = request.map_err(|error| Status::internal(error.to_string()))?;
        let answered = async {
            let answer = self.http.clone().call(request).await?;
            let (head, body) = answer.into_parts();
            let body = body.collect().await?.to_bytes();
            Ok((
                head.status,
                serde_json::from_slice(&body).unwrap_or(Value::Null),
            ))
        };
        let late = |_| Status::deadline_exceeded("the call's deadline passed");
        let answer = tokio::time::timeout(self.timeout.saturating_add(SLACK), answered).await;
        answer.map_err(late)?
    }
}
