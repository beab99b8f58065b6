//! Replayable steps of the differential test. A step refers to its caller by name, because tokens differ between runs.

use super::request::{NormalisedResponse, Request};
use crate::client::GrpcTestClient;
use std::collections::BTreeMap;

/// The credential that the differential test sends with one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CallerCredential {
    /// The request is sent without an auth token.
    Anonymous,
    /// Sends this string unchanged as the auth token.
    LiteralToken(String),
    /// The token from this user's latest login, or an invalid token if the user has not logged in.
    User(String),
    /// The token from this user's second most recent login.
    PreviousLogin(String),
    /// A fresh token for root, or no token if the login fails because auth is disabled.
    Administrator,
}

/// One step of the differential test: a request and the credential with which it is sent.
#[derive(Clone, Debug)]
pub(crate) struct DifferentialStep {
    pub(crate) caller: CallerCredential,
    pub(crate) request: Request,
}

/// Client for one of the two servers in the differential test, either etcd or Gatehouse. It remembers the auth tokens
/// that its server has issued.
pub(crate) struct DifferentialTestClient {
    anonymous: GrpcTestClient,
    /// Maps each user name to the tokens of that user's last two logins, the newer token first.
    tokens: BTreeMap<String, (String, String)>,
    root_password: String,
}

/// Invalid token that is sent for a user who has not logged in.
const INVALID_TOKEN: &str = "none";

impl DifferentialTestClient {
    pub(super) fn new(address: &str) -> DifferentialTestClient {
        DifferentialTestClient {
            anonymous: GrpcTestClient::anonymous(address),
            tokens: BTreeMap::new(),
            root_password: String::new(),
        }
    }

    /// Sends the step's request to this server, with the credential that the step specifies.
    pub(super) async fn execute(&mut self, step: &DifferentialStep) -> NormalisedResponse {
        let response = match self.client(&step.caller) {
            Some(client) => step.request.send(&client).await,
            None => self.as_root(&step.request).await,
        };
        self.record_credentials(&step.request, &response);
        response
    }

    /// Remembers the credentials that a successful call has produced, so that later steps can use them. An Authenticate
    /// call produces a token. A call that creates `root` or changes its password produces a new root password.
    pub(super) fn record_credentials(&mut self, request: &Request, response: &NormalisedResponse) {
        if response.outcome.is_err() {
            return;
        }
        match request {
            Request::Authenticate(login) => {
                let token = response.token.clone().unwrap_or_default();
                let none = || (INVALID_TOKEN.to_owned(), INVALID_TOKEN.to_owned());
                let known = self.tokens.entry(login.name.clone()).or_insert_with(none);
                *known = (token, std::mem::take(&mut known.0));
            }
            Request::UserAdd(add) if add.name == "root" => {
                self.root_password.clone_from(&add.password);
            }
            Request::UserChangePassword(change) if change.name == "root" => {
                self.root_password.clone_from(&change.password);
            }
            _ => {}
        }
    }

    /// Logs in as `root` and sends `request` with the new token. If the login fails, for example because auth is
    /// disabled, sends `request` without a token.
    pub(super) async fn as_root(&self, request: &Request) -> NormalisedResponse {
        match self.anonymous.login("root", &self.root_password).await {
            Ok(token) => {
                request
                    .send(&self.anonymous.with_token("token", &token))
                    .await
            }
            Err(_) => request.send(&self.anonymous).await,
        }
    }

    fn client(&self, caller: &CallerCredential) -> Option<GrpcTestClient> {
        let token = match caller {
            CallerCredential::Administrator => return None,
            CallerCredential::Anonymous => return Some(self.anonymous.clone()),
            CallerCredential::LiteralToken(text) => text,
            CallerCredential::User(name) => self
                .tokens
                .get(name)
                .map_or(INVALID_TOKEN, |(last, _)| last),
            CallerCredential::PreviousLogin(name) => self
                .tokens
                .get(name)
                .map_or(INVALID_TOKEN, |(_, former)| former),
        };
        Some(self.anonymous.with_token("token", token))
    }
}
