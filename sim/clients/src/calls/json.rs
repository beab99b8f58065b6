//! Calls through the JSON gateway. In its JSON, bytes are base64, 64-bit numbers are strings, and default values are left out.

use super::request::unsupported_op;
use super::{CallContext, reply};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use gatehouse_judge::record::{Op, Reply, ReturnedKeyValue};
use gatehouse_judge::text::Text;
use http::{Request, header};
use serde_json::{Value, json};
use tonic::{Code, Status};

impl CallContext<'_> {
    pub(super) async fn json(&self, op: &Op) -> Result<Reply, Status> {
        let (path, body) = path_and_body(op)?;
        let mut request =
            Request::post(format!("http://member/v3/{path}")).header("x-request-id", self.number);
        if let Some(token) = self.token {
            request = request.header(header::AUTHORIZATION, token.text.as_bytes());
        }
        let (status, body) = self.exchange(request, body.to_string()).await?;
        if !status.is_success() {
            let code = body["code"]
                .as_i64()
                .and_then(|code| i32::try_from(code).ok());
            let message = body["message"].as_str().unwrap_or(status.as_str());
            return Err(Status::new(
                code.map_or(Code::Unknown, Code::from_i32),
                message,
            ));
        }
        let mut reply = Reply {
            revision: number(&body["header"]["revision"]),
            ..Reply::default()
        };
        match op {
            Op::Put { .. } => reply.kvs.extend(body.get("prev_kv").map(pair)),
            Op::Status {} => reply.count = number(&body["raftAppliedIndex"]),
            Op::MemberList { .. } => {
                let urls = list(&body["members"]).map(|member| member["peerURLs"].clone());
                let urls = urls.map(|urls| serde_json::from_value(urls).unwrap_or_default());
                let urls: Vec<Vec<String>> = urls.collect();
                reply.names = self.member_names(urls.iter().map(Vec::as_slice));
            }
            _ => {
                (reply.kvs, reply.count) = (
                    list(&body["kvs"]).map(pair).collect(),
                    number(&body["count"]),
                )
            }
        }
        Ok(reply)
    }
}

fn path_and_body(op: &Op) -> Result<(&'static str, Value), Status> {
    let bytes = |text: &Text| BASE64_STANDARD.encode(text.as_bytes());
    Ok(match op {
        Op::Put {
            key,
            value,
            prev_kv,
            lease,
        } => (
            "kv/put",
            json!({ "key": bytes(key), "value": bytes(value), "prev_kv": prev_kv, "lease": lease.to_string() }),
        ),
        Op::Get {
            key,
            range_end,
            serializable,
            limit,
            revision,
            count_only,
            in_parts: false,
        } => {
            let body = json!({
                "key": bytes(key),
                "range_end": bytes(range_end),
                "serializable": serializable,
                "limit": limit.to_string(),
                "revision": revision.to_string(),
                "count_only": count_only,
            });
            ("kv/range", body)
        }
        Op::Status {} => ("maintenance/status", json!({})),
        Op::MemberList { serializable } => (
            "cluster/member/list",
            json!({ "linearizable": !serializable }),
        ),
        other => return Err(unsupported_op(other)),
    })
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn number(value: &Value) -> i64 {
    value
        .as_str()
        .and_then(|digits| digits.parse().ok())
        .unwrap_or(0)
}

fn pair(kv: &Value) -> ReturnedKeyValue {
    let text = |value: &Value| {
        let bytes = BASE64_STANDARD.decode(value.as_str().unwrap_or_default());
        reply::text(&bytes.unwrap_or_default())
    };
    ReturnedKeyValue {
        key: text(&kv["key"]),
        value: text(&kv["value"]),
        create_revision: number(&kv["create_revision"]),
        mod_revision: number(&kv["mod_revision"]),
        version: number(&kv["version"]),
    }
}
