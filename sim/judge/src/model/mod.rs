//! Reference model: the checker's own definition of how a correct cluster handles each log entry and each read.
//!
//! The model is written from the documented rules alone and shares no code with the server. It is deliberately naive,
//! and scans lists where the server uses caches and interval trees. It does not model individual members, time or
//! clients. The [rules](crate::rules) compare their observations with it.

mod accounts;
mod authorisation;
pub(crate) mod call_outcomes;
mod fingerprint;
pub(crate) mod inconclusive_errors;
mod keyspace;
mod leased_keys;
mod leases;
mod malformed_requests;
mod members;
mod passwords;
mod refusal;
pub(crate) mod reply_comparison;
pub(crate) mod required_access;
mod span;
mod tokens;
mod transaction;
mod watcher;

pub(crate) use accounts::{AuthAccounts, sets_too_long_password};
pub(crate) use authorisation::maintenance_role_for;
pub(crate) use fingerprint::FingerprintHasher;
pub(crate) use keyspace::{Keyspace, renumbered_revisions};
pub use malformed_requests::has_duplicate_key;
pub(crate) use malformed_requests::{may_have_defect, why_unexplained};
pub(crate) use members::{SecondUrls, adds_data};
pub(crate) use passwords::PasswordHistory;
pub use refusal::Refusal;
pub use span::KeyRange;
pub(crate) use tokens::{IssuedToken, TokenInvalidationCause};
pub(crate) use watcher::WatcherIdentity;

use crate::record::{
    AuthStatus, Grant, IssuedJwt, LeaseExpiryDetails, Op, RefreshedOrExpiredToken, Reply,
    SimpleTokenSettings,
};
use members::Membership;
use tokens::TokenTable;

/// The identity of a call's sender, as recorded in the log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// A caller without a credential.
    Anonymous,
    /// A caller that presents a token or a certificate.
    Bearer {
        /// Id of the caller's credential. For a token, this is the call number of the login that issued the token. For
        /// a client certificate, it is the number that the checker assigned to the certificate.
        login: u64,
    },
    /// A caller with a token whose call is already waiting to acquire a lock or to win an election of etcd's Election
    /// service. The call stays authorised even if the token expires during the wait.
    Waiter {
        /// Call number of the login that issued the token.
        login: u64,
    },
    /// A member that acts on its own behalf. It needs no permission.
    Member,
}

impl Caller {
    /// Returns this caller as a `Caller::Waiter`, that is, as a client that is already waiting for a lock or an
    /// election. Such a client stays authorised after its token expires. An anonymous caller is returned unchanged.
    pub(crate) fn waiting(self) -> Caller {
        match self {
            Caller::Bearer { login } => Caller::Waiter { login },
            other => other,
        }
    }
}

/// The checker's reference model of the replicated state, as it is at one log index. The model uses persistent
/// (structurally shared) collections, so cloning it is cheap at any size.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReferenceModel {
    accounts: AuthAccounts,
    keys: Keyspace,
    passwords: PasswordHistory,
    tokens: TokenTable,
    members: Membership,
    /// Whether a certificate whose name is not a user is denied every call about leases.
    pub(crate) leases_need_user: bool,
}

impl ReferenceModel {
    /// Creates the reference model of a new cluster. `rules` sets the token TTL and the limits on the number of tokens.
    pub(crate) fn with_rules(rules: SimpleTokenSettings) -> Self {
        ReferenceModel {
            tokens: TokenTable::new(rules),
            ..ReferenceModel::default()
        }
    }

    /// Sets the cluster's initial members. Until they are set, the model lists no members.
    pub(crate) fn set_initial_members(&mut self, initial: impl IntoIterator<Item = u64>) {
        self.members.initial = initial.into_iter().collect();
    }

    /// Returns the auth state: the users, the roles and whether auth is enabled.
    pub(crate) fn accounts(&self) -> &AuthAccounts {
        &self.accounts
    }

    pub(crate) fn keys(&self) -> &Keyspace {
        &self.keys
    }

