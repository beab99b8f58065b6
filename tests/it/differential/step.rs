//! Replayable steps of the differential test. A step refers to its caller by name, because tokens differ between runs.

use super::request::{NormalisedResponse, Request};
use crate::client::GrpcTestClient;
use std::collections::BTreeMap;

/// Credential with which a step's request is sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StepCredential {
    /// No token.
    Anonymous,
    /// The given string, sent unchanged as the token.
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
    pub(crate) caller: StepCredential,
    pub(crate) request: Request,
}

/// Client for one of the two compared servers, with the tokens that this server has issued.
pub(crate) struct ServerSession {
    anonymous: GrpcTestClient,
    /// Tokens from the latest and the previous login, by user name.
    tokens: BTreeMap<String, (String, String)>,
    root_password: String,
}

/// Invalid token that is sent for a user who has not logged in.
const INVALID_TOKEN: &str = "none";

impl ServerSession {
    pub(super) fn new(address: &str) -> ServerSession {
        ServerSession {
            anonymous: GrpcTestClient::anonymous(address),
            tokens: BTreeMap::new(),
            root_password: String::new(),
        }
    }

    /// Sends the step's request with the credential of its caller.
    pub(super) async fn execute(&mut self, step: &DifferentialStep) -> NormalisedResponse {
        let response = match self.client(&step.caller) {
            Some(client) => step.request.send(&client).await,
            None => self.as_root(&step.request).await,
        };
        self.record_credentials(&step.request, &response);
        response
    }

    /// Records the token or the root password from a successful call, for use in later steps.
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

    /// Sends `request` as [`StepCredential::Administrator`].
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

    fn client(&self, caller: &StepCredential) -> Option<GrpcTestClient> {
        let token = match caller {
            StepCredential::Administrator => return None,
            StepCredential::Anonymous => return Some(self.anonymous.clone()),
            StepCredential::LiteralToken(text) => text,
            StepCredential::User(name) => self
                .tokens
                .get(name)
                .map_or(INVALID_TOKEN, |(last, _)| last),
            StepCredential::PreviousLogin(name) => self
                .tokens
                .get(name)
                .map_or(INVALID_TOKEN, |(_, former)| former),
        };
        Some(self.anonymous.with_token("token", token))
    }
}
