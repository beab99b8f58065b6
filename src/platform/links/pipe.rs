//! One direction of a connection. Its segments wait at the sender, travel for one latency, and arrive in order.

use super::conditions::{Conditions, Delays, Link};
use crate::platform::seeded_rng::SeededRng;
use crate::platform::time::exact_timer;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::AsyncWrite as _;
use tokio::net::TcpStream;
use tokio::time::Instant;

/// Writes within this time share a segment. The number of flushes at one moment depends on the order of tasks, which
/// any edit of the server changes, so it must not affect the random stream.
const COALESCING: Duration = Duration::from_micros(50);

/// Time that madsim needs to carry a message, which is its shortest sleep. It counts towards the latency.
const CARRY_TIME: Duration = Duration::from_millis(1);

pub(super) type SharedPipe = Arc<Mutex<Pipe>>;

pub(super) fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Data, or if it is empty, a step of the handshake or the close.
struct Segment {
    length: usize,
    written: Instant,
    delays: Delays,
}

pub(super) struct Pipe {
    pub(super) link: Link,
    rng: SeededRng,
    is_open: bool,
    /// Time of the last change of the conditions.
    changed: Instant,
    waiting: VecDeque<Segment>,
    /// The segments that have left the sender: the time at which madsim takes over, and the length.
    in_flight: VecDeque<(Instant, usize)>,
    /// The bytes that madsim has not got yet.
    bytes: VecDeque<u8>,
    pub(super) sender: Weak<Mutex<TcpStream>>,
    reader: Option<Waker>,
    /// Time for which a timer of `reader` is set.
    alarm: Option<Instant>,
}

impl Pipe {
    pub(super) fn new(link: Link, rng: SeededRng, conditions: &Conditions) -> Pipe {
        Pipe {
            link,
            rng,
            is_open: conditions.is_open(link),
            changed: Instant::now(),
            waiting: VecDeque::new(),
            in_flight: VecDeque::new(),
            bytes: VecDeque::new(),
            sender: Weak::new(),
            reader: None,
            alarm: None,
        }
    }

    pub(super) fn send(&mut self, data: &[u8], conditions: &mut Conditions) {
        let (length, written) = (data.len(), Instant::now());
        self.bytes.extend(data);
        match self.waiting.back_mut() {
            Some(last) if length > 0 && written < last.written + COALESCING => {
                last.length += length;
            }
            _ => self.waiting.push_back(Segment {
                length,
                written,
                delays: conditions.delays(self.link, &mut self.rng),
            }),
        }
        self.set_alarm();
    }

    /// Returns when the first waiting segment leaves and when madsim takes it over, unless the link is blocked.
    fn next_departure(&self) -> Option<(Instant, Instant)> {
        let segment = self.waiting.front().filter(|_| self.is_open)?;
        let Delays { holds, latency, .. } = &segment.delays;
        let held: Duration = holds.iter().map(|(_, time)| time).sum();
        let leaves = self.changed.max(segment.written + held) + COALESCING;
        let travel = latency.saturating_sub(COALESCING + CARRY_TIME);
        Some((leaves, leaves + travel))
    }

    fn depart_until(&mut self, now: Instant) {
        while let Some((_, due)) = self.next_departure().filter(|(leaves, _)| *leaves <= now) {
            let segment = self.waiting.pop_front();
            self.in_flight.extend(segment.map(|it| (due, it.length)));
        }
    }

    /// Applies changed conditions to the segments that have not left yet.
    pub(super) fn update(&mut self, conditions: &mut Conditions) {
        let now = Instant::now();
        self.depart_until(now);
        (self.changed, self.is_open) = (now, conditions.is_open(self.link));
        for segment in &mut self.waiting {
            conditions.apply(self.link, &mut segment.delays);
        }
        self.set_alarm();
    }

    /// Discards the data that has not left. The sender must write no more.
    pub(super) fn discard_waiting(&mut self) {
        self.waiting.retain(|segment| segment.length == 0);
    }

    /// Waits for the next segment. Passes all data that is due to madsim, and returns its length. The result for an
    /// empty segment is 0.
    pub(super) fn poll_receive(&mut self, cx: &Context<'_>) -> Poll<usize> {
        let now = Instant::now();
        self.depart_until(now);
        let Some((_, mut total)) = self.in_flight.pop_front_if(|(due, _)| *due <= now) else {
            if !(self.reader.as_ref()).is_some_and(|reader| reader.will_wake(cx.waker())) {
                (self.reader, self.alarm) = (Some(cx.waker().clone()), None);
            }
            self.set_alarm();
            return Poll::Pending;
        };
        // madsim delivers one message in a millisecond, so a backlog must be one message.
        let is_due = |(due, length): &mut (Instant, usize)| *due <= now && *length > 0;
        while let Some((_, length)) = self.in_flight.pop_front_if(is_due) {
            total += length;
        }
        self.reader = None;
        self.carry(total);
        Poll::Ready(total)
    }

    /// Writes up to `length` bytes to the sender's stream of madsim.
    pub(super) fn carry(&mut self, length: usize) {
        let length = length.min(self.bytes.len());
        if let Some(sender) = self.sender.upgrade().filter(|_| length > 0) {
            let (mut sender, mut cx) = (lock(&sender), Context::from_waker(Waker::noop()));
            let data = &self.bytes.make_contiguous()[..length];
            // These calls never block, and fail only if the receiver is gone.
            let _ = pin!(&mut *sender).poll_write(&mut cx, data);
            let _ = pin!(&mut *sender).poll_flush(&mut cx);
            self.bytes.drain(..length);
        }
    }

    /// Lets the reader sleep until its next segment is due. Waking it to set its own timer would poll a whole HTTP/2
    /// connection once more for every segment.
    fn set_alarm(&mut self) {
        let due = self.in_flight.front().map(|(due, _)| *due);
        let due = due.or_else(|| Some(self.next_departure()?.1));
        if let (Some(reader), Some(due)) = (&self.reader, due)
            && self.alarm.replace(due) != Some(due)
        {
            // In madsim, a timer outlives its `Sleep`.
            let timer = pin!(exact_timer(due));
            if timer.poll(&mut Context::from_waker(reader)).is_ready() {
                reader.wake_by_ref();
            }
        }
    }
}
