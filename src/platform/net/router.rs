//! Passes each HTTP/2 request to the gRPC service that its path names, and all others to an HTTP router.
//!
//! tonic's own `Routes` goes through axum, which allocates about fifteen times for each call, for path parameters and
//! middleware that gRPC does not need.

use super::client_address::ClientAddress;
use super::deadline::{CallTimeout, grpc_timeout, within_deadline};
use super::extra_call::ExtraCall;
use super::tls::{CommonName, NamelessCertificate};
use crate::platform::Clock;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::{DATE, ORIGIN};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Uri};
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::server::NamedService;
use tower::{Service, ServiceExt as _};

type ResponseFuture = BoxFuture<'static, Result<Response<Body>, !>>;
type Handler = Arc<dyn Fn(Request<Body>) -> ResponseFuture + Send + Sync>;
type OriginCheck = Arc<dyn Fn(&HeaderMap, &Uri) -> bool + Send + Sync>;

/// Router for the HTTP/2 requests of a listener. It enforces the `grpc-timeout` of each gRPC call. Cloning it is cheap.
#[derive(Clone)]
pub struct RequestRouter(Arc<Routes>);

#[derive(Clone)]
struct Routes {
    /// The gRPC services with their full names, such as `etcdserverpb.KV`.
    services: Vec<(&'static str, Handler)>,
    fallback: axum::Router,
    /// Decides on a gRPC call with an `Origin`. A web page can make a browser send one, as a POST of plain text over HTTP/2.
    admits_origin: OriginCheck,
    address: Option<ClientAddress>,
    /// The CN of the client's certificate, if the client has a certificate.
    certificate: Option<Result<CommonName, NamelessCertificate>>,
}

/// A router without services, which answers every request with gRPC's error for an unknown method.
impl Default for RequestRouter {
    fn default() -> RequestRouter {
        tonic::service::Routes::default().into_axum_router().into()
    }
}

/// A router that passes every request to `fallback`.
impl From<axum::Router> for RequestRouter {
    fn from(fallback: axum::Router) -> RequestRouter {
        RequestRouter(Arc::new(Routes {
            services: Vec::new(),
            fallback,
            admits_origin: Arc::new(|_, _| false),
            address: None,
            certificate: None,
        }))
    }
}

impl RequestRouter {
    /// Adds a gRPC service that tonic has generated. Such a service is always ready for a call.
    pub(crate) fn with_service<S>(self, service: S) -> RequestRouter
    where
        S: Service<Request<Body>, Future = ResponseFuture>
            + NamedService
            + Clone
            + Send
            + Sync
            + 'static,
    {
        let handler: Handler = Arc::new(move |request| service.clone().call(request));
        self.changed(|routes| routes.services.push((S::NAME, handler)))
    }

    /// Sets the router for the requests that name no gRPC service.
    pub(crate) fn with_fallback(self, fallback: axum::Router) -> RequestRouter {
        self.changed(|routes| routes.fallback = fallback)
    }

    /// Admits the gRPC calls with an `Origin` that pass `check`. By default, all such calls are rejected.
    pub(crate) fn with_origins(
        self,
        check: impl Fn(&HeaderMap, &Uri) -> bool + Send + Sync + 'static,
    ) -> RequestRouter {
        self.changed(|routes| routes.admits_origin = Arc::new(check))
    }

    /// Adds the client's address to the extensions of every request.
    pub(super) fn with_address(self, address: ClientAddress) -> RequestRouter {
        self.changed(|routes| routes.address = Some(address))
    }

    /// Adds the CN of the client's certificate, or the lack of a CN, to the extensions of every request.
    pub(super) fn with_certificate(self, name: Option<CommonName>) -> RequestRouter {
        self.changed(|routes| routes.certificate = Some(name.ok_or(NamelessCertificate)))
    }

    fn changed(mut self, change: impl FnOnce(&mut Routes)) -> RequestRouter {
        change(Arc::make_mut(&mut self.0));
        self
    }

