//! The client-facing API. [`service`] implements each etcd RPC as plain Rust, [`grpc`] exposes those RPCs over gRPC,
//! and [`http`] serves the plain HTTP endpoints. Permission checks are not implemented here.

mod grpc;
mod http;
mod service;

#[cfg(all(test, simulated))]
mod tests;

use crate::node::Node;
use crate::platform::{Traffic, Watched};
use crate::state::v2::V2Auth;
use axum::Router;
pub(crate) use http::BrowserRules;
pub(crate) use http::waiting::waiting;
pub(crate) use service::Credentials;
use std::sync::Arc;

/// Options for the client-facing API: optional endpoints, browser rules and monitoring.
pub(crate) struct Rules {
    /// Whether the JSON gateway (`/v3/`) is enabled.
    pub(crate) gateway: bool,
    pub(crate) browsers: BrowserRules,
    /// Whether the metrics include histograms of call durations.
    pub(crate) times_calls: bool,
    /// Whether the gRPC health service reports `NOT_SERVING` during defragmentation.
    pub(crate) yields_to_defragment: bool,
    /// Authorisation mode of etcd's v2 API, or `None` if that API is disabled.
    pub(crate) v2: Option<V2Auth>,
    /// Becomes true when the member begins to shut down. Long-lived calls, such as watches, then end.
    pub(crate) closing: Watched<bool>,
}

/// The routers of one member, one for each kind of listener.
pub(crate) struct Answers {
    /// Router for the gRPC services. Any other HTTP/2 request is treated as a call to an unknown method.
    pub(crate) grpc: Router,
    /// Router for the monitoring endpoints: metrics and health checks.
    pub(crate) observation: Router,
    /// Byte counters for the connections of gRPC clients.
    pub(crate) traffic: Arc<Traffic>,
    http: Router,
    rules: Arc<BrowserRules>,
}

impl Answers {
    /// Builds the routers of one member.
    pub(crate) fn new(node: Node, credentials: Credentials, rules: Rules) -> Answers {
        let traffic = Arc::<Traffic>::default();
        let telling = service::Telling {
            times_calls: rules.times_calls,
            traffic: Arc::clone(&traffic),
            yields_to_defragment: rules.yields_to_defragment,
            closing: rules.closing,
        };
        let api = Arc::new(service::Api::new(node, credentials, telling));
        let grpc = grpc::router(Arc::clone(&api));
        let calls = rules.gateway.then(|| grpc.clone());
        Answers {
            grpc,
            http: http::router(Arc::clone(&api), calls, rules.v2),
            observation: http::observation(api),
            traffic,
            rules: Arc::new(rules.browsers),
        }
    }

    /// Returns the router for plain HTTP (non-gRPC) requests. `secure` says whether the listener uses TLS.
    pub(crate) fn http(&self, secure: bool) -> Router {
        http::guarded(self.http.clone(), Arc::clone(&self.rules), secure)
    }
}
