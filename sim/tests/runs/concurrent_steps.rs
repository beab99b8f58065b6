//! Tests the step field `concurrent`.

use gatehouse_judge::calls::{self, Call};
use gatehouse_sim::plan::Plan;
use gatehouse_sim::run::{RunOptions, run};

fn plan(steps: &str) -> Plan {
    let text = format!(
        "version = 1\nname = 'a'\n[[client]]\nname = 'c'\nmember = [1, 2, 3]\nsteps = [{steps}]"
    );
    toml::from_str(&text).unwrap()
}

fn with_calls(steps: &str, check: impl FnOnce(&[Call<'_>])) {
    let plan = plan(steps);
    assert_eq!(plan.check(), Ok(()));
    let run = run(&plan.into(), 1, &RunOptions::default());
    assert!(run.verdict.is_ok(), "{}", run.verdict);
    let all = calls::in_order(&run.history);
    check(&Vec::from_iter(
        all.filter(|it| calls::planned_name(it.client) == "c"),
    ));
}

#[test]
fn batch_begins_together_and_the_next_step_waits_for_all_of_it() {
    let steps = "{ do = 'put', key = 'a' }, { do = 'watch', key = 'a', for_ms = 500, concurrent = true }, \
                 { do = 'watch', key = 'a', for_ms = 50, resume = true }";
    with_calls(steps, |calls| {
        assert_eq!(calls[0].sent_us, calls[1].sent_us);
        assert!(calls[2].sent > calls[0].ended.max(calls[1].ended));
        assert_eq!(Vec::from_iter(calls.iter().map(|it| it.member)), [1, 2, 3]);
        assert!(calls[2].op.as_watch().unwrap().start_revision > 0);
    });
}

#[test]
fn step_can_wait_for_a_later_one_of_its_batch_unless_it_is_the_first() {
    let waiting = "{ do = 'get', key = 'a', wait_for = 'put', concurrent = true }";
    let put = "{ do = 'put', key = 'a', label = 'put', concurrent = true }";
    with_calls(&format!("{{ do = 'status' }}, {waiting}, {put}"), |calls| {
        assert!(calls[2].op.is_get() && calls[2].sent > calls[1].ended);
    });
    let error = plan(&format!("{waiting}, {put}")).check().unwrap_err();
    assert!(error.problem.contains("deadlock"), "{error}");
}

#[test]
fn responses_of_a_batch_count_together() {
    let put = format!(
        "{{ do = 'put', key = 'a', value = '{}' }}",
        "x".repeat(1_000_000)
    );
    let gets = ", { do = 'get', key = 'a', concurrent = true }".repeat(400);
    let error = plan(&(put + &gets)).check().unwrap_err();
    assert!(error.problem.contains("concurrent reads"), "{error}");
}
