//! A connection to one member, with the token that its requests carry.

use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::Channel;
use pb::auth_client::AuthClient;
use pb::kv_client::KvClient;
use pb::maintenance_client::MaintenanceClient;
use tonic::{Request, Status};

#[derive(Clone)]
pub(crate) struct Session {
    pub(crate) channel: Channel,
    pub(crate) token: Option<String>,
}

impl Session {
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        self.authorise(Request::new(message))
    }

    pub(crate) fn authorise<T>(&self, mut request: Request<T>) -> Request<T> {
        if let Some(token) = self.token.as_ref().and_then(|token| token.parse().ok()) {
            request.metadata_mut().insert("token", token);
        }
        request
    }

    pub(crate) fn kv(&self) -> KvClient<Channel> {
        KvClient::new(self.channel.clone())
    }

    pub(crate) fn maintenance(&self) -> MaintenanceClient<Channel> {
        MaintenanceClient::new(self.channel.clone())
    }

    /// Logs in on this connection. Every user's password is its name.
    pub(crate) async fn log_in(&self, user: &str, password: &str) -> Result<Session, Status> {
        let login = pb::AuthenticateRequest {
            name: user.to_owned(),
            password: password.to_owned(),
        };
        let channel = self.channel.clone();
        let response = AuthClient::new(channel.clone()).authenticate(login).await?;
        let token = Some(response.into_inner().token);
        Ok(Session { channel, token })
    }

    /// Puts a value of `bytes` bytes, and returns its revision.
    pub(crate) async fn put(&self, key: &str, bytes: usize) -> Result<i64, Status> {
        let response = self.kv().put(self.request(put(key, bytes))).await?;
        Ok(response.into_inner().header.unwrap_or_default().revision)
    }

    /// Downloads a backup, and checks that each chunk announces the number of bytes that follow it.
    pub(crate) async fn backup(&self) -> Result<Vec<u8>, Status> {
        let request = self.request(pb::SnapshotRequest {});
        let mut chunks = self.maintenance().snapshot(request).await?.into_inner();
        let (mut bytes, mut announced_sizes) = (Vec::new(), Vec::new());
        while let Some(chunk) = chunks.message().await? {
            bytes.extend_from_slice(&chunk.blob);
            announced_sizes.push(bytes.len() as u64 + chunk.remaining_bytes);
        }
        match announced_sizes
            .iter()
            .find(|size| **size != bytes.len() as u64)
        {
            Some(size) => Err(Status::data_loss(format!(
                "{size} bytes were announced, but {} were sent",
                bytes.len()
            ))),
            None => Ok(bytes),
        }
    }

    pub(crate) async fn status(&self) -> Result<pb::StatusResponse, Status> {
        let request = self.request(pb::StatusRequest {});
        Ok(self.maintenance().status(request).await?.into_inner())
    }
}

pub(crate) fn put(key: &str, bytes: usize) -> pb::PutRequest {
    pb::PutRequest {
        key: key.to_owned().into(),
        value: vec![b'v'; bytes].into(),
        ..Default::default()
    }
}

/// Returns the request for a watch on all keys that begin with `directory` and a slash.
pub(crate) fn watch(directory: &str, start_revision: i64) -> pb::WatchRequest {
    let create = pb::WatchCreateRequest {
        key: format!("{directory}/").into(),
        range_end: format!("{directory}0").into(),
        start_revision,
        ..Default::default()
    };
    pb::WatchRequest {
        request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)),
    }
}

/// Returns the value of `series`, which counts whole things, on a `page` of metrics.
pub(crate) fn metric(page: &str, series: &str) -> Option<u64> {
    let parse = |line: &str| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok();
    page.lines().find_map(parse)
}
