//! Decodes the request and the response of one call of the model `auth`.

use super::super::auth_arguments::Arguments;
use super::super::calls::{JepsenCallResult, JepsenEventDecoder};
use super::super::event::{JepsenEvent, JepsenEventType, abbreviate, as_likely_denial};
use super::super::parse_error::JepsenParseError;
use crate::auth::{Auth, AuthCall, AuthOperation, AuthResponse, Caller, Phase};
use gatehouse_judge::text::Text;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct AuthEventDecoder<'e> {
    /// The event that completes each request, by the offset of the request. It may name the node and the token.
    completions: BTreeMap<usize, &'e JepsenEvent<'e>>,
    /// The number of calls that were ignored for each error, and the offset of the first.
    pub(super) ignored: RefCell<BTreeMap<String, (usize, usize)>>,
    pub(super) ignored_denials: Cell<usize>,
}

impl<'e> AuthEventDecoder<'e> {
    pub(super) fn new(events: &'e [JepsenEvent<'e>]) -> Self {
        let (mut decoder, mut requests) = (Self::default(), BTreeMap::new());
        for event in events {
            if event.stage == JepsenEventType::Invoke {
                requests.insert(&event.process, event.at);
            } else if let Some(request) = requests.remove(&event.process) {
                decoder.completions.insert(request, event);
            }
        }
        decoder
    }

    fn ignore(&self, ended: &JepsenEvent<'_>) -> JepsenCallResult<AuthResponse> {
        let code = ended
            .error_code
            .map_or_else(|| "without a code".to_owned(), abbreviate);
        self.ignored
            .borrow_mut()
            .entry(code)
            .or_insert((0, ended.at))
            .0 += 1;
        JepsenCallResult::Withdrawn
    }
}

impl JepsenEventDecoder<Auth> for AuthEventDecoder<'_> {
    fn decode_call(&self, event: &JepsenEvent<'_>) -> Result<AuthCall, JepsenParseError> {
        let mut arguments = Arguments::of(event)?;
        let (mut operation, phase) = (arguments.operation()?, Phase::Whole);
        let mut node = arguments
            .optional("node")?
            .or(event.node.as_deref().map(Text::from));
        // As in Jepsen's other workloads, a request may hold a placeholder for its result.
        arguments.result()?;
        arguments.reject_unless(|_, _| false, "is not an argument of")?;
        if let Some(ended) = self.completions.get(&event.at) {
            node = ended.node.as_deref().map(Text::from).or(node);
            if let AuthOperation::Login { token, ttl, .. } = &mut operation
                && ended.stage != JepsenEventType::Fail
                && let Ok(mut result) = Arguments::of(ended)
            {
                *token = result.optional("token")?.or(token.take());
                *ttl = result.ttl()?.or(*ttl);
            }
        }
        Ok(AuthCall {
            operation,
            phase,
            node,
        })
    }

    fn decode_completion(
        &self,
        begun: &JepsenEvent<'_>,
        ended: &JepsenEvent<'_>,
    ) -> Result<JepsenCallResult<AuthResponse>, JepsenParseError> {
        let operation = self.decode_call(begun)?.operation;
        let has_token = matches!(operation, AuthOperation::Access(Caller::Token(_), ..));
        let is_allowed = Arguments::of(ended).map_or(Ok(None), |mut it| it.flag("allowed"))?;
        let is_refused = is_allowed.or(ended.is_allowed) == Some(false);
        let is_likely_denial = ended.error_code.and_then(as_likely_denial).is_some();
        let has_failed = ended.stage == JepsenEventType::Fail;
        let denial = match ended.error_code {
            Some(":invalid-token") if has_token => Some(AuthResponse::InvalidToken),
            Some(":denied" | ":invalid-token") => Some(AuthResponse::Denied),
            _ if has_failed && ended.has_error && !is_likely_denial => None,
            _ => is_refused.then_some(AuthResponse::Denied),
        };
        if has_failed || is_refused {
            if !operation.is_decision() || operation.is_event() {
                return Ok(self.ignore(ended));
            }
            if denial.is_none() && is_likely_denial {
                self.ignored_denials.update(|count| count + 1);
            }
            return Ok(denial.map_or_else(|| self.ignore(ended), JepsenCallResult::Answer));
        }
        if denial.is_some() || is_likely_denial {
            return Err(JepsenParseError::new(
                ended.at,
                "a denial must have the type `:fail`",
            ));
        }
        let (invoked, mut completed) = (Arguments::of(begun)?.unused, Arguments::of(ended)?);
        let mut result = completed.result()?;
        if let AuthOperation::Login { token, .. } = operation {
            completed.ttl()?;
            result = token;
        }
        completed.reject_unless(
            |name, value| {
                name == "allowed"
                    || invoked
                        .get(name)
                        .is_some_and(|sent| sent.canonical() == value.canonical())
            },
            "differs from the request of this",
        )?;
        Ok(JepsenCallResult::Answer(AuthResponse::Allowed(result)))
    }
}
