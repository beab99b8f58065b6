//! Admin operations that run before and after each test plan. They read the cluster's auth state and remove the data
//! that the plan created.

use crate::error::LiveError;
use crate::members::AdminClient;
use crate::namespace::{PlanNamespace, ROOT};
use crate::revisions::ClusterToPlanRevisionMap;
use futures_util::FutureExt as _;
use futures_util::stream::{self, StreamExt as _, TryStreamExt as _};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::black_box::RuleSet;
use pb::auth_client::AuthClient;
use pb::cluster_client::ClusterClient;
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use pb::maintenance_client::MaintenanceClient;
use pb::watch_client::WatchClient;
use pb::watch_request::RequestUnion;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

/// Timeout of the watch on all keys that runs after a test plan. That watch finds the revisions that were written by
/// clients outside the plan.
const WATCH_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum number of admin requests that are in flight at once.
const CONCURRENT_REQUESTS_MAX: usize = 32;

/// Auth state of the cluster before the first test plan runs.
#[derive(Clone, Debug)]
pub(crate) struct InitialAuthState {
    /// Whether authentication was enabled before the first test plan ran.
    pub(crate) is_auth_enabled: bool,
    /// Names of all users other than root.
    pub(crate) other_users: Vec<String>,
    /// Whether the root user existed.
    pub(crate) has_root: bool,
    /// Whether the role `root` existed before the first test plan ran.
    pub(crate) has_root_role: bool,
}

impl AdminClient {
    /// Logs in and reads the cluster's current auth state.
    pub(crate) async fn read_auth_state(&self) -> Result<InitialAuthState, LiveError> {
        let is_auth_enabled = self.log_in().await?;
        let (users, roles) = (self.users().await?, self.roles().await?);
        Ok(InitialAuthState {
            is_auth_enabled,
            has_root: users.iter().any(|user| user == ROOT),
            has_root_role: roles.iter().any(|role| role == ROOT),
            other_users: users.into_iter().filter(|user| user != ROOT).collect(),
        })
    }

    /// Detects whether the cluster runs etcd or Gatehouse, and returns the checker's rule set for that server.
    ///
    /// The version does not tell the two apart, because Gatehouse reports an etcd version. This method looks at the
    /// HashKV response instead, in which only Gatehouse sets the field `applied_index`.
    ///
    /// Call [`AdminClient::read_auth_state`] first, because that method logs in.
    pub(crate) async fn detect_rules(&self) -> Result<RuleSet, LiveError> {
        let what = "detecting the server (--rules makes this optional)";
        let request = pb::HashKvRequest::default();
        let response = self.request(what, request, |channel, request| async {
            MaintenanceClient::new(channel).hash_kv(request).await
        });
        Ok(match response.await?.applied_index {
            0 => RuleSet::Etcd,
            _ => RuleSet::Gatehouse,
        })
    }

    async fn users(&self) -> Result<Vec<String>, LiveError> {
        let request = pb::AuthUserListRequest {};
        let response = self.request("listing the users", request, |channel, request| async {
            AuthClient::new(channel).user_list(request).await
        });
        Ok(response.await?.users)
    }

    async fn roles(&self) -> Result<Vec<String>, LiveError> {
        let request = pb::AuthRoleListRequest {};
        let response = self.request("listing the roles", request, |channel, request| async {
            AuthClient::new(channel).role_list(request).await
        });
        Ok(response.await?.roles)
    }

    /// Waits until every member is up to date, so that the clients of the next test plan cannot see data of the
    /// previous one. Returns the cluster's revision.
    pub(crate) async fn catch_up(&self) -> Result<i64, LiveError> {
        let reads = (1..)
            .zip(&self.channels)
            .map(|(member, channel)| async move {
                let what = format!("reading at {}", self.url(member));
                let channel = std::slice::from_ref(channel);
                let read = |channel, request| async { KvClient::new(channel).range(request).await };
                let response = self.request_via(channel, &what, missing_key_request(), read);
                Ok(response.await?.header.map_or(0, |header| header.revision))
            });
        let revisions = self.run_all(reads).await?;
        Ok(revisions.into_iter().max().unwrap_or_default())
    }

