//! Parses the `:value` of an event of the model `auth`, which is a map of the call's arguments and result.

use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::{JepsenEvent, abbreviate, boolean};
use super::parse_error::JepsenParseError;
use crate::auth::{AccessKind, AuthOperation, Caller, Credentials, Grantee, Permission};
use gatehouse_judge::text::Text;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const FUNCTIONS: &[&str] = &[
    "grant",
    "revoke",
    "give-role",
    "take-role",
    "create-user",
    "delete-user",
    "set-password",
    "login",
    "logout",
    "read",
    "write",
    "ask",
    "event",
    "delete-role",
];

/// Whether `event` has the function and the arguments of a call. The names `read` and `write` alone also fit a register.
pub(super) fn is_call(event: &JepsenEvent<'_>) -> bool {
    FUNCTIONS.contains(&event.f.as_ref())
        && Arguments::of(event).is_ok_and(|mut it| it.operation().is_ok())
}

pub(super) struct Arguments<'e> {
    event: &'e JepsenEvent<'e>,
    pub(super) unused: BTreeMap<&'e str, &'e EdnValueWithOffset<'e>>,
}

impl<'e> Arguments<'e> {
    pub(super) fn of(event: &'e JepsenEvent<'e>) -> Result<Self, JepsenParseError> {
        if let Some(key) = event.key.as_ref().filter(|key| !key.is_nil()) {
            let what = "the model auth takes no `:key`; name the `:resource` in `:value`";
            return Err(JepsenParseError::new(key.at, what));
        }
        let mut unused = BTreeMap::new();
        if let Some(value) = event.value.as_ref().filter(|value| !value.is_nil()) {
            let EdnValue::Map(pairs) = &value.kind else {
                let what =
                    "in the model auth, `:value` is a map of the call's arguments and result";
                return Err(JepsenParseError::new(value.at, what));
            };
            for (key, value) in pairs {
                if unused.insert(label(key)?, value).is_some() {
                    let what = format!("duplicate key `:{}`", abbreviate(label(key)?));
                    return Err(JepsenParseError::new(key.at, what));
                }
            }
        }
        Ok(Arguments { event, unused })
    }

    pub(super) fn operation(&mut self) -> Result<AuthOperation, JepsenParseError> {
        Ok(match self.event.f.as_ref() {
            "grant" => AuthOperation::Grant(self.grantee("role")?, self.rule()?),
            "revoke" => AuthOperation::Revoke(self.grantee("role")?, self.rule()?),
            "give-role" => AuthOperation::GiveRole {
                member: self.grantee("member-role")?,
                role: self.role()?,
            },
            "take-role" => AuthOperation::TakeRole {
                member: self.grantee("member-role")?,
                role: self.role()?,
            },
            "delete-role" => AuthOperation::Delete(self.role()?),
            "create-user" => AuthOperation::CreateUser(self.credentials()?),
            "delete-user" => AuthOperation::Delete(Grantee::User(self.required("user")?)),
            "set-password" => AuthOperation::SetPassword(Credentials {
                user: self.required("user")?,
                password: Some(self.required("password")?),
            }),
            "login" => AuthOperation::Login {
                credentials: self.credentials()?,
                token: self.optional("token")?,
                ttl: self.ttl()?,
            },
            "logout" => AuthOperation::Logout(self.required("token")?),
            "ask" => {
                let (caller, action) = (self.caller()?, self.required("action")?);
                AuthOperation::Access(
                    caller,
                    self.permission(Some(action), false)?,
                    AccessKind::Ask,
                )
            }
            f => {
                let mut value = || self.value().ok_or_else(|| self.needs("`:value`"));
                let (action, kind) = match f {
                    "read" => ("read", AccessKind::Read),
                    "event" => ("read", AccessKind::Event(value()?)),
                    _ => ("write", AccessKind::Write(value()?)),
                };
                // A table has the column `action` in every row.
                self.unused
                    .retain(|name, value| *name != "action" || label(value).ok() != Some(action));
                let permission = Permission::new(action, self.required("resource")?);
                AuthOperation::Access(self.caller()?, permission, kind)
            }
        })
    }

    pub(super) fn result(&mut self) -> Result<Option<Text>, JepsenParseError> {
        match self.event.f.as_ref() {
            "login" => self.optional("token"),
            "read" => Ok(self.value()),
            _ => Ok(None),
        }
    }

    pub(super) fn flag(&mut self, name: &str) -> Result<Option<bool>, JepsenParseError> {
        let form = self.unused.remove(name);
        form.map_or(Ok(None), |form| boolean(form, name))
    }

