//! A store with permissions, written from `docs/auth-histories.md`. It shares no code with the checker.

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
        ["login", "read", "write", "ask", "event"].contains(&self.f)
    }

    /// Returns the user, role or everyone who gets something. The generated names of users and roles differ.
    fn holder(&self, role: &str) -> String {
        self.get("user") + &self.get(role) + &self.get("everyone")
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
    expired: BTreeSet<String>,
    values: BTreeMap<String, Vec<String>>,
}

impl Store {
    pub(crate) fn decide(&self, request: &Request) -> Response {
        if request.f == "login" {
            let is_right = self.knows(&request.get("user"), &request.get("password"));
            return is_right.then_some(None).ok_or("denied");
        }
        if !request.is_decision() {
            return Ok(None);
        }
        if !self.permits(&self.authenticate(request)?, request) {
            return Err("denied");
        }
        Ok((request.f == "read").then(|| self.value(&request.get("resource")).to_owned()))
    }

    pub(crate) fn value(&self, key: &str) -> &str {
        let value = self.values.get(key).and_then(|values| values.last());
        value.map_or("nil", |value| value)
    }

    fn knows(&self, user: &str, password: &String) -> bool {
        !self.deleted.contains(user) && self.passwords.get(user) == Some(password)
    }

    pub(crate) fn authenticate(&self, request: &Request) -> Result<String, &'static str> {
        let Some(token) = request.arguments.get("token") else {
            return Some(request.get("user"))
                .filter(|user| !self.deleted.contains(user))
                .ok_or("denied");
        };
        match self.tokens.get(token) {
            Some([user, password])
                if self.knows(user, password) && !self.expired.contains(token) =>
            {
                Ok(user.clone())
            }
            _ => Err("invalid-token"),
        }
    }

    pub(crate) fn permits(&self, user: &str, request: &Request) -> bool {
        let mut holders = vec![user, "true"];
        while let Some([_, role]) = self
            .roles
            .iter()
            .find(|[member, role]| holders.contains(&&**member) && !holders.contains(&&**role))
        {
            holders.push(role);
        }
        let wanted = match request.f {
            "ask" => &request.get("action"),
            "write" => "write",
            _ => "read",
        };
        let (key, range) = (request.get("resource"), request.get("prefix"));
        let mut is_granted = false;
        for [holder, action, resource, prefix, deny] in &self.grants {
            if !holders.contains(&&**holder) || !action.is_empty() && action != wanted {
                continue;
            }
            let covers = match prefix.as_str() {
                "" => *resource == key,
                _ => key.starts_with(prefix) || range.starts_with(prefix),
            };
            let is_inside =
                key.is_empty() && (resource.starts_with(&range) || prefix.starts_with(&range));
            if !deny.is_empty() && (covers || is_inside) {
                return false;
            }
            is_granted |= covers;
        }
        is_granted
    }

    pub(crate) fn has_held(&self, key: &str, value: &String) -> bool {
        value == "nil"
            || self
                .values
                .get(key)
                .is_some_and(|values| values.contains(value))
    }

    pub(crate) fn apply(&mut self, request: &Request) {
        let mut grant = ["", "action", "resource", "prefix", "deny"].map(|name| request.get(name));
        grant[0] = request.holder("role");
        let member = request.holder("member-role");
        let [user, role, password, token] =
            ["user", "role", "password", "token"].map(|name| request.get(name));
        if ["create-user", "set-password", "delete-user"].contains(&request.f) {
            self.tokens.retain(|_, [owner, _]| *owner != user);
            self.passwords.insert(user.clone(), password.clone());
        }
        match request.f {
            "grant" => _ = self.grants.insert(grant),
            "revoke" => _ = self.grants.remove(&grant),
            "give-role" => _ = self.roles.insert([member, role]),
            "take-role" => _ = self.roles.remove(&[member, role]),
            "create-user" => _ = self.deleted.remove(&user),
            "delete-user" => {
                self.grants.retain(|grant| grant[0] != user);
                self.roles.retain(|role| role[0] != user);
                self.deleted.insert(user);
            }
            "delete-role" => {
                self.grants.retain(|grant| grant[0] != role);
                self.roles.retain(|pair| !pair.contains(&role));
            }
            "expire" => _ = self.expired.insert(token),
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