    /// Starts handling `request`, and returns the future of its response.
    pub(super) fn route<B>(&self, mut request: Request<B>) -> ResponseFuture
    where
        B: hyper::body::Body<Data = Bytes, Error: Into<axum::BoxError>> + Send + 'static,
    {
        if let Some(address) = &self.0.address {
            request.extensions_mut().insert(address.clone());
        }
        if let Some(Ok(name)) = &self.0.certificate {
            request.extensions_mut().insert(name.clone());
        } else if self.0.certificate.is_some() {
            request.extensions_mut().insert(NamelessCertificate);
        }
        let Some(handler) = self.handler(request.uri().path()) else {
            // Only gRPC calls can reserve memory for their headers.
            let extra = request.extensions().get::<ExtraCall>();
            if extra.is_some_and(|call| call.header_bytes > ExtraCall::UNRESERVED_BYTES_MAX) {
                return rejection(StatusCode::TOO_MANY_REQUESTS);
            }
            let response = self.0.fallback.clone().oneshot(request);
            return Box::pin(async { Ok(with_date(response.await?.map(Body::new))) });
        };
        let headers = request.headers();
        if headers.contains_key(ORIGIN) && !(self.0.admits_origin)(headers, request.uri()) {
            return rejection(StatusCode::FORBIDDEN);
        }
        let limit = grpc_timeout(headers);
        if let Some(limit) = limit {
            request.extensions_mut().insert(CallTimeout(limit));
        }
        let response = handler(request.map(Body::new));
        match limit {
            Some(limit) => Box::pin(async move {
                let in_time = within_deadline(limit, response).await;
                in_time.unwrap_or_else(|status| Ok(status.into_http()))
            }),
            None => response,
        }
    }

    /// Returns the service for a path of the form `/SERVICE/METHOD`.
    fn handler(&self, path: &str) -> Option<&Handler> {
        let (service, method) = path.strip_prefix('/')?.split_once('/')?;
        let (_, handler) = self.0.services.iter().find(|(name, _)| *name == service)?;
        (!method.is_empty()).then_some(handler)
    }
}

fn rejection(status: StatusCode) -> ResponseFuture {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    Box::pin(async { Ok(with_date(response)) })
}

fn with_date(mut response: Response<Body>) -> Response<Body> {
    let date = HeaderValue::try_from(httpdate::fmt_http_date(Clock::system().wall()));
    response
        .headers_mut()
        .insert(DATE, date.expect("a date is ASCII text"));
    response
}

/// Lets a gRPC client in the same process, such as the JSON gateway, call the services.
impl Service<Request<Body>> for RequestRouter {
    type Response = Response<Body>;
    type Error = !;
    type Future = ResponseFuture;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), !>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> ResponseFuture {
        self.route(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic_health::pb::health_server::SERVICE_NAME;

    #[test]
    fn only_a_response_outside_grpc_has_a_date() {
        let (_, health) = tonic_health::server::health_reporter();
        let router = RequestRouter::default().with_service(health);
        for (path, has_date) in [
            (format!("/{SERVICE_NAME}/None"), false),
            ("/health".to_owned(), true),
        ] {
            let response = router.route(Request::get(path).body(Body::empty()).unwrap());
            let response = futures_util::FutureExt::now_or_never(response)
                .unwrap()
                .unwrap();
            assert_eq!(response.headers().contains_key(DATE), has_date);
        }
    }

    #[test]
    fn large_headers_outside_grpc_are_rejected_only_beside_a_thousand_open_calls() {
        for (open_calls, bytes, status) in
            [(999, 9_000, 200), (1_000, 7_000, 200), (1_000, 9_000, 429)]
        {
            let request = Request::get("/health").header("padding", "x".repeat(bytes));
            let mut request = request.body(Body::empty()).unwrap();
            ExtraCall::mark(&mut request, open_calls);
            let response = RequestRouter::default().route(request);
            let response = futures_util::FutureExt::now_or_never(response).unwrap();
            assert_eq!(response.unwrap().status(), status);
        }
    }

    #[test]
    fn only_a_path_with_a_known_service_and_a_method_reaches_the_service() {
        let (_, health) = tonic_health::server::health_reporter();
        let router = RequestRouter::default().with_service(health);
        for (path, is_routed) in [
            (format!("/{SERVICE_NAME}/Check"), true),
            (format!("/{SERVICE_NAME}/"), false),
            (format!("/{SERVICE_NAME}"), false),
            (format!("/{SERVICE_NAME}2/Check"), false),
            (format!("//{SERVICE_NAME}/Check"), false),
            (String::new(), false),
        ] {
            assert_eq!(router.handler(&path).is_some(), is_routed, "{path}");
        }
    }
}
