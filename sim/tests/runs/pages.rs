//! Tests that the HTML report explains a failure, is self-contained, and escapes the data that it shows.

use gatehouse::planted::Bug;
use gatehouse_judge::history_file::load_history_from;
use gatehouse_judge::verdict_of;
use gatehouse_plans::plan::{Plan, scenarios};
use gatehouse_sim::report::{RunPage, story};
use gatehouse_sim::run::{RunOptions, run};
use std::path::Path;
use std::sync::Arc;

fn page_of(bug: Bug, plan: &Arc<Plan>) -> (String, gatehouse_sim::run::FinishedRun) {
    let options = RunOptions {
        bug: Some(bug),
        ..RunOptions::default()
    };
    let run = run(plan, 1, &options);
    let again = ["cargo run -- replay x".to_owned()];
    let mut page = RunPage::new(&run.history, &run.verdict, &[]);
    page.again = again.to_vec();
    (page.to_html(), run)
}

pub(super) fn embedded_data(page: &str) -> serde_json::Value {
    let (_, rest) = page.split_once("type=\"application/json\">").unwrap();
    serde_json::from_str(rest.split_once('<').unwrap().0).unwrap()
}

#[test]
fn html_report_is_self_contained_and_embeds_the_run_data() {
    let scenario = scenarios::named("login-vs-change-password").unwrap();
    let (page, run) = page_of(Bug::AuthnChangepwToctouA, &scenario.plan);
    assert!(!page.contains("{{data}}"));
    for external_reference in ["http://", "https://", "src=", "@import"] {
        assert!(!page.contains(external_reference), "{external_reference}");
    }
    let data = embedded_data(&page);
    assert_eq!(data["property"], "P6");
    assert_eq!(data["sentence"], run.verdict.sentence);
    assert_eq!(data["calls"].as_array().unwrap().len() as u64, run.ops);
    assert_eq!(data["members"].as_array().unwrap().len(), 3);
    assert!(data["messages"].as_array().unwrap().len() > 100);
    let story = story(&run.history, &run.verdict);
    let number = run.verdict.calls[0];
    assert!(story.len() <= 12);
    assert!(
        story
            .iter()
            .any(|line| line.contains(&format!("call {number}"))),
        "{story:#?}"
    );
}

#[test]
fn html_report_is_built_for_a_history_without_raft_messages() {
    let bytes = include_bytes!("../../judge/src/record/files/history_file/testdata/short.jsonl");
    let read = load_history_from(Path::new("old"), bytes.as_slice(), &|_| None);
    let history = read.unwrap();
    let page = RunPage::new(&history, &verdict_of(&history), &[]).to_html();
    assert!(page.contains(r#""messages":null"#));
}

#[test]
fn html_report_escapes_markup_in_client_data() {
    let text = r#"
version = 1
name = "t"
[[client]]
name = "c"
steps = [{ do = "put", key = "</script><b>", value = "1" }]
"#;
    let plan: Plan = toml::from_str(text).unwrap();
    let (page, _) = page_of(Bug::TokenActivationLag, &Arc::new(plan));
    assert!(!page.contains("</script><b>"));
    assert!(page.contains("\\u003c/script>\\u003cb>") || page.contains("\\u003c/script>"));
}

#[test]
fn report_summary_includes_the_event_that_caused_the_failure() {
    for (scenario, bug, cause) in [
        // In the first two cases, the cause occurs while the failing call is in flight.
        (
            "lock-revoked",
            "lock-outlives-permission",
            "grant-permission app read",
        ),
        ("new-enemy", "serializable-no-recheck/a", "put s/"),
        // This verdict names no call.
        ("restless-leaders", "vote-not-stored", "kill n3"),
    ] {
        let Some(bug) = crate::bugs::built(bug) else {
            continue;
        };
        let (_, run) = page_of(bug, &scenarios::named(scenario).unwrap().plan);
        let story = story(&run.history, &run.verdict);
        assert!(story.iter().any(|line| line.contains(cause)), "{story:#?}");
    }
}
