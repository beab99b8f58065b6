//! Worker pool for CPU-heavy jobs such as password hashing. It limits both the running jobs and the waiting callers.
//!
//! The real build runs one job at normal priority, so that a busy machine cannot starve the pool, and the others on
//! low-priority threads. A simulation runs each job inline, after a virtual delay that
//! matches the job's real duration. Other events thus have as much time to race with the job as in reality.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

/// Maximum number of callers that may wait. It only bounds their memory: how many can be served in time depends on the
/// duration of the jobs.
const WAITING_MAX: usize = 16_384;

/// Time that a caller needs after its job, for example to commit a login.
const FOLLOW_UP_TIME: Duration = Duration::from_millis(250);

#[derive(Clone, Copy)]
enum ThreadPriority {
    Normal,
    Low,
}

/// The reason why a job submitted to a worker pool produced no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WorkerPoolError {
    /// The job was rejected, because too many callers are already waiting for a worker.
    #[error("too many requests")]
    TooMany,
    /// The job did not finish before its deadline.
    #[error("request timed out")]
    Timeout,
    /// The job panicked or could not be started.
    #[error("a worker died: {0}")]
    Died(String),
}

/// A pool for CPU-heavy jobs such as password hashing. It limits how many jobs run at the same time, and also how many
/// callers may wait for a free worker.
pub struct WorkerPool {
    /// Semaphore that limits how many jobs run at the same time. It has one permit for each worker.
    workers: Arc<Semaphore>,
    /// Semaphore that limits the number of callers. Each caller holds one permit while its job is waiting or running.
    callers: Semaphore,
    /// Admits one overdue caller for each worker to the queue of `workers`, so that a backlog does not delay new callers.
    overdue: Arc<Semaphore>,
    threads: imp::WorkerThreads,
    /// The one worker at normal priority, and a permit that it is free.
    normal: (imp::WorkerThreads, Arc<Semaphore>),
    /// Duration of the latest job, in microseconds.
    job_micros: AtomicU64,
}

impl WorkerPool {
    /// Creates a pool that runs up to `workers` jobs at a time. A value of 0 is treated as 1.
    pub fn new(workers: usize) -> WorkerPool {
        let workers = workers.max(1);
        let callers = workers
            .saturating_add(WAITING_MAX)
            .min(Semaphore::MAX_PERMITS);
        let permit_for_each_worker =
            || Arc::new(Semaphore::new(workers.min(Semaphore::MAX_PERMITS)));
        WorkerPool {
            workers: permit_for_each_worker(),
            callers: Semaphore::new(callers),
            overdue: permit_for_each_worker(),
            threads: imp::WorkerThreads::new(ThreadPriority::Low),
            normal: (
                imp::WorkerThreads::new(ThreadPriority::Normal),
                Arc::new(Semaphore::new(1)),
            ),
            job_micros: AtomicU64::new(0),
        }
    }

    /// Runs `job` on a worker.
    ///
    /// # Errors
    /// Returns [`WorkerPoolError::TooMany`] if too many callers are waiting, and [`WorkerPoolError::Timeout`] if the job cannot
    /// finish by `deadline`.
    pub async fn run<T: Send + 'static>(
        &self,
        deadline: Instant,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, WorkerPoolError> {
        self.run_in_turn(None, deadline, Some(deadline), job).await
    }

    /// Like [`WorkerPool::run`], but first waits for a permit of `turns`. A caller that still waits at `overdue_at` lets
    /// newer callers go first. Without a `deadline`, it waits until it is served or dropped.
    pub(crate) async fn run_in_turn<T: Send + 'static>(
        &self,
        turns: Option<Arc<Semaphore>>,
        overdue_at: Instant,
        deadline: Option<Instant>,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, WorkerPoolError> {
        let latest_start = deadline.map(|deadline| self.latest_start(deadline));
        let _turn = match turns {
            Some(turns) => Some(acquire(turns, latest_start).await?),
            None => None,
        };
        let _caller = self
            .callers
            .try_acquire()
            .map_err(|_| WorkerPoolError::TooMany)?;
        let worker = self.acquire_worker(overdue_at, latest_start).await?;
        let done = async {
            let start = Instant::now();
            imp::simulate_job_time().await;
            let normal = Arc::clone(&self.normal.1).try_acquire_owned().ok();
            let threads = normal.as_ref().map_or(&self.threads, |_| &self.normal.0);
            // The job owns the permits. Cancelling the caller cannot stop a running job, so the worker stays busy.
            let work = move || {
                let done = job();
                drop((normal, worker));
                done
            };
            let done = threads.run(work).await;
            let micros = u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX);
            self.job_micros.store(micros, Ordering::Relaxed);
            done
        };
        finish_by(deadline, done).await?
    }

    async fn acquire_worker(
        &self,
        overdue_at: Instant,
        latest_start: Option<Instant>,
    ) -> Result<OwnedSemaphorePermit, WorkerPoolError> {
        let worker_by = |deadline| acquire(Arc::clone(&self.workers), deadline);
        if latest_start.is_some_and(|at| at <= overdue_at) {
            return worker_by(latest_start).await;
        }
        if let Ok(worker) = worker_by(Some(overdue_at)).await {
            return Ok(worker);
        }
        let _admitted = acquire(Arc::clone(&self.overdue), latest_start).await?;
        worker_by(latest_start).await
    }

    /// Returns the time until which a caller waits for a worker. If that were `deadline` itself, a lasting overload would
    /// start every job too late, and none would succeed. The margin is at most a quarter of the caller's time, because
    /// the latest job may have been unusually slow.
    fn latest_start(&self, deadline: Instant) -> Instant {
        let job = Duration::from_micros(self.job_micros.load(Ordering::Relaxed));
        let left = deadline.saturating_duration_since(Instant::now());
        deadline - (2 * job + FOLLOW_UP_TIME).min(left / 4)
    }
}

