//! Command-line test for `--version`.

use super::{simulate, stdout};
use std::path::Path;
use std::process::Command;

#[test]
fn version_names_the_commit_of_a_git_checkout() {
    let version = stdout(&simulate(Path::new(""), &["--version"]));
    let mut git = Command::new("git");
    git.args(["--git-dir=../.git", "rev-parse", "--short", "HEAD"]);
    let commit = match git.output() {
        Ok(head) if head.status.success() => format!(" ({})", stdout(&head).trim()),
        _ => String::new(),
    };
    let expected = format!("gatehouse-sim {}{commit}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(version.replace("-dirty", ""), expected);
}
