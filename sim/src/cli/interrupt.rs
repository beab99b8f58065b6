//! Handles Ctrl-C and SIGTERM for commands that can stop early and keep their results. A second Ctrl-C terminates the
//! program at once. A second SIGTERM does not, because `timeout` sends one to the process and one to its group.

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Flag that is set by Ctrl-C or SIGTERM.
#[derive(Clone)]
pub(crate) struct InterruptFlag(Arc<AtomicBool>);

impl InterruptFlag {
    /// Installs the signal handlers and returns the flag that they set.
    pub(crate) fn install() -> io::Result<InterruptFlag> {
        let interrupted = Arc::new(AtomicBool::new(false));
        // The order matters. This handler runs first, so on the first signal it sees the flag unset and does not
        // terminate.
        flag::register_conditional_default(SIGINT, Arc::clone(&interrupted))?;
        flag::register(SIGINT, Arc::clone(&interrupted))?;
        flag::register(SIGTERM, Arc::clone(&interrupted))?;
        Ok(InterruptFlag(interrupted))
    }

    pub(crate) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Tells a batch of runs whether to go on.
    pub(crate) fn flow(&self) -> ControlFlow<()> {
        match self.is_set() {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    }
}
