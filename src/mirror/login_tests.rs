//! Tests of the mirror's logins, against a server that reports an expired token as etcd 3.5.1 does for a watch.

#![expect(clippy::unwrap_used, reason = "a test")]

use super::error::MirrorError;
use super::remote::ClusterClient;
use super::settings::MirrorConnectionSettings;
use crate::pb::etcdserverpb as pb;
use crate::platform::{RequestRouter, ServeOptions, bind, serve, simulate};
use axum::body::Body;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use prost::Message as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

const ADDRESS: &str = "10.0.0.1:2379";
const DENIED: &str = "etcdserver: permission denied";

/// Returns a server whose logins return the tokens 1, 2 and so on. It accepts a watch only with `valid_token`.
fn server(valid_token: &'static str) -> RequestRouter {
    let logins = Arc::new(AtomicU32::new(1));
    let answer = move |request: http::Request<Body>| {
        let message = match request.headers().get("token") {
            None => pb::AuthenticateResponse {
                token: logins.fetch_add(1, Ordering::Relaxed).to_string(),
                header: None,
            }
            .encode_length_delimited_to_vec(),
            Some(token) => pb::WatchResponse {
                created: true,
                canceled: token != valid_token,
                cancel_reason: DENIED.repeat(usize::from(token != valid_token)),
                ..Default::default()
            }
            .encode_length_delimited_to_vec(),
        };
        // For a short message, the delimiter is the last byte of gRPC's prefix.
        let body = Full::new(Bytes::from([vec![0; 4], message].concat()));
        let ok = (http::HeaderName::from_static("grpc-status"), 0.into());
        let trailers = std::future::ready(Some(Ok(http::HeaderMap::from_iter([ok]))));
        std::future::ready(Body::new(body.with_trailers(trailers)))
    };
    axum::Router::new().fallback(answer).into()
}

/// Returns whether the first response to a watch confirms it.
fn open_watch(valid_token: &'static str) -> Result<bool, MirrorError> {
    let machine = Some(("mirror", "10.0.0.1"));
    simulate(1, madsim::Config::default(), machine, move || async move {
        let listener = bind(ADDRESS.parse().unwrap()).await.unwrap();
        let (_stop, stopped) = tokio::sync::watch::channel(false);
        tokio::spawn(serve(
            listener,
            server(valid_token),
            ServeOptions::default(),
            stopped,
        ));
        let settings = MirrorConnectionSettings {
            members: vec![("source".to_owned(), ADDRESS.to_owned())],
            login: "user:password".parse().ok(),
            tls: None,
        };
        let client = ClusterClient::new(&settings, true).unwrap();
        let mut watch = client.watch(pb::WatchCreateRequest::default()).await?;
        Ok(watch.next().await?.created)
    })
}

#[test]
fn denied_watch_is_opened_again_after_a_new_login() {
    assert_eq!(open_watch("2"), Ok(true));
}

#[test]
fn watch_that_is_also_denied_after_new_logins_stops_the_mirror() {
    let denied = MirrorError::Permanent(format!("source: {DENIED}"));
    assert_eq!(open_watch("none"), Err(denied));
}
