//! Metrics for the member's JWT keys, with which an operator follows a key rotation.

use super::Api;
use crate::credential::jwt::Jwt;
use crate::metrics::MetricsResponse;

impl Api {
    pub(super) fn add_jwt_metrics(&self, page: &mut MetricsResponse) {
        let status = self.jwt.as_ref().map(Jwt::key_status).unwrap_or_default();
        page.gauge(
            "gatehouse_jwt_trusted_keys",
            "Number of keys whose JWTs the member accepts.",
            status.trusted as f64,
        );
        page.counter(
            "gatehouse_jwt_key_reloads_total",
            "Number of times that the member has loaded changed JWT key files.",
            status.reloads,
        );
        page.gauge(
            "gatehouse_jwt_key_files_invalid",
            "Whether a JWT key file is unreadable or invalid, so that the member uses earlier keys.",
            f64::from(status.is_outdated),
        );
    }
}
