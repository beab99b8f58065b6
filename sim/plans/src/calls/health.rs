//! Health checks, over gRPC and HTTP.

use super::CallContext;
use gatehouse_judge::record::{HealthProbe, Reply};
use http::Request;
use tonic::Status;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

impl CallContext<'_> {
    pub(super) async fn health(&self, probe: HealthProbe) -> Result<Reply, Status> {
        let is_healthy = match probe {
            HealthProbe::Grpc => {
                let mut client = HealthClient::new(self.http.clone());
                let response = self
                    .await_response(client.check(self.request(HealthCheckRequest::default())))
                    .await?;
                response.status() == ServingStatus::Serving
            }
            HealthProbe::Health => self.succeeds("health?serializable=true").await?,
            HealthProbe::Readyz => self.succeeds("readyz").await?,
            HealthProbe::Livez => self.succeeds("livez").await?,
            _ => {
                return Err(Status::unimplemented("unsupported health probe"));
            }
        };
        Ok(Reply {
            healthy: is_healthy,
            ..Reply::default()
        })
    }

    async fn succeeds(&self, path: &str) -> Result<bool, Status> {
        let request = Request::get(format!("http://member/{path}"));
        let (status, _) = self.exchange(request, String::new()).await?;
        Ok(status.is_success())
    }
}