    /// Whether the alarm NOSPACE is raised for `member`.
    pub(crate) fn has_alarm(&self, member: u64) -> bool {
        self.members.has_alarm(member)
    }

    /// Returns the current key-value revision, which is 1 for an empty store.
    pub(crate) fn kv_revision(&self) -> i64 {
        self.keys.revision()
    }

    /// Returns the record of which password each user had at each log index.
    pub(crate) fn passwords(&self) -> &PasswordHistory {
        &self.passwords
    }

    /// Checks whether a call is allowed and valid and, if so, executes it as the log entry at `index`. Logins use
    /// [`ReferenceModel::issue`] instead.
    ///
    /// # Errors
    /// Returns the error that the caller must receive. The state is then unchanged.
    pub(crate) fn apply(&mut self, index: u64, caller: Caller, op: &Op) -> Result<Reply, Refusal> {
        self.decide(caller, op)?;
        Ok(self.perform(index, op))
    }

    /// Determines whether a call would be accepted, without executing it. Checks the caller's authorisation first, and
    /// then the call's preconditions.
    pub(crate) fn decide(&self, caller: Caller, op: &Op) -> Result<(), Refusal> {
        if let Some(place) = op.place() {
            return self.decide(caller, &place);
        }
        self.authorise(caller, op)?;
        self.members.check_space(op)?;
        self.check(op)?;
        self.members.check(op)
    }

    /// Checks a call's preconditions on keys, users and roles. The caller's permission must already have been checked.
    ///
    /// Preconditions that concern the cluster's membership are not checked. The membership is unknown in a history that
    /// contains only the clients' calls.
    pub(crate) fn check(&self, op: &Op) -> Result<(), Refusal> {
        if let Op::Downgrade {} = op {
            return Err(Refusal::NoDowngrade);
        }
        self.keys.check(op)?;
        self.accounts.check(op)
    }

    /// Authorises and validates a read-only call, and returns its response.
    pub(crate) fn read(&self, caller: Caller, op: &Op) -> Result<Reply, Refusal> {
        self.decide(caller, op)?;
        Ok(self.look_up(op))
    }

    /// Issues a simple token for a login whose log entry is at `index`. `login` is the call number of the login, and
    /// `user` and `password` are the credentials that it presented.
    ///
    /// The member may have verified the password at any log index from `since` to `index`. Returns whether the password
    /// was correct at one of these indices.
    pub(crate) fn issue(
        &mut self,
        index: u64,
        login: u64,
        user: &str,
        password: &str,
        since: u64,
    ) -> bool {
        let token = self.token_for(index, user, password, since);
        let was_correct = !token.epochs.is_empty();
        self.tokens.issue(login, token);
        was_correct
    }

    /// Issues a JWT for a login whose log entry is at `index`. `login` is the call number of the login. The JWT claims
    /// the current auth revision.
    ///
    /// Returns whether `password` was the password of `user` at some log index from `since` to `index`.
    pub(crate) fn issue_jwt(
        &mut self,
        index: u64,
        login: u64,
        user: &str,
        password: &str,
        since: u64,
    ) -> bool {
        let token = self.token_for(index, user, password, since);
        let was_correct = !token.epochs.is_empty();
        let claim = Some(token.auth_revision);
        self.tokens.register(login, IssuedToken { claim, ..token });
        was_correct
    }

    /// Registers a JWT with the reference model. The model then accepts the JWT on the basis of its claims, even if no
    /// login issued it. A forged JWT is not registered.
    pub(crate) fn register_jwt(&mut self, signed: &IssuedJwt) {
        if !signed.forged {
            let token = IssuedToken {
                user: signed.user.clone(),
                index: 0,
                auth_revision: signed.revision,
                epochs: Vec::new(),
                claim: Some(signed.revision),
                is_certificate: false,
                refreshes: 0,
                refreshed_at: 0,
                invalidation: None,
            };
            self.tokens.register(signed.call, token);
        }
    }

    /// Registers a client certificate for `user`. `number` is the id of the certificate. It must differ from every call
    /// number, because the model uses call numbers as the ids of tokens.
    pub(crate) fn register_certificate(&mut self, number: u64, user: &str) {
        let certificate = IssuedToken {
            is_certificate: true,
            ..self.token_for(0, user, "", 0)
        };
        self.tokens.register(number, certificate);
    }

