//! A horizontal axis that starts at zero and has round steps.

use crate::delay_text::duration;
use crate::static_page::tag;
use std::time::Duration;

const STEPS_MAX: u32 = 6;

pub(crate) struct TimeAxis {
    step: Duration,
    steps: u32,
}

impl TimeAxis {
    /// Returns an axis that ends after `longest`.
    pub(crate) fn beyond(longest: Duration) -> TimeAxis {
        let steps = (2..19).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
        let step = steps
            .map(Duration::from_nanos)
            .find(|step| *step * STEPS_MAX > longest);
        let step = step.unwrap_or(longest / STEPS_MAX);
        let steps = (1..STEPS_MAX).find(|steps| step * *steps > longest);
        TimeAxis {
            step,
            steps: steps.unwrap_or(STEPS_MAX),
        }
    }

    /// Returns the position of `time`. `None` is at the end.
    pub(crate) fn percent(&self, time: Option<Duration>) -> f64 {
        time.map_or(100.0, |time| {
            100.0 * time.div_duration_f64(self.step * self.steps).min(1.0)
        })
    }

    pub(crate) fn draw(&self) -> String {
        let labels = (1..=self.steps).map(|at| tag("span", &duration(self.step * at)));
        format!("<div class=\"axis\">{}</div>\n", String::from_iter(labels))
    }
}
