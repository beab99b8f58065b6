//! `/v2/keys`: reads, writes and watches a key or directory by path.

use super::error::{
    INVALID_FIELD, KeysError, PREVIOUS_VALUE_REQUIRED, TTL_IS_NO_NUMBER, TTL_REQUIRED_ON_REFRESH,
    VALUE_ON_REFRESH,
};
use super::form::{Form, invalid, number};
use super::json::{event, found, line, named};
use super::request::{V2, not_allowed, rest};
use crate::api::service::v2::Stamp;
use crate::api::service::v2::watch::Watch;
use crate::state::v2::{Action, Conditions, KeyWrite, Method as Write, Scope};
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use futures_util::stream;
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode};
use serde_json::json;
use std::convert::Infallible;

pub(super) async fn answer(State(v2): State<V2>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let write = match head.method {
        Method::GET | Method::HEAD => None,
        Method::PUT => Some(Write::Put),
        Method::POST => Some(Write::Post),
        Method::DELETE => Some(Write::Delete),
        _ => return not_allowed("HEAD,GET,PUT,POST,DELETE"),
    };
    let answered = async {
        let mut form = Form::read(&head, body, v2.api.v2_body_bytes_max()).await?;
        let asked = Asked::read(&head, &form)?;
        match write {
            Some(method) => v2.write(&head, &mut form, method, asked).await,
            None => v2.read(&head, asked).await,
        }
    };
    let answer = answered
        .await
        .unwrap_or_else(|error: KeysError| error.answer());
    v2.marked(answer)
}

/// Parameters of a `/v2/keys` request. All of them are validated, even those that the HTTP method does not use.
struct Asked {
    scope: Scope,
    previous_index: u64,
    wait_index: u64,
    directory: bool,
    wait: bool,
    quorum: bool,
    stream: bool,
    no_value: bool,
    /// Time to live, in seconds.
    ttl: Option<u64>,
    exists: Option<bool>,
    refresh: bool,
}

impl Asked {
    fn read(head: &Parts, form: &Form) -> Result<Asked, KeysError> {
        let previous_index = form.index("prevIndex")?;
        let wait_index = form.index("waitIndex")?;
        let recursive = form.switch("recursive")?;
        let scope = Scope::new(rest(head, "/v2/keys"), recursive);
        let scope = scope.ok_or_else(|| KeysError::new(INVALID_FIELD, "invalid path"))?;
        // Results are always sorted, so `sorted` is only validated.
        form.switch("sorted")?;
        let asked = Asked {
            scope,
            previous_index,
            wait_index,
            wait: form.switch("wait")?,
            directory: form.switch("dir")?,
            quorum: form.switch("quorum")?,
            stream: form.switch("stream")?,
            no_value: false,
            ttl: None,
            exists: None,
            refresh: false,
        };
        if asked.wait && head.method != Method::GET {
            let cause = "\"wait\" can only be used with GET requests";
            return Err(KeysError::new(INVALID_FIELD, cause));
        }
        if form.text("prevValue") == Some("") {
            let cause = "\"prevValue\" cannot be empty";
            return Err(KeysError::new(PREVIOUS_VALUE_REQUIRED, cause));
        }
        let no_value = form.switch("noValueOnSuccess")?;
        let ttl = form.text("ttl").filter(|ttl| !ttl.is_empty());
        let ttl = ttl.map(|ttl| number(ttl).ok_or_else(|| invalid(TTL_IS_NO_NUMBER, "ttl")));
        let ttl = ttl.transpose()?;
        let exists = choice(form, "prevExist")?;
        let refresh = choice(form, "refresh")?.unwrap_or(false);
        if refresh && form.text("value").is_some_and(|value| !value.is_empty()) {
            let cause = "A value was provided on a refresh";
            return Err(KeysError::new(VALUE_ON_REFRESH, cause));
        }
        if refresh && ttl.is_none() {
            return Err(KeysError::new(TTL_REQUIRED_ON_REFRESH, "No TTL value set"));
        }
        Ok(Asked {
            no_value,
            ttl,
            exists,
            refresh,
            ..asked
        })
    }
}

impl V2 {
    async fn write(
        &self,
        head: &Parts,
        form: &mut Form,
        method: Write,
        asked: Asked,
    ) -> Result<Response, KeysError> {
        let write = KeyWrite {
            method,
            path: asked.scope.path,
            slash: asked.scope.slash,
            value: form.take("value").into(),
            directory: asked.directory,
            recursive: asked.scope.recursive,
            expires: asked.ttl.map(|ttl| self.api.v2_end(ttl)),
            refresh: asked.refresh,
            conditions: Conditions {
                exists: asked.exists,
                value: form.take("prevValue").into(),
                index: asked.previous_index,
            },
        };
        let (change, reads, stamp) = self.api.v2_write(&self.ask(head), write).await?;
        let is_new = match change.action {
            Action::Create => true,
            Action::Set => change.previous.is_none(),
            _ => false,
        };
        let status = if is_new {
            StatusCode::CREATED
        } else {
            StatusCode::OK
        };
        let body = match asked.no_value && !change.action.ends() {
            true => json!({ "action": named(change.action) }),
            false => event(&self.api, &change, reads),
        };
        Ok(stamped(line(status, &body), stamp))
    }

    async fn read(&self, head: &Parts, asked: Asked) -> Result<Response, KeysError> {
        let ask = self.ask(head);
        if asked.wait && !asked.quorum {
            let index = Some(asked.wait_index).filter(|index| *index != 0);
            let watch = self.api.v2_watch(&ask, asked.scope, index).await?;
            return Ok(self.watched(watch, asked.stream));
        }
        let (shown, stamp) = self.api.v2_read(&ask, &asked.scope, asked.quorum).await?;
        let body = found(&self.api, &shown);
        Ok(stamped(line(StatusCode::OK, &body), stamp))
    }

    /// Builds the response of a watch. The headers are sent immediately. The body carries the first change or, for a
    /// streaming watch, one line per change.
    fn watched(&self, (watch, stamp): (Watch, Stamp), goes_on: bool) -> Response {
        let api = std::sync::Arc::clone(&self.api);
        let changes = stream::unfold((Some(watch), api), move |(watch, api)| async move {
            let mut watch = watch?;
            let change = watch.next().await?;
            let text = format!("{}\n", event(&api, &change, true));
            Some((
                Ok::<_, Infallible>(text),
                (Some(watch).filter(|_| goes_on), api),
            ))
        });
        let mut answer = line(StatusCode::OK, &json!(null));
        *answer.body_mut() = Body::from_stream(changes);
        answer.headers_mut().remove(http::header::CONTENT_LENGTH);
        stamped(answer, stamp)
    }
}

/// Parses an optional boolean parameter whose name etcd does not quote in the error message.
fn choice(form: &Form, name: &str) -> Result<Option<bool>, KeysError> {
    let invalid = |_| KeysError::new(INVALID_FIELD, format!("invalid value for {name}"));
    form.choice(name).map_err(invalid)
}

fn stamped(mut answer: Response, stamp: Stamp) -> Response {
    let headers = answer.headers_mut();
    for (name, number) in [
        ("x-etcd-index", stamp.index),
        ("x-raft-index", stamp.raft_index),
        ("x-raft-term", stamp.raft_term),
    ] {
        headers.insert(name, HeaderValue::from(number));
    }
    answer
}
