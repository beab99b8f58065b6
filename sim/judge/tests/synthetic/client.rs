//! Clients of the fake cluster. They choose their next call and keep the tokens that logins return.

use super::operations::{ROOT, ROOT_PASSWORD, choose, index_below};
use super::options::{ClientCredentialStrategy, HistoryGeneratorOptions};
use crate::model::{ReferenceModel, Refusal};
use crate::record::{Op, Reply};
use crate::support::random::Rng;
use crate::text::Text;

/// Number of tokens that the generated clients share. Only the most recently issued tokens are shared, because older
/// ones are unlikely to be valid.
const RECENT_TOKENS: usize = 6;

struct FakeClient {
    /// Index of the client's user in the workload's list of users, or `None` for root.
    user: Option<usize>,
    password: Text,
    /// The token that the client holds, if any. It is identified by the call number of the login that issued it.
    token: Option<u64>,
}

pub(super) struct FakeClients<'a> {
    options: &'a HistoryGeneratorOptions,
    clients: Vec<FakeClient>,
    /// Call numbers of the successful logins.
    logins: Vec<u64>,
    /// Number of key-value operations generated so far.
    data_ops: u64,
}

impl<'a> FakeClients<'a> {
    /// Creates an empty set of clients. The method `start` adds the clients later, after the setup operations have been
    /// executed.
    pub(super) fn new(options: &'a HistoryGeneratorOptions) -> FakeClients<'a> {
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
        if self.options.credentials == ClientCredentialStrategy::SharedTokens {
            ops.push(login(ROOT.into(), ROOT_PASSWORD.into()));
        }
        ops
    }

    /// Creates the clients, and returns how many there are.
    pub(super) fn start(&mut self, rng: &mut Rng) -> usize {
        let workload = &self.options.workload;
        for _ in 0..self.options.clients {
            let number = self.clients.len();
            let user = match self.options.credentials {
                ClientCredentialStrategy::UserPerClient => number.checked_sub(1),
                ClientCredentialStrategy::GuessedPasswords if !number.is_multiple_of(4) => {
                    Some(index_below(rng, workload.users.len()))
                }
                ClientCredentialStrategy::GuessedPasswords
                | ClientCredentialStrategy::SharedTokens => None,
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

    /// Chooses the next call of `client`. Returns the token that the call presents, if any, and the call's operation.
    pub(super) fn next_call(
        &mut self,
        client: usize,
        model: &ReferenceModel,
        rng: &mut Rng,
    ) -> (Option<u64>, Op) {
        let options = self.options;
        let FakeClient { user, token, .. } = self.clients[client];
        let logs_in = match options.credentials {
            ClientCredentialStrategy::UserPerClient => token.is_none() || rng.chance_per_mille(15),
            ClientCredentialStrategy::GuessedPasswords => token.is_none() || rng.chance(2),
            ClientCredentialStrategy::SharedTokens => rng.chance(20),
        };
        if logs_in {
            return (None, self.login_op(client, model, rng));
        }
        let token = if options.credentials == ClientCredentialStrategy::SharedTokens {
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
            ClientCredentialStrategy::UserPerClient => {
                let known = model.accounts().user(&user).filter(|_| rng.chance(90));
                client.password = known.map_or("wrong", |user| user.password.as_str()).into();
            }
            ClientCredentialStrategy::GuessedPasswords => {
                if client.token.is_none() && user != ROOT && rng.chance(30) {
                    client.password = choose(rng, &workload.passwords);
                }
            }
            ClientCredentialStrategy::SharedTokens => {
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

    /// Picks one of the most recently issued tokens at random, and returns the call number of the login that issued it.
    /// Returns `None` if no login has succeeded yet.
    pub(super) fn recent_token(&self, rng: &mut Rng) -> Option<u64> {
        let recent = &self.logins[self.logins.len().saturating_sub(RECENT_TOKENS)..];
        (!recent.is_empty()).then(|| choose(rng, recent))
    }

    /// Updates the token that `client` holds, given the response to one of its calls. A successful login gives the
    /// client a new token. An invalid-token error makes the client discard its token.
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
