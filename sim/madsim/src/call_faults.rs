//! The faults that `inject_faults` causes in the calls of a service.
//!
//! Time is divided into slots. In each slot, a machine's first call of each method can get a fault. So a rare call gets one
//! as often as a frequent call does, and leaving out a fault does not move the others.

use crate::admin::Admin;
use crate::fault_selection::{admit, hash};
use crate::timeline;
use futures_util::StreamExt as _;
use futures_util::stream::{self, AbortHandle};
use gatehouse::platform::Channel;
use http_body_util::{BodyExt as _, BodyStream, StreamBody};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::Status;
use tonic::body::Body;
use tower::ServiceExt as _;

/// Length of the slots of one call of `inject_faults`, in milliseconds.
const SLOT_MS: Range<u64> = 1_000..3_000;

/// Delay of a call, in milliseconds. Some delays outlast a client's timeout.
const DELAY_MS: Range<u64> = 10..5_000;

/// Time for which a member works on a delayed call whose caller has given up.
const ABANDONED_CALL_TIME: Duration = Duration::from_millis(100);

/// Longest time for which a call waits for the expiry of the tokens, which needs a quorum.
const EXPIRY_TIME: Duration = Duration::from_millis(100);

const STREAMING_METHODS: [&str; 5] = [
    "LeaseKeepAlive",
    "Observe",
    "RangeStream",
    "Snapshot",
    "Watch",
];

type CallResult = Result<http::Response<Body>, Status>;

// `client::connect` gets only addresses, and a simulation has one thread.
thread_local! {
    static SCHEDULES: RefCell<Vec<Weak<CallFaults>>> = const { RefCell::new(Vec::new()) };
    static STREAMS: RefCell<Vec<OpenStream>> = const { RefCell::new(Vec::new()) };
}

pub(crate) struct Call {
    pub(crate) machine: String,
    pub(crate) method: String,
    /// The `host:port` of the member.
    pub(crate) address: String,
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} at {}", self.machine, self.method, self.address)
    }
}

struct OpenStream {
    call: Call,
    requests: AbortHandle,
    end_responses: oneshot::Sender<()>,
}

enum Fault {
    LostAnswer,
    DelayUntil(Instant),
    ExpiredTokens(Admin),
}

/// The schedule of one call of `inject_faults`. It applies until its end, or until it is dropped.
pub(crate) struct CallFaults {
    seed: u64,
    time: Range<Instant>,
    slot_ms: u64,
    addresses: Vec<String>,
    admin: Admin,
    /// The slot of the latest call, by machine and method.
    latest_slots: Mutex<BTreeMap<(String, String), u64>>,
}

impl CallFaults {
    /// Begins to inject faults into the calls to `addresses`.
    pub(crate) fn start(
        mut rng: fastrand::Rng,
        end: Instant,
        addresses: Vec<String>,
        admin: Admin,
    ) -> Arc<CallFaults> {
        let faults = Arc::new(CallFaults {
            seed: rng.u64(..),
            time: Instant::now()..end,
            slot_ms: rng.u64(SLOT_MS),
            addresses,
            admin,
            latest_slots: Mutex::default(),
        });
        SCHEDULES.with_borrow_mut(|schedules| {
            schedules.retain(|it| it.strong_count() > 0);
            schedules.push(Arc::downgrade(&faults));
        });
        faults
    }

    /// Ends some of the open streams at the start of each slot. Returns once the last delayed call has had its time.
    pub(crate) async fn run(&self) {
        let start = |slot| self.time.start + Duration::from_millis(slot * self.slot_ms);
        for slot in (1..).take_while(|slot| start(*slot) < self.time.end) {
            sleep_until(start(slot)).await;
            let is_due = |stream: &mut OpenStream| {
                let call = &stream.call;
                let place = hash((self.seed, slot, &call.machine, &call.method, "end"));
                !stream.end_responses.is_closed()
                    && self.addresses.contains(&call.address)
                    && place.is_multiple_of(3)
                    && admit("end", Some(slot), place)
            };
            let due = STREAMS.with_borrow_mut(|open| Vec::from_iter(open.extract_if(.., is_due)));
            let lines = BTreeSet::from_iter(due.iter().map(|it| format!("{} is ended", it.call)));
            lines.into_iter().for_each(timeline::record_change);
            for stream in due {
                stream.requests.abort();
                let _ = stream.end_responses.send(());
            }
        }
        sleep_until(self.time.end + ABANDONED_CALL_TIME).await;
    }

