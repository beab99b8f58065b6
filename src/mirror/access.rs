//! Checks that the destination has the source's users and roles. The mirror cannot copy them, because no call returns a password,
//! so a revocation in the source would be undone when the clients move.
//!
//! Every such change raises the source's auth revision. That must therefore be the one in the destination's backup, or one that
//! the operator has confirmed.

use super::position::PositionRecord;
use super::remote::{CALL_TIMEOUT, ClusterClient};
use super::settings::{AuthRevision, MirrorSettings};
use crate::pb::etcdserverpb::{self as pb, auth_client::AuthClient};
use crate::platform::{TlsError, with_deadline};
use bytes::Bytes;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use tonic::{Code, Response, Status};

/// Interval between two checks.
const INTERVAL: Duration = Duration::from_secs(1);

/// The result of one check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessVerdict {
    /// The source has no authentication, or the destination has all of its changes.
    Current,
    /// Only the source has authentication.
    DestinationIsOpen,
    /// The source has this auth revision, which is neither the backup's nor confirmed.
    Unconfirmed(AuthRevision),
}

/// Checks the auth revision of a mirror's source, over connections of its own.
pub struct AccessCheck {
    from: ClusterClient,
    to: ClusterClient,
    position_key: Bytes,
    prefix: String,
    confirmed: Option<AuthRevision>,
    /// Whether the source has authentication and hides its revision. Asking it again would fill its log with refusals.
    is_source_hidden: bool,
}

/// The answer of a cluster with authentication.
struct AuthStatus {
    revision: AuthRevision,
    backup_revision: Option<u64>,
}

impl AuthStatus {
    const HIDDEN: AuthStatus = AuthStatus {
        revision: AuthRevision::Unknown,
        backup_revision: None,
    };
}

impl AccessCheck {
    /// Creates a check, which does not connect yet.
    ///
    /// # Errors
    /// Returns an error if the TLS files cannot be loaded.
    pub fn new(settings: &MirrorSettings) -> Result<AccessCheck, TlsError> {
        Ok(AccessCheck {
            from: ClusterClient::new(&settings.from, false)?,
            to: ClusterClient::new(&settings.to, false)?,
            position_key: settings.position_key.clone().into(),
            prefix: settings.prefix.clone(),
            confirmed: settings.confirmed_auth_revision,
            is_source_hidden: false,
        })
    }

    /// Checks once a second, and reports each verdict with the time at which its check began.
    pub async fn run(mut self, report: &dyn Fn(AccessVerdict, Instant)) -> ! {
        loop {
            let began = Instant::now();
            if let Some(verdict) = self.check().await {
                report(verdict, began);
            } else {
                // The mirror itself reports a cluster that it cannot use.
                self.from.switch_member();
                self.to.switch_member();
            }
            sleep_until(began + INTERVAL).await;
        }
    }

    /// Returns `None` if a call has failed.
    async fn check(&mut self) -> Option<AccessVerdict> {
        let source = if self.is_source_hidden {
            Some(AuthStatus::HIDDEN)
        } else {
            auth_status(&self.from).await.ok()?
        };
        let Some(AuthStatus { revision, .. }) = source else {
            return Some(AccessVerdict::Current);
        };
        self.is_source_hidden = revision == AuthRevision::Unknown;
        let Some(destination) = auth_status(&self.to).await.ok()? else {
            return Some(AccessVerdict::DestinationIsOpen);
        };
        let is_current = |known: Option<u64>| known.map(AuthRevision::Known) == Some(revision);
        if self.confirmed == Some(revision) || is_current(destination.backup_revision) {
            return Some(AccessVerdict::Current);
        }
        let position = self.to.get(&self.position_key, 0).await.ok()?;
        let record = position.and_then(|it| PositionRecord::from_stored(&it, &self.prefix));
        if is_current(record.and_then(|record| record.auth_revision)) {
            return Some(AccessVerdict::Current);
        }
        Some(AccessVerdict::Unconfirmed(revision))
    }
}

/// Returns `None` if authentication is off.
async fn auth_status(cluster: &ClusterClient) -> Result<Option<AuthStatus>, Status> {
    let status = cluster.call_member(pb::AuthStatusRequest {}, |channel, request| async move {
        let status = match AuthClient::new(channel.clone()).auth_status(request).await {
            Ok(response) => {
                let status = response.into_inner();
                status.enabled.then(|| AuthStatus {
                    revision: AuthRevision::Known(status.auth_revision),
                    backup_revision: Some(status.backup_auth_revision).filter(|it| *it != 0),
                })
            }
            // etcd allows this call only to root, so a denial is no reason to log in.
            Err(denial) if denial.message().contains("permission denied") => {
                Some(AuthStatus::HIDDEN)
            }
            // etcd 3.4 lacks the call, but tells in its answer to any login whether authentication is on.
            Err(missing) if missing.code() == Code::Unimplemented => {
                let mut client = AuthClient::new(channel);
                let nobody = pb::AuthenticateRequest::default();
                match with_deadline(CALL_TIMEOUT, nobody, |it| client.authenticate(it)).await {
                    Err(error) if error.message().contains("authentication is not enabled") => None,
                    Err(error) if error.code() != Code::InvalidArgument => return Err(error),
                    _ => Some(AuthStatus::HIDDEN),
                }
            }
            Err(error) => return Err(error),
        };
        Ok(Response::new(status))
    });
    status.await
}
