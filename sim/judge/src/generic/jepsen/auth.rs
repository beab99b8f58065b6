//! Decodes events as calls of the model `auth`. The `:value` of an event is a map of the call's arguments.

use super::calls::{JepsenCallResult, JepsenEventDecoder, build_history};
use super::edn::{EdnValue, EdnValueWithOffset};
use super::event::{JepsenEvent, JepsenEventType, abbreviate};
use super::parse_error::JepsenParseError;
use crate::generic::auth::{
    AccessKind, Auth, AuthCall, AuthOperation, AuthResponse, Caller, Credentials, Grantee,
    Permission, Phase, allow_stale_decisions,
};
use crate::generic::linearizability::History;
use crate::text::Text;
use std::cell::RefCell;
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
];

pub(super) fn build(
    text: &str,
    events: &[JepsenEvent<'_>],
    staleness: Option<Duration>,
) -> Result<History<Auth>, JepsenParseError> {
    let mut history = build_history(text, events, &AuthEventDecoder::default())?;
    match staleness {
        None => {}
        Some(Duration::MAX) => allow_stale_decisions(&mut history, |_| 0),
        Some(bound) => {
            let times = times(events)?;
            allow_stale_decisions(&mut history, |sent| {
                times[..sent].partition_point(|time| times[sent] - *time > bound)
            });
        }
    }
    Ok(history)
}

/// Whether `event` has the function and the arguments of a call. The names `read` and `write` alone also fit a register.
pub(super) fn is_call(event: &JepsenEvent<'_>) -> bool {
    FUNCTIONS.contains(&event.f.as_ref())
        && Arguments::of(event).is_ok_and(|mut it| it.operation().is_ok())
}

/// Returns the time of each event that a [`History`] records, which excludes `:info`.
fn times(events: &[JepsenEvent<'_>]) -> Result<Vec<Duration>, JepsenParseError> {
    let mut times = Vec::new();
    for event in events
        .iter()
        .filter(|event| event.stage != JepsenEventType::Info)
    {
        let error = |what| Err(JepsenParseError::new(event.at, what));
        match event.time.map(Duration::from_nanos) {
            None => {
                return error(
                    "a bound on staleness needs `:time` in every event, as a whole number of nanoseconds",
                );
            }
            Some(time) if times.last() > Some(&time) => {
                return error("`:time` decreases: the events are out of order");
            }
            Some(time) => times.push(time),
        }
    }
    Ok(times)
}

#[derive(Default)]
struct AuthEventDecoder {
    logins: RefCell<BTreeMap<Text, Credentials>>,
}

impl JepsenEventDecoder<Auth> for AuthEventDecoder {
    fn decode_call(&self, event: &JepsenEvent<'_>) -> Result<AuthCall, JepsenParseError> {
        let mut arguments = Arguments::of(event)?;
        let (operation, phase) = (arguments.operation()?, Phase::Whole);
        // As in Jepsen's other workloads, a request may hold a placeholder for its result.
        arguments.result()?;
        arguments.reject_unless(|_, _| false, "is not an argument of")?;
        Ok(AuthCall { operation, phase })
    }

    fn decode_completion(
        &self,
        begun: &JepsenEvent<'_>,
        ended: &JepsenEvent<'_>,
    ) -> Result<JepsenCallResult<AuthResponse>, JepsenParseError> {
        let operation = Arguments::of(begun)?.operation()?;
        let has_token = matches!(operation, AuthOperation::Access(Caller::Token(_), ..));
        let denial = match ended.error_code {
            Some(":invalid-token") if has_token => Some(AuthResponse::InvalidToken),
            Some(":denied" | ":invalid-token") => Some(AuthResponse::Denied),
            _ => None,
        };
        if ended.stage == JepsenEventType::Fail {
            let denial = denial.filter(|_| operation.is_decision());
            return Ok(denial.map_or(JepsenCallResult::Withdrawn, JepsenCallResult::Answer));
        }
        if denial.is_some() {
            return Err(JepsenParseError::new(
                ended.at,
                "a denial must have the type `:fail`",
            ));
        }
        let (invoked, mut completed) = (Arguments::of(begun)?.unused, Arguments::of(ended)?);
        let result = match (completed.result()?, &operation) {
            // A recorder may choose the label of a token before the request.
            (None, AuthOperation::Login(_)) => Arguments::of(begun)?.result()?,
            (result, _) => result,
        };
        completed.reject_unless(
            |name, value| {
                invoked
                    .get(name)
                    .is_some_and(|sent| sent.canonical() == value.canonical())
            },
            "differs from the request of this",
        )?;
        if let (AuthOperation::Login(credentials), Some(token)) = (operation, &result) {
            let earlier = self
                .logins
                .borrow_mut()
                .insert(token.clone(), credentials.clone());
            if earlier.is_some_and(|earlier| earlier != credentials) {
                let what = "a login with another user or password returned this token too; give each token its own label";
                return Err(JepsenParseError::new(ended.at, what));
            }
        }
        Ok(JepsenCallResult::Answer(AuthResponse::Allowed(result)))
    }
}

struct Arguments<'e> {
    event: &'e JepsenEvent<'e>,
    unused: BTreeMap<&'e str, &'e EdnValueWithOffset<'e>>,
}

impl<'e> Arguments<'e> {
    fn of(event: &'e JepsenEvent<'e>) -> Result<Self, JepsenParseError> {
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

    fn operation(&mut self) -> Result<AuthOperation, JepsenParseError> {
        Ok(match self.event.f.as_ref() {
            "grant" => AuthOperation::Grant(self.grantee()?, self.permission()?),
            "revoke" => AuthOperation::Revoke(self.grantee()?, self.permission()?),
            "give-role" => AuthOperation::GiveRole {
                user: self.required("user")?,
                role: self.required("role")?,
            },
            "take-role" => AuthOperation::TakeRole {
                user: self.required("user")?,
                role: self.required("role")?,
            },
            "create-user" => AuthOperation::CreateUser(self.credentials()?),
            "delete-user" => AuthOperation::DeleteUser(self.required("user")?),
            "set-password" => AuthOperation::SetPassword(Credentials {
                user: self.required("user")?,
                password: Some(self.required("password")?),
            }),
            "login" => AuthOperation::Login(self.credentials()?),
            "logout" => AuthOperation::Logout(self.required("token")?),
            "ask" => AuthOperation::Access(self.caller()?, self.permission()?, AccessKind::Ask),
            action => {
                let kind = match action {
                    "read" => AccessKind::Read,
                    _ => AccessKind::Write(self.value().ok_or_else(|| self.needs("`:value`"))?),
                };
                let permission = Permission {
                    action: action.into(),
                    resource: self.required("resource")?,
                    is_prefix: false,
                };
                AuthOperation::Access(self.caller()?, permission, kind)
            }
        })
    }

    fn result(&mut self) -> Result<Option<Text>, JepsenParseError> {
        match self.event.f.as_ref() {
            "login" => self.optional("token"),
            "read" => Ok(self.value()),
            _ => Ok(None),
        }
    }

    fn grantee(&mut self) -> Result<Grantee, JepsenParseError> {
        Ok(match self.either("user", "role")? {
            (user, false) => Grantee::User(user),
            (role, true) => Grantee::Role(role),
        })
    }

    fn caller(&mut self) -> Result<Caller, JepsenParseError> {
        Ok(match self.either("user", "token")? {
            (user, false) => Caller::User(user),
            (token, true) => Caller::Token(token),
        })
    }

    fn permission(&mut self) -> Result<Permission, JepsenParseError> {
        let (resource, is_prefix) = self.either("resource", "prefix")?;
        Ok(Permission {
            action: self.required("action")?,
            resource,
            is_prefix,
        })
    }

    fn credentials(&mut self) -> Result<Credentials, JepsenParseError> {
        let (user, password) = (self.required("user")?, self.optional("password")?);
        Ok(Credentials { user, password })
    }

    fn value(&mut self) -> Option<Text> {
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

    fn optional(&mut self, name: &str) -> Result<Option<Text>, JepsenParseError> {
        let form = self.unused.remove(name).filter(|form| !form.is_nil());
        match form.map(label).transpose()? {
            // The search represents a missing password as the empty text.
            Some("") if name == "password" => Err(self.needs("a non-empty label as `:password`")),
            text => Ok(text.map(Text::from)),
        }
    }

    fn needs(&self, what: &str) -> JepsenParseError {
        let what = format!("`:{}` needs {what} in the map `:value`", self.event.f);
        JepsenParseError::new(self.event.at, what)
    }

    /// Rejects the unused arguments, because a misspelt one would silently change the verdict.
    fn reject_unless(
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
