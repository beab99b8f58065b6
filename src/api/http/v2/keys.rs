//! `/v2/keys`: reads, writes and watches a key or directory by path.

use super::error::{
    INVALID_FIELD, PREVIOUS_VALUE_REQUIRED, TTL_NOT_A_NUMBER, TTL_REQUIRED_ON_REFRESH, V2KeysError,
    VALUE_ON_REFRESH,
};
use super::form::{FormParams, invalid_value, parse_unsigned};
use super::json::{
    Visible, action_name, event, get_result, json_line_response, listing_bytes, node_bytes,
};
use super::large_response::{memory_of, refusal};
use super::request::{V2HandlerState, decoded_path_suffix, not_allowed};
use crate::api::http::text_body::TextSender;
use crate::api::service::error::ApiError;
use crate::api::service::response_budget::RETRY_DELAY;
use crate::api::service::v2::V2ResponseHeaderValues;
use crate::api::service::v2::watch::V2Watch;
use crate::platform::ByteChain;
use crate::state::v2::{
    KeyWrite, V2EventAction, V2KeyOrSubtree, V2WriteConditions, V2WriteMethod as Write,
};
use axum::extract::{Request, State};
use axum::response::Response;
use bytes::BufMut as _;
use futures_util::stream;
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode};
use serde_json::json;

pub(super) async fn handle(State(v2): State<V2HandlerState>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let write = match head.method {
        Method::GET | Method::HEAD => None,
        Method::PUT => Some(Write::Put),
        Method::POST => Some(Write::Post),
        Method::DELETE => Some(Write::Delete),
        _ => return not_allowed("HEAD,GET,PUT,POST,DELETE"),
    };
    let result = async {
        let (bytes_max, mut memory) = (v2.api.v2_body_bytes_max(), v2.request_memory(&head));
        let mut form = FormParams::read(&head, body, bytes_max, &mut memory).await?;
        let params = V2KeysParams::read(&head, &form)?;
        match write {
            Some(method) => v2.write(&head, &mut form, method, params).await,
            None => v2.read(&head, params).await,
        }
    };
    let response = result
        .await
        .unwrap_or_else(|error: V2KeysError| error.to_response());
    v2.with_cluster_id(response)
}

/// Parameters of a `/v2/keys` request. All of them are validated, even those that the HTTP method does not use.
struct V2KeysParams {
    scope: V2KeyOrSubtree,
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

impl V2KeysParams {
    fn read(head: &Parts, form: &FormParams) -> Result<V2KeysParams, V2KeysError> {
        let previous_index = form.index("prevIndex")?;
        let wait_index = form.index("waitIndex")?;
        let recursive = form.bool_or_false("recursive")?;
        let scope = V2KeyOrSubtree::new(decoded_path_suffix(head, "/v2/keys"), recursive);
        let scope =
            scope.filter(|scope| head.method != Method::POST || scope.path.can_have_children());
        let scope = scope.ok_or_else(|| V2KeysError::new(INVALID_FIELD, "invalid path"))?;
        // Results are always sorted, so `sorted` is only validated.
        form.bool_or_false("sorted")?;
        let params = V2KeysParams {
            scope,
            previous_index,
            wait_index,
            wait: form.bool_or_false("wait")?,
            directory: form.bool_or_false("dir")?,
            quorum: form.bool_or_false("quorum")?,
            stream: form.bool_or_false("stream")?,
            no_value: false,
            ttl: None,
            exists: None,
            refresh: false,
        };
        if params.wait && head.method != Method::GET {
            let cause = "\"wait\" can only be used with GET requests";
            return Err(V2KeysError::new(INVALID_FIELD, cause));
        }
        if form.text("prevValue") == Some("") {
            let cause = "\"prevValue\" cannot be empty";
            return Err(V2KeysError::new(PREVIOUS_VALUE_REQUIRED, cause));
        }
        let no_value = form.bool_or_false("noValueOnSuccess")?;
        let ttl = form.text("ttl").filter(|ttl| !ttl.is_empty());
        let ttl = ttl
            .map(|ttl| parse_unsigned(ttl).ok_or_else(|| invalid_value(TTL_NOT_A_NUMBER, "ttl")));
        let ttl = ttl.transpose()?;
        let exists = optional_bool_unquoted(form, "prevExist")?;
        let refresh = optional_bool_unquoted(form, "refresh")?.unwrap_or(false);
        if refresh && form.text("value").is_some_and(|value| !value.is_empty()) {
            let cause = "A value was provided on a refresh";
            return Err(V2KeysError::new(VALUE_ON_REFRESH, cause));
        }
        if refresh && ttl.is_none() {
            return Err(V2KeysError::new(
                TTL_REQUIRED_ON_REFRESH,
                "No TTL value set",
            ));
        }
        Ok(V2KeysParams {
            no_value,
            ttl,
            exists,
            refresh,
            ..params
        })
    }
}

impl V2HandlerState {
    async fn write(
        &self,
        head: &Parts,
        form: &mut FormParams,
        method: Write,
        params: V2KeysParams,
    ) -> Result<Response, V2KeysError> {
        let write = KeyWrite {
            method,
            path: params.scope.path,
            slash: params.scope.slash,
            value: form.take("value").into(),
            directory: params.directory,
            recursive: params.scope.recursive,
            expires: params.ttl.map(|ttl| self.api.v2_expiry_time(ttl)),
            refresh: params.refresh,
            conditions: V2WriteConditions {
                exists: params.exists,
                value: form.take("prevValue").into(),
                index: params.previous_index,
            },
        };
        let (change, may_read_previous, indexes) = self
            .api
            .v2_write(&self.request_context(head), write)
            .await?;
        let is_new = match change.action {
            V2EventAction::Create => true,
            V2EventAction::Set => change.previous.is_none(),
            _ => false,
        };
        let status = if is_new {
            StatusCode::CREATED
        } else {
            StatusCode::OK
        };
        let visible = match (may_read_previous, params.refresh) {
            (true, _) => Visible::Everything,
            (false, true) => Visible::NoValues,
            (false, false) => Visible::NewNode,
        };
        let body = match params.no_value && !change.action.is_removal() {
            true => json!({ "action": action_name(change.action) }),
            false => event(&self.api, &change, visible),
        };
        Ok(with_index_headers(
            json_line_response(status, &body),
            indexes,
        ))
    }