    /// Runs independent requests, and returns their results.
    ///
    /// While authentication is off, the requests run concurrently, so that the cluster commits them together. Otherwise
    /// they run in turn, because each of them may invalidate or replace root's token.
    async fn run_all<T>(
        &self,
        requests: impl IntoIterator<Item = impl Future<Output = Result<T, LiveError>>>,
    ) -> Result<Vec<T>, LiveError> {
        let limit = self.token().map_or(CONCURRENT_REQUESTS_MAX, |_| 1);
        stream::iter(requests).buffered(limit).try_collect().await
    }

    /// Returns the peer URL of one of the members.
    pub(crate) async fn any_peer_url(&self) -> Result<String, LiveError> {
        let request = pb::MemberListRequest::default();
        let response = self.request("listing the members", request, |channel, request| async {
            ClusterClient::new(channel).member_list(request).await
        });
        let members = response.await?.members.into_iter();
        let url = members.flat_map(|member| member.peer_ur_ls).next();
        url.ok_or_else(|| {
            LiveError::Cluster("listing the members: no member has a peer URL".to_owned())
        })
    }

    /// Returns the cluster's current revision.
    async fn revision(&self) -> Result<i64, LiveError> {
        let response = self.request(
            "reading the revision",
            missing_key_request(),
            |channel, request| async { KvClient::new(channel).range(request).await },
        );
        Ok(response.await?.header.map_or(0, |header| header.revision))
    }

    /// Finds the revisions after `base` that were written by clients outside the test plan. Such a revision is
    /// recognised by a changed key that lies outside the plan's namespace `names`.
    pub(crate) async fn revisions(
        &self,
        base: i64,
        names: &PlanNamespace,
    ) -> Result<ClusterToPlanRevisionMap, LiveError> {
        let newest = self.revision().await?;
        let mut foreign = Vec::new();
        if newest > base {
            let watched = timeout(
                WATCH_TIMEOUT,
                self.collect_foreign_revisions((base + 1, newest), names, &mut foreign),
            )
            .await;
            let timed_out = |_| {
                LiveError::Cluster("timed out while watching all keys to find the writes of clients outside the plan".to_owned())
            };
            watched.map_err(timed_out)??;
        }
        Ok(ClusterToPlanRevisionMap { base, foreign })
    }

