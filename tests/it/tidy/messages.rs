//! Checks that `docs/recovery.md` quotes messages that the server really has.

use super::{assert_none, sources};

/// Error message that `docs/recovery.md` quotes although it is not in the server's source. gRPC client libraries
/// produce this message.
const CLIENT_MESSAGE: &str = "context deadline exceeded";

#[test]
fn every_message_in_the_troubleshooting_document_exists_in_the_source_code() {
    let mut source = String::new();
    for file in sources(&["bin", "src"]) {
        // Join the parts of string literals that continue on the next line.
        source.extend(file.text.split("\\\n").map(str::trim_start));
    }
    let page = include_str!("../../../docs/recovery.md");
    let rows = page.lines().filter(|line| line.starts_with("| `"));
    let first_cells = rows.filter_map(|row| row.split(" | ").next());
    let quoted = first_cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    let quoted: Vec<&str> = quoted.collect();
    assert!(quoted.len() > 20, "too few messages were parsed");
    let is_missing = |message: &&str| *message != CLIENT_MESSAGE && !source.contains(*message);
    let missing = quoted.into_iter().filter(is_missing);
    assert_none(
        "these messages of docs/recovery.md are not in the source",
        missing.map(ToOwned::to_owned).collect(),
    );
}