    async fn read(&self, head: &Parts, params: V2KeysParams) -> Result<Response, V2KeysError> {
        let request_context = self.request_context(head);
        if params.wait && !params.quorum {
            let index = Some(params.wait_index).filter(|index| *index != 0);
            let watch = self
                .api
                .v2_watch(&request_context, params.scope, index)
                .await?;
            return Ok(self.watch_response(head, watch, params.stream));
        }
        let (tree, indexes) = self
            .api
            .v2_read(&request_context, &params.scope, params.quorum)
            .await?;
        if let Err(error) = memory_of(head).grow_to(listing_bytes(&tree)) {
            return Ok(refusal(&error));
        }
        let body = get_result(&self.api, &tree);
        Ok(with_index_headers(
            json_line_response(StatusCode::OK, &body),
            indexes,
        ))
    }

    /// Builds the HTTP response for a v2 watch. The headers are sent immediately. The body carries the first change or,
    /// for a streaming watch, one line per change.
    fn watch_response(
        &self,
        head: &Parts,
        (watch, indexes): (V2Watch, V2ResponseHeaderValues),
        is_streaming: bool,
    ) -> Response {
        let api = std::sync::Arc::clone(&self.api);
        let state = (Some(watch), api, memory_of(head));
        let changes = stream::unfold(state, move |(watch, api, memory)| async move {
            memory.release();
            let mut watch = watch?;
            let change = watch.next().await?;
            let nodes = change.previous.iter().chain([&change.node]);
            let bytes = nodes.map(|node| node_bytes(&change.path, node)).sum();
            let (body, continues) = loop {
                match memory.grow_to(bytes) {
                    Ok(()) => break (event(&api, &change, Visible::Everything), is_streaming),
                    Err(ApiError::NoResponseMemory) => tokio::time::sleep(RETRY_DELAY).await,
                    Err(error) => {
                        break (
                            V2KeysError::event_too_large(change.node.modified, &error).body(),
                            false,
                        );
                    }
                }
            };
            let mut line = ByteChain::default();
            line.put_slice(format!("{body}\n").as_bytes());
            Some((line, (continues.then_some(watch), api, memory)))
        });
        let mut response = json_line_response(StatusCode::OK, &json!(null));
        *response.body_mut() = TextSender::of(head).lines(changes);
        response.headers_mut().remove(http::header::CONTENT_LENGTH);
        with_index_headers(response, indexes)
    }
}

/// Parses an optional boolean parameter, like `FormParams::optional_bool`. The only difference is the error message for
/// an invalid value, which has no quotes around the parameter's name. etcd words the error this way for some
/// parameters.
fn optional_bool_unquoted(form: &FormParams, name: &str) -> Result<Option<bool>, V2KeysError> {
    let invalid = |_| V2KeysError::new(INVALID_FIELD, format!("invalid value for {name}"));
    form.optional_bool(name).map_err(invalid)
}

fn with_index_headers(mut response: Response, indexes: V2ResponseHeaderValues) -> Response {
    let headers = response.headers_mut();
    for (name, number) in [
        ("x-etcd-index", indexes.index),
        ("x-raft-index", indexes.raft_index),
        ("x-raft-term", indexes.raft_term),
    ] {
        headers.insert(name, HeaderValue::from(number));
    }
    response
}
