//! The Observe call of the Election service.

use super::request::bytes;
use super::watch::auth_error;
use super::{CallContext, CallTransport, reply};
use gatehouse::pb::v3electionpb::LeaderRequest;
use gatehouse::platform::is_unsent;
use gatehouse_judge::calls::notes;
use gatehouse_judge::record::Reply;
use gatehouse_judge::text::Text;
use std::time::Duration;
use tonic::{Code, Status};

impl CallContext<'_> {
    /// Calls Observe of etcd's Election service for the election `name`. Listens for `for_ms` milliseconds, or until
    /// the stream ends. The reply lists the election leaders that the stream reported.
    pub(super) async fn observe(&self, name: &Text, for_ms: u64) -> Result<Reply, Status> {
        let listening = Duration::from_millis(for_ms);
        let mut request = self.request(LeaderRequest { name: bytes(name) });
        request.set_timeout(self.stream_timeout(listening));
        let mut elections = self.elections.clone();
        let opened = self.await_response(elections.observe(request)).await;
        // The gateway sends nothing before the first leader. Only an open stream ends with such an error.
        if let (CallTransport::Json, Err(status)) = (self.transport, &opened)
            && let (Code::Unavailable, Some(end)) = (status.code(), auth_error(status))
        {
            return Ok(Reply {
                stream_error: Some(end),
                ..Reply::default()
            });
        }
        let mut responses = opened.map_err(|status| match (self.transport, status.code()) {
            (CallTransport::Json, Code::DeadlineExceeded) if !is_unsent(&status) => {
                Status::deadline_exceeded(notes::NO_LEADER_OBSERVED)
            }
            _ => status,
        })?;
        self.before_response().await;
        let mut reply = Reply::default();
        let listen = async {
            let mut record_end = |status: Status| reply.stream_error = auth_error(&status);
            while let Ok(Some(leader)) = responses.message().await.map_err(&mut record_end) {
                reply.kvs.extend(leader.kv.iter().map(reply::pair));
            }
        };
        // Whether the stream ends or the time runs out, the reply keeps the leaders reported so far.
        let _ = tokio::time::timeout(listening, listen).await;
        Ok(reply)
    }
}
