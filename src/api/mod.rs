//! The client-facing API. [`service`] implements each etcd RPC as plain Rust, [`grpc`] exposes those RPCs over gRPC,
//! and [`http`] serves the plain HTTP endpoints. Permission checks are not implemented here.

mod grpc;
mod http;
mod service;

use crate::audit::AuditLog;
use crate::node::Node;
use crate::platform::{RequestRouter, TrafficCounters, WatchChannelReceiver};
use crate::state::v2::V2PermissionCheckMode;
use axum::Router;
pub(crate) use http::BrowserAccessRules;
pub use http::gateway_route;
pub(crate) use http::waiting::waiting_router;
pub(crate) use service::CredentialVerifiers;
use std::sync::Arc;
use std::time::Duration;

/// Options for the client-facing API. They select the optional endpoints, restrict the allowed CORS origins and host
/// names, and configure monitoring.
pub(crate) struct ApiOptions {
    pub(crate) gateway: bool,
    pub(crate) browsers: BrowserAccessRules,
    /// Whether membership changes are allowed even if they may cost the cluster its quorum
    /// (`--strict-reconfig-check=false`).
    pub(crate) skips_reconfig_check: bool,
    pub(crate) max_staleness: Option<Duration>,
    pub(crate) response_memory_bytes: Option<usize>,
    pub(crate) record_call_durations: bool,
    /// Whether the gRPC health service reports `NOT_SERVING` during defragmentation.
    pub(crate) not_serving_during_defrag: bool,
    /// Whether etcd's v2 API is served, and where the permissions of its requests are checked. `None` disables the v2
    /// API.
    pub(crate) v2: Option<V2PermissionCheckMode>,
    /// Becomes true when the corruption check at startup has passed, or at once if it is disabled.
    pub(crate) verified: WatchChannelReceiver<bool>,
    /// Becomes true when the member begins to shut down. Long-lived calls, such as watches, then end.
    pub(crate) closing: WatchChannelReceiver<bool>,
    pub(crate) audit: AuditLog,
}

/// HTTP and gRPC routers of one member, one for each kind of listener.
pub(crate) struct ApiRouters {
    /// Router for the gRPC services. It answers an HTTP/2 request that matches no service with gRPC's error for an
    /// unknown method.
    pub(crate) grpc: RequestRouter,
    /// Router for the monitoring endpoints: metrics and health checks.
    pub(crate) monitoring: Router,
    /// Byte counters for the connections of gRPC clients.
    pub(crate) traffic: Arc<TrafficCounters>,
    /// Whether the listeners must attach the address of the client to each request.
    pub(crate) needs_client_address: bool,
    http: Router,
    rules: Arc<BrowserAccessRules>,
}

impl ApiRouters {
    pub(crate) fn new(
        node: Node,
        credentials: CredentialVerifiers,
        options: ApiOptions,
    ) -> ApiRouters {
        let traffic = Arc::<TrafficCounters>::default();
        let monitoring_options = service::MonitoringOptions {
            record_call_durations: options.record_call_durations,
            traffic: Arc::clone(&traffic),
            not_serving_during_defrag: options.not_serving_during_defrag,
            verified: options.verified,
            closing: options.closing,
            audit: options.audit.clone(),
        };
        let memory = options.response_memory_bytes;
        let api = service::Api::new(node, credentials, monitoring_options, memory)
            .with_max_staleness(options.max_staleness);
        let api = Arc::new(api.skipping_reconfig_check(options.skips_reconfig_check));
        let rules = Arc::new(options.browsers);
        let origins = Arc::clone(&rules);
        let grpc = grpc::router(Arc::clone(&api))
            .with_origins(move |headers, uri| origins.admits_origin(headers, uri));
        let gateway_services = options.gateway.then(|| grpc.clone());
        ApiRouters {
            grpc,
            http: http::router(Arc::clone(&api), gateway_services, options.v2),
            monitoring: http::monitoring_router(api),
            traffic,
            needs_client_address: options.audit.is_on(),
            rules,
        }
    }

    /// Returns the router for plain HTTP (non-gRPC) requests. `secure` says whether the listener uses TLS.
    pub(crate) fn http(&self, secure: bool) -> Router {
        http::with_browser_rules(self.http.clone(), Arc::clone(&self.rules), secure)
    }
}
