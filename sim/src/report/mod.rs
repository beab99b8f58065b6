//! HTML report of a run: one self-contained file that makes no network requests. It is built from a history and the
//! checker's verdict, so it can be regenerated at any time.

mod data;
mod story;

#[cfg(test)]
mod tests;

use data::Data;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::Verdict;
use serde::Serialize;
use story::Step;

/// HTML template of the report. The run's data replaces [`PLACE`], and the script of the message view replaces
/// `MESSAGES_PLACE`.
const PAGE: &str = include_str!("page.html");
const PLACE: &str = "{{data}}";
const MESSAGES: &str = include_str!("messages.js");
const MESSAGES_PLACE: &str = "{{messages}}";

/// All data that is embedded in the report page as JSON.
#[derive(Serialize)]
struct Content<'p> {
    #[serde(flatten)]
    data: Data,
    story: Vec<Step>,
    /// TOML text of the plan that was run, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    plan: Option<&'p str>,
}

impl<'p> Content<'p> {
    fn of(
        history: &History,
        verdict: &Verdict,
        again: &[String],
        plan: Option<&'p str>,
    ) -> Content<'p> {
        let data = Data::of(history, verdict, again);
        let story = story::of(&data, &verdict.calls);
        Content { data, story, plan }
    }
}

/// Returns the HTML report for `history` and its `verdict`. `again` holds the command lines that reproduce the run.
pub fn page(history: &History, verdict: &Verdict, again: &[String]) -> String {
    page_with_plan(history, verdict, again, None)
}

/// Returns the HTML report like `page`, and also shows the TOML text `plan` next to the run's key events.
pub fn page_with_plan(
    history: &History,
    verdict: &Verdict,
    again: &[String],
    plan: Option<&str>,
) -> String {
    let content = Content::of(history, verdict, again, plan);
    let data = serde_json::to_string(&content).expect("it holds nothing that JSON lacks");
    let page = PAGE.replacen(MESSAGES_PLACE, MESSAGES, 1);
    // Escape `<`, so that a value containing `</script>` cannot end the data element.
    page.replacen(PLACE, &data.replace('<', "\\u003c"), 1)
}

/// Returns a summary of the run's key events, in at most twelve lines.
pub fn story(history: &History, verdict: &Verdict) -> Vec<String> {
    let content = Content::of(history, verdict, &[], None);
    let line = |step: &Step| format!("{:>9}  {}", step.at, step.what);
    content.story.iter().map(line).collect()
}
