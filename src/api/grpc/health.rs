//! The standard gRPC health service (`grpc.health.v1.Health`), which load balancers and probes call without
//! credentials. It only reports whether the member serves calls at all. `/readyz` has the detailed checks.

use super::call_metrics::{ResponseStream, record_end, record_start, record_stream_end};
use super::interruptible::interruptible_stream;
use super::status::unknown_service;
use crate::api::service::Api;
use crate::metrics::GrpcMethodId;
use futures_util::future::ready;
use futures_util::stream::{self, StreamExt as _, once, unfold};
use std::sync::Arc;
use tonic::{Request, Response, Status};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::{Health, SERVICE_NAME};
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

/// Service name with which a health request asks about the server as a whole. As in etcd, no other name is known.
const WHOLE_SERVER: &str = "";

const CHECK: GrpcMethodId = GrpcMethodId::of(SERVICE_NAME, "Check");
const WATCH: GrpcMethodId = GrpcMethodId::of(SERVICE_NAME, "Watch");

pub(super) struct HealthService(pub(super) Arc<Api>);

#[tonic::async_trait]
impl Health for HealthService {
    async fn check(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<HealthCheckResponse>, Status> {
        let handling = record_start(&self.0, CHECK, &request);
        let answer = match request.get_ref().service.as_str() {
            WHOLE_SERVER => Ok(Response::new(health_response(serving_status(
                self.0.is_serving(),
            )))),
            _ => Err(unknown_service()),
        };
        record_end(handling, answer)
    }

    type WatchStream = ResponseStream<HealthCheckResponse>;

    async fn watch(
        &self,
        request: Request<HealthCheckRequest>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let handling = record_start(&self.0, WATCH, &request);
        let answers: Self::WatchStream = if request.get_ref().service == WHOLE_SERVER {
            let api = Arc::clone(&self.0);
            Box::pin(unfold(None, move |last_reported| {
                let api = Arc::clone(&api);
                async move {
                    let is_serving = api.wait_for_serving_change(last_reported).await?;
                    Some((
                        Ok(health_response(serving_status(is_serving))),
                        Some(is_serving),
                    ))
                }
            }))
        } else {
            // The protocol keeps the stream open, because an unknown service may become known later.
            let unknown = Ok(health_response(ServingStatus::ServiceUnknown));
            Box::pin(once(ready(unknown)).chain(stream::pending()))
        };
        let answers = interruptible_stream(&self.0, false, answers);
        record_stream_end(handling, Ok(Response::new(answers)))
    }
}

fn serving_status(is_serving: bool) -> ServingStatus {
    match is_serving {
        true => ServingStatus::Serving,
        false => ServingStatus::NotServing,
    }
}

fn health_response(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse {
        status: status.into(),
    }
}
