//! The floor: a server that answers puts and gets with an empty response, using only tokio, hyper and tonic. Its CPU
//! time per call is the lower limit for any server that is built on them in the usual way.

use crate::harness::free_port;
use futures_util::stream::Empty;
use gatehouse::pb::etcdserverpb as pb;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use pb::kv_server::{Kv, KvServer};
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use tonic::{Request, Response, Status};

/// Environment variable that turns the benchmark's program into the server. Its value is the address to listen on.
const ADDRESS_VARIABLE: &str = "GATEHOUSE_FLOOR_ADDRESS";

/// The floor uses the same allocator as Gatehouse.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The server's process, which is separate so that its CPU time can be measured. Dropping this value stops it.
pub(crate) struct FloorServer {
    pub(crate) address: String,
    pub(crate) process: Child,
}

impl FloorServer {
    /// Starts the server, and waits until it listens.
    pub(crate) fn start() -> FloorServer {
        let address = format!("127.0.0.1:{}", free_port());
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .env(ADDRESS_VARIABLE, &address)
            .stdout(Stdio::piped());
        let mut process = command.spawn().unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap());
        output.read_line(&mut String::new()).unwrap();
        FloorServer { address, process }
    }
}

impl Drop for FloorServer {
    fn drop(&mut self) {
        // Errors are ignored because the process may have exited already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Serves until the process is killed, if [`FloorServer::start`] has started this process. Otherwise returns at once.
pub(crate) fn serve_if_requested() {
    let Ok(address) = std::env::var(ADDRESS_VARIABLE) else {
        return;
    };
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let listener = tokio::net::TcpListener::bind(address).await.unwrap();
        println!("listening");
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            stream.set_nodelay(true).unwrap();
            let service = TowerToHyperService::new(KvServer::new(EmptyKv));
            let builder = http2::Builder::new(TokioExecutor::new());
            tokio::spawn(builder.serve_connection(TokioIo::new(stream), service));
        }
    });
}

struct EmptyKv;

/// Implements the listed calls of the KV service with an empty response.
macro_rules! empty_responses {
    ($($call:ident($request:ident) -> $response:ident;)*) => {
        #[tonic::async_trait]
        impl Kv for EmptyKv {
            type RangeStreamStream = Empty<Result<pb::RangeStreamResponse, Status>>;

            async fn range_stream(
                &self,
                _: Request<pb::RangeRequest>,
            ) -> Result<Response<Self::RangeStreamStream>, Status> {
                Ok(Response::new(futures_util::stream::empty()))
            }

            $(async fn $call(&self, _: Request<pb::$request>) -> Result<Response<pb::$response>, Status> {
                Ok(Response::new(pb::$response::default()))
            })*
        }
    };
}

empty_responses! {
    range(RangeRequest) -> RangeResponse;
    put(PutRequest) -> PutResponse;
    delete_range(DeleteRangeRequest) -> DeleteRangeResponse;
    txn(TxnRequest) -> TxnResponse;
    compact(CompactionRequest) -> CompactionResponse;
}
