//! Lowers the scheduling priority of threads that do long-running work, so that the server's other threads run first.
#![cfg_attr(
    target_os = "linux",
    expect(
        unsafe_code,
        reason = "no crate wraps sched_setattr for a thread without a realtime or deadline policy"
    )
)]

/// Permanently lowers the priority of the calling thread. An unprivileged thread cannot raise it again.
///
/// Only Linux has a nice value per thread. On other systems this function does nothing.
pub(super) fn lower_priority() {
    #[cfg(target_os = "linux")]
    if let Err(error) = linux::lower_priority() {
        tracing::debug!(%error, "cannot lower the priority of a worker thread");
    }
}

/// Lets other threads preempt the calling thread when they wake up. Its share of the processor stays the same.
pub(super) fn allow_preemption() {
    #[cfg(target_os = "linux")]
    if let Err(error) = linux::allow_preemption() {
        tracing::debug!(%error, "cannot set the time slice of a worker thread");
    }
}

#[cfg(target_os = "linux")]
mod linux {
    use std::io;

    /// Linux nice value of a worker thread. With this value, a worker gets about a tenth of a CPU that other threads
    /// also want to use. It still gets all of a CPU that is otherwise idle.
    const NICENESS: i32 = 10;

    /// Time slice that a worker thread requests from the Linux scheduler, in nanoseconds. It is the longest that Linux
    /// grants.
    ///
    /// Since Linux 6.12, a thread that wakes up immediately preempts a thread with a longer slice. The server's other
    /// threads therefore need not wait for a worker. Older kernels ignore the value.
    const TIME_SLICE_NANOS: u64 = 100_000_000;

    pub(super) fn lower_priority() -> io::Result<()> {
        set_attributes(NICENESS)
    }

    pub(super) fn allow_preemption() -> io::Result<()> {
        set_attributes(rustix::process::getpriority_process(None)?)
    }

    fn set_attributes(niceness: i32) -> io::Result<()> {
        let size = size_of::<libc::sched_attr>();
        let attributes = libc::sched_attr {
            size: u32::try_from(size).map_err(io::Error::other)?,
            sched_policy: 0,
            sched_flags: 0,
            sched_nice: niceness,
            sched_priority: 0,
            sched_runtime: TIME_SLICE_NANOS,
            sched_deadline: 0,
            sched_period: 0,
        };
        // SAFETY: the kernel reads `size` bytes of the `sched_attr`, which outlives the call, and writes nothing. Pid 0
        // means the calling thread.
        let result = unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attributes, 0) };
        if result == 0 {
            Ok(())
        } else {
            Err(io::Error::last_os_error())
        }
    }

    #[cfg(test)]
    mod tests {
        #[test]
        fn lowering_priority_affects_only_the_calling_thread() {
            let niceness = || {
                let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
                let after_name = stat.rsplit_once(')').unwrap().1;
                after_name.split_whitespace().nth(16).unwrap().to_owned()
            };
            let before = niceness();
            let other = std::thread::spawn(move || {
                super::lower_priority().unwrap();
                niceness()
            });
            assert_eq!(other.join().unwrap(), super::NICENESS.to_string());
            assert_eq!(niceness(), before);
        }
    }
}
