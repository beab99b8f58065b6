//! Quotes the words of an `etcdctl` command: for the shell, and for the lines that `etcdctl` reads from its input.

use std::fmt::Write as _;

#[derive(Clone, Debug)]
pub(super) enum EtcdctlArgument {
    /// A subcommand, a flag or a number. It contains no text from the plan, and no space or quote.
    Fixed(String),
    /// Arbitrary text from the plan, such as a key.
    Text(String),
    /// An argument with a shell variable that must be expanded, such as `--lease=$lease7`. It has no text from the
    /// plan.
    Variable(String),
}

/// Quotes `text` so that a POSIX shell reads it as one word. A zero byte, which no argument can hold, is left out.
pub(crate) fn shell_quoted(text: &str) -> String {
    let text = text.replace('\0', "");
    shlex::try_quote(&text).unwrap_or_default().into_owned()
}

/// Returns `words` as the arguments of a shell command, or `None` if one of them contains a zero byte.
pub(super) fn as_arguments(words: &[EtcdctlArgument]) -> Option<String> {
    let quoted = words.iter().map(|word| match word {
        EtcdctlArgument::Fixed(text) => Some(text.clone()),
        EtcdctlArgument::Text(text) => (!text.contains('\0')).then(|| shell_quoted(text)),
        EtcdctlArgument::Variable(text) => Some(format!("\"{text}\"")),
    });
    Some(quoted.collect::<Option<Vec<_>>>()?.join(" "))
}

/// Joins `words` into one input line for `etcdctl txn` or `etcdctl watch --interactive`. The line is quoted, so that
/// the shell treats it as a single word.
pub(super) fn as_input_line(words: &[EtcdctlArgument]) -> String {
    let quoted = words.iter().map(|word| match word {
        EtcdctlArgument::Fixed(text) => text.clone(),
        EtcdctlArgument::Text(text) => go_quoted(text),
        EtcdctlArgument::Variable(text) => format!("'\"{text}\"'"),
    });
    format!("'{}'", quoted.collect::<Vec<_>>().join(" "))
}

/// Returns `text` as a Go string literal, which is how `etcdctl` reads text from its input. The result has no space and
/// no single quote, so it can stand between single quotes in a shell.
pub(super) fn go_quoted(text: &str) -> String {
    let mut quoted = String::from('"');
    for byte in text.bytes() {
        if byte.is_ascii_graphic() && !br#"'"\()"#.contains(&byte) {
            quoted.push(char::from(byte));
        } else {
            let _ = write!(quoted, "\\x{byte:02x}");
        }
    }
    quoted + "\""
}
