//! Assembles and runs a complete member: the raft node, its peer listeners and its client listeners.

mod binding;
mod first_start;
mod listeners;
mod parts;

pub use parts::{MemberDependencies, MemberTlsConfig, ServerError, WaitCallback};

use crate::api::{ApiOptions, ApiRouters, BrowserAccessRules, CredentialVerifiers};
use crate::audit::AuditLog;
use crate::config::{
    AutoCompactionRetention, Config, CorruptionCheckConfig, HttpEndpointConfig,
    OptionalMemberConfig, PasswordHash, STALENESS_OFF,
};
use crate::credential::jwt::Jwt;
use crate::credential::passwords::PasswordHasher;
use crate::node::{
    MemberError, Node, NodeError, OpenedStore, RunningMember, StartOptions, reset_root_password,
};
use crate::platform::{Readiness, WatchChannelReceiver, WatchChannelSender, watched};
use binding::{ListenerList, listen_mixed};
use listeners::{Listeners, peer_options, serve_peers, spawn_all};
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
    parts: MemberDependencies,
    stop: watch::Receiver<bool>,
) -> Result<(), ServerError> {
    let extras = OptionalMemberConfig::default();
    run_with_wait_callback(config, extras, parts, stop, None, &|_| ()).await
}

/// Runs one member like [`run`], with additional configuration. Signals `ready` once clients can be served. Before its
/// first start, a new member waits for its peers. During that wait, `on_wait` is called with a message that names those
/// peers. When the wait is over, it is called with an empty string.
///
/// # Errors
/// Returns the errors of [`run`].
pub async fn run_with_wait_callback(
    config: Config,
    extras: OptionalMemberConfig,
    parts: MemberDependencies,
    stop: watch::Receiver<bool>,
    ready: Option<oneshot::Sender<()>>,
    on_wait: WaitCallback<'_>,
) -> Result<(), ServerError> {
    let open = |audit| {
        AuditLog::open(
            audit,
            &parts.disk,
            parts.clock.clone(),
            Arc::clone(&parts.observer),
        )
    };
    let opened = extras.audit.as_ref().map(open).transpose();
    let (audit, _writer) = opened.map_err(MemberError::Disk)?.unzip();
    let audit = audit.unwrap_or_default();
    if let Some(limit) = extras.max_staleness.filter(|it| *it != STALENESS_OFF) {
        tracing::info!(
            ?limit,
            "--max-staleness is set: all calls need a recent quorum"
        );
    }
    let ended = run_member(config, extras, parts, stop, ready, on_wait, &audit).await;
    audit.close().await;
    ended
}

