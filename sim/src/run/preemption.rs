//! Suspends a task of the server in the middle of a poll, as the operating system can suspend a thread.
//!
//! Each poll runs on a stack of its own, which is set aside while simulated time passes. Nothing is replayed or answered
//! from older state, so the real server can have every execution that results. The whole task stops, with its timeouts,
//! because a real task cannot be cancelled during a poll either. If its member is killed meanwhile, the stack is unwound.

use super::window::{self, Window};
use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use gatehouse::preemption::{LocalTask, set_preemptor};
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::ptr::NonNull;
use std::task::{Context, Poll};
use std::time::Duration;

/// Size of a task's stack. Only the pages that are used take memory.
const STACK_BYTES: usize = 4 << 20;

thread_local! {
    /// The yielder of the poll that is running. It is `None` whenever control is outside that poll.
    static RUNNING: Cell<Option<NonNull<Yielder<(), Duration>>>> = const { Cell::new(None) };
    static IDLE_STACKS: RefCell<Vec<DefaultStack>> = const { RefCell::new(Vec::new()) };
}

/// Enables preemption in the simulation on the current thread.
pub(super) fn enable() {
    set_preemptor(|task| Box::pin(run(task)), suspend);
}

async fn run(mut task: LocalTask) {
    loop {
        let waker = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
        let stack = IDLE_STACKS.with_borrow_mut(Vec::pop).unwrap_or_else(|| {
            DefaultStack::new(STACK_BYTES).expect("the system must have memory for a task's stack")
        });
        let mut poll = Coroutine::with_stack(stack, move |yielder, ()| {
            let _running = RunningPoll::begin(yielder);
            let result = task.as_mut().poll(&mut Context::from_waker(&waker));
            result.is_pending().then_some(task)
        });
        let mut was_suspended = false;
        let unfinished = loop {
            match poll.resume(()) {
                CoroutineResult::Yield(delay) => tokio::time::sleep(delay).await,
                CoroutineResult::Return(unfinished) => break unfinished,
            }
            was_suspended = true;
        };
        IDLE_STACKS.with_borrow_mut(|stacks| stacks.push(poll.into_stack()));
        match unfinished {
            Some(unfinished) => task = unfinished,
            None => return,
        }
        // A sleep may have consumed a wake-up that was meant for the task, which is therefore polled again at once.
        if !was_suspended {
            wait_for_wake_up().await;
        }
    }
}

async fn wait_for_wake_up() {
    let mut is_woken = false;
    poll_fn(|_| match std::mem::replace(&mut is_woken, true) {
        true => Poll::Ready(()),
        false => Poll::Pending,
    })
    .await;
}

/// Clears [`RUNNING`] when a poll returns or panics.
struct RunningPoll;

impl RunningPoll {
    fn begin(yielder: &Yielder<(), Duration>) -> RunningPoll {
        RUNNING.set(Some(NonNull::from(yielder)));
        RunningPoll
    }
}

impl Drop for RunningPoll {
    fn drop(&mut self) {
        RUNNING.set(None);
    }
}

#[expect(
    unsafe_code,
    reason = "the yielder cannot be passed down through the server's code"
)]
fn suspend(raft_id: u64) {
    // Other tasks must not run while the thread counts as panicking.
    let Some(yielder) = RUNNING.take().filter(|_| !std::thread::panicking()) else {
        return;
    };
    let delay = window::delay(Window::SharedRead, raft_id);
    if !delay.is_zero() {
        // SAFETY: `RUNNING` is cleared whenever control leaves a poll, here or by `RunningPoll`. This code therefore runs
        // inside the coroutine that owns the yielder, and the yielder lives as long as that coroutine.
        unsafe { yielder.as_ref() }.suspend(delay);
    }
    RUNNING.set(Some(yielder));
}
