//! Binds and serves a member's listeners for peers, clients and monitoring.

use super::parts::ServerError;
use crate::api::Answers;
use crate::config::{ClientRules, Config, Extras, HttpAddress};
use crate::node::{PeerService, PeerTimeouts};
use crate::platform::{
    Keepalive, Listener, ServeOptions, ServerTls, Watched, bind, deadline, serve,
};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// Bound listeners, each with a flag for whether it uses TLS if certificates are configured.
pub(super) type Ports = Vec<(Listener, bool)>;

/// The listeners for gRPC clients, HTTP clients and monitoring.
pub(super) struct Doors {
    pub(super) clients: Ports,
    pub(super) http: Ports,
    pub(super) metrics: Ports,
}

impl Doors {
    pub(super) async fn open(config: &Config, extras: &Extras) -> Result<Doors, ServerError> {
        let rules = &extras.http;
        Ok(Doors {
            clients: listen_mixed(&config.listen_client, &extras.listen_client_plain).await?,
            http: listen(&rules.listen_client).await?,
            metrics: listen(&rules.listen_metrics).await?,
        })
    }

    /// Spawns a task per listener that serves until `stop`. Client listeners start serving only once `sound` is true,
    /// after the startup corruption check.
    pub(super) fn serve(
        self,
        answers: &Answers,
        tls: &Option<ServerTls>,
        ClientRules { calls_max, pings }: ClientRules,
        sound: &Watched<bool>,
        stop: &watch::Receiver<bool>,
    ) -> Vec<JoinHandle<()>> {
        let options = |secure: bool, http1: Option<&axum::Router>| ServeOptions {
            tls: tls.clone().filter(|_| secure),
            calls_max,
            keepalive: pings.map(|(interval, timeout)| Keepalive { interval, timeout }),
            http1: http1.cloned(),
            ..ServeOptions::default()
        };
        let speaks_http = self.http.is_empty();
        let mut tasks = spawn_all(self.clients, |(listener, secure)| {
            let http = speaks_http.then(|| answers.http(secure && tls.is_some()));
            let router = match &http {
                Some(http) => answers.grpc.clone().fallback_service(http.clone()),
                None => answers.grpc.clone(),
            };
            let options = ServeOptions {
                traffic: Arc::clone(&answers.traffic),
                ..options(secure, http.as_ref())
            };
            serve_clients(listener, router, options, sound.clone(), stop.clone())
        });
        tasks.extend(spawn_all(self.http, |(listener, secure)| {
            let router = answers.http(secure);
            let options = options(secure, Some(&router));
            serve_clients(listener, router, options, sound.clone(), stop.clone())
        }));
        // Metrics and health checks are served without waiting for the corruption check.
        tasks.extend(spawn_all(self.metrics, |(listener, secure)| {
            let router = answers.observation.clone();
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

/// Binds the `secure` and `plain` addresses, marking each listener with whether it should use TLS.
pub(super) async fn listen_mixed(
    secure: &[SocketAddr],
    plain: &[SocketAddr],
) -> Result<Ports, ServerError> {
    let place = |secure| move |&address: &SocketAddr| HttpAddress { address, secure };
    let places = secure.iter().map(place(true));
    let places: Vec<_> = places.chain(plain.iter().map(place(false))).collect();
    listen(&places).await
}

pub(super) async fn listen(places: &[HttpAddress]) -> Result<Ports, ServerError> {
    let mut listeners = Vec::with_capacity(places.len());
    for HttpAddress { address, secure } in places {
        let listener = bind(*address).await.map_err(ServerError::Listen)?;
        listeners.push((listener, *secure));
    }
    Ok(listeners)
}

/// Serves the peer protocol on `listener` until the task is aborted.
pub(super) async fn serve_peers(listener: Listener, peers: PeerService, options: ServeOptions) {
    let router = tonic::service::Routes::new(peers.into_server())
        .into_axum_router()
        .layer(axum::middleware::from_fn(deadline));
    let (_never, stop) = watch::channel(false);
    serve(listener, router, options, stop).await;
}

pub(super) fn peer_options(config: &Config, tls: Option<ServerTls>) -> ServeOptions {
    ServeOptions {
        tls,
        ..PeerTimeouts::new(config).serve_options()
    }
}

/// Serves clients until `stop`, starting once `sound` shows that the startup corruption check has passed.
pub(super) async fn serve_clients(
    listener: Listener,
    router: axum::Router,
    options: ServeOptions,
    sound: Watched<bool>,
    mut stop: watch::Receiver<bool>,
) {
    let is_sound = tokio::select! {
        biased;
        known = sound.wait_for(|sound| *sound) => known.is_some(),
        _ = stop.wait_for(|stop| *stop) => false,
    };
    if is_sound {
        serve(listener, router, options, stop).await;
    }
}
