//! What a correct cluster does with each log entry and each read: the judge's own statement of the rules.
//!
//! It is written from the rules' text alone, shares no code with the server, and is naive on purpose: where the server
//! keeps caches and interval trees, this walks over lists. It knows nothing of members, times or clients; what they
//! observed is compared with it in [`crate::checker`].

mod accounts;
mod fingerprint;
mod gate;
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

pub(crate) use accounts::Accounts;
pub(crate) use fingerprint::Blend;
pub(crate) use keyspace::Keyspace;
pub(crate) use passwords::Passwords;
pub use refusal::Refusal;
pub use span::Span;
pub(crate) use tokens::{Ending, Token};
pub(crate) use watcher::Watcher;

use crate::record::{AuthStatus, LeaseNote, Op, Reply, Signed, TokenNote, TokenRules};
use members::Members;
use tokens::Tokens;

/// Who asks, as the log entry says it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// Nobody in particular.
    Anonymous,
    /// The bearer of a login's token.
    Bearer {
        /// Call number of the login.
        login: u64,
    },
    /// The bearer of a token who has been waiting for a lock or an election. The token's age does not matter any more.
    Waiter {
        /// Call number of the login.
        login: u64,
    },
}

impl Caller {
    /// The same caller after it has begun to wait for a lock or an election.
    pub(crate) fn waiting(self) -> Caller {
        match self {
            Caller::Bearer { login } => Caller::Waiter { login },
            other => other,
        }
    }
}

/// Replicated state after one log index. It is persistent: a clone shares everything with its original and costs nothing
/// worth counting, whatever it holds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    accounts: Accounts,
    keys: Keyspace,
    passwords: Passwords,
    tokens: Tokens,
    members: Members,
}

impl Model {
    /// The state of a new cluster.
    pub(crate) fn new() -> Self {
        Model::default()
    }

    /// The state of a new cluster with these limits on tokens.
    pub(crate) fn with_rules(rules: TokenRules) -> Self {
        Model {
            tokens: Tokens::new(rules),
            ..Model::default()
        }
    }

    /// Sets the members that the cluster was created with. Without them, the model lists no members.
    pub(crate) fn set_founders(&mut self, founders: impl IntoIterator<Item = u64>) {
        self.members.founders = founders.into_iter().collect();
    }

    /// Users, roles and the flag.
    pub(crate) fn accounts(&self) -> &Accounts {
        &self.accounts
    }

    /// Keys and values.
    pub(crate) fn keys(&self) -> &Keyspace {
        &self.keys
    }

    /// Newest key-value revision; 1 for an empty store.
    pub(crate) fn kv_revision(&self) -> i64 {
        self.keys.revision()
    }

    /// Every user's passwords and epochs so far.
    pub(crate) fn passwords(&self) -> &Passwords {
        &self.passwords
    }

    /// Decides a call and carries it out. Logins are not decided here: see [`Model::issue`].
    ///
    /// # Errors
    /// The refusal that the caller must see; nothing has changed then.
    pub(crate) fn apply(&mut self, index: u64, caller: Caller, op: &Op) -> Result<Reply, Refusal> {
        self.decide(caller, op)?;
        Ok(self.perform(index, op))
    }

    /// Decides a call without carrying it out: first whether the caller may, then whether it can be done.
    ///
    /// # Errors
    /// The refusal that the caller must see.
    pub(crate) fn decide(&self, caller: Caller, op: &Op) -> Result<(), Refusal> {
        if let Some(place) = op.place() {
            return self.decide(caller, &place);
        }
        self.admit(caller, op)?;
        self.members.check_space(op)?;
        self.check(op)?;
        self.members.check(op)
    }

    /// Whether a call can be done, once its caller is known to be allowed to ask. Who the members are is left out: without
    /// their records, nobody knows.
    ///
    /// # Errors
    /// The first condition that does not hold.
    pub(crate) fn check(&self, op: &Op) -> Result<(), Refusal> {
        self.keys.check(op)?;
        self.accounts.check(op)
    }

    /// Answers a call that changes nothing.
    ///
    /// # Errors
    /// The refusal that the caller must see.
    pub(crate) fn read(&self, caller: Caller, op: &Op) -> Result<Reply, Refusal> {
        self.decide(caller, op)?;
        Ok(self.look_up(op))
    }

