//! A gateway request that is ready to be forwarded to a gRPC service.

use super::body;
use super::codec::DynamicMessageCodec;
use crate::api::grpc::{JsonCall, RequestMemory};
use crate::api::http::text_body::TextSender;
use crate::api::service::Api;
use crate::audit::{CallProtocol, ClientAddressAndProtocol};
use crate::platform::{ClientAddress, ConnectionId, ExtraCall, RequestRouter};
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderName};
use prost_reflect::MethodDescriptor;
use std::sync::Arc;
use tonic::client::Grpc;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request};

/// HTTP headers that are forwarded as gRPC metadata under the same name.
const FORWARDED_HEADERS: [&str; 3] = ["authorization", "grpc-timeout", "x-request-id"];

/// Prefix of HTTP headers that are forwarded as gRPC metadata, in addition to `FORWARDED_HEADERS`. The prefix is
/// removed from the name.
const METADATA_PREFIX: &str = "grpc-metadata-";

/// A request to the JSON gateway that is ready to be forwarded as a gRPC call. It holds the gRPC method, the services
/// that implement the method, and the client's metadata.
pub(super) struct JsonGatewayCall {
    pub(super) method: MethodDescriptor,
    pub(super) body_bytes_max: usize,
    pub(super) sender: TextSender,
    api: Arc<Api>,
    services: RequestRouter,
    metadata: MetadataMap,
    extensions: Extensions,
}

impl JsonGatewayCall {
    /// Creates a call, taking its gRPC metadata from the HTTP request's `headers`. `connection` holds the
    /// request's extensions.
    pub(super) fn new(
        method: MethodDescriptor,
        (api, services): (Arc<Api>, RequestRouter),
        headers: &HeaderMap,
        connection: &Extensions,
        sender: TextSender,
    ) -> JsonGatewayCall {
        let mut forwarded = HeaderMap::new();
        for (name, value) in headers {
            let metadata_name: Option<HeaderName> =
                match name.as_str().strip_prefix(METADATA_PREFIX) {
                    Some(rest) => rest.parse().ok(),
                    None => FORWARDED_HEADERS
                        .contains(&name.as_str())
                        .then(|| name.clone()),
                };
            if let Some(name) = metadata_name {
                forwarded.append(name, value.clone());
            }
        }
        let mut extensions = Extensions::default();
        extensions.insert(ConnectionId::of(connection));
        extensions.insert(sender.delivery.clone());
        extensions.insert(JsonCall);
        if let Some(extra) = connection.get::<ExtraCall>() {
            extensions.insert(*extra);
        }
        // The address is known only while the audit log is on.
        let client = connection.get::<ClientAddress>().cloned();
        if client.is_some() {
            let protocol = CallProtocol::Json;
            extensions.insert(ClientAddressAndProtocol { client, protocol });
        }
        JsonGatewayCall {
            method,
            body_bytes_max: body::bytes_max(api.request_bytes_max()),
            sender,
            api,
            services,
            metadata: MetadataMap::from_headers(forwarded),
            extensions,
        }
    }

    /// Returns an empty reservation for the call's body.
    pub(super) fn memory(&self) -> RequestMemory {
        RequestMemory::new(
            Arc::clone(&self.api),
            self.metadata.as_ref(),
            &self.extensions,
        )
    }

    /// Returns everything that is needed to send `message` as a gRPC call. The four values are an in-process gRPC
    /// client, the request, the path of the method, and the codec.
    pub(super) fn into_request<M>(
        self,
        message: M,
    ) -> (
        Grpc<RequestRouter>,
        Request<M>,
        PathAndQuery,
        DynamicMessageCodec,
    ) {
        let service = self.method.parent_service().full_name().to_owned();
        let path = format!("/{service}/{}", self.method.name());
        (
            Grpc::new(self.services),
            Request::from_parts(self.metadata, self.extensions, message),
            path.parse()
                .expect("service and method names form a valid URI path"),
            DynamicMessageCodec::of(&self.method),
        )
    }
}
