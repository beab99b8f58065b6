//! First start of a member that bootstraps a cluster with other members. Its ports are already served while it waits
//! for its peers, so that waiting members can answer each other and monitoring can see why the member is not ready.

use super::doors::{Doors, Ports, peer_options};
use super::parts::{ServerError, Tls, Told};
use crate::api;
use crate::config::{Age, Config};
use crate::node::{ask_others, blank_answers};
use crate::platform::{Listener, ServeOptions, serve_for_now, watched};
use axum::Router;
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// Waits until the peers confirm that this member has not run before, serving its listeners meanwhile. Returns the
/// listeners, or `None` if `stop` was signalled.
///
/// # Errors
/// Returns [`MemberError::CannotJoin`](crate::node::MemberError::CannotJoin) if a peer reports that the member has run
/// before.
pub(super) async fn for_others(
    config: &Config,
    age: Age,
    tls: &Tls,
    (peers, doors): (Ports, Doors),
    stop: &mut watch::Receiver<bool>,
    told: Told<'_>,
) -> Result<Option<(Ports, Doors)>, ServerError> {
    let (reason, known_reason) = watched(String::new());
    let (to_peers, to_clients) = (
        blank_answers(config.cluster_id),
        api::waiting(known_reason, age.version),
    );
    let for_peers = |secure| peer_options(config, tls.peers.clone().filter(|_| secure));
    let for_clients = |secure| ServeOptions {
        tls: tls.clients.clone().filter(|_| secure),
        http1: Some(to_clients.clone()),
        ..ServeOptions::default()
    };
    let peers = lend(peers, &to_peers, &for_peers);
    let clients = lend(doors.clients, &to_clients, &for_clients);
    let http = lend(doors.http, &to_clients, &for_clients);
    let metrics = lend(doors.metrics, &to_clients, &for_clients);
    let asked = tokio::select! {
        biased;
        _ = stop.wait_for(|stop| *stop) => None,
        asked = ask_others(config, age, tls.to_peers.as_ref(), |text| {
            told(text);
            reason.set(text.to_owned());
        }) => Some(asked),
    };
    let doors = Doors {
        clients: returned(clients).await?,
        http: returned(http).await?,
        metrics: returned(metrics).await?,
    };
    let ports = (returned(peers).await?, doors);
    match asked {
        None => Ok(None),
        Some(asked) => Ok(asked.map(|()| Some(ports))?),
    }
}

/// Tasks that serve listeners temporarily, each with its own stop signal. Tasks that wait on a shared signal wake in
/// arbitrary order, which would make simulations non-deterministic.
type Lent = Vec<(watch::Sender<bool>, JoinHandle<(Listener, bool)>)>;

fn lend(ports: Ports, router: &Router, options: &dyn Fn(bool) -> ServeOptions) -> Lent {
    let lent = ports.into_iter().map(|(listener, secure)| {
        let (over, is_over) = watch::channel(false);
        let served = serve_for_now(listener, router.clone(), options(secure), is_over);
        (over, tokio::spawn(async move { (served.await, secure) }))
    });
    lent.collect()
}

async fn returned(lent: Lent) -> Result<Ports, ServerError> {
    let mut ports = Vec::with_capacity(lent.len());
    for (over, port) in lent {
        over.send_replace(true);
        let port = port.await;
        ports.push(port.map_err(|panic| ServerError::Panicked(panic.to_string()))?);
    }
    Ok(ports)
}