    fn draw(&self, call: &Call) -> Option<Fault> {
        let now = Instant::now();
        if !self.time.contains(&now) || !self.addresses.contains(&call.address) {
            return None;
        }
        let slot = u64::try_from((now - self.time.start).as_millis()).ok()? / self.slot_ms;
        let caller = (call.machine.clone(), call.method.clone());
        let place = hash((self.seed, slot, &caller));
        let latest_slots = self.latest_slots.lock();
        let mut latest_slots = latest_slots.unwrap_or_else(PoisonError::into_inner);
        if latest_slots.insert(caller, slot) == Some(slot) {
            return None;
        }
        let mut rng = fastrand::Rng::with_seed(place);
        let (kind, fault) = match rng.u8(..10) {
            0..2 => ("lose", Fault::LostAnswer),
            2..6 => {
                let until = now + Duration::from_millis(rng.u64(DELAY_MS));
                ("delay", Fault::DelayUntil(until.min(self.time.end)))
            }
            6 if self.admin.has_tokens() => ("tokens", Fault::ExpiredTokens(self.admin.clone())),
            _ => return None,
        };
        admit(kind, Some(slot), place).then_some(fault)
    }
}

/// Sends `request` through `channel`, with the fault that is due for it.
pub(crate) async fn send(call: Call, channel: Channel, request: http::Request<Body>) -> CallResult {
    let fault = SCHEDULES.with_borrow(|all| all.iter().find_map(|it| it.upgrade()?.draw(&call)));
    let mut requests = None;
    let request = request.map(|body| {
        if !STREAMING_METHODS.contains(&call.method.as_str()) {
            return body;
        }
        let (frames, handle) = stream::abortable(BodyStream::new(body));
        requests = Some(handle);
        Body::new(StreamBody::new(frames))
    });
    let channel = channel.map_response(|it| it.map(Body::new));
    let answer = channel.oneshot(request);
    let response = match fault {
        None => answer.await?,
        Some(Fault::LostAnswer) => {
            let _answer = answer.await?;
            requests.inspect(AbortHandle::abort);
            timeline::record_change(format!("{call} loses its answer"));
            return Err(connection_lost());
        }
        Some(Fault::DelayUntil(until)) => {
            let seconds = (until - Instant::now()).as_secs_f64();
            timeline::record_change(format!("{call} is delayed by {seconds:.3} s"));
            delay(until, answer).await?
        }
        Some(Fault::ExpiredTokens(admin)) => {
            let _ = timeout(EXPIRY_TIME, admin.expire_tokens()).await;
            answer.await?
        }
    };
    Ok(response.map(|body| match requests {
        Some(requests) => register_stream(call, requests, body),
        None => body,
    }))
}

/// Makes a call at the time `until`. It is already in the network, so it arrives even if its caller has given up.
async fn delay(
    until: Instant,
    answer: impl Future<Output = CallResult> + Send + 'static,
) -> CallResult {
    let (mut sender, receiver) = oneshot::channel();
    tokio::spawn(async move {
        sleep_until(until).await;
        let abandoned = async {
            sender.closed().await;
            sleep(ABANDONED_CALL_TIME).await;
        };
        tokio::select! {
            biased;
            answer = answer => drop(sender.send(answer)),
            () = abandoned => {}
        }
    });
    receiver.await.unwrap_or_else(|_| Err(connection_lost()))
}

/// Returns a stream with the frames of `body`, which [`CallFaults::run`] can end.
fn register_stream(call: Call, requests: AbortHandle, body: Body) -> Body {
    let (end_responses, ended) = oneshot::channel();
    STREAMS.with_borrow_mut(|open| {
        if open.len() == open.capacity() {
            open.retain(|it| !it.end_responses.is_closed());
            open.reserve(open.len());
        }
        open.push(OpenStream {
            call,
            requests,
            end_responses,
        });
    });
    let frames = stream::unfold(Some((body, ended)), |state| async move {
        let (mut body, mut ended) = state?;
        tokio::select! {
            biased;
            _ = &mut ended => Some((Err(connection_lost()), None)),
            frame = body.frame() => Some((frame?, Some((body, ended)))),
        }
    });
    Body::new(StreamBody::new(frames.fuse()))
}

fn connection_lost() -> Status {
    Status::unavailable("connection lost")
}
