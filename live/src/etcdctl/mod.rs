//! Formats a sequential history as a shell script of `etcdctl` commands, for a bug report.

mod command;
mod conclusion;
mod script;
mod words;

pub(crate) use script::script;
pub(crate) use words::shell_quoted;
