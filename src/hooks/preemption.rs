//! Preemption of calls between two reads of shared state.
//!
//! In the real server, the event loop runs on while a call's thread is between any two instructions. A simulation has one
//! thread, so it would switch tasks only at an `await`. To cover the other interleavings, the accessors of a member's
//! shared state call [`point`], where the simulator can suspend a task that was started with [`spawn`]. Handlers need no
//! hooks of their own. In a real build, [`point`] is empty and [`spawn`] is tokio's.
//!
//! A suspended task keeps its locks, so it must not reach a point while it holds a mutex that another task can take.

#[cfg(not(simulated))]
pub(crate) use tokio::spawn;

/// Lets the simulator suspend the current task of member `member_id`.
#[cfg(not(simulated))]
#[inline(always)]
pub(crate) fn point(_member_id: u64) {}

#[cfg(simulated)]
pub use simulated::{LocalTask, set_preemptor};
#[cfg(simulated)]
pub(crate) use simulated::{point, spawn};

/// Runs `read` between two points, so that it is separated from earlier and later reads of any other state.
#[inline(always)]
pub(crate) fn around<T>(member_id: u64, read: impl FnOnce() -> T) -> T {
    point(member_id);
    let value = read();
    point(member_id);
    value
}

#[cfg(simulated)]
mod simulated {
    use futures_util::FutureExt as _;
    use std::cell::Cell;
    use std::pin::Pin;
    use std::rc::Rc;
    use tokio::task::JoinHandle;

    /// A task that stays on the simulation's thread.
    pub type LocalTask = Pin<Box<dyn Future<Output = ()>>>;

    #[derive(Clone, Copy)]
    struct Preemptor {
        wrap: fn(LocalTask) -> LocalTask,
        suspend: fn(u64),
    }

    thread_local! {
        static PREEMPTOR: Cell<Option<Preemptor>> = const { Cell::new(None) };
    }

    /// Enables preemption for the tasks that the simulation on the current thread starts from now on.
    ///
    /// `wrap` returns a task that runs the given one, and that `suspend` can stop in the middle of a poll. `suspend` is
    /// called with the member's id at every point, also outside such tasks.
    pub fn set_preemptor(wrap: fn(LocalTask) -> LocalTask, suspend: fn(u64)) {
        PREEMPTOR.set(Some(Preemptor { wrap, suspend }));
    }

    pub(crate) fn point(member_id: u64) {
        if let Some(preemptor) = PREEMPTOR.get() {
            (preemptor.suspend)(member_id);
        }
    }

    /// Starts a task that works for a client's call.
    #[track_caller]
    pub(crate) fn spawn<T: Send + 'static>(
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        let Some(preemptor) = PREEMPTOR.get() else {
            return tokio::spawn(task);
        };
        let output = Rc::new(Cell::new(None));
        let slot = Rc::clone(&output);
        let task = (preemptor.wrap)(Box::pin(task.map(move |value| slot.set(Some(value)))));
        madsim::task::spawn_local(task.map(move |()| output.take().expect("the task has finished")))
    }
}