    pub(super) fn ttl(&mut self) -> Result<Option<Duration>, JepsenParseError> {
        let Some(text) = self.optional("ttl")? else {
            return Ok(None);
        };
        let ttl = text
            .parse()
            .ok()
            .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        ttl.map(Some)
            .ok_or_else(|| self.needs("a number of seconds as `:ttl`"))
    }

    fn role(&mut self) -> Result<Grantee, JepsenParseError> {
        self.required("role").map(Grantee::Role)
    }

    fn grantee(&mut self, role: &str) -> Result<Grantee, JepsenParseError> {
        let is_everyone = self.flag("everyone")? == Some(true);
        match (self.optional("user")?, self.optional(role)?, is_everyone) {
            (Some(user), None, false) => Ok(Grantee::User(user)),
            (None, Some(role), false) => Ok(Grantee::Role(role)),
            (None, None, true) => Ok(Grantee::Everyone),
            _ => Err(self.needs(&format!(
                "exactly one of `:user`, `:{role}` and `:everyone`"
            ))),
        }
    }

    fn rule(&mut self) -> Result<Permission, JepsenParseError> {
        let action = self.optional("action")?;
        if action.is_some() == (self.flag("any-action")? == Some(true)) {
            return Err(self.needs("exactly one of `:action` and `:any-action`"));
        }
        let is_deny_rule = self.flag("deny")? == Some(true);
        self.permission(action, is_deny_rule)
    }

    fn caller(&mut self) -> Result<Caller, JepsenParseError> {
        Ok(match self.either("user", "token")? {
            (user, false) => Caller::User(user),
            (token, true) => Caller::Token(token),
        })
    }

    fn permission(
        &mut self,
        action: Option<Text>,
        is_deny_rule: bool,
    ) -> Result<Permission, JepsenParseError> {
        let (resource, is_prefix) = self.either("resource", "prefix")?;
        Ok(Permission {
            action,
            is_deny_rule,
            resource,
            is_prefix,
        })
    }

    fn credentials(&mut self) -> Result<Credentials, JepsenParseError> {
        let (user, password) = (self.required("user")?, self.optional("password")?);
        Ok(Credentials { user, password })
    }

    pub(super) fn value(&mut self) -> Option<Text> {
        Some(self.unused.remove("value")?.canonical().as_ref().into())
    }

    /// Returns the one of two arguments that is present, and whether it is the second.
    fn either(&mut self, first: &str, second: &str) -> Result<(Text, bool), JepsenParseError> {
        match (self.optional(first)?, self.optional(second)?) {
            (Some(text), None) => Ok((text, false)),
            (None, Some(text)) => Ok((text, true)),
            _ => Err(self.needs(&format!("exactly one of `:{first}` and `:{second}`"))),
        }
    }

    fn required(&mut self, name: &str) -> Result<Text, JepsenParseError> {
        self.optional(name)?
            .ok_or_else(|| self.needs(&format!("`:{name}`")))
    }

    pub(super) fn optional(&mut self, name: &str) -> Result<Option<Text>, JepsenParseError> {
        let form = self.unused.remove(name).filter(|form| !form.is_nil());
        match form.map(label).transpose()? {
            // The search represents a missing password as the empty text.
            Some("") if name == "password" => Err(self.needs("a non-empty label as `:password`")),
            text => Ok(text.map(Text::from)),
        }
    }

    fn needs(&self, what: &str) -> JepsenParseError {
        let is_row = self.event.f_at == self.event.at;
        let what = format!("`:{}` needs {what}", self.event.f);
        let what = match is_row {
            true => what.replace("`:", "`"),
            false => what + " in the map `:value`",
        };
        JepsenParseError::new(self.event.at, what)
    }

    /// Rejects the unused arguments, because a misspelt one would silently change the verdict.
    pub(super) fn reject_unless(
        &self,
        is_expected: impl Fn(&str, &EdnValueWithOffset<'_>) -> bool,
        problem: &str,
    ) -> Result<(), JepsenParseError> {
        for (name, value) in &self.unused {
            if !value.is_nil() && !is_expected(name, value) {
                let what = format!("`:{}` {problem} `:{}`", abbreviate(name), self.event.f);
                return Err(JepsenParseError::new(value.at, what));
            }
        }
        Ok(())
    }
}

fn label<'e>(form: &'e EdnValueWithOffset<'_>) -> Result<&'e str, JepsenParseError> {
    match &form.kind {
        EdnValue::Word(word) => Ok(word.strip_prefix(':').unwrap_or(word)),
        EdnValue::Text(text) => Ok(text),
        _ => Err(JepsenParseError::new(
            form.at,
            "a name must be a string, keyword or number",
        )),
    }
}
