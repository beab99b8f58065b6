//! The planted bugs that a plan is expected to expose.

use serde::{Deserialize, Serialize};

/// A planted bug that a plan is expected to expose. In a plan file, it is written as the bug's name, or as `{ bug =
/// "…", by = ["client"] }`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "ExpectedBugTomlValue", into = "ExpectedBugTomlValue")]
pub struct ExpectedBug {
    /// Name (slug) of the planted bug.
    pub bug: String,
    /// Names of the clients that are expected to expose the bug when the plan runs with its first seed. The first
    /// offending call in the checker's verdict must come from one of these clients. If this list is empty, the call may
    /// come from any client.
    pub by: Vec<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(
    untagged,
    expecting = "expected a planted bug's slug or { bug = \"slug\", by = [\"client\"] }"
)]
enum ExpectedBugTomlValue {
    Slug(String),
    By(ExpectedBugTomlTable),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ExpectedBugTomlTable {
    bug: String,
    by: Vec<String>,
}

impl From<ExpectedBugTomlValue> for ExpectedBug {
    fn from(form: ExpectedBugTomlValue) -> ExpectedBug {
        match form {
            ExpectedBugTomlValue::Slug(bug) => ExpectedBug {
                bug,
                by: Vec::new(),
            },
            ExpectedBugTomlValue::By(ExpectedBugTomlTable { bug, by }) => ExpectedBug { bug, by },
        }
    }
}

impl From<ExpectedBug> for ExpectedBugTomlValue {
    fn from(shown: ExpectedBug) -> ExpectedBugTomlValue {
        let ExpectedBug { bug, by } = shown;
        if by.is_empty() {
            ExpectedBugTomlValue::Slug(bug)
        } else {
            ExpectedBugTomlValue::By(ExpectedBugTomlTable { bug, by })
        }
    }
}
