//! Records the complete history of a cluster with a watch.

use super::context::{MirrorContext, RETRY_PAUSE};
use gatehouse::pb::{etcdserverpb as pb, mvccpb};
use gatehouse::platform::Channel;
use gatehouse_judge::record::workload::KeyEvent;
use gatehouse_judge::record::workload::describe;
use gatehouse_plans::plan::MirrorSide;
use pb::watch_client::WatchClient;
use std::sync::Arc;
use tokio::time::sleep;
use tonic::Status;
use tonic::codegen::tokio_stream::{self, StreamExt as _};

/// Watches all keys for ever. Compactions never pass the recorded revision, so no event is missed.
pub(super) async fn record(context: Arc<MirrorContext>, side: MirrorSide) {
    for channel in context.cluster(side).channels.iter().cycle() {
        // After an error, the watch resumes at the next member.
        let _ = watch(&context, side, channel.clone()).await;
        sleep(RETRY_PAUSE).await;
    }
}

async fn watch(context: &MirrorContext, side: MirrorSide, channel: Channel) -> Result<(), Status> {
    let create = pb::WatchCreateRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        start_revision: context.with_history(side, |history| history.revision()) + 1,
        ..Default::default()
    };
    let create = pb::WatchRequest {
        request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)),
    };
    let session = context.cluster(side).session(&channel);
    let request = session.request(tokio_stream::once(create).chain(tokio_stream::pending()));
    let mut responses = WatchClient::new(channel).watch(request).await?.into_inner();
    while let Some(response) = responses
        .message()
        .await?
        .filter(|response| !response.canceled)
    {
        for event in response.events {
            let is_put = event.r#type() == mvccpb::event::EventType::Put;
            let kv = event.kv.unwrap_or_default();
            let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
            let mut event = KeyEvent::default();
            (event.revision, event.key) = (kv.mod_revision, text(&kv.key));
            event.state = is_put.then(|| (text(&kv.value), kv.lease));
            let (cluster, state) = (side.name(), describe(&event.state));
            tracing::debug!(
                "{cluster}, revision {}: {} is {state}",
                event.revision,
                event.key
            );
            context.with_history(side, |history| history.push(event));
        }
    }
    Ok(())
}