async fn acquire(
    queue: Arc<Semaphore>,
    deadline: Option<Instant>,
) -> Result<OwnedSemaphorePermit, WorkerPoolError> {
    let permit = finish_by(deadline, queue.acquire_owned()).await?;
    permit.map_err(|error| WorkerPoolError::Died(error.to_string()))
}

async fn finish_by<T>(
    deadline: Option<Instant>,
    work: impl Future<Output = T>,
) -> Result<T, WorkerPoolError> {
    let Some(deadline) = deadline else {
        return Ok(work.await);
    };
    let left = deadline.saturating_duration_since(Instant::now());
    let done = timeout(left, work).await;
    done.map_err(|_| WorkerPoolError::Timeout)
}

/// Runs long jobs on low-priority threads. In a simulation the jobs take no virtual time.
pub struct BackgroundPool(imp::WorkerThreads);

impl Default for BackgroundPool {
    fn default() -> BackgroundPool {
        BackgroundPool(imp::WorkerThreads::new(ThreadPriority::Low))
    }
}

impl BackgroundPool {
    /// Runs `work` on a low-priority thread.
    ///
    /// # Errors
    /// Returns [`WorkerPoolError::Died`] if `work` panics.
    pub async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, WorkerPoolError> {
        self.0.run(work).await
    }
}

#[cfg(not(simulated))]
mod imp {
    use super::{ThreadPriority, WorkerPoolError};
    use crate::platform::thread_priority::{allow_preemption, lower_priority};
    use std::io;
    use std::time::Duration;
    use tokio::runtime::{Builder, Runtime};

    /// Time for which an idle worker thread is kept alive. The time is long so that threads are reused. A new thread
    /// runs at normal priority until it has lowered its own priority. Starting a new thread for every job would
    /// therefore delay other threads by milliseconds.
    const IDLE_MAX: Duration = Duration::from_secs(3_600);

    /// Threads of one priority. They are separate from the runtime's threads, because a thread cannot
    /// raise its priority again after lowering it.
    pub(super) struct WorkerThreads(io::Result<Runtime>);

    impl WorkerThreads {
        pub(super) fn new(priority: ThreadPriority) -> WorkerThreads {
            let mut threads = Builder::new_current_thread();
            threads
                .thread_name("worker")
                .on_thread_start(match priority {
                    ThreadPriority::Normal => allow_preemption,
                    ThreadPriority::Low => lower_priority,
                });
            WorkerThreads(threads.thread_keep_alive(IDLE_MAX).build())
        }

        pub(super) async fn run<T: Send + 'static>(
            &self,
            work: impl FnOnce() -> T + Send + 'static,
        ) -> Result<T, WorkerPoolError> {
            let threads = self.0.as_ref();
            let threads = threads.map_err(|error| WorkerPoolError::Died(error.to_string()))?;
            let done = threads.spawn_blocking(work).await;
            done.map_err(|error| WorkerPoolError::Died(error.to_string()))
        }
    }

    /// Does nothing. In the real build a job takes real time, so no delay needs to be simulated.
    pub(super) async fn simulate_job_time() {}

    impl Drop for WorkerThreads {
        /// Shuts down the runtime of the worker threads without waiting for running jobs. Waiting would block, and
        /// tokio does not allow that inside another runtime.
        fn drop(&mut self) {
            let placeholder = Err(io::ErrorKind::NotConnected.into());
            if let Ok(threads) = std::mem::replace(&mut self.0, placeholder) {
                threads.shutdown_background();
            }
        }
    }
}