    async fn collect_foreign_revisions(
        &self,
        (first, last): (i64, i64),
        names: &PlanNamespace,
        foreign: &mut Vec<i64>,
    ) -> Result<(), LiveError> {
        let create = pb::WatchCreateRequest {
            key: "\0".into(),
            range_end: "\0".into(),
            start_revision: first,
            ..pb::WatchCreateRequest::default()
        };
        let message = pb::WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(create)),
        };
        let opened = self.request("watching all keys", message, |channel, request| async {
            // Keep the request stream open, because closing it would end the watch.
            let request = request.map(|open| stream::iter([open]).chain(stream::pending()));
            let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
            client.watch(request).await
        });
        let mut responses = opened.await?;
        let broken = |reason: &str| LiveError::Cluster(format!("watching all keys: {reason}"));
        loop {
            let response = responses.message().await;
            let response = response
                .map_err(|status| LiveError::request_failed("watching all keys", &status))?;
            let response = response.ok_or_else(|| broken("the stream ended"))?;
            if response.canceled {
                return Err(broken(
                    "cannot replay the writes made during the plan, because their revisions have been compacted",
                ));
            }
            for event in response.events {
                let Some(pair) = event.kv else { continue };
                if !names.has_key(&pair.key) && foreign.last() != Some(&pair.mod_revision) {
                    foreign.push(pair.mod_revision);
                }
                if pair.mod_revision >= last {
                    return Ok(());
                }
            }
        }
    }

    /// Disables authentication, because a test plan expects authentication to be off when the plan starts. Does nothing
    /// if the cluster is shared, which means that it has users other than root.
    pub(crate) async fn disable_auth_unless_shared(
        &self,
        initial: &InitialAuthState,
    ) -> Result<(), LiveError> {
        if initial.is_auth_enabled && initial.other_users.is_empty() {
            self.disable_auth().await?;
        }
        Ok(())
    }

    async fn disable_auth(&self) -> Result<(), LiveError> {
        let request = pb::AuthDisableRequest {};
        let done = self.request("auth disable", request, |channel, request| async {
            AuthClient::new(channel).auth_disable(request).await
        });
        done.await?;
        self.log_in().await.map(drop)
    }

    /// Removes a test plan's keys, users, roles and `leases` from the cluster. Also restores the authentication setting
    /// (enabled or disabled) that is recorded in `initial`.
    pub(crate) async fn clean(
        &self,
        initial: &InitialAuthState,
        names: &PlanNamespace,
        leases: &BTreeSet<i64>,
    ) -> Result<(), LiveError> {
        let is_auth_enabled = self.log_in().await?;
        if !initial.is_auth_enabled && is_auth_enabled {
            self.disable_auth().await?;
        }
        let (mut users, mut roles) = (self.users().await?, self.roles().await?);
        users.retain(|user| names.has_name(user) || user == ROOT && !initial.has_root);
        roles.retain(|role| names.has_name(role) || role == ROOT && !initial.has_root_role);
        let mut deletions = vec![self.delete_keys(names).boxed_local()];
        deletions.extend(
            users
                .into_iter()
                .map(|user| self.delete_user(user).boxed_local()),
        );
        deletions.extend(
            roles
                .into_iter()
                .map(|role| self.delete_role(role).boxed_local()),
        );
        deletions.extend(leases.iter().map(|id| self.revoke_lease(*id).boxed_local()));
        self.run_all(deletions).await?;
        if initial.is_auth_enabled && !is_auth_enabled {
            let request = pb::AuthEnableRequest {};
            let done = self.request("auth enable", request, |channel, request| async {
                AuthClient::new(channel).auth_enable(request).await
            });
            done.await?;
            self.log_in().await?;
        }
        Ok(())
    }

    async fn delete_keys(&self, names: &PlanNamespace) -> Result<(), LiveError> {
        let (key, range_end) = names.range();
        let request = pb::DeleteRangeRequest {
            key: key.into(),
            range_end: range_end.into(),
            prev_kv: false,
        };
        let done = self.request(
            "deleting a plan's keys",
            request,
            |channel, request| async { KvClient::new(channel).delete_range(request).await },
        );
        done.await.map(drop)
    }

    async fn revoke_lease(&self, id: i64) -> Result<(), LiveError> {
        let request = pb::LeaseRevokeRequest { id };
        let done = self.request(
            "revoking a plan's lease",
            request,
            |channel, request| async { LeaseClient::new(channel).lease_revoke(request).await },
        );
        ignore_not_found(done.await.map(drop), "requested lease not found")
    }

    async fn delete_user(&self, name: String) -> Result<(), LiveError> {
        let request = pb::AuthUserDeleteRequest { name };
        let done = self.request(
            "deleting a plan's user",
            request,
            |channel, request| async { AuthClient::new(channel).user_delete(request).await },
        );
        ignore_not_found(done.await.map(|_| ()), "user name not found")
    }

    async fn delete_role(&self, role: String) -> Result<(), LiveError> {
        let request = pb::AuthRoleDeleteRequest { role };
        let done = self.request(
            "deleting a plan's role",
            request,
            |channel, request| async { AuthClient::new(channel).role_delete(request).await },
        );
        ignore_not_found(done.await.map(|_| ()), "role name not found")
    }
}

/// Returns a Range request for a key that is not expected to exist. It serves as a cheap linearizable read.
fn missing_key_request() -> pb::RangeRequest {
    pb::RangeRequest {
        key: "\0".into(),
        ..pb::RangeRequest::default()
    }
}

/// Returns `Ok` if `result` is an error whose message contains `text`, and otherwise returns `result` unchanged. This
/// is for retried deletes, which fail with "not found" if an earlier attempt succeeded.
fn ignore_not_found(result: Result<(), LiveError>, text: &str) -> Result<(), LiveError> {
    match result {
        Err(LiveError::Cluster(message)) if message.contains(text) => Ok(()),
        result => result,
    }
}
