//! Closes a connection once a new handshake would reject the other side's certificate: it has expired or been revoked, or its
//! CA is no longer trusted. Only a handshake checks a certificate, so it would otherwise work for as long as it stays connected.

use super::cause::explain;
use super::material::TrustFiles;
use super::verifier::{CertificateVerifier, TlsSide};
use crate::platform::blocking;
use crate::platform::net::abortable_stream::{AbortHandle, AbortableStream};
use crate::platform::net::log_limit::WarningRateLimiter;
use rustls::pki_types::{CertificateDer, UnixTime};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The open connections of one TLS configuration. One task checks them all, for as long as there are any.
pub(super) struct OpenConnections {
    /// The role of the other side.
    side: TlsSide,
    /// The connections that the task has not seen yet, or `None` if no task runs.
    added: Mutex<Option<Vec<OpenConnection>>>,
    trust: Mutex<(Option<TrustFiles>, CertificateVerifier)>,
    warnings: WarningRateLimiter,
}

struct OpenConnection {
    peer: String,
    chain: Vec<CertificateDer<'static>>,
    /// Unix time in seconds at which the chain must be verified again, even if the files do not change.
    due: u64,
    handle: AbortHandle,
}

impl OpenConnections {
    /// `verifier` applies until `files` change.
    pub(super) fn new(
        side: TlsSide,
        files: Option<TrustFiles>,
        verifier: CertificateVerifier,
    ) -> Arc<OpenConnections> {
        Arc::new(OpenConnections {
            side,
            added: Mutex::default(),
            trust: Mutex::new((files, verifier)),
            warnings: WarningRateLimiter::default(),
        })
    }

    /// Returns `stream`, which fails once `connections` no longer accept the `chain` that `peer` has presented on it.
    pub(super) fn add<S>(
        connections: Option<&Arc<OpenConnections>>,
        peer: String,
        chain: Vec<CertificateDer<'static>>,
        stream: S,
    ) -> AbortableStream<S> {
        let (stream, handle) = AbortableStream::new(stream);
        if let Some(connections) = connections {
            let mut added = lock(&connections.added);
            if added.is_none() {
                tokio::spawn(Arc::clone(connections).run());
            }
            added.get_or_insert_default().push(OpenConnection {
                peer,
                chain,
                due: 0,
                handle,
            });
        }
        stream
    }

    async fn run(self: Arc<Self>) {
        let mut open = Vec::new();
        loop {
            sleep(POLL_INTERVAL).await;
            {
                // This precedes the reading of the files, which are thus at least as new as those of each handshake.
                let mut added = lock(&self.added);
                open.append(added.get_or_insert_default());
                open.retain(|it| !it.handle.is_stream_dropped());
                if open.is_empty() {
                    *added = None;
                    return;
                }
            }
            open = blocking(|| self.close_rejected(open));
        }
    }

    /// Returns the connections that stay open.
    fn close_rejected(&self, open: Vec<OpenConnection>) -> Vec<OpenConnection> {
        let (files, verifier) = &mut *lock(&self.trust);
        let has_changed = files.as_mut().is_some_and(|files| files.update(verifier));
        let now = UnixTime::now();
        let check = |mut connection: OpenConnection| {
            if !has_changed && now.as_secs() < connection.due {
                return Some(connection);
            }
            let (leaf, others) = connection.chain.split_first()?;
            let Err(error) = verifier.verify(leaf, others, self.side, now) else {
                connection.due = verifier.next_expiry(&connection.chain, now);
                return Some(connection);
            };
            let (peer, error) = (connection.peer, explain(&error));
            if let Some(suppressed) = self.warnings.admit(error.clone(), Instant::now()) {
                tracing::warn!(%peer, %error, suppressed, "closed a connection whose certificate is no longer valid");
            }
            connection.handle.abort();
            None
        };
        open.into_iter().filter_map(check).collect()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