#[cfg(simulated)]
mod imp {
    use super::{ThreadPriority, WorkerPoolError};
    use crate::platform::cost::password_speedup;
    use crate::platform::timing_bytes;
    use std::time::Duration;

    /// Runs jobs inline, because a simulation has only one thread.
    pub(super) struct WorkerThreads;

    impl WorkerThreads {
        pub(super) fn new(_: ThreadPriority) -> WorkerThreads {
            WorkerThreads
        }

        pub(super) async fn run<T>(&self, work: impl FnOnce() -> T) -> Result<T, WorkerPoolError> {
            Ok(work())
        }
    }

    /// Occupies a worker for 80 to 120 ms of virtual time, the time that bcrypt takes at its default cost.
    pub(super) async fn simulate_job_time() {
        let random = u64::from(u16::from_le_bytes(timing_bytes(format_args!("hashing"))));
        let jitter = Duration::from_micros(random * 40_000 / 65_536);
        tokio::time::sleep((Duration::from_millis(80) + jitter) / password_speedup()).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::Pin;

    /// Runs `test` on the runtime of this build, real or simulated.
    fn block_on(test: impl Future<Output = ()> + 'static) {
        // Erase the type, so that the runtime is compiled only once.
        let test: Pin<Box<dyn Future<Output = ()>>> = Box::pin(test);
        #[cfg(simulated)]
        madsim::runtime::Runtime::with_seed_and_config(1, madsim::Config::default()).block_on(test);
        #[cfg(not(simulated))]
        tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap()
            .block_on(test);
    }

    #[test]
    fn worker_pool_rejects_a_job_immediately_when_its_queue_is_full() {
        block_on(async {
            let pool = WorkerPool::new(1);
            let deadline = Instant::now() + Duration::from_secs(60);
            let all = u32::try_from(1 + WAITING_MAX).unwrap();
            let all_permits = pool.callers.try_acquire_many(all).unwrap();
            assert_eq!(
                pool.run(deadline, || 7).await,
                Err(WorkerPoolError::TooMany)
            );
            drop(all_permits);
            assert_eq!(pool.run(deadline, || 7).await, Ok(7));
        });
    }

    #[cfg(all(not(simulated), target_os = "linux"))]
    #[test]
    fn one_of_two_concurrent_jobs_keeps_the_normal_priority() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        block_on(async move {
            let (pool, both) = (WorkerPool::new(2), Arc::new(std::sync::Barrier::new(2)));
            let job = || {
                let both = Arc::clone(&both);
                pool.run(Instant::now() + Duration::from_secs(60), move || {
                    both.wait();
                    niceness()
                })
            };
            let results = futures_util::future::join(job(), job()).await;
            assert_eq!(results, (Ok(niceness()), Ok(niceness().max(10))));
        });
    }

    #[cfg(simulated)]
    #[test]
    fn lasting_overload_leaves_most_of_the_capacity_for_jobs_that_finish_in_time() {
        block_on(async {
            let (pool, start) = (WorkerPool::new(1), Instant::now());
            // For a minute, jobs of 100 ms arrive every 20 ms.
            let job = async |number: u32| {
                tokio::time::sleep_until(start + number * Duration::from_millis(20)).await;
                let deadline = Instant::now() + Duration::from_secs(7);
                pool.run(deadline, || ()).await
            };
            let results = futures_util::future::join_all((0..3_000).map(job)).await;
            let finished = results.iter().flatten().count();
            assert!(finished > 550, "{finished}");
        });
    }

    #[test]
    fn burst_is_served_after_one_slow_job() {
        block_on(async {
            let pool = WorkerPool::new(1);
            pool.job_micros.store(4_000_000, Ordering::Relaxed);
            let deadline = Instant::now() + Duration::from_secs(7);
            let busy = pool.workers.try_acquire().unwrap();
            let release = async {
                tokio::time::sleep(Duration::from_millis(50)).await;
                drop(busy);
            };
            let burst = futures_util::future::join_all((0..10).map(|_| pool.run(deadline, || ())));
            let (results, ()) = futures_util::future::join(burst, release).await;
            assert_eq!(results.iter().flatten().count(), 10);
        });
    }

    #[test]
    fn caller_waiting_for_a_worker_times_out_at_its_deadline() {
        block_on(async {
            let pool = WorkerPool::new(1);
            let busy = Arc::clone(&pool.workers).acquire_owned().await;
            let deadline = Instant::now() + Duration::from_millis(20);
            assert_eq!(
                pool.run(deadline, || 7).await,
                Err(WorkerPoolError::Timeout)
            );
            drop(busy);
        });
    }
}
