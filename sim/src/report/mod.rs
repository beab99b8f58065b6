//! HTML report of a run: one self-contained file that makes no network requests. It is built from a history and the
//! checker's verdict, so it can be regenerated at any time.

mod data;
mod race;
mod story;

use crate::run_name;
use data::HtmlReportData;
use gatehouse_judge::abbreviate::one_line;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::Verdict;
use gatehouse_judge::words::seconds;
use race::RaceStep;
use serde::Serialize;
use story::SummarisedCallOrFault;

/// Maximum number of steps of a race in the page's diagram, and in the terminal.
const DIAGRAM_STEPS_MAX: usize = 24;
const TERMINAL_STEPS_MAX: usize = 9;

/// The page of one run. Its fields are embedded in the HTML as JSON.
#[derive(Serialize)]
pub struct RunPage {
    #[serde(flatten)]
    data: HtmlReportData,
    race: Vec<RaceStep>,
    story: Vec<SummarisedCallOrFault>,
    /// The run's name.
    pub name: String,
    /// The command lines that reproduce the run.
    pub again: Vec<String>,
    /// TOML text of the plan that was run, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// Result of the `why` command, which finds the event that made a failure inevitable. The page charts how the
    /// probability of the failure changes during the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why: Option<serde_json::Value>,
    /// The orders of the race that the `explore` command has tried, if it has found this run among them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub orders: Option<serde_json::Value>,
}

impl RunPage {
    /// Creates the page that shows `verdict`. For a run on etcd, it also has the triage of all its `findings`.
    pub fn new(history: &History, verdict: &Verdict, findings: &[Verdict]) -> RunPage {
        let data = HtmlReportData::of(history, verdict, findings);
        RunPage {
            story: story::summary_events(&data, verdict),
            data,
            race: race::steps(history, verdict, DIAGRAM_STEPS_MAX),
            name: run_name::of_scenario(&history.header.scenario, &history.header.run_name()),
            again: Vec::new(),
            plan: None,
            why: None,
            orders: None,
        }
    }

    /// Returns the page as one self-contained file.
    pub fn to_html(&self) -> String {
        let data = serde_json::to_string(self).expect("the page content can be serialised as JSON");
        let page = include_str!("page.html")
            .replacen("{{messages}}", include_str!("messages.js"), 1)
            .replacen("{{probability}}", include_str!("probability.js"), 1)
            .replacen("{{orders}}", include_str!("orders.js"), 1)
            .replacen("{{race}}", include_str!("race.js"), 1);
        // Escape `<`, so that a value containing `</script>` cannot end the data element.
        page.replacen("{{data}}", &data.replace('<', "\\u003c"), 1)
    }
}

/// Returns a summary of the run's most important calls and faults, in at most twelve lines.
pub fn story(history: &History, verdict: &Verdict) -> Vec<String> {
    let data = HtmlReportData::of(history, verdict, &[]);
    let line = |step: &SummarisedCallOrFault| format!("{:>9}  {}", step.at, one_line(&step.what));
    story::summary_events(&data, verdict)
        .iter()
        .map(line)
        .collect()
}

/// Returns the race behind a failure in at most twelve lines, in time order: who leads and who is down, the calls that the verdict names, the
/// members' decisions about them, and the delays and faults at those members. The result is empty if the run did not
/// fail, or if nothing in the history is related to the verdict.
pub fn race(history: &History, verdict: &Verdict) -> Vec<String> {
    let steps = race::steps(history, verdict, TERMINAL_STEPS_MAX).into_iter();
    steps
        .map(|step| format!("{:>9}  {}", seconds(step.at_us), one_line(&step.text)))
        .collect()
}

/// Returns the numbers of the calls that [`race`] describes.
pub(crate) fn calls_in_race(history: &History, finding: &Verdict) -> impl Iterator<Item = u64> {
    let steps = race::steps(history, finding, TERMINAL_STEPS_MAX);
    steps.into_iter().filter_map(|step| step.call)
}
