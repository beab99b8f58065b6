//! Binds and serves a member's listeners for peers, clients and monitoring.

use super::binding::{ListenerList, listen, listen_mixed};
use super::parts::ServerError;
use crate::api::ApiRouters;
use crate::config::{ClientConnectionConfig, Config, OptionalMemberConfig};
use crate::node::{PeerService, PeerTimeouts};
use crate::platform::{
    ConnectionLimit, Keepalive, Listener, Readiness, RequestRouter, ServeOptions, ServerTls, serve,
};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// The member's listeners for gRPC clients, for HTTP clients, and for monitoring.
pub(super) struct Listeners {
    pub(super) clients: ListenerList,
    pub(super) http: ListenerList,
    pub(super) metrics: ListenerList,
}

impl Listeners {
    pub(super) async fn open(
        config: &Config,
        extras: &OptionalMemberConfig,
    ) -> Result<Listeners, ServerError> {
        let (rules, unix) = (&extras.http, &extras.listen_unix);
        let plain = &extras.listen_client_plain;
        let limit = ConnectionLimit::of_process();
        let limit = Some(&limit);
        Ok(Listeners {
            clients: listen_mixed(&config.listen_client, plain, &unix.clients, limit).await?,
            http: listen(&rules.listen_client, &unix.http, limit).await?,
            metrics: listen(&rules.listen_metrics, &unix.metrics, limit).await?,
        })
    }

    /// Spawns one task per listener, which serves until `stop` is signalled.
    pub(super) fn serve(
        self,
        routers: &ApiRouters,
        tls: &Option<ServerTls>,
        (ClientConnectionConfig { calls_max, pings }, readiness): (
            ClientConnectionConfig,
            &Readiness,
        ),
        stop: &watch::Receiver<bool>,
    ) -> Vec<JoinHandle<()>> {
        let options = |secure: bool, http1: Option<&axum::Router>| ServeOptions {
            tls: tls.clone().filter(|_| secure),
            calls_max,
            keepalive: pings.map(|(interval, timeout)| Keepalive { interval, timeout }),
            http1: http1.cloned(),
            attaches_address: routers.needs_client_address,
            ..ServeOptions::default()
        };
        let shares_port_with_http = self.http.is_empty();
        let mut tasks = spawn_all(self.clients, |(listener, secure)| {
            let http = shares_port_with_http.then(|| routers.http(secure && tls.is_some()));
            let router = match &http {
                Some(http) => routers.grpc.clone().with_fallback(http.clone()),
                None => routers.grpc.clone(),
            };
            let options = ServeOptions {
                traffic: Arc::clone(&routers.traffic),
                readiness: Some(readiness.clone()),
                ..options(secure, http.as_ref())
            };
            serve(listener, router, options, stop.clone())
        });
        tasks.extend(spawn_all(self.http, |(listener, secure)| {
            let router = routers.http(secure);
            let options = options(secure, Some(&router));
            serve(listener, router, options, stop.clone())
        }));
        tasks.extend(spawn_all(self.metrics, |(listener, secure)| {
            let router = routers.monitoring.clone();
            let options = options(secure, Some(&router));
            serve(listener, router, options, stop.clone())
        }));
        tasks
    }
}

pub(super) fn spawn_all<L, F: Future<Output = ()> + Send + 'static>(
    listeners: Vec<L>,
    serve: impl Fn(L) -> F,
) -> Vec<JoinHandle<()>> {
    listeners
        .into_iter()
        .map(|listener| tokio::spawn(serve(listener)))
        .collect()
}

/// Serves the peer protocol on `listener` until the task is aborted.
pub(super) async fn serve_peers(listener: Listener, peers: PeerService, options: ServeOptions) {
    let router = RequestRouter::default().with_service(peers.into_server());
    let (_never, stop) = watch::channel(false);
    serve(listener, router, options, stop).await;
}

pub(super) fn peer_options(config: &Config, tls: Option<ServerTls>) -> ServeOptions {
    ServeOptions {
        tls,
        ..PeerTimeouts::new(config).serve_options()
    }
}
