//! Reference model: the checker's own definition of how a correct cluster handles each log entry and each read.
//!
//! The model is written from the documented rules alone and shares no code with the server. It is deliberately naive,
//! and scans lists where the server uses caches and interval trees. It does not model individual members, time or
//! clients. [`crate::checker`] compares their observations with it.

mod accounts;
mod authorisation;
mod fingerprint;
mod keyspace;
mod leased_keys;
mod leases;
mod members;
mod passwords;
mod refusal;
mod span;
mod tokens;
mod transaction;
mod watcher;

pub(crate) use accounts::AuthAccounts;
pub(crate) use fingerprint::FingerprintHasher;
pub(crate) use keyspace::Keyspace;
pub(crate) use passwords::PasswordHistory;
pub use refusal::Refusal;
pub use span::KeyRange;
pub(crate) use tokens::{InvalidationCause, IssuedToken};
pub(crate) use watcher::WatcherIdentity;

use crate::record::{AuthStatus, LeaseNote, Op, Reply, Signed, TokenNote, TokenRules};
use members::Membership;
use tokens::TokenTable;

/// The identity of a call's sender, as recorded in the log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// A caller without a credential.
    Anonymous,
    /// A caller that presents a token or a certificate.
    Bearer {
        /// Call number of the login that issued the token, or the number assigned to the certificate.
        login: u64,
    },
    /// A token holder whose call is already waiting for a lock or an election. The call stays authorised even if the
    /// token expires during the wait.
    Waiter {
        /// Call number of the login that issued the token.
        login: u64,
    },
}

impl Caller {
    /// Converts a caller with a credential to `Caller::Waiter`, which stays authorised after its token expires. Returns
    /// other callers unchanged.
    pub(crate) fn waiting(self) -> Caller {
        match self {
            Caller::Bearer { login } => Caller::Waiter { login },
            other => other,
        }
    }
}

/// Reference model of the replicated state after one log index. It uses persistent data structures, so cloning is cheap
/// at any size.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReferenceModel {
    accounts: AuthAccounts,
    keys: Keyspace,
    passwords: PasswordHistory,
    tokens: TokenTable,
    members: Membership,
}

impl ReferenceModel {
    /// Creates the state of a new cluster.
    pub(crate) fn new() -> Self {
        ReferenceModel::default()
    }

    /// Creates the state of a new cluster with the given token limits.
    pub(crate) fn with_rules(rules: TokenRules) -> Self {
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

    /// Returns the key-value store.
    pub(crate) fn keys(&self) -> &Keyspace {
        &self.keys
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
    ///
    /// # Errors
    /// Returns the error that the caller must receive.
    pub(crate) fn decide(&self, caller: Caller, op: &Op) -> Result<(), Refusal> {
        if let Some(place) = op.place() {
            return self.decide(caller, &place);
        }
        self.authorise(caller, op)?;
        self.members.check_space(op)?;
        self.check(op)?;
        self.members.check(op)
    }

    /// Checks the preconditions of an authorised call against the key-value store, the users and the roles.
    /// Preconditions on cluster membership are not checked, because the membership is unknown without the members'
    /// records.
    ///
    /// # Errors
    /// Returns the error for the first precondition that fails.
    pub(crate) fn check(&self, op: &Op) -> Result<(), Refusal> {
        self.keys.check(op)?;
        self.accounts.check(op)
    }

    /// Authorises and validates a read-only call, and returns its response.
    ///
    /// # Errors
    /// Returns the error that the caller must receive.
    pub(crate) fn read(&self, caller: Caller, op: &Op) -> Result<Reply, Refusal> {
        self.decide(caller, op)?;
        Ok(self.look_up(op))
    }

    /// Issues a simple token at log index `index` for the login call `login`, which presented `password` for `user`.
    ///
    /// `since` is the lowest log index at which the member may have verified the password. Returns whether the password
    /// was correct at some index from `since` to `index`.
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

    /// Issues a JWT for the login call `login`. The JWT claims the auth revision that is current at log index `index`.
    /// Returns whether the password was correct at some index from `since` to `index`.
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

    /// Makes the model accept a JWT on the basis of its claims alone, without a login. A forged JWT is not registered.
    pub(crate) fn register_jwt(&mut self, signed: &Signed) {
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

    /// Registers a client certificate for `user`. `number` identifies the certificate, and must differ from every call
    /// number because call numbers identify tokens.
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

    /// Executes a call that [`ReferenceModel::decide`] has accepted, as the entry at `index`.
    pub(crate) fn perform(&mut self, index: u64, op: &Op) -> Reply {
        match op {
            Op::Put { .. }
            | Op::PutWith { .. }
            | Op::Delete { .. }
            | Op::Txn { .. }
            | Op::Get { .. }
            | Op::GetWith { .. } => self.keys.perform(op),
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
            | Op::V2 { .. }
            | Op::Observe { .. }
            | Op::Status {}
            | Op::Snapshot {}
            | Op::Health { .. }
            | Op::Leader { .. }
            | Op::Watch { .. }
            | Op::WatchWith { .. } => self.look_up(op),
            Op::MemberAdd { .. }
            | Op::MemberRemove { .. }
            | Op::MemberPromote { .. }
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

    /// Applies a `lease-expire` entry.
    pub(crate) fn expire_lease(&mut self, note: &LeaseNote) {
        self.keys.expire_lease(note);
    }

    /// Returns the token that the login call numbered `login` issued, if any.
    pub(crate) fn token(&self, login: u64) -> Option<&IssuedToken> {
        self.tokens.get(login)
    }

    /// Whether the token issued by the login call `login` is valid. It is not if it has expired or been evicted, or if
    /// its user's password has changed, the user was deleted or auth was disabled since it was issued.
    pub(crate) fn is_token_valid(&self, login: u64) -> bool {
        self.token(login)
            .is_some_and(|token| token.invalidation.is_none())
            && self.is_of_current_epoch(login)
    }

    /// Whether the token issued by the login call `login` belongs to its user's current credential epoch: since it was
    /// issued, the user has not been deleted or given a new password, and auth has not been disabled. Expiry is not
    /// considered.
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

    /// Applies the `token-refresh` entry at `index`. A refresh of an invalidated token has no effect.
    pub(crate) fn refresh(&mut self, index: u64, notes: &[TokenNote]) {
        for note in notes {
            self.tokens.refresh(note.login_index, index);
        }
    }

    /// Applies the `token-expire` log entry at `index`, and returns the call numbers of the logins whose tokens it
    /// expired. A token that was refreshed after the entry was proposed stays valid.
    pub(crate) fn expire(&mut self, index: u64, notes: &[TokenNote]) -> Vec<u64> {
        let mut ended = Vec::new();
        for note in notes {
            if self.tokens.refreshes(note.login_index) == Some(note.refresh_count) {
                ended.extend(self.tokens.invalidate(
                    note.login_index,
                    index,
                    InvalidationCause::Expired,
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
            Op::Get { .. } | Op::GetWith { .. } | Op::Txn { .. } => return self.keys.look_up(op),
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
