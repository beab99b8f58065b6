//! The gRPC service that the transport tests call.

use crate::pb::gatehousetest as pb;
use crate::platform::RequestRouter;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

pub(super) use pb::Item;
pub(super) use pb::probe_client::ProbeClient;

/// A gRPC service for tests. It counts how many of its RPC handlers have started, finished and been cancelled. Clones
/// share the counters.
#[derive(Clone, Default)]
pub(super) struct CallCountingTestService(Arc<RpcHandlerCounts>);

#[derive(Default)]
struct RpcHandlerCounts {
    started: AtomicU64,
    finished: AtomicU64,
    abandoned: AtomicU64,
}

impl CallCountingTestService {
    pub(super) fn started(&self) -> u64 {
        self.0.started.load(Relaxed)
    }

    /// Returns the number of handlers that ran to completion.
    pub(super) fn finished(&self) -> u64 {
        self.0.finished.load(Relaxed)
    }

    /// Returns the number of handlers that were dropped before completion.
    pub(super) fn abandoned(&self) -> u64 {
        self.0.abandoned.load(Relaxed)
    }

    pub(super) fn router(&self) -> RequestRouter {
        let service = pb::probe_server::ProbeServer::new(self.clone());
        RequestRouter::default().with_service(service)
    }

    fn begin(&self) -> RpcHandlerGuard {
        self.0.started.fetch_add(1, Relaxed);
        RpcHandlerGuard {
            counts: self.0.clone(),
            finished: false,
        }
    }
}

/// Guard held by a running RPC handler. When dropped, it counts the handler as finished, or as abandoned if the handler
/// was cancelled.
struct RpcHandlerGuard {
    counts: Arc<RpcHandlerCounts>,
    finished: bool,
}

impl RpcHandlerGuard {
    fn finish(mut self) {
        self.finished = true;
    }
}

impl Drop for RpcHandlerGuard {
    fn drop(&mut self) {
        let count = if self.finished {
            &self.counts.finished
        } else {
            &self.counts.abandoned
        };
        count.fetch_add(1, Relaxed);
    }
}

#[tonic::async_trait]
impl pb::probe_server::Probe for CallCountingTestService {
    async fn echo(&self, request: Request<Item>) -> Result<Response<Item>, Status> {
        let running = self.begin();
        let item = request.into_inner();
        tokio::time::sleep(Duration::from_millis(item.delay_ms)).await;
        running.finish();
        Ok(Response::new(item))
    }

    type TailStream = ReceiverStream<Result<Item, Status>>;

    async fn tail(&self, request: Request<Item>) -> Result<Response<Self::TailStream>, Status> {
        let Item {
            number, delay_ms, ..
        } = request.into_inner();
        let (sender, receiver) = tokio::sync::mpsc::channel(1);
        let running = self.begin();
        tokio::spawn(async move {
            for number in 0..number {
                let item = Item {
                    number,
                    ..Item::default()
                };
                if sender.send(Ok(item)).await.is_err() {
                    return;
                }
                tokio::select! {
                    biased;
                    () = sender.closed() => return,
                    () = tokio::time::sleep(Duration::from_millis(delay_ms)) => {}
                }
            }
            running.finish();
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    type ExchangeStream = ReceiverStream<Result<Item, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<Item>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let mut items = request.into_inner();
        let (sender, receiver) = tokio::sync::mpsc::channel(1);
        let running = self.begin();
        tokio::spawn(async move {
            while let Ok(Some(item)) = items.message().await {
                if sender.send(Ok(item)).await.is_err() {
                    return;
                }
            }
            running.finish();
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }
}

/// Builds a test request with the given `number`. The server waits `delay_ms` milliseconds before it responds.
pub(super) fn item(number: u64, delay_ms: u64) -> Item {
    Item {
        number,
        delay_ms,
        ..Item::default()
    }
}