    fn token_for(&self, index: u64, user: &str, password: &str, since: u64) -> IssuedToken {
        IssuedToken {
            user: user.into(),
            index,
            auth_revision: self.accounts.revision(),
            epochs: self.passwords.epochs_with(user, password, since..=index),
            claim: None,
            is_certificate: false,
            refreshes: 0,
            refreshed_at: index,
            invalidation: None,
        }
    }

    /// Executes a call and returns its response. [`ReferenceModel::decide`] must already have accepted the call.
    /// `index` is the index of the call's log entry.
    pub(crate) fn perform(&mut self, index: u64, op: &Op) -> Reply {
        match op {
            _ if op.is_data() => self.keys.perform(op),
            Op::LeaseGrant { .. } | Op::LeaseRevoke { .. } | Op::LeaseKeepAlive { .. } => {
                self.keys.perform_on_lease(index, op)
            }
            Op::Compact { revision } => {
                self.keys.compact(*revision);
                self.look_up(op)
            }
            Op::AuthStatus {}
            | Op::UserGet { .. }
            | Op::UserList {}
            | Op::RoleGet { .. }
            | Op::RoleList {}
            | Op::LeaseTimeToLive { .. }
            | Op::Leases {}
            | Op::MemberList { .. }
            | Op::Alarms {}
            | Op::MoveLeader { .. }
            | Op::Defragment {}
            | Op::Downgrade {}
            | Op::Hash {}
            | Op::HashKv {}
            | Op::HashKvAt { .. }
            | Op::V2 { .. }
            | Op::Observe { .. }
            | Op::Status {}
            | Op::Snapshot {}
            | Op::Health { .. }
            | Op::Leader { .. } => self.look_up(op),
            _ if op.is_watch() => self.look_up(op),
            Op::MemberAdd { .. }
            | Op::MemberRemove { .. }
            | Op::MemberPromote { .. }
            | Op::MemberUpdate { .. }
            | Op::AlarmRaise { .. }
            | Op::AlarmDisarm { .. } => {
                self.members.perform(op);
                self.look_up(op)
            }
            _ => {
                let was_enabled = self.accounts.is_enabled();
                self.accounts.perform(op);
                self.passwords.record(index, op, &self.accounts);
                match op {
                    Op::UserDelete { user } | Op::ChangePassword { user, .. } => {
                        self.tokens.invalidate_user_tokens(Some(user), index);
                    }
                    Op::AuthDisable {} if was_enabled => {
                        self.tokens.invalidate_user_tokens(None, index)
                    }
                    _ => {}
                }
                Reply {
                    revision: self.kv_revision(),
                    ..Reply::default()
                }
            }
        }
    }

    /// Executes RoleGrantPermission as etcd does.
    pub(crate) fn grant_as_etcd(&mut self, role: &str, grant: &Grant) {
        self.accounts.grant_as_etcd(role, grant);
    }

    /// Applies the log entry that `--force-new-cluster` writes at log index `index`. The member `survivor` becomes the
    /// only member of the cluster, and all tokens become invalid. The auth revision and the key-value revision jump to
    /// values that the member chose.
    pub(crate) fn force_new_cluster(
        &mut self,
        index: u64,
        survivor: u64,
        (auth_revision, revision): (u64, i64),
    ) {
        self.keys.skip_to(revision);
        self.accounts.start_epoch_at(auth_revision);
        self.passwords.record_floor(index, &self.accounts);
        self.tokens.invalidate_user_tokens(None, index);
        self.members.keep_only(survivor);
    }

    /// Applies a `lease-expire` log entry to the model.
    pub(crate) fn expire_lease(&mut self, note: &LeaseExpiryDetails) {
        self.keys.expire_lease(note);
    }

    /// Returns the token that a login issued, if it issued one. `login` is the call number of that login.
    pub(crate) fn token(&self, login: u64) -> Option<&IssuedToken> {
        self.tokens.get(login)
    }

