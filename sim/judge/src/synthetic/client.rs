//! Clients of the fake cluster. They choose their next call and keep the tokens that logins return.

use super::operations::{ROOT, ROOT_PASSWORD, choose, index_below};
use super::options::{CredentialStrategy, GeneratorOptions};
use crate::model::{ReferenceModel, Refusal};
use crate::random::Rng;
use crate::record::{Op, Reply};
use crate::text::Text;

/// Number of most recently issued tokens from which clients choose when they share tokens. Older tokens are unlikely to
/// be valid.
const RECENT_TOKENS: usize = 6;

struct FakeClient {
    /// Index of the client's user in the workload's list of users, or `None` for root.
    user: Option<usize>,
    password: Text,
    /// Call number of the login whose token the client holds.
    token: Option<u64>,
}

/// All clients of a generated history.
pub(super) struct FakeClients<'a> {
    options: &'a GeneratorOptions,
    clients: Vec<FakeClient>,
    /// Call numbers of the successful logins.
    logins: Vec<u64>,
    /// Number of key-value operations generated so far.
    data_ops: u64,
}

impl<'a> FakeClients<'a> {
    /// Creates the collection without any clients. `start` adds them once the setup operations have run.
    pub(super) fn new(options: &'a GeneratorOptions) -> FakeClients<'a> {
        FakeClients {
            options,
            clients: Vec::new(),
            logins: Vec::new(),
            data_ops: 0,
        }
    }

    /// Returns the operations that must be executed before the clients start.
    pub(super) fn setup_ops(&self) -> Vec<Op> {
        let mut ops = self.options.workload.setup_ops();
        if self.options.credentials == CredentialStrategy::SharedTokens {
            ops.push(login(ROOT.into(), ROOT_PASSWORD.into()));
        }
        ops
    }

    /// Creates the clients, and returns their number.
    pub(super) fn start(&mut self, rng: &mut Rng) -> usize {
        let workload = &self.options.workload;
        for _ in 0..self.options.clients {
            let number = self.clients.len();
            let user = match self.options.credentials {
                CredentialStrategy::UserPerClient => number.checked_sub(1),
                CredentialStrategy::GuessedPasswords if !number.is_multiple_of(4) => {
                    Some(index_below(rng, workload.users.len()))
                }
                CredentialStrategy::GuessedPasswords | CredentialStrategy::SharedTokens => None,
            };
            self.clients.push(FakeClient {
                user,
                password: user
                    .map_or(ROOT_PASSWORD, |_| &workload.passwords[0])
                    .into(),
                token: None,
            });
        }
        self.clients.len()
    }

    /// Returns the token and the operation of a client's next call.
    pub(super) fn next_call(
        &mut self,
        client: usize,
        model: &ReferenceModel,
        rng: &mut Rng,
    ) -> (Option<u64>, Op) {
        let options = self.options;
        let FakeClient { user, token, .. } = self.clients[client];
        let logs_in = match options.credentials {
            CredentialStrategy::UserPerClient => token.is_none() || rng.chance_per_mille(15),
            CredentialStrategy::GuessedPasswords => token.is_none() || rng.chance(2),
            CredentialStrategy::SharedTokens => rng.chance(20),
        };
        if logs_in {
            return (None, self.login_op(client, model, rng));
        }
        let token = if options.credentials == CredentialStrategy::SharedTokens {
            rng.chance(90).then(|| self.recent_token(rng)).flatten()
        } else {
            token
        };
        if rng.chance(options.status_percent) {
            return (token, Op::AuthStatus {});
        }
        if user.is_none()
            && rng.chance(options.admin_percent)
            && let Some(op) = options.workload.admin_op(rng)
        {
            return (token, op);
        }
        self.data_ops += 1;
        (token, options.workload.data_op(user, self.data_ops, rng))
    }

    fn login_op(&mut self, client: usize, model: &ReferenceModel, rng: &mut Rng) -> Op {
        let workload = &self.options.workload;
        let client = &mut self.clients[client];
        let mut user: Text = client
            .user
            .map_or(ROOT, |user| &workload.users[user])
            .into();
        match self.options.credentials {
            CredentialStrategy::UserPerClient => {
                let known = model.accounts().user(&user).filter(|_| rng.chance(90));
                client.password = known.map_or("wrong", |user| user.password.as_str()).into();
            }
            CredentialStrategy::GuessedPasswords => {
                if client.token.is_none() && user != ROOT && rng.chance(30) {
                    client.password = choose(rng, &workload.passwords);
                }
            }
            CredentialStrategy::SharedTokens => {
                user = choose(rng, &workload.users);
                client.password = if user == ROOT {
                    ROOT_PASSWORD.into()
                } else {
                    choose(rng, &workload.passwords)
                };
            }
        }
        login(user, client.password.clone())
    }

    /// Returns the call number of a recent successful login, if there is one.
    pub(super) fn recent_token(&self, rng: &mut Rng) -> Option<u64> {
        let recent = &self.logins[self.logins.len().saturating_sub(RECENT_TOKENS)..];
        (!recent.is_empty()).then(|| choose(rng, recent))
    }

    /// Updates a client's token from the response to its call.
    pub(super) fn receive(
        &mut self,
        client: usize,
        call: u64,
        op: &Op,
        response: &Result<Reply, Refusal>,
    ) {
        let token = match (op, response) {
            (Op::Login { .. }, Ok(_)) => Some(call),
            (_, Err(Refusal::InvalidToken)) => None,
            _ => return,
        };
        self.logins.extend(token);
        // No client exists yet during the setup.
        if let Some(client) = self.clients.get_mut(client) {
            client.token = token;
        }
    }
}

fn login(user: Text, password: Text) -> Op {
    Op::Login { user, password }
}
