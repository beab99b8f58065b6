//! Keep-alive and watch streams that stay open between steps, as in etcd's clients. Each renewal and each watch is a call of
//! its own in the history.

use super::pipeline::next_renewal;
use super::watch::{ResponseReader, as_rejection, next_create_response};
use super::{CallContext, CallParams, CallTransport, KeptStream, RecordingClient};
use futures_util::{FutureExt as _, Stream, stream};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::{Reply, WatchRequest};
use pb::watch_request::RequestUnion;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::{Request, Response, Status, Streaming};

impl RecordingClient {
    /// Renews `lease` as the call `number`, on the client's open stream if that is still usable, or else on a new one.
    pub(super) async fn renew_on_kept_stream(
        &mut self,
        transport: CallTransport,
        number: u64,
        call: CallParams<'_>,
        lease: i64,
    ) -> Result<Reply, Status> {
        let route = (call.member, call.token.map(|it| it.login), transport);
        let (mut kept, channel) = (self.kept_stream.take(), self.channel(call.member));
        let wire = self.call_context(channel, transport, number, call);
        wire.before_arrival().await;
        let deadline = Instant::now() + call.timeout;
        let request = pb::LeaseKeepAliveRequest { id: lease };
        // Between two renewals, a stream has nothing to say except that it has ended.
        kept.take_if(|it| it.route != route || it.responses.message().now_or_never().is_some());
        let renewed = async {
            let mut kept = match kept {
                Some(kept) => {
                    (self.environment).note_kept_stream(kept.first_call, kept.renewals, number);
                    // If the stream has just ended, the response says why.
                    let _ = kept.requests.try_send(request);
                    kept
                }
                None => {
                    let (requests, opening) = open(&wire, request);
                    let mut leases = wire.leases.clone();
                    KeptStream {
                        route,
                        first_call: number,
                        renewals: 0,
                        requests,
                        responses: wire
                            .await_response(leases.lease_keep_alive(opening))
                            .await?,
                    }
                }
            };
            kept.renewals += 1;
            Ok((
                next_renewal(&mut kept.responses, lease, deadline).await?,
                kept,
            ))
        };
        let renewed: Result<_, Status> = renewed.await;
        wire.before_response().await;
        let (reply, kept) = renewed?;
        self.kept_stream = Some(kept);
        Ok(reply)
    }

    /// Creates `watch` as the call `number`, on the client's open stream if that is still usable, or else on a new one.
    /// Cancels it after its time.
    pub(super) async fn watch_on_kept_stream(
        &mut self,
        transport: CallTransport,
        number: u64,
        call: CallParams<'_>,
        watch: &WatchRequest,
    ) -> Result<Reply, Status> {
        let route = (call.member, call.token.map(|it| it.login), transport);
        let (mut kept, channel) = (self.kept_watch_stream.take(), self.channel(call.member));
        let wire = self.call_context(channel, transport, number, call);
        wire.before_arrival().await;
        let request = watch_request(RequestUnion::CreateRequest(wire.create_request(watch)));
        kept.take_if(|it| it.route != route || has_ended(&mut it.responses));
        let created = async {
            let mut kept = match kept {
                Some(kept) => {
                    // The member knows all watches of a stream by the ID of the first.
                    (self.environment).note_kept_stream(kept.first_call, 0, number);
                    let _ = kept.requests.send(request).await;
                    kept
                }
                None => {
                    let (requests, opening) = open(&wire, request);
                    let mut watches = wire.watches.clone();
                    let opened = watches.watch(opening).await.map_err(as_rejection)?;
                    KeptStream {
                        route,
                        first_call: number,
                        renewals: 0,
                        requests,
                        responses: opened.into_inner(),
                    }
                }
            };
            let mut unrecorded = None;
            let mut responses = ResponseReader::new(&mut kept.responses, &mut unrecorded);
            let created = next_create_response(&mut responses).await?;
            Ok(Response::new((created, kept)))
        };
        let created = wire.await_response(created).await;
        wire.before_response().await;
        let ((created, mut kept), mut unrecorded) = (created?, None);
        let mut responses = ResponseReader::new(&mut kept.responses, &mut unrecorded);
        let reply = wire.listen(watch, &created, &mut responses).await;
        let watch_id = created.watch_id;
        let cancel = RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id });
        let _ = kept.requests.try_send(watch_request(cancel));
        self.kept_watch_stream = Some(kept);
        reply
    }
}

/// Returns the request that opens a stream with `first` and without a deadline, and the sender of its further messages.
fn open<T: Send + 'static>(
    wire: &CallContext<'_>,
    first: T,
) -> (mpsc::Sender<T>, Request<impl Stream<Item = T> + use<T>>) {
    let (requests, mut later) = mpsc::channel(1);
    let later = stream::poll_fn(move |context| later.poll_recv(context));
    let mut opening = wire.request(stream::StreamExt::chain(stream::iter([first]), later));
    opening.metadata_mut().remove("grpc-timeout");
    (requests, opening)
}

fn watch_request(request: RequestUnion) -> pb::WatchRequest {
    pb::WatchRequest {
        request_union: Some(request),
    }
}

/// Discards the responses to earlier watches, and returns whether the stream has ended after them.
fn has_ended(responses: &mut Streaming<pb::WatchResponse>) -> bool {
    std::iter::from_fn(|| responses.message().now_or_never()).any(|it| !matches!(it, Ok(Some(_))))
}
