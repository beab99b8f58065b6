//! Progress display on stderr: a bar on a terminal, and periodic plain lines otherwise.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::io::{self, IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

/// Interval between progress lines when stderr is not a terminal. It is short enough to show activity, and long enough
/// not to flood a log file.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

pub(crate) struct ProgressDisplay {
    bar: ProgressBar,
    start: Instant,
    /// Maximum number of runs in the batch.
    runs: usize,
    done: usize,
    /// Time limit after which no new run starts.
    time_limit: Option<Duration>,
    /// Time at which the last progress line was printed. It is `None` if progress is not printed as lines, for example
    /// because a progress bar is shown.
    last_line_at: Option<Instant>,
}

impl ProgressDisplay {
    /// Starts the progress display for `runs` runs, `jobs` at a time, with an optional time limit.
    ///
    /// Nothing is displayed if logging is on, because the two outputs would garble each other. Nothing is displayed for
    /// a single run either, because it finishes quickly.
    pub(crate) fn new(
        runs: usize,
        time_limit: Option<Duration>,
        jobs: u32,
        is_logging: bool,
    ) -> ProgressDisplay {
        ProgressDisplay::start(runs, time_limit, jobs, is_logging, "")
    }

    /// Starts the progress display for a search whose number of runs is not known in advance. `runs` is an estimate
    /// that the search rarely exceeds.
    pub(crate) fn up_to(runs: usize, jobs: u32, is_logging: bool) -> ProgressDisplay {
        ProgressDisplay::start(runs, None, jobs, is_logging, "up to about ")
    }

    fn start(
        runs: usize,
        time_limit: Option<Duration>,
        jobs: u32,
        is_logging: bool,
        prefix: &str,
    ) -> ProgressDisplay {
        let is_silent = is_logging || runs < 2;
        let is_terminal = io::stderr().is_terminal();
        let target = if is_silent || !is_terminal {
            ProgressDrawTarget::hidden()
        } else {
            ProgressDrawTarget::stderr()
        };
        let length = time_limit.map_or(runs as u64, |time_limit| time_limit.as_secs());
        let bar = ProgressBar::with_draw_target(Some(length), target);
        let bar = match ProgressStyle::with_template("{bar:40} {msg}") {
            Ok(style) => bar.with_style(style),
            Err(_) => bar,
        };
        bar.tick();
        let last_line_at = (!is_silent && !is_terminal).then(Instant::now);
        if last_line_at.is_some() {
            match time_limit {
                Some(time_limit) => print_stderr(&format!(
                    "running simulations for {} s, {jobs} at a time",
                    time_limit.as_secs()
                )),
                None => print_stderr(&format!("{prefix}{runs} runs, {jobs} at a time")),
            }
        }
        ProgressDisplay {
            bar,
            start: Instant::now(),
            runs,
            done: 0,
            time_limit,
            last_line_at,
        }
    }

    /// Records that one more run has finished. `note` returns extra text for the progress display, and is called only
    /// if the display is updated.
    pub(crate) fn advance(&mut self, note: impl FnOnce() -> String) {
        self.done += 1;
        let is_due = self
            .last_line_at
            .is_some_and(|last| last.elapsed() >= LINE_INTERVAL);
        if self.bar.is_hidden() && !is_due {
            return;
        }
        let text = format!("{}{}", self.text(), note());
        let passed = self.time_limit.map(|_| self.start.elapsed().as_secs());
        self.bar.set_position(passed.unwrap_or(self.done as u64));
        self.bar.set_message(text.clone());
        if is_due {
            self.last_line_at = Some(Instant::now());
            print_stderr(&text);
        }
    }

    fn text(&self) -> String {
        let (done, elapsed) = (self.done, self.start.elapsed());
        match self.time_limit {
            Some(time_limit) => {
                let left = time_limit.saturating_sub(elapsed).as_secs();
                format!("{done} runs, {left} s left")
            }
            None => {
                let all = self.runs;
                let per_run =
                    elapsed.div_f64(1_f64.max(f64::from(u32::try_from(done).unwrap_or(u32::MAX))));
                let to_do = u32::try_from(all.saturating_sub(done)).unwrap_or(u32::MAX);
                format!(
                    "{done}/{all} runs, {} s left",
                    per_run.saturating_mul(to_do).as_secs()
                )
            }
        }
    }

    /// Hides the progress bar while `print` writes to the terminal.
    pub(crate) fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        self.bar.suspend(print)
    }

    pub(crate) fn clear(&self) {
        self.bar.finish_and_clear();
    }
}

/// Prints a line to stderr. Write errors are ignored, because nothing depends on this output.
pub(crate) fn print_stderr(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}
