//! Compares the users and roles of the two clusters. The mirror cannot copy them, because no call returns a password, so a
//! revocation in the source would otherwise be undone when the clients move.

use super::remote::ClusterClient;
use super::settings::MirrorSettings;
use crate::pb::authpb::permission::Type;
use crate::pb::etcdserverpb::{self as pb, auth_client::AuthClient};
use crate::platform::TlsError;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};
use tonic::{Code, Status};

/// Interval between two comparisons.
const INTERVAL: Duration = Duration::from_secs(1);

/// Number of users or roles that are read at the same time.
const CALLS_MAX: usize = 32;

/// The result of one comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessVerdict {
    /// The destination allows nothing that the source denies, as far as the API shows.
    NoWider,
    /// The destination may allow more. Each item describes one difference.
    Wider(Vec<String>),
    /// The mirror's user may not read the users and roles of both clusters.
    Denied,
}

/// Compares the users and roles of a mirror's clusters, over connections of its own.
pub struct AccessComparison {
    from: ClusterClient,
    to: ClusterClient,
    /// The mirror's user in the destination, if it has another one in the source.
    own_user: Option<String>,
    /// The auth revisions of the source and the destination at the first comparison.
    first: Option<[u64; 2]>,
    /// The latest verdict, and the auth revisions for which it holds.
    latest: Option<([u64; 2], AccessVerdict)>,
}

impl AccessComparison {
    /// Creates a comparison, which does not connect yet.
    ///
    /// # Errors
    /// Returns an error if the TLS files cannot be loaded.
    pub fn new(settings: &MirrorSettings) -> Result<AccessComparison, TlsError> {
        let [from, to] =
            [&settings.from, &settings.to].map(|it| it.login.as_ref().map(|it| &it.name));
        Ok(AccessComparison {
            from: ClusterClient::new(&settings.from, false)?,
            to: ClusterClient::new(&settings.to, false)?,
            own_user: to.filter(|_| to != from).cloned(),
            first: None,
            latest: None,
        })
    }

    /// Compares once a second, and reports each verdict with the time at which its comparison began.
    pub async fn run(mut self, report: &dyn Fn(AccessVerdict, Instant)) -> ! {
        let mut is_denied = false;
        loop {
            let began = Instant::now();
            // Every denied call costs the cluster new logins.
            let compared = match is_denied {
                true => Ok(AccessVerdict::Denied),
                false => self.compare().await,
            };
            match compared {
                Ok(verdict) => report(verdict, began),
                Err(status) if status.message().contains("permission denied") => {
                    is_denied = true;
                    continue;
                }
                // The mirror itself reports a cluster that it cannot use.
                Err(_) => {
                    self.from.switch_member();
                    self.to.switch_member();
                }
            }
            sleep_until(began + INTERVAL).await;
        }
    }

    async fn compare(&mut self) -> Result<AccessVerdict, Status> {
        let (is_on, source) = auth_status(&self.from).await?;
        if !is_on {
            return Ok(AccessVerdict::NoWider);
        }
        let (is_on, destination) = auth_status(&self.to).await?;
        if !is_on {
            return Ok(AccessVerdict::Wider(vec![
                "authentication switched off".to_owned(),
            ]));
        }
        let revisions = source.zip(destination).map(<[u64; 2]>::from);
        if let Some((_, verdict)) = self.latest.as_ref().filter(|it| Some(it.0) == revisions) {
            return Ok(verdict.clone());
        }
        let allowed = grants(&self.from, None).await?;
        let found = grants(&self.to, self.own_user.as_ref()).await?;
        let mut differences = Vec::from_iter(found.difference(&allowed).cloned());
        if let Some([source, destination]) = revisions {
            // A new password shows only in the number of changes.
            let [first_source, first_destination] =
                *self.first.get_or_insert([source, destination]);
            let missing = (source.saturating_sub(first_source))
                .saturating_sub(destination.saturating_sub(first_destination));
            if missing > 0 && differences.is_empty() {
                differences.push(format!(
                    "{missing} fewer changes of users and roles since the mirror started, such as a new password (restart \
                     the mirror if none is missing)"
                ));
            }
        }
        let verdict = match differences.is_empty() {
            true => AccessVerdict::NoWider,
            false => AccessVerdict::Wider(differences),
        };
        self.latest = revisions.map(|revisions| (revisions, verdict.clone()));
        Ok(verdict)
    }
}

/// Returns whether authentication is on, and the auth revision, which etcd 3.4 does not tell.
async fn auth_status(cluster: &ClusterClient) -> Result<(bool, Option<u64>), Status> {
    let status = cluster.call_member(pb::AuthStatusRequest {}, |channel, request| async move {
        AuthClient::new(channel).auth_status(request).await
    });
    match status.await {
        Ok(status) => Ok((status.enabled, Some(status.auth_revision))),
        Err(status) if status.code() == Code::Unimplemented => Ok((cluster.has_token(), None)),
        Err(status) => Err(status),
    }
}

/// Describes every user except `skipped`, each of its roles, and each permission of those roles.
async fn grants(
    cluster: &ClusterClient,
    skipped: Option<&String>,
) -> Result<BTreeSet<String>, Status> {
    let client = |channel| AuthClient::new(channel).max_decoding_message_size(usize::MAX);
    let list = cluster.call_member(pb::AuthUserListRequest {}, |channel, request| async move {
        client(channel).user_list(request).await
    });
    let users = list
        .await?
        .users
        .into_iter()
        .filter(|name| Some(name) != skipped);
    let users = stream::iter(users).map(async |name| {
        let request = pb::AuthUserGetRequest { name: name.clone() };
        let user = cluster.call_member(request, |channel, request| async move {
            client(channel).user_get(request).await
        });
        user.await.map(|user| (name, user.roles))
    });
    let users: Vec<_> = users.buffered(CALLS_MAX).try_collect().await?;
    let held = BTreeSet::from_iter(users.iter().flat_map(|(_, roles)| roles));
    // The role `root` allows everything, and need not exist.
    let roles = stream::iter(held.into_iter().filter(|role| *role != "root")).map(async |name| {
        let request = pb::AuthRoleGetRequest { role: name.clone() };
        let role = cluster.call_member(request, |channel, request| async move {
            client(channel).role_get(request).await
        });
        role.await.map(|role| (name, role.perm))
    });
    let roles: Vec<_> = roles.buffered(CALLS_MAX).try_collect().await?;
    let mut grants = BTreeSet::new();
    for (user, roles) in &users {
        grants.insert(format!("the user {user:?}"));
        grants.extend(
            roles
                .iter()
                .map(|role| format!("the role {role:?} of the user {user:?}")),
        );
    }
    for (role, permissions) in roles {
        for permission in permissions {
            let (key, end) = (
                permission.key.escape_ascii(),
                permission.range_end.escape_ascii(),
            );
            let end = if permission.range_end.is_empty() {
                String::new()
            } else {
                format!(" up to \"{end}\"")
            };
            let kinds = [(Type::Read, "read"), (Type::Write, "write")].into_iter();
            let kinds = kinds
                .filter(|(kind, _)| [*kind, Type::Readwrite].contains(&permission.perm_type()));
            grants.extend(kinds.map(|(_, verb)| {
                format!("the permission of the role {role:?} to {verb} \"{key}\"{end}")
            }));
        }
    }
    Ok(grants)
}