    /// Issues the token of `login`, which presented `password` for `user`, at `index`. `since` is the first index whose
    /// state the login may have been compared with. Gives whether the password was right at any index in between.
    pub(crate) fn issue(
        &mut self,
        index: u64,
        login: u64,
        user: &str,
        password: &str,
        since: u64,
    ) -> bool {
        let token = self.token_for(index, user, password, since);
        let was_right = !token.epochs.is_empty();
        self.tokens.issue(login, token);
        was_right
    }

    /// The same for a signed token, which claims the auth revision at `index`.
    pub(crate) fn sign(
        &mut self,
        index: u64,
        login: u64,
        user: &str,
        password: &str,
        since: u64,
    ) -> bool {
        let token = self.token_for(index, user, password, since);
        let was_right = !token.epochs.is_empty();
        let claim = Some(token.auth_revision);
        self.tokens.note(login, Token { claim, ..token });
        was_right
    }

    /// Takes note of a signed token of which nothing is known but what it says. A forged one is none.
    pub(crate) fn know(&mut self, signed: &Signed) {
        if !signed.forged {
            let token = Token {
                user: signed.user.clone(),
                index: 0,
                auth_revision: signed.revision,
                epochs: Vec::new(),
                claim: Some(signed.revision),
                is_certificate: false,
                refreshes: 0,
                refreshed_at: 0,
                end: None,
            };
            self.tokens.note(signed.call, token);
        }
    }

    /// Takes note of a certificate that names `user`, under a number that no call has.
    pub(crate) fn certify(&mut self, number: u64, user: &str) {
        let certificate = Token {
            is_certificate: true,
            ..self.token_for(0, user, "", 0)
        };
        self.tokens.note(number, certificate);
    }

    fn token_for(&self, index: u64, user: &str, password: &str, since: u64) -> Token {
        Token {
            user: user.into(),
            index,
            auth_revision: self.accounts.revision(),
            epochs: self.passwords.epochs_with(user, password, since..=index),
            claim: None,
            is_certificate: false,
            refreshes: 0,
            refreshed_at: index,
            end: None,
        }
    }

    /// Carries out a call that [`Model::decide`] has let pass, as the entry at `index`.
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
                let was_on = self.accounts.is_enabled();
                self.accounts.perform(op);
                self.passwords.note(index, op, &self.accounts);
                match op {
                    Op::UserDelete { user } | Op::ChangePassword { user, .. } => {
                        self.tokens.end_epoch(Some(user), index);
                    }
                    Op::AuthDisable {} if was_on => self.tokens.end_epoch(None, index),
                    _ => {}
                }
                Reply {
                    revision: self.kv_revision(),
                    ..Reply::default()
                }
            }
        }
    }

    /// Carries out the cluster's own expiry of a lease.
    pub(crate) fn expire_lease(&mut self, note: &LeaseNote) {
        self.keys.expire_lease(note);
    }

    /// The token of a login, if the log says that it was issued.
    pub(crate) fn token(&self, login: u64) -> Option<&Token> {
        self.tokens.get(login)
    }

    /// Whether the token of `login` is good now: it has not ended, and its user is in an epoch that it belongs to.
    pub(crate) fn is_alive(&self, login: u64) -> bool {
        self.token(login).is_some_and(|token| token.end.is_none())
            && self.is_of_current_epoch(login)
    }

    /// Whether the user of the token of `login` is in an epoch that the token belongs to, even if the token has expired.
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
                // A revision that has not come yet cannot have been told to whoever signed it.
                Some(claim) => {
                    let is_claimed = (epoch..=self.accounts.revision()).contains(&claim);
                    is_claimed && (of_epoch || token.epochs.is_empty())
                }
            }
        })
    }

    /// Counts the tokens that have ended so far.
    pub(crate) fn tokens_ended(&self) -> u64 {
        self.tokens.ended
    }

    /// Whether a login of `user` would be given a token, as far as the limits go.
    pub(crate) fn has_room(&self, user: &str) -> bool {
        self.tokens.has_room(user)
    }

    /// Takes note of reports of use, the entry at `index`. One for a token that has ended says nothing.
    pub(crate) fn refresh(&mut self, index: u64, notes: &[TokenNote]) {
        for note in notes {
            self.tokens.refresh(note.login_index, index);
        }
    }

    /// Expires tokens, the entry at `index`: those whose use has not been reported since the entry was proposed. Gives
    /// the logins whose tokens have ended by it.
    pub(crate) fn expire(&mut self, index: u64, notes: &[TokenNote]) -> Vec<u64> {
        let mut ended = Vec::new();
        for note in notes {
            if self.tokens.refreshes(note.login_index) == Some(note.refresh_count) {
                ended.extend(self.tokens.end(note.login_index, index, Ending::Expired));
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
