//! Replayable steps of the differential test. A step refers to its caller by name, because tokens differ between runs.

use super::request::{Answer, Request};
use crate::client::Client;
use std::collections::BTreeMap;

/// Credential with which a step's request is sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// No token.
    Anonymous,
    /// This literal string as the token.
    Presenting(String),
    /// The token from this user's latest login, or an invalid token if the user has not logged in.
    User(String),
    /// The token from this user's second most recent login.
    Former(String),
    /// A fresh token for root, or no token if the login fails because auth is disabled.
    Administrator,
}

/// Request and its caller: one step of a differential run.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) caller: Caller,
    pub(crate) request: Request,
}

/// Client for one of the two compared servers, with the tokens that this server has issued.
pub(crate) struct Side {
    anyone: Client,
    /// Tokens from the latest and the previous login, by user name.
    tokens: BTreeMap<String, (String, String)>,
    root_password: String,
}

/// Invalid token that is sent for a user who has not logged in.
const NONE: &str = "none";

impl Side {
    pub(super) fn new(address: &str) -> Side {
        Side {
            anyone: Client::anonymous(address),
            tokens: BTreeMap::new(),
            root_password: String::new(),
        }
    }

    /// Sends the step's request with the credential of its caller.
    pub(super) async fn take(&mut self, step: &Step) -> Answer {
        let answer = match self.client(&step.caller) {
            Some(client) => step.request.send(&client).await,
            None => self.as_root(&step.request).await,
        };
        self.keep(&step.request, &answer);
        answer
    }

    /// Records the token or the root password from a successful call, for use in later steps.
    pub(super) fn keep(&mut self, request: &Request, answer: &Answer) {
        if answer.outcome.is_err() {
            return;
        }
        match request {
            Request::Authenticate(login) => {
                let token = answer.token.clone().unwrap_or_default();
                let none = || (NONE.to_owned(), NONE.to_owned());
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

    /// Sends `request` as [`Caller::Administrator`].
    pub(super) async fn as_root(&self, request: &Request) -> Answer {
        match self.anyone.login("root", &self.root_password).await {
            Ok(token) => request.send(&self.anyone.presenting("token", &token)).await,
            Err(_) => request.send(&self.anyone).await,
        }
    }

    fn client(&self, caller: &Caller) -> Option<Client> {
        let token = match caller {
            Caller::Administrator => return None,
            Caller::Anonymous => return Some(self.anyone.clone()),
            Caller::Presenting(text) => text,
            Caller::User(name) => self.tokens.get(name).map_or(NONE, |(last, _)| last),
            Caller::Former(name) => self.tokens.get(name).map_or(NONE, |(_, former)| former),
        };
        Some(self.anyone.presenting("token", token))
    }
}
