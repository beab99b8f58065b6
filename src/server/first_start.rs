//! First start of a member that joins a cluster, or begins a history as a new, restored or forced member. It already listens
//! while it asks its peers, so that such members can answer each other and monitoring can see why a member is not ready.

use super::binding::ListenerList;
use super::listeners::{Listeners, peer_options};
use super::parts::{MemberTlsConfig, ServerError, WaitCallback};
use crate::api;
use crate::config::{Config, OptionalMemberConfig, RollingUpgradeConfig};
use crate::node::{
    MemberError, OpenedStore, RecoveredMember, RunningMember, confirm_first_start, fetch_ids,
    first_start_peer_router,
};
use crate::platform::{Listener, ServeOptions, serve_for_now, watched};
use axum::Router;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// Longest time for which a joining member leaves its clients waiting, including liveness probes.
const QUIET_TIME_MAX: Duration = Duration::from_secs(1);

/// Waits until the peers confirm that this member has never run before. Meanwhile, the member's listeners answer peers
/// and health checks. Returns the listeners for reuse, or `None` if `stop` was signalled.
///
/// # Errors
/// Returns [`MemberError::CannotJoin`](crate::node::MemberError::CannotJoin) if a peer reports that the member has run
/// before.
pub(super) async fn wait_for_peers(
    config: &Config,
    extras: &OptionalMemberConfig,
    tls: &MemberTlsConfig,
    (peers, listeners): (ListenerList, Listeners),
    stop: &mut watch::Receiver<bool>,
    on_wait: WaitCallback<'_>,
) -> Result<Option<(ListenerList, Listeners)>, ServerError> {
    let (reason, reason_receiver) = watched(String::new());
    let (peer_router, client_router) = (
        first_start_peer_router(config.cluster_id),
        api::waiting_router(reason_receiver, extras.age.version),
    );
    let peers = serve_peers(peers, &peer_router, config, tls);
    let clients = serve_clients(listeners, &client_router, tls);
    let confirmed = tokio::select! {
        biased;
        _ = stop.wait_for(|stop| *stop) => None,
        confirmed = confirm_first_start(config, extras, tls.to_peers.as_ref(), |text| {
            on_wait(text);
            reason.set(text.to_owned());
        }) => Some(confirmed),
    };
    let listeners = reclaim_client_listeners(clients).await?;
    let ports = (reclaim_listeners(peers).await?, listeners);
    match confirmed {
        None => Ok(None),
        Some(confirmed) => Ok(confirmed.map(|()| Some(ports))?),
    }
}

/// Like [`wait_for_peers`], for a member that joins a running cluster. Its ids are stored in `config`. The peer port stays
/// silent, because this member must not confirm the first start of another.
pub(super) async fn join(
    config: &mut Config,
    RollingUpgradeConfig { version, .. }: RollingUpgradeConfig,
    tls: &MemberTlsConfig,
    (peers, mut listeners): (ListenerList, Listeners),
    stop: &mut watch::Receiver<bool>,
) -> Result<Option<(ListenerList, Listeners)>, ServerError> {
    let quiet_time = config.election.min(QUIET_TIME_MAX);
    let mut joined = pin!(async {
        tokio::select! {
            biased;
            _ = stop.wait_for(|stop| *stop) => None,
            fetched = fetch_ids(config, version, tls.to_peers.as_ref()) => Some(fetched),
        }
    });
    // A join is usually quick, and the calls that arrive meanwhile should wait for it rather than fail.
    let joined = if let Ok(joined) = tokio::time::timeout(quiet_time, joined.as_mut()).await {
        joined
    } else {
        let (_reason, reason) =
            watched("this member has no data, and waits for a peer to let it join".to_owned());
        let clients = serve_clients(listeners, &api::waiting_router(reason, version), tls);
        let joined = joined.await;
        listeners = reclaim_client_listeners(clients).await?;
        joined
    };
    Ok(joined.transpose()?.map(|()| (peers, listeners)))
}

/// Gives `store` to `start` once the peers of the `recovered` member allow it, and answers them until it has started. Its clients wait,
/// because that takes only a few election timeouts. Returns `None` if `stop` was signalled.
pub(super) async fn ask_and_start<F: Future<Output = Result<RunningMember, MemberError>>>(
    (recovered, store): (&RecoveredMember, OpenedStore),
    config: &Config,
    tls: &MemberTlsConfig,
    peers: ListenerList,
    stop: &mut watch::Receiver<bool>,
    start: impl FnOnce(OpenedStore) -> F,
) -> Result<Option<(RunningMember, ListenerList)>, ServerError> {
    let peers = serve_peers(peers, &recovered.router(), config, tls);
    let asked = tokio::select! {
        biased;
        _ = stop.wait_for(|stop| *stop) => None,
        asked = recovered.ask_peers(config, tls.to_peers.as_ref()) => Some(asked),
    };
    let started = match asked {
        Some(Ok(())) => start(store).await.map(Some),
        Some(Err(refusal)) if refusal.is_lasting => {
            (store.remember_other_recovery().await).and(Err(refusal.error))
        }
        Some(Err(refusal)) => Err(refusal.error),
        None => Ok(None),
    };
    let peers = reclaim_listeners(peers).await?;
    Ok(started?.map(|member| (member, peers)))
}

fn serve_peers(
    peers: ListenerList,
    router: &Router,
    config: &Config,
    tls: &MemberTlsConfig,
) -> TemporaryServers {
    let options = |secure| peer_options(config, tls.peers.clone().filter(|_| secure));
    serve_temporarily(peers, router, &options)
}

fn serve_clients(
    listeners: Listeners,
    router: &Router,
    tls: &MemberTlsConfig,
) -> [TemporaryServers; 3] {
    let options = |secure| ServeOptions {
        tls: tls.clients.clone().filter(|_| secure),
        http1: Some(router.clone()),
        ..ServeOptions::default()
    };
    [listeners.clients, listeners.http, listeners.metrics]
        .map(|ports| serve_temporarily(ports, router, &options))
}

async fn reclaim_client_listeners(
    [clients, http, metrics]: [TemporaryServers; 3],
) -> Result<Listeners, ServerError> {
    Ok(Listeners {
        clients: reclaim_listeners(clients).await?,
        http: reclaim_listeners(http).await?,
        metrics: reclaim_listeners(metrics).await?,
    })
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