async fn run_member(
    config: Config,
    extras: OptionalMemberConfig,
    mut parts: MemberDependencies,
    mut stop: watch::Receiver<bool>,
    ready: Option<oneshot::Sender<()>>,
    on_wait: WaitCallback<'_>,
    audit: &AuditLog,
) -> Result<(), ServerError> {
    // Bind the ports first: a second server with the same flags must fail before it touches the disk.
    let (plain, unix) = (&extras.listen_peer_plain, &extras.listen_unix.peers);
    let peer_listeners = listen_mixed(&config.listen_peer, plain, unix, None).await?;
    let ports = (peer_listeners, Listeners::open(&config, &extras).await?);
    let credentials = CredentialVerifiers {
        passwords: PasswordHasher::new(config.bcrypt_cost, config.password_workers),
        jwt: parts.jwt.take().inspect(Jwt::start_reloading),
        clock: parts.clock.clone(),
    };
    let (stop_member, member_stopped) = watch::channel(false);
    let (stop_clients, clients_stopped) = watch::channel(false);
    parts.tls = audit_handshakes(parts.tls, audit);
    let options = (&extras, on_wait, audit);
    let started = start_member(options, config, &parts, member_stopped, ports, &mut stop).await?;
    let Some((mut member, (peer_listeners, listeners))) = started else {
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
    let CorruptionCheckConfig { at_start, every } = member.node.config().comparisons;
    let checks_corruption = at_start || !every.is_zero();
    let (verified, verified_receiver) = watched(!at_start);
    let (close, closing) = watched(false);
    let answers = ApiRouters::new(
        member.node.clone(),
        credentials,
        api_rules(&extras, verified_receiver.clone(), closing, audit),
    );
    let (set_ready, readiness) = readiness(member.node.config());
    let options = (extras.clients, &readiness);
    let clients = listeners.serve(&answers, &tls.clients, options, &clients_stopped);
    let comparison = checks_corruption.then(|| tokio::spawn(member.comparison.run(verified)));
    let compacts = extras.retention != AutoCompactionRetention::Everything;
    let compaction = compacts.then(|| tokio::spawn(member.compaction.run(extras.retention)));
    let (node, password) = (member.node.clone(), extras.root_password.clone());
    let ready = (set_ready, ready);
    let announcement = tokio::spawn(announce_ready(node, password, verified_receiver, ready));
    let correction = tokio::spawn(member.node.clone().correct_lease_deadlines());
    let ended = tokio::select! {
        biased;
        ended = &mut member.task => Some(ended),
        _ = stop.wait_for(|stop| *stop) => None,
    };
    if ended.is_none()
        && let Err(reason) = member.node.hand_over().await
    {
        tracing::warn!(%reason, "leadership transfer before shutdown failed; the other members must elect a leader");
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
    let tasks = peers.into_iter().chain([announcement, correction]);
    for task in tasks.chain(comparison).chain(compaction) {
        task.abort();
    }
    ended
        .map_err(|panic| ServerError::Panicked(panic.to_string()))?
        .map_err(ServerError::from)
}

/// Starts the member, and returns it together with the listeners.
///
/// A member that is new, restored or forced first asks its peers. Returns `None` if `stop` is signalled meanwhile.
async fn start_member(
    (extras, on_wait, audit): (&OptionalMemberConfig, WaitCallback<'_>, &AuditLog),
    mut config: Config,
    parts: &MemberDependencies,
    stop_member: watch::Receiver<bool>,
    mut ports: (ListenerList, Listeners),
    stop: &mut watch::Receiver<bool>,
) -> Result<Option<(RunningMember, (ListenerList, Listeners))>, ServerError> {
    let version_config = extras.age;
    let mut options = StartOptions {
        version_config,
        lease_checkpoints: extras.lease_checkpoints,
        force_new_cluster: extras.force_new_cluster,
        ..StartOptions::default()
    };
    let tls = &parts.tls;
    let store = loop {
        let uses_tls = tls.to_peers.is_some();
        match OpenedStore::open(&config, options, uses_tls, parts.disk.clone()).await {
            Err(MemberError::Blank) => {}
            opened => break opened?,
        }
        let confirmed = match config.joins {
            true => first_start::join(&mut config, version_config, tls, ports, stop).await?,
            false => {
                first_start::wait_for_peers(&config, extras, tls, ports, stop, on_wait).await?
            }
        };
        let Some(returned) = confirmed else {
            return Ok(None);
        };
        (ports, options.is_unknown) = (returned, true);
    };
    let recovered = store.recovered_member(&config)?;
    let start = |store| {
        RunningMember::start_audited(
            store,
            audit.clone(),
            config.clone(),
            parts.clock.clone(),
            Arc::clone(&parts.observer),
            tls.to_peers.clone(),
            stop_member,
        )
    };
    let Some(recovered) = recovered.filter(|_| !extras.ignores_running_peers) else {
        return Ok(Some((start(store).await?, ports)));
    };
    let (peers, clients) = ports;
    let started =
        first_start::ask_and_start((&recovered, store), &config, tls, peers, stop, start).await?;
    Ok(started.map(|(member, peers)| (member, (peers, clients))))
}

/// Returns the readiness of a member that starts now, and its setter.
fn readiness(config: &Config) -> (WatchChannelSender<bool>, Readiness) {
    let (set_ready, is_ready) = watched(false);
    // The first election begins within two election timeouts.
    let expected_by = Instant::now() + 3 * config.election;
    (
        set_ready,
        Readiness {
            is_ready,
            expected_by,
        },
    )
}

fn audit_handshakes(mut tls: MemberTlsConfig, audit: &AuditLog) -> MemberTlsConfig {
    for (port, tls) in [("client", &mut tls.clients), ("peer", &mut tls.peers)] {
        let (Some(tls), audit) = (tls, audit.clone()) else {
            continue;
        };
        tls.report_refusals(Arc::new(move |client, cause, suppressed| {
            audit.refused_handshake(port, client, cause, suppressed);
        }));
    }
    tls
}

fn api_rules(
    extras: &OptionalMemberConfig,
    verified: WatchChannelReceiver<bool>,
    closing: WatchChannelReceiver<bool>,
    audit: &AuditLog,
) -> ApiOptions {
    let HttpEndpointConfig {
        gateway,
        origins,
        hosts,
        v2,
        ..
    } = extras.http.clone();
    ApiOptions {
        verified,
        gateway,
        browsers: BrowserAccessRules { origins, hosts },
        skips_reconfig_check: extras.skips_reconfig_check,
        max_staleness: extras.max_staleness,
        response_memory_bytes: extras.response_memory_bytes,
        record_call_durations: extras.times_calls,
        not_serving_during_defrag: extras.yields_to_defragment,
        v2,
        closing,
        audit: audit.clone(),
    }
}

/// Announces that the member can serve clients, by logging a message and signalling `ready`.
///
/// The function first waits until `verified` is true (the corruption check at startup has passed or is disabled), a
/// quorum exists, and this member has caught up. If `root_password` is given, it is set as the password of `root`
/// before the announcement.
async fn announce_ready(
    node: Node,
    root_password: Option<PasswordHash>,
    verified: WatchChannelReceiver<bool>,
    (set_ready, ready): (WatchChannelSender<bool>, Option<oneshot::Sender<()>>),
) {
    if verified.wait_for(|verified| *verified).await.is_none() {
        return;
    }
    let timeout = node.config().request_timeout();
    loop {
        let mut introduced = node.introduce(Instant::now() + timeout).await;
        if let (Ok(()), Some(hash)) = (&introduced, &root_password) {
            introduced = reset_root_password(&node, hash, Instant::now() + timeout).await;
        }
        match introduced {
            Ok(()) => {
                tracing::info!("ready to serve client requests");
                set_ready.set(true);
                if let Some(ready) = ready {
                    // The receiver may have been dropped.
                    let _ = ready.send(());
                }
                return;
            }
            Err(NodeError::Stopped) => return,
            // There is no quorum yet, or the member is overloaded.
            Err(reason) => {
                let members = node.view().state.members().count();
                tracing::warn!(%reason, members, "not ready: waiting for a majority of the members");
                tokio::time::sleep(node.config().heartbeat).await;
            }
        }
    }
}
