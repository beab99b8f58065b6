//! Tests that large values cause no false alarm, and no history that cannot be read.

use super::{run_plan, verdict};
use gatehouse_judge::history_file::{load_history, save_history};
use gatehouse_judge::verdict::VerdictKind;

#[test]
fn large_response_passes_unless_it_does_not_fit_into_a_history() {
    let put = |key| {
        format!(
            "{{ do = 'put', key = '{key}', value = '{}' }}",
            "v".repeat(1_000_000)
        )
    };
    for (reads, expected) in [
        (9, (VerdictKind::Ok, None)),
        (34, (VerdictKind::Undecided, Some("history"))),
    ] {
        let reads = "{ do = 'get', key = 'a', range_end = 'c' },".repeat(reads);
        let plan = format!(
            "version = 1\nname = 'p'\ncluster.members = 1\nsetup = [{}, {}]
            client = [{{ name = 'c', steps = [{{ do = 'txn', success = [{reads}], timeout_ms = 60000 }}] }}]",
            put('a'),
            put('b')
        );
        let run = run_plan(&plan, false);
        assert_eq!(verdict(&run), expected, "{}", run.verdict);
        let file = tempfile::NamedTempFile::new().unwrap();
        save_history(&file, &run.history).unwrap();
        assert_eq!(
            load_history(&file).unwrap().events.len(),
            run.history.events.len()
        );
    }
}
