//! The ports of a member: for other members, for clients, and for whoever watches over it.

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

/// Listeners, each with whether it is secured, if there are certificates.
pub(super) type Ports = Vec<(Listener, bool)>;

/// Where clients come in, and whoever watches over the member.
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

    /// Serves until `stop`; clients only once the member is `sound`.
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
        // Whoever watches over the member is answered from the beginning.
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

/// Each comes with whether it is secured, if there are certificates.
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

/// Serves until it is aborted.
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

/// Serves once the member is known to be `sound`.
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