    /// Whether the token that the login call `login` issued is still valid.
    ///
    /// A token becomes invalid when it expires or is evicted. It also becomes invalid when its user is deleted, when
    /// its user's password changes, and when auth is disabled.
    pub(crate) fn is_token_valid(&self, login: u64) -> bool {
        self.token(login)
            .is_some_and(|token| token.invalidation.is_none())
            && self.is_of_current_epoch(login)
    }

    /// Whether no auth change has invalidated a token since it was issued. `login` is the call number of the login that
    /// issued the token. Unlike `is_token_valid`, this method ignores whether the token has expired.
    ///
    /// Three auth changes invalidate a token: deleting its user, changing its user's password, and disabling auth. The
    /// period between two such changes is called an epoch.
    fn is_of_current_epoch(&self, login: u64) -> bool {
        let held = self.token(login);
        if held.is_some_and(|token| token.is_certificate) {
            return true;
        }
        let epoch = held.and_then(|token| self.accounts.epoch(&token.user));
        held.zip(epoch).is_some_and(|(token, epoch)| {
            let of_epoch = token.epochs.contains(&epoch);
            match token.claim {
                None => of_epoch,
                // A token from an identity provider needs only its user, who exists because there is an epoch.
                Some(IssuedJwt::NO_REVISION) => true,
                // The signer cannot have known an auth revision that does not exist yet.
                Some(claim) => {
                    let is_claimed = (epoch..=self.accounts.revision()).contains(&claim);
                    is_claimed && (of_epoch || token.epochs.is_empty())
                }
            }
        })
    }

    /// Returns the number of tokens that have been invalidated so far.
    pub(crate) fn invalidated_tokens(&self) -> u64 {
        self.tokens.invalidated
    }

    /// Whether the token limits allow another token for `user`.
    pub(crate) fn can_issue_token(&self, user: &str) -> bool {
        self.tokens.can_issue(user)
    }

    /// Applies a `token-refresh` log entry at log index `index`. `notes` lists the tokens to refresh. Refreshing a
    /// token that has already been invalidated has no effect.
    pub(crate) fn refresh(&mut self, index: u64, notes: &[RefreshedOrExpiredToken]) {
        for note in notes {
            self.tokens.refresh(note.login_index, index);
        }
    }

    /// Applies a `token-expire` log entry at log index `index`. `notes` lists the tokens that the entry names. A listed
    /// token stays valid if it was refreshed after the entry was proposed.
    ///
    /// Returns the tokens that expired. Each token is identified by the call number of its login.
    pub(crate) fn expire(&mut self, index: u64, notes: &[RefreshedOrExpiredToken]) -> Vec<u64> {
        let mut ended = Vec::new();
        for note in notes {
            if self.tokens.refreshes(note.login_index) == Some(note.refresh_count) {
                ended.extend(self.tokens.invalidate(
                    note.login_index,
                    index,
                    TokenInvalidationCause::Expired,
                ));
            }
        }
        ended
    }

    fn look_up(&self, op: &Op) -> Reply {
        let mut reply = Reply {
            revision: self.kv_revision(),
            ..Reply::default()
        };
        match op {
            _ if op.is_get() => return self.keys.look_up(op),
            Op::Txn { .. } => return self.keys.look_up(op),
            Op::LeaseTimeToLive { .. } | Op::Leases {} => return self.keys.look_up_lease(op),
            Op::AuthStatus {} => {
                let enabled = self.accounts.is_enabled();
                let revision = self.accounts.revision();
                reply.auth = Some(AuthStatus { enabled, revision });
            }
            Op::Leader { name } => reply.kvs.extend(self.keys.holder(name).cloned()),
            Op::MemberList { .. } => reply.names = self.members.names(),
            Op::UserGet { user } => reply.names = self.accounts.roles_of(user),
            Op::UserList {} => reply.names = self.accounts.user_names(),
            Op::RoleGet { role } => reply.permissions = self.accounts.permissions_of(role),
            Op::RoleList {} => reply.names = self.accounts.role_names(),
            _ => {}
        }
        reply
    }
}
