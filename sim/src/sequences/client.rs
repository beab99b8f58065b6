//! The calls of a sequence's client. Each has a timeout, and its error is the text that the member sent.

use super::checked::{Checked, expect};
use crate::support::session::{Session, metric};
use gatehouse::pb::{authpb, etcdserverpb as pb};
use http_body_util::BodyExt as _;
use pb::alarm_request::AlarmAction;
use std::time::Duration;
use tokio::time::timeout;
use tonic::body::Body;
use tonic::{Response, Status, Streaming};
use tower::Service as _;

/// Longer than the request timeout of every member in a sequence.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Time without a message after which a stream has sent everything that is due.
const STREAM_SILENCE: Duration = Duration::from_millis(100);

/// Makes one gRPC call: `call!(session, kv_client::KvClient, put, message).await`.
macro_rules! call {
    ($session:expr, $module:ident::$client:ident, $method:ident, $message:expr) => {{
        let (channel, request) = ($session.channel.clone(), $session.request($message));
        let mut client = gatehouse::pb::etcdserverpb::$module::$client::new(channel);
        $crate::sequences::client::response(async move { client.$method(request).await })
    }};
}
pub(super) use call;

/// Waits for the response to `call`.
pub(super) async fn response<T>(
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Checked<T> {
    let ended = timeout(CALL_TIMEOUT, call).await;
    let result = ended.map_err(|_| "no response")?;
    result.map(Response::into_inner).map_err(error_text)
}

pub(super) async fn next_message<T>(stream: &mut Streaming<T>) -> Checked<Option<T>> {
    response(async { stream.message().await.map(Response::new) }).await
}

fn error_text(status: Status) -> String {
    let text = status.message().trim_start_matches("etcdserver: ");
    text.to_owned()
}

/// Reads the messages that are due on `stream`. Also returns the stream's result, if it has ended.
pub(super) async fn read_due<T>(stream: &mut Streaming<T>) -> (Vec<T>, Option<Checked>) {
    let mut messages = Vec::new();
    loop {
        match timeout(STREAM_SILENCE, stream.message()).await {
            // A stream that never falls silent is wrong, and the caller will reject some of these messages.
            Ok(Ok(Some(_))) if messages.len() > 10_000 => return (messages, None),
            Ok(Ok(Some(message))) => messages.push(message),
            Ok(ended) => return (messages, Some(ended.map(drop).map_err(error_text))),
            Err(_) => return (messages, None),
        }
    }
}

/// Reads the text that is due in `body`. Also returns whether the body has ended.
pub(super) async fn read_body(body: &mut Body) -> (String, bool) {
    let mut bytes = Vec::new();
    loop {
        match timeout(STREAM_SILENCE, body.frame()).await {
            Ok(Some(Ok(frame))) if bytes.len() < 1 << 20 => {
                bytes.extend_from_slice(&frame.into_data().unwrap_or_default());
            }
            end => return (String::from_utf8_lossy(&bytes).into(), end.is_ok()),
        }
    }
}

impl Session {
    /// Sends an HTTP request without a body. Returns the status code, and as much of the response's body as is due.
    pub(super) async fn http(&self, method: &str, path: &str) -> Checked<(u16, String)> {
        self.send(method, path, Body::empty()).await
    }

    /// Sends `json` with PUT, which must succeed.
    pub(super) async fn put_json(&self, path: &str, json: &serde_json::Value) -> Checked {
        let body = Body::new(http_body_util::Full::new(bytes::Bytes::from(
            json.to_string(),
        )));
        match self.send("PUT", path, body).await? {
            (200 | 201, _) => Ok(()),
            (status, body) => Err(format!("PUT {path} fails with {status}: {body}")),
        }
    }

    async fn send(&self, method: &str, path: &str, body: Body) -> Checked<(u16, String)> {
        let (status, mut body) = self.open(method, path, body).await?;
        Ok((status, read_body(&mut body).await.0))
    }

    /// Sends an HTTP request, with the token as its `Authorization`. Returns the status code and the unread body.
    pub(super) async fn open(&self, method: &str, path: &str, body: Body) -> Checked<(u16, Body)> {
        let mut request = http::Request::builder().method(method);
        if let Some(token) = &self.token {
            request = request.header(http::header::AUTHORIZATION, token);
        }
        let request = request.uri(format!("http://member{path}"));
        let request = request.body(body).expect("the request is valid");
        let sent = timeout(CALL_TIMEOUT, self.channel.clone().call(request)).await;
        let response = sent.map_err(|_| "no response")?;
        let (head, body) = response.map_err(|error| error.to_string())?.into_parts();
        Ok((head.status.as_u16(), Body::new(body)))
    }

    /// Returns the values of the metrics `names`, which have no labels and count whole things.
    pub(super) async fn metrics<const N: usize>(&self, names: [&str; N]) -> Checked<[u64; N]> {
        let (_, page) = self.http("GET", "/metrics").await?;
        let mut values = [0; N];
        for (name, value) in names.into_iter().zip(&mut values) {
            *value = metric(&page, name).ok_or_else(|| format!("the metric {name} is missing"))?;
        }
        Ok(values)
    }

    pub(super) async fn write(&self, key: &str, value: &str) -> Checked {
        let put = pb::PutRequest {
            key: key.to_owned().into(),
            value: value.to_owned().into(),
            ..Default::default()
        };
        call!(self, kv_client::KvClient, put, put).await.map(drop)
    }

    /// Returns the values of all keys, in the order of the keys.
    pub(super) async fn read_all(&self, serializable: bool) -> Checked<Vec<String>> {
        let range = pb::RangeRequest {
            key: "\0".into(),
            range_end: "\0".into(),
            serializable,
            ..Default::default()
        };
        let found = call!(self, kv_client::KvClient, range, range).await?.kvs;
        let values = found.iter().map(|kv| String::from_utf8_lossy(&kv.value));
        Ok(values.map(String::from).collect())
    }

    pub(super) async fn hash_kv(&self) -> Checked<pb::HashKvResponse> {
        self.hash_kv_at(0).await
    }

    pub(super) async fn hash_kv_at(&self, revision: i64) -> Checked<pb::HashKvResponse> {
        let request = pb::HashKvRequest { revision };
        call!(
            self,
            maintenance_client::MaintenanceClient,
            hash_kv,
            request
        )
        .await
    }

    pub(super) async fn alarm(&self, request: pb::AlarmRequest) -> Checked<Vec<pb::AlarmMember>> {
        let response = call!(self, maintenance_client::MaintenanceClient, alarm, request);
        Ok(response.await?.alarms)
    }

    /// Raises or disarms `alarm` for the first member.
    pub(super) async fn set_alarm(&self, alarm: pb::AlarmType, action: AlarmAction) -> Checked {
        let request = pb::AlarmRequest {
            action: action.into(),
            member_id: 1,
            alarm: alarm.into(),
        };
        self.alarm(request).await.map(drop)
    }

    /// etcd omits the header in this response, and in that of MoveLeader.
    pub(super) async fn defragment(&self) -> Checked {
        let request = self.request(pb::DefragmentRequest {});
        let done = response(self.maintenance().defragment(request)).await?;
        expect("the header", done.header, None)
    }

    pub(super) async fn move_leader(&self, target_id: u64) -> Checked {
        let request = self.request(pb::MoveLeaderRequest { target_id });
        let done = response(self.maintenance().move_leader(request)).await?;
        expect("the header", done.header, None)
    }

    pub(super) async fn member_status(&self) -> Checked<pb::StatusResponse> {
        response(async { self.status().await.map(Response::new) }).await
    }

    pub(super) async fn renew(&self, id: i64) -> Checked {
        let requests = futures_util::stream::iter([pb::LeaseKeepAliveRequest { id }]);
        let mut stream = call!(self, lease_client::LeaseClient, lease_keep_alive, requests).await?;
        next_message(&mut stream)
            .await?
            .map(drop)
            .ok_or("the renewal has no response".into())
    }

    /// Reads a backup to its end.
    pub(super) async fn read_backup(&self) -> Checked {
        response(async { self.backup().await.map(|_| Response::new(())) }).await
    }

    /// Opens a watch on the keys under `idle/`, and returns its stream once the watch exists.
    pub(super) async fn idle_watch(
        &self,
        needs_leader: bool,
    ) -> Checked<Streaming<pb::WatchResponse>> {
        let create = crate::support::session::watch("idle", 0);
        let mut request = self.request(futures_util::stream::iter([create]));
        if needs_leader {
            let yes = "true".parse().expect("the text is valid metadata");
            request.metadata_mut().insert("hasleader", yes);
        }
        let mut client = pb::watch_client::WatchClient::new(self.channel.clone());
        let mut stream = response(client.watch(request)).await?;
        let created = next_message(&mut stream).await?;
        match created.ok_or("the watch stream ended at once")? {
            created if created.canceled => Err(created.cancel_reason),
            _ => Ok(stream),
        }
    }

    /// Adds a user whose password is its name, unless `no_password` is set.
    pub(super) async fn add_user(&self, name: &str, no_password: bool) -> Checked {
        let user = pb::AuthUserAddRequest {
            name: name.to_owned(),
            password: if no_password { "" } else { name }.to_owned(),
            options: Some(authpb::UserAddOptions { no_password }),
            ..Default::default()
        };
        call!(self, auth_client::AuthClient, user_add, user)
            .await
            .map(drop)
    }

    pub(super) async fn add_role(&self, name: &str) -> Checked {
        let role = pb::AuthRoleAddRequest {
            name: name.to_owned(),
        };
        call!(self, auth_client::AuthClient, role_add, role)
            .await
            .map(drop)
    }

    /// Adds a role with the permission `kind` on a range of keys.
    pub(super) async fn add_role_for(
        &self,
        name: &str,
        kind: authpb::permission::Type,
        (key, range_end): (&str, &str),
    ) -> Checked {
        self.add_role(name).await?;
        let grant = pb::AuthRoleGrantPermissionRequest {
            name: name.to_owned(),
            perm: Some(authpb::Permission {
                perm_type: kind.into(),
                key: key.to_owned().into(),
                range_end: range_end.to_owned().into(),
            }),
        };
        call!(self, auth_client::AuthClient, role_grant_permission, grant)
            .await
            .map(drop)
    }

    pub(super) async fn revoke_role(&self, user: &str, role: &str) -> Checked {
        let (name, role) = (user.to_owned(), role.to_owned());
        let revoke = pb::AuthUserRevokeRoleRequest { name, role };
        call!(self, auth_client::AuthClient, user_revoke_role, revoke)
            .await
            .map(drop)
    }

    pub(super) async fn grant_role(&self, user: &str, role: &str) -> Checked {
        let (user, role) = (user.to_owned(), role.to_owned());
        let grant = pb::AuthUserGrantRoleRequest { user, role };
        call!(self, auth_client::AuthClient, user_grant_role, grant)
            .await
            .map(drop)
    }

    /// Adds the users `administrators` with the role `root`, and enables auth.
    pub(super) async fn enable_auth(&self, administrators: &[&str]) -> Checked {
        for name in administrators {
            self.add_user(name, false).await?;
            self.grant_role(name, "root").await?;
        }
        let enable = pb::AuthEnableRequest {};
        call!(self, auth_client::AuthClient, auth_enable, enable)
            .await
            .map(drop)
    }

    pub(super) async fn as_user(&self, name: &str, password: &str) -> Checked<Session> {
        response(async { self.log_in(name, password).await.map(Response::new) }).await
    }
}
