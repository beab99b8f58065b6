//! First start of a member that bootstraps a cluster with other members. The member waits for its peers to confirm that
//! it has never run before. It already listens on its ports during that wait, so that waiting members can answer each
//! other and monitoring can see why the member is not ready.

use super::binding::ListenerList;
use super::listeners::{Listeners, peer_options};
use super::parts::{MemberTlsConfig, ServerError, WaitCallback};
use crate::api;
use crate::config::{Config, RollingUpgradeConfig};
use crate::node::{confirm_first_start, first_start_peer_router};
use crate::platform::{Listener, ServeOptions, serve_for_now, watched};
use axum::Router;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// Waits until the peers confirm that this member has never run before. Meanwhile, the member's listeners answer peers
/// and health checks. Returns the listeners for reuse, or `None` if `stop` was signalled.
///
/// # Errors
/// Returns [`MemberError::CannotJoin`](crate::node::MemberError::CannotJoin) if a peer reports that the member has run
/// before.
pub(super) async fn wait_for_peers(
    config: &Config,
    version_config: RollingUpgradeConfig,
    tls: &MemberTlsConfig,
    (peers, listeners): (ListenerList, Listeners),
    stop: &mut watch::Receiver<bool>,
    on_wait: WaitCallback<'_>,
) -> Result<Option<(ListenerList, Listeners)>, ServerError> {
    let (reason, reason_receiver) = watched(String::new());
    let (peer_router, client_router) = (
        first_start_peer_router(config.cluster_id),
        api::waiting_router(reason_receiver, version_config.version),
    );
    let for_peers = |secure| peer_options(config, tls.peers.clone().filter(|_| secure));
    let for_clients = |secure| ServeOptions {
        tls: tls.clients.clone().filter(|_| secure),
        http1: Some(client_router.clone()),
        ..ServeOptions::default()
    };
    let peers = serve_temporarily(peers, &peer_router, &for_peers);
    let clients = serve_temporarily(listeners.clients, &client_router, &for_clients);
    let http = serve_temporarily(listeners.http, &client_router, &for_clients);
    let metrics = serve_temporarily(listeners.metrics, &client_router, &for_clients);
    let confirmed = tokio::select! {
        biased;
        _ = stop.wait_for(|stop| *stop) => None,
        confirmed = confirm_first_start(config, version_config, tls.to_peers.as_ref(), |text| {
            on_wait(text);
            reason.set(text.to_owned());
        }) => Some(confirmed),
    };
    let listeners = Listeners {
        clients: reclaim_listeners(clients).await?,
        http: reclaim_listeners(http).await?,
        metrics: reclaim_listeners(metrics).await?,
    };
    let ports = (reclaim_listeners(peers).await?, listeners);
    match confirmed {
        None => Ok(None),
        Some(confirmed) => Ok(confirmed.map(|()| Some(ports))?),
    }
}

/// Tasks that answer requests on the listeners while a new member waits for its peers. Each item holds a task's stop
/// signal and its join handle.
///
/// The tasks do not share one stop signal. A shared signal would wake them in arbitrary order, which would make
/// simulations non-deterministic.
type TemporaryServers = Vec<(watch::Sender<bool>, JoinHandle<(Listener, bool)>)>;

fn serve_temporarily(
    ports: ListenerList,
    router: &Router,
    options: &dyn Fn(bool) -> ServeOptions,
) -> TemporaryServers {
    let servers = ports.into_iter().map(|(listener, secure)| {
        let (stop, stopped) = watch::channel(false);
        let served = serve_for_now(listener, router.clone(), options(secure), stopped);
        (stop, tokio::spawn(async move { (served.await, secure) }))
    });
    servers.collect()
}

async fn reclaim_listeners(servers: TemporaryServers) -> Result<ListenerList, ServerError> {
    let mut ports = Vec::with_capacity(servers.len());
    for (stop, port) in servers {
        stop.send_replace(true);
        let port = port.await;
        ports.push(port.map_err(|panic| ServerError::Panicked(panic.to_string()))?);
    }
    Ok(ports)
}
