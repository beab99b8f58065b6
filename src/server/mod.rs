//! Assembles and runs a complete member: the node, its peer listeners and its client listeners.

mod doors;
mod parts;
mod waiting;

pub use parts::{Parts, ServerError, Tls, Told};

use crate::api::{Answers, BrowserRules, Credentials, Rules};
use crate::config::{Age, Comparisons, Config, Extras, HttpRules, Retention};
use crate::credential::passwords::Passwords;
use crate::node::{Member, MemberError, Node, NodeError};
use crate::platform::{Watched, watched};
use doors::{Doors, Ports, listen_mixed, peer_options, serve_peers, spawn_all};
use std::sync::Arc;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

/// Runs one member until `stop` is `true` or its sender is dropped. Calls in progress then get a few seconds to finish.
///
/// # Errors
/// Returns [`ServerError::Listen`] if a port cannot be bound, before the disk is touched. Otherwise returns the error
/// that stopped the member.
pub async fn run(
    config: Config,
    parts: Parts,
    stop: watch::Receiver<bool>,
) -> Result<(), ServerError> {
    run_with(config, Extras::default(), parts, stop, None).await
}

/// Runs one member like [`run`], with additional configuration. Signals `ready` once clients can be served.
///
/// # Errors
/// Returns the errors of [`run`].
pub async fn run_with(
    config: Config,
    extras: Extras,
    parts: Parts,
    stop: watch::Receiver<bool>,
    ready: Option<oneshot::Sender<()>>,
) -> Result<(), ServerError> {
    run_telling(config, extras, parts, stop, ready, &|_| ()).await
}

/// Runs one member like [`run_with`] and reports the wait before its first start. `waits` is called with a message that
/// names the awaited peers, and with an empty string when the wait is over.
///
/// # Errors
/// Returns the errors of [`run`].
pub async fn run_telling(
    config: Config,
    extras: Extras,
    mut parts: Parts,
    mut stop: watch::Receiver<bool>,
    ready: Option<oneshot::Sender<()>>,
    waits: Told<'_>,
) -> Result<(), ServerError> {
    // Bind the ports first: a second server with the same flags must fail before it touches the disk.
    let peer_listeners = listen_mixed(&config.listen_peer, &extras.listen_peer_plain).await?;
    let ports = (peer_listeners, Doors::open(&config, &extras).await?);
    let credentials = Credentials {
        passwords: Passwords::new(config.bcrypt_cost, config.password_workers),
        jwt: parts.jwt.take(),
        clock: parts.clock.clone(),
    };
    let (stop_member, member_stopped) = watch::channel(false);
    let (stop_clients, clients_stopped) = watch::channel(false);
    let how = (extras.age, waits);
    let started = start(how, config, &parts, member_stopped, ports, &mut stop).await?;
    let Some((mut member, (peer_listeners, doors))) = started else {
        return Ok(());
    };
    let tls = parts.tls;
    let peers = spawn_all(peer_listeners, |(listener, secure)| {
        let tls = tls.peers.clone().filter(|_| secure);
        serve_peers(
            listener,
            member.peers.clone(),
            peer_options(member.node.config(), tls),
        )
    });
    let (close, closing) = watched(false);
    let answers = Answers::new(member.node.clone(), credentials, rules(&extras, closing));
    let Comparisons { at_start, every } = member.node.config().comparisons;
    let compares = at_start || !every.is_zero();
    let (sound, known_sound) = watched(!at_start);
    let clients = doors.serve(
        &answers,
        &tls.clients,
        extras.clients,
        &known_sound,
        &clients_stopped,
    );
    let comparison = compares.then(|| tokio::spawn(member.comparison.run(sound)));
    let forgets = extras.retention != Retention::Everything;
    let compaction = forgets.then(|| tokio::spawn(member.compaction.run(extras.retention)));
    let announcement = tokio::spawn(announce(member.node.clone(), known_sound, ready));
    let ended = tokio::select! {
        biased;
        ended = &mut member.task => Some(ended),
        _ = stop.wait_for(|stop| *stop) => None,
    };
    if ended.is_none()
        && let Err(reason) = member.node.hand_over().await
    {
        tracing::warn!(%reason, "stopping as the leader: the others have to elect one");
    }
    close.set(true);
    // Calls in progress may still need the member, so it stops after them. Peer streams never end on their own and are
    // aborted.
    stop_clients.send_replace(true);
    for client in clients {
        // A panic in a listener task has already been reported, and affects only that listener.
        let _ = client.await;
    }
    stop_member.send_replace(true);
    let ended = match ended {
        Some(ended) => ended,
        None => member.task.await,
    };
    let tasks = peers.into_iter().chain([announcement]);
    for task in tasks.chain(comparison).chain(compaction) {
        task.abort();
    }
    ended
        .map_err(|panic| ServerError::Panicked(panic.to_string()))?
        .map_err(ServerError::from)
}

/// Starts the member. A member without data first waits until its peers confirm that it has not run before. Returns the
/// member and the listeners, or `None` if `stop` was signalled during that wait.
async fn start(
    (age, waits): (Age, Told<'_>),
    config: Config,
    parts: &Parts,
    stop_member: watch::Receiver<bool>,
    mut ports: (Ports, Doors),
    stop: &mut watch::Receiver<bool>,
) -> Result<Option<(Member, (Ports, Doors))>, ServerError> {
    let mut is_unknown = false;
    loop {
        let member = Member::start_as(
            (age, is_unknown),
            config.clone(),
            parts.disk.clone(),
            parts.clock.clone(),
            Arc::clone(&parts.observer),
            parts.tls.to_peers.clone(),
            stop_member.clone(),
        );
        match member.await {
            Err(MemberError::Blank) => {}
            started => return Ok(Some((started?, ports))),
        }
        let asked = waiting::for_others(&config, age, &parts.tls, ports, stop, waits).await?;
        let Some(returned) = asked else {
            return Ok(None);
        };
        (ports, is_unknown) = (returned, true);
    }
}

fn rules(extras: &Extras, closing: Watched<bool>) -> Rules {
    let HttpRules {
        gateway,
        origins,
        hosts,
        v2,
        ..
    } = extras.http.clone();
    Rules {
        gateway,
        browsers: BrowserRules { origins, hosts },
        times_calls: extras.times_calls,
        yields_to_defragment: extras.yields_to_defragment,
        v2,
        closing,
    }
}

/// Logs readiness and signals `ready` once clients can be served: a quorum exists and this member has caught up with
/// it.
async fn announce(node: Node, sound: Watched<bool>, ready: Option<oneshot::Sender<()>>) {
    if sound.wait_for(|sound| *sound).await.is_none() {
        return;
    }
    let patience = node.config().request_timeout();
    let members = node.config().members.len();
    loop {
        match node.introduce(Instant::now() + patience).await {
            Ok(()) => {
                tracing::info!("ready to serve client requests");
                if let Some(ready) = ready {
                    // The receiver may have been dropped.
                    let _ = ready.send(());
                }
                return;
            }
            Err(NodeError::Stopped) => return,
            // There is no quorum yet, or the member is overloaded.
            Err(reason) => {
                tracing::warn!(%reason, members, "not ready: waiting for a majority of the members");
                tokio::time::sleep(node.config().heartbeat).await;
            }
        }
    }
}

#[cfg(test)]
#[cfg(simulated)]
mod tests;
