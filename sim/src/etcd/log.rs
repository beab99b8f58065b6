//! Reads what an etcd process has written to its standard output and standard error.

use serde_json::{Map, Value};
use std::fmt::Write as _;

/// Number of lines of a stack trace that a verdict shows.
const STACK_LINES_MAX: usize = 40;

/// Number of last lines that a verdict shows of a log without a stack trace.
const LAST_LINES: usize = 3;

/// Beginnings of the line with which Go starts a stack trace.
const STACK_STARTS: [&str; 3] = ["panic: ", "fatal error: ", "SIGQUIT: "];

/// Converts a line of etcd's JSON log to text. Any other line is returned unchanged.
pub(super) fn readable(line: &str) -> String {
    let Ok(mut fields) = serde_json::from_str::<Map<String, Value>>(line) else {
        return line.to_owned();
    };
    let mut take = |name| match fields.remove(name) {
        Some(Value::String(text)) => text.replace('\n', " "),
        _ => String::new(),
    };
    let mut text = format!("{} {}", take("level"), take("msg"));
    // The member's own time would be confusing beside the simulation's, and a token is a secret.
    for name in ["ts", "caller", "stacktrace", "token"] {
        take(name);
    }
    for (name, value) in fields {
        let _ = write!(text, " {name}={value}");
    }
    text
}

/// Returns the lines that explain why a process has ended: its stack trace, or else the end of its log.
pub(super) fn exit_reason(log: &str) -> Vec<String> {
    let lines: Vec<&str> = log.lines().filter(|line| !line.is_empty()).collect();
    let shown = match lines.iter().position(|line| starts_stack_trace(line)) {
        Some(start) => {
            // etcd logs the details of its own panics just before them.
            let has_details = start > 0 && lines[start - 1].starts_with(r#"{"level":"panic""#);
            &lines[start - usize::from(has_details)..lines.len().min(start + STACK_LINES_MAX)]
        }
        // etcd prints an error in its flags first, and then its usage.
        None if !log.starts_with('{') => &lines[..lines.len().min(1)],
        None => &lines[lines.len().saturating_sub(LAST_LINES)..],
    };
    let text = |line: &&str| readable(line).replace('\t', "    ");
    shown.iter().map(text).collect()
}

pub(super) fn starts_stack_trace(line: &str) -> bool {
    STACK_STARTS.iter().any(|start| line.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_line_loses_its_token() {
        let line =
            r#"{"level":"warn","ts":"2022","msg":"invalid auth token","token":"abc.7","user":"a"}"#;
        assert_eq!(readable(line), r#"warn invalid auth token user="a""#);
    }
}
