//! The second part of the sequence of an election: an operator repairs the user and the role `root` while authentication
//! is off, on a disk so slow that several changes wait for the same sync.

use super::checked::{Checked, dump, expect, expect_errors};
use super::client::call;
use super::cluster::SequenceCluster;
use crate::support::session::Session;
use futures_util::future::join_all;
use gatehouse::pb::{authpb::UserAddOptions, etcdserverpb as pb};
use gatehouse_plans::rng::Rng;
use std::time::Duration;
use tokio::time::sleep;

const ROOT: &str = "root";

/// Time between two changes. It exceeds the network's latency, so they arrive in order.
const PAUSE: Duration = Duration::from_millis(30);

/// Duration of a sync. The changes of a round arrive before the first accepted one is applied.
const SYNC_TIME: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, Debug)]
enum Change {
    DeleteUser,
    AddUser { has_password: bool },
    SetMalformedHash,
    AddRole,
    DeleteRole,
}

#[derive(Default)]
struct Accounts {
    /// Whether the user has a password, if it exists.
    user: Option<bool>,
    has_role: bool,
    has_recovery_user: bool,
    revision: u64,
}

pub(super) async fn run(cluster: &mut SequenceCluster, rng: &mut Rng) -> Checked {
    use Change::{AddRole, AddUser, DeleteRole, DeleteUser, SetMalformedHash};
    let member = &mut cluster.members[0];
    member.crash();
    member.machine.disk().wipe();
    let (mut session, mut model) = (member.start().await?, Accounts::default());
    model.revision = auth_revision(&session).await?;
    for _ in 0..8 {
        let add = AddUser {
            has_password: rng.chance(0.5),
        };
        let mut changes = vec![DeleteRole, DeleteUser, add, SetMalformedHash, AddRole];
        changes.retain(|_| rng.chance(0.7));
        cluster.step(format_args!("send at once: {}", dump(&changes)));
        let member = &mut cluster.members[0];
        member.machine.disk().set_latency(SYNC_TIME..2 * SYNC_TIME);
        let calls = changes.iter().zip(0..).map(|(change, position)| {
            let session = &session;
            async move {
                sleep(position * PAUSE).await;
                change.send(session).await
            }
        });
        let results = join_all(calls).await;
        member.machine.disk().reset_latency();
        let mut earlier_errors = Vec::new();
        for (change, result) in changes.into_iter().zip(results) {
            earlier_errors.extend(model.error_of_malformed_hash());
            let errors = match (change, &result) {
                // This call may also be rejected before it is proposed, from any state since it arrived.
                (SetMalformedHash, Err(_)) if !earlier_errors.is_empty() => earlier_errors.clone(),
                _ => Vec::from_iter(model.apply(change)),
            };
            model.revision += u64::from(errors.is_empty());
            expect_errors(result, &errors)?;
        }
        if rng.chance(0.2) {
            cluster.step("reset the password of root");
            let member = &mut cluster.members[0];
            member.stop().await?;
            member.set_root_password(ROOT);
            session = member.start().await?;
            model.reset_root_password();
        }
        let revision = auth_revision(&session).await?;
        expect("the auth revision", revision, model.revision)?;
    }
    Ok(())
}

async fn auth_revision(session: &Session) -> Checked<u64> {
    let request = pb::AuthStatusRequest {};
    let status = call!(session, auth_client::AuthClient, auth_status, request);
    Ok(status.await?.auth_revision)
}

impl Change {
    async fn send(self, session: &Session) -> Checked {
        let name = ROOT.to_owned();
        match self {
            Change::DeleteUser => {
                let request = pb::AuthUserDeleteRequest { name };
                call!(session, auth_client::AuthClient, user_delete, request).await?;
            }
            // A password would be hashed first, and later changes would overtake this one.
            Change::AddUser { has_password } => {
                let request = pb::AuthUserAddRequest {
                    name,
                    hashed_password: if has_password { "aGFzaA==" } else { "" }.to_owned(),
                    options: Some(UserAddOptions {
                        no_password: !has_password,
                    }),
                    ..Default::default()
                };
                call!(session, auth_client::AuthClient, user_add, request).await?;
            }
            Change::SetMalformedHash => {
                let request = pb::AuthUserChangePasswordRequest {
                    name,
                    hashed_password: "not base64".to_owned(),
                    ..Default::default()
                };
                call!(
                    session,
                    auth_client::AuthClient,
                    user_change_password,
                    request
                )
                .await?;
            }
            Change::AddRole => session.add_role(ROOT).await?,
            Change::DeleteRole => {
                let request = pb::AuthRoleDeleteRequest { role: name };
                call!(session, auth_client::AuthClient, role_delete, request).await?;
            }
        }
        Ok(())
    }
}

impl Accounts {
    fn reset_root_password(&mut self) {
        self.revision += match self.user {
            None => 0,
            Some(true) => 1,
            // `docs/recovery.md`: "the password goes to a new user with the role `root`". It replaces an earlier one.
            Some(false) => 2 + u64::from(std::mem::replace(&mut self.has_recovery_user, true)),
        };
    }

    /// `docs/auth.md`: such a hash is rejected "unless the user was created without a password".
    fn error_of_malformed_hash(&self) -> Option<&'static str> {
        match self.user {
            None => Some("user name not found"),
            Some(true) => Some("password was given for no password user"),
            Some(false) => None,
        }
    }

    /// Returns the error of `change`, if it has one.
    fn apply(&mut self, change: Change) -> Option<&'static str> {
        match change {
            Change::DeleteUser => self.user.take().is_none().then_some("user name not found"),
            Change::AddUser { .. } if self.user.is_some() => Some("user name already exists"),
            Change::AddUser { has_password } => {
                self.user = Some(has_password);
                None
            }
            Change::SetMalformedHash => self.error_of_malformed_hash(),
            Change::AddRole => {
                std::mem::replace(&mut self.has_role, true).then_some("role name already exists")
            }
            Change::DeleteRole => {
                (!std::mem::take(&mut self.has_role)).then_some("role name not found")
            }
        }
    }
}
