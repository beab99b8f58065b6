//! A store with permissions, written from `docs/authorisation.md`. It shares no code with the checker.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) f: &'static str,
    pub(crate) arguments: BTreeMap<String, String>,
}

impl Request {
    pub(crate) fn get(&self, name: &str) -> String {
        self.arguments.get(name).cloned().unwrap_or_default()
    }

    pub(crate) fn is_decision(&self) -> bool {
        ["login", "read", "write", "ask"].contains(&self.f)
    }
}

/// The error of a denied call, or the value of an allowed read.
pub(crate) type Response = Result<Option<String>, &'static str>;

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Store {
    grants: BTreeSet<[String; 5]>,
    roles: BTreeSet<[String; 2]>,
    deleted: BTreeSet<String>,
    passwords: BTreeMap<String, String>,
    tokens: BTreeMap<String, [String; 2]>,
    values: BTreeMap<String, Vec<String>>,
}

impl Store {
    pub(crate) fn decide(&self, request: &Request) -> Response {
        let knows = |user: &str, password: &String| {
            !self.deleted.contains(user) && self.passwords.get(user) == Some(password)
        };
        if request.f == "login" {
            let is_right = knows(&request.get("user"), &request.get("password"));
            return is_right.then_some(None).ok_or("denied");
        }
        if !request.is_decision() {
            return Ok(None);
        }
        let user = match request
            .arguments
            .get("token")
            .map(|token| self.tokens.get(token))
        {
            None => request.get("user"),
            Some(Some([user, password])) if knows(user, password) => user.clone(),
            Some(_) => return Err("invalid-token"),
        };
        let wanted = request
            .arguments
            .get("action")
            .map_or(request.f, |action| action);
        let (key, range) = (request.get("resource"), request.get("prefix"));
        let is_granted = self
            .grants
            .iter()
            .any(|[holder, role, action, resource, prefix]| {
                let covers = match prefix.as_str() {
                    "" => *resource == key,
                    _ => key.starts_with(prefix) || range.starts_with(prefix),
                };
                covers
                    && action == wanted
                    && (*holder == user || self.roles.contains(&[user.clone(), role.clone()]))
            });
        if !is_granted || self.deleted.contains(&user) {
            return Err("denied");
        }
        let value = self.values.get(&key).and_then(|values| values.last());
        Ok((request.f == "read").then(|| value.map_or("nil", |value| value).to_owned()))
    }

    pub(crate) fn has_held(&self, key: &str, value: &String) -> bool {
        value == "nil"
            || self
                .values
                .get(key)
                .is_some_and(|values| values.contains(value))
    }

    pub(crate) fn apply(&mut self, request: &Request) {
        let grant = ["user", "role", "action", "resource", "prefix"].map(|name| request.get(name));
        let [user, role, password, token] =
            ["user", "role", "password", "token"].map(|name| request.get(name));
        if ["create-user", "set-password", "delete-user"].contains(&request.f) {
            self.tokens.retain(|_, [owner, _]| *owner != user);
            self.passwords.insert(user.clone(), password.clone());
        }
        match request.f {
            "grant" => _ = self.grants.insert(grant),
            "revoke" => _ = self.grants.remove(&grant),
            "give-role" => _ = self.roles.insert([user, role]),
            "take-role" => _ = self.roles.remove(&[user, role]),
            "create-user" => _ = self.deleted.remove(&user),
            "delete-user" => {
                self.grants.retain(|grant| grant[0] != user);
                self.roles.retain(|role| role[0] != user);
                self.deleted.insert(user);
            }
            "login" => _ = self.tokens.insert(token, [user, password]),
            "logout" => _ = self.tokens.remove(&token),
            "write" => self
                .values
                .entry(request.get("resource"))
                .or_default()
                .push(request.get("value")),
            _ => {}
        }
    }
}
