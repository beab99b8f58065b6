//! Admin operations before and after plans: inspecting the cluster's auth state and removing the plans' data.

use crate::failure::Failure;
use crate::members::Members;
use crate::names::{Names, ROOT};
use crate::revisions::Revisions;
use futures_util::stream::{self, StreamExt as _};
use gatehouse::pb::etcdserverpb as pb;
use pb::auth_client::AuthClient;
use pb::kv_client::KvClient;
use pb::watch_client::WatchClient;
use pb::watch_request::RequestUnion;
use std::time::Duration;
use tokio::time::timeout;

/// Timeout for the watch that finds the revisions written by other clients.
const WATCHED: Duration = Duration::from_secs(60);

/// Auth state of the cluster before the first plan.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    /// Whether authentication was enabled.
    pub(crate) is_on: bool,
    /// Names of all users other than root.
    pub(crate) others: Vec<String>,
    /// Whether the root user existed.
    pub(crate) has_root: bool,
    /// Whether the root role existed.
    has_role: bool,
}

impl Members {
    /// Logs in and reads the cluster's current auth state.
    pub(crate) async fn find(&self) -> Result<Found, Failure> {
        let is_on = self.log_in().await?;
        let (users, roles) = (self.users().await?, self.roles().await?);
        Ok(Found {
            is_on,
            has_root: users.iter().any(|user| user == ROOT),
            has_role: roles.iter().any(|role| role == ROOT),
            others: users.into_iter().filter(|user| user != ROOT).collect(),
        })
    }

    async fn users(&self) -> Result<Vec<String>, Failure> {
        let request = pb::AuthUserListRequest {};
        let answer = self.ask("listing the users", request, |channel, request| async {
            AuthClient::new(channel).user_list(request).await
        });
        Ok(answer.await?.users)
    }

    async fn roles(&self) -> Result<Vec<String>, Failure> {
        let request = pb::AuthRoleListRequest {};
        let answer = self.ask("listing the roles", request, |channel, request| async {
            AuthClient::new(channel).role_list(request).await
        });
        Ok(answer.await?.roles)
    }

    /// Waits until every member is up to date, so that the next plan's clients cannot see the previous plan's state.
    pub(crate) async fn catch_up(&self) -> Result<(), Failure> {
        for (member, channel) in (1..).zip(&self.channels) {
            let what = format!("reading at {}", self.url(member));
            let channel = std::slice::from_ref(channel);
            let read = |channel, request| async { KvClient::new(channel).range(request).await };
            self.ask_one_of(channel, &what, nothing(), read).await?;
        }
        Ok(())
    }

    /// Returns the cluster's current revision.
    pub(crate) async fn revision(&self) -> Result<i64, Failure> {
        let answer = self.ask(
            "reading the revision",
            nothing(),
            |channel, request| async { KvClient::new(channel).range(request).await },
        );
        Ok(answer.await?.header.map_or(0, |header| header.revision))
    }

    /// Finds the revisions after `base` that changed keys outside the plan's namespace.
    pub(crate) async fn revisions(&self, base: i64, names: &Names) -> Result<Revisions, Failure> {
        let newest = self.revision().await?;
        let mut foreign = Vec::new();
        if newest > base {
            let told = timeout(WATCHED, self.told((base + 1, newest), names, &mut foreign)).await;
            let late = |_| Failure::Cluster("a watch did not tell what was written".to_owned());
            told.map_err(late)??;
        }
        Ok(Revisions { base, foreign })
    }

    async fn told(
        &self,
        (first, last): (i64, i64),
        names: &Names,
        foreign: &mut Vec<i64>,
    ) -> Result<(), Failure> {
        let create = pb::WatchCreateRequest {
            key: "\0".into(),
            range_end: "\0".into(),
            start_revision: first,
            ..pb::WatchCreateRequest::default()
        };
        let message = pb::WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(create)),
        };
        let opened = self.ask("watching all keys", message, |channel, request| async {
            // Keep the request stream open, because closing it would end the watch.
            let request = request.map(|open| stream::iter([open]).chain(stream::pending()));
            let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
            client.watch(request).await
        });
        let mut answers = opened.await?;
        let broken = |why: &str| Failure::Cluster(format!("watching all keys: {why}"));
        loop {
            let answer = answers.message().await;
            let answer = answer.map_err(|status| Failure::refused("watching all keys", &status))?;
            let answer = answer.ok_or_else(|| broken("the stream ended"))?;
            if answer.canceled {
                return Err(broken("what was written is compacted already"));
            }
            for event in answer.events {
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

    /// Disables authentication, as plans expect at their start, unless the cluster has other users.
    pub(crate) async fn open(&self, found: &Found) -> Result<(), Failure> {
        if found.is_on && found.others.is_empty() {
            self.disable().await?;
        }
        Ok(())
    }

    async fn disable(&self) -> Result<(), Failure> {
        let request = pb::AuthDisableRequest {};
        let done = self.ask("auth disable", request, |channel, request| async {
            AuthClient::new(channel).auth_disable(request).await
        });
        done.await?;
        self.log_in().await.map(drop)
    }

    /// Removes a plan's keys, users and roles, and restores the original authentication setting.
    pub(crate) async fn clean(&self, found: &Found, names: &Names) -> Result<(), Failure> {
        self.log_in().await?;
        let (key, range_end) = names.range();
        let request = pb::DeleteRangeRequest {
            key: key.into(),
            range_end: range_end.into(),
            prev_kv: false,
        };
        self.ask(
            "deleting a plan's keys",
            request,
            |channel, request| async { KvClient::new(channel).delete_range(request).await },
        )
        .await?;
        let is_on = self.token().is_some();
        if !found.is_on && is_on {
            self.disable().await?;
        }
        for name in self.users().await? {
            if names.has_name(&name) || name == ROOT && !found.has_root {
                self.delete_user(name).await?;
            }
        }
        for role in self.roles().await? {
            if names.has_name(&role) || role == ROOT && !found.has_role {
                self.delete_role(role).await?;
            }
        }
        if found.is_on && !is_on {
            let request = pb::AuthEnableRequest {};
            let done = self.ask("auth enable", request, |channel, request| async {
                AuthClient::new(channel).auth_enable(request).await
            });
            done.await?;
            self.log_in().await?;
        }
        Ok(())
    }

    async fn delete_user(&self, name: String) -> Result<(), Failure> {
        let request = pb::AuthUserDeleteRequest { name };
        let done = self.ask(
            "deleting a plan's user",
            request,
            |channel, request| async { AuthClient::new(channel).user_delete(request).await },
        );
        gone(done.await.map(|_| ()), "user name not found")
    }

    async fn delete_role(&self, role: String) -> Result<(), Failure> {
        let request = pb::AuthRoleDeleteRequest { role };
        let done = self.ask(
            "deleting a plan's role",
            request,
            |channel, request| async { AuthClient::new(channel).role_delete(request).await },
        );
        gone(done.await.map(|_| ()), "role name not found")
    }
}

/// Returns a range request for a key that is not expected to exist.
fn nothing() -> pb::RangeRequest {
    pb::RangeRequest {
        key: "\0".into(),
        ..pb::RangeRequest::default()
    }
}

/// Treats an error containing `text` as success, because an earlier attempt of the retried delete may have succeeded.
fn gone(done: Result<(), Failure>, text: &str) -> Result<(), Failure> {
    match done {
        Err(Failure::Cluster(said)) if said.contains(text) => Ok(()),
        done => done,
    }
}
