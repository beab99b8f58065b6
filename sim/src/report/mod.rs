//! The report of a run for people: one HTML file that holds everything it shows and asks no network. It is made of a history
//! and of what the judge says about it, so it can be built again at any time.

mod data;
mod story;

#[cfg(test)]
mod tests;

use data::Data;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::Verdict;
use serde::Serialize;
use story::Step;

/// The page without its data, which stands where [`PLACE`] does, and without its view of messages.
const PAGE: &str = include_str!("page.html");
const PLACE: &str = "{{data}}";
const MESSAGES: &str = include_str!("messages.js");
const MESSAGES_PLACE: &str = "{{messages}}";

/// All that stands on it.
#[derive(Serialize)]
struct Content<'p> {
    #[serde(flatten)]
    data: Data,
    story: Vec<Step>,
    /// The text of the plan that was run, if it is known.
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

/// The page for `history`, which the judge has answered with `verdict`; `again` are the commands that make the run again.
pub fn page(history: &History, verdict: &Verdict, again: &[String]) -> String {
    page_with_plan(history, verdict, again, None)
}

/// Likewise, with the text of the plan beside what happened.
pub fn page_with_plan(
    history: &History,
    verdict: &Verdict,
    again: &[String],
    plan: Option<&str>,
) -> String {
    let content = Content::of(history, verdict, again, plan);
    let data = serde_json::to_string(&content).expect("it holds nothing that JSON lacks");
    let page = PAGE.replacen(MESSAGES_PLACE, MESSAGES, 1);
    // A value that closes the script would end the data there.
    page.replacen(PLACE, &data.replace('<', "\\u003c"), 1)
}

/// What happened, in at most a dozen lines.
pub fn story(history: &History, verdict: &Verdict) -> Vec<String> {
    let content = Content::of(history, verdict, &[], None);
    let line = |step: &Step| format!("{:>9}  {}", step.at, step.what);
    content.story.iter().map(line).collect()
}
