//! Selects the planted bugs of a test. `cargo test` has only those in the server's source. `cargo mutate test` has all
//! of them, and also runs the tests with the feature `all-bugs`.

use gatehouse::planted::Bug;
use gatehouse_sim::plan::check_bug_name;

/// Returns the planted bug `name`, unless this build lacks it.
pub(crate) fn built(name: &str) -> Option<Bug> {
    check_bug_name(name).unwrap();
    let bug = Bug::named(name).first().copied();
    assert!(
        bug.is_some() || !cfg!(feature = "all-bugs"),
        "run this test with `cargo mutate test`"
    );
    bug
}
