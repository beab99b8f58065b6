//! A keep-alive stream that stays open between steps, as in etcd's clients. Each renewal is a call of its own in the history.

use super::pipeline::next_renewal;
use super::{CallParams, CallTransport, KeptStream, RecordingClient};
use futures_util::{FutureExt as _, stream};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::Reply;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tonic::Status;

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
                    (self.environment).note_renewal(kept.first_call, kept.renewals, number);
                    // If the stream has just ended, the response says why.
                    let _ = kept.requests.try_send(request);
                    kept
                }
                None => {
                    let (requests, mut later) = mpsc::channel(1);
                    let later = stream::poll_fn(move |context| later.poll_recv(context));
                    let mut opening =
                        wire.request(stream::StreamExt::chain(stream::iter([request]), later));
                    opening.metadata_mut().remove("grpc-timeout");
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
}
