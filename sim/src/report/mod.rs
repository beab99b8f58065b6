//! HTML report of a run: one self-contained file that makes no network requests. It is built from a history and the
//! checker's verdict, so it can be regenerated at any time.

mod data;
mod race;
mod story;

use crate::run_name;
use data::HtmlReportData;
use gatehouse_judge::Diagnosis;
use gatehouse_judge::finding::RunFinding;
use gatehouse_judge::live::Report;
use gatehouse_judge::record::History;
use gatehouse_judge::words::seconds;
use race::RaceStep;
use serde::Serialize;
use story::SummarisedCallOrFault;

/// Maximum number of steps of a race in the page's diagram, and in the terminal.
const DIAGRAM_STEPS_MAX: usize = 24;
const TERMINAL_STEPS_MAX: usize = 9;

/// A result that a report can show: a finding, or a bare verdict.
pub trait Reported {
    /// Returns the result as a finding.
    fn finding(&self) -> RunFinding;

    /// Returns all findings of a run on etcd, for their triage.
    fn report(&self) -> Option<&Report> {
        None
    }
}

/// A finding, with the report that it is part of.
#[non_exhaustive]
pub struct CheckedRun {
    /// The finding to show.
    pub finding: RunFinding,
    report: Option<Report>,
}

impl CheckedRun {
    /// Combines the results of an earlier check.
    pub fn new(finding: RunFinding, report: Option<Report>) -> CheckedRun {
        CheckedRun { finding, report }
    }

    /// Checks a stored history.
    pub fn of(history: &History) -> CheckedRun {
        let found = Diagnosis::of(history);
        CheckedRun::new(found.finding, found.report)
    }
}

impl Reported for CheckedRun {
    fn finding(&self) -> RunFinding {
        self.finding.clone()
    }

    fn report(&self) -> Option<&Report> {
        self.report.as_ref()
    }
}

impl<T: Clone + Into<RunFinding>> Reported for T {
    fn finding(&self) -> RunFinding {
        self.clone().into()
    }
}

/// All data that is embedded in the report page as JSON.
#[derive(Serialize)]
struct HtmlReportContent<'p> {
    #[serde(flatten)]
    data: HtmlReportData,
    /// The run's name.
    name: String,
    race: Vec<RaceStep>,
    story: Vec<SummarisedCallOrFault>,
    /// TOML text of the plan that was run, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    plan: Option<&'p str>,
    /// Result of the `why` command, which finds the event that made a failure inevitable. `None` if another command
    /// wrote the report.
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<serde_json::Value>,
    /// The orders of the race that the `explore` command has tried, if it has found this run among them.
    #[serde(skip_serializing_if = "Option::is_none")]
    orders: Option<serde_json::Value>,
}

impl<'p> HtmlReportContent<'p> {
    fn of(
        history: &History,
        verdict: &impl Reported,
        again: &[String],
        plan: Option<&'p str>,
    ) -> HtmlReportContent<'p> {
        let finding = verdict.finding();
        let data = HtmlReportData::of(history, &finding.verdict, verdict.report(), again);
        let member = race::subjects_of(&finding).members.first().copied();
        let story = story::summary_events(&data, &finding.verdict.calls, member);
        HtmlReportContent {
            data,
            name: run_name::of_scenario(&history.header.scenario, &history.header.run_name()),
            race: race::steps(history, &finding, DIAGRAM_STEPS_MAX),
            story,
            plan,
            why: None,
            orders: None,
        }
    }

    fn to_html(&self) -> String {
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

/// Returns the HTML report for `history` and its `verdict`. `again` holds the command lines that reproduce the run.
pub fn page(history: &History, verdict: &impl Reported, again: &[String]) -> String {
    page_with_plan(history, verdict, again, None)
}

/// Returns the HTML report for `history` and its `verdict`. `again` holds the command lines that reproduce the run.
///
/// Unlike the function `page`, it also shows `plan`, the TOML text of the run's test plan.
pub fn page_with_plan(
    history: &History,
    verdict: &impl Reported,
    again: &[String],
    plan: Option<&str>,
) -> String {
    HtmlReportContent::of(history, verdict, again, plan).to_html()
}

/// Like [`page_with_plan`], and also shows the run's `name`, and `orders`, the summary of the search that has found it.
pub fn page_with_orders(
    name: &str,
    history: &History,
    verdict: &impl Reported,
    again: &[String],
    plan: Option<&str>,
    orders: Option<&impl Serialize>,
) -> String {
    let mut content = HtmlReportContent::of(history, verdict, again, plan);
    name.clone_into(&mut content.name);
    content.orders = orders.and_then(|orders| serde_json::to_value(orders).ok());
    content.to_html()
}

/// Returns the HTML report that the `why` command writes for a failing run. It includes a chart of how the probability
/// of the failure changes during the run.
///
/// `replay` is the command line that repeats the run, and `plan` is the TOML text of the run's plan. `why` is the
/// result of the command's analysis.
pub fn page_with_explanation(
    name: &str,
    history: &History,
    verdict: &impl Reported,
    replay: &str,
    plan: &str,
    why: &impl Serialize,
) -> String {
    let mut content = HtmlReportContent::of(history, verdict, &[replay.to_owned()], Some(plan));
    name.clone_into(&mut content.name);
    content.why = serde_json::to_value(why).ok();
    content.to_html()
}

/// Returns a summary of the run's most important calls and faults, in at most twelve lines.
pub fn story(history: &History, verdict: &impl Reported) -> Vec<String> {
    let content = HtmlReportContent::of(history, verdict, &[], None);
    let line = |step: &SummarisedCallOrFault| format!("{:>9}  {}", step.at, step.what);
    content.story.iter().map(line).collect()
}

/// Returns the race behind a failure in at most nine lines, in time order: the calls that the verdict names, the
/// members' decisions about them, and the delays and faults at those members. The result is empty if the run did not
/// fail, or if nothing in the history is related to the verdict.
pub fn race(history: &History, verdict: &impl Reported) -> Vec<String> {
    let steps = race::steps(history, &verdict.finding(), TERMINAL_STEPS_MAX).into_iter();
    steps
        .map(|step| format!("{:>9}  {}", seconds(step.at_us), step.text))
        .collect()
}

/// Returns the numbers of the calls that [`race`] describes.
pub fn calls_in_race(history: &History, finding: &RunFinding) -> impl Iterator<Item = u64> {
    let steps = race::steps(history, finding, TERMINAL_STEPS_MAX);
    steps.into_iter().filter_map(|step| step.call)
}
