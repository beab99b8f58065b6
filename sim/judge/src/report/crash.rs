//! Names the place of a member's crash, so that two crashes have different signatures. The name has no line number,
//! because it must stay the same when a patch moves the code. The headline has the line.

use crate::verdict::{Verdict, ViolationImpact};

/// Signature of a member that has ended by itself. The place of the crash follows it, if it is known.
pub const CRASH: &str = "member/crash";

/// Meaning of [`CRASH`].
pub(crate) const CRASH_HEADLINE: &str = "a member crashed";

/// Parts of the names of functions that only report a panic.
const REPORTERS: [&str; 4] = ["Logger)", ".Panic", ".Fatal", ".Assert"];

/// Number of words of a fatal log message that name it.
const MESSAGE_WORDS_MAX: usize = 6;

/// Makes a finding of a member's crash. The explanation of `crash` is Go's stack trace or the end of the log.
pub fn crash_finding(crash: Verdict) -> Verdict {
    let place = place(&crash.explanation).map(|place| format!("/{place}"));
    Verdict {
        signature: CRASH.to_owned() + &place.unwrap_or_default(),
        cause_headline: headline(&crash.explanation),
        impact: Some(ViolationImpact::NoProgress),
        ..crash
    }
}

/// Returns the place of a crash, given Go's stack trace or the end of etcd's log.
fn place(lines: &[String]) -> Option<String> {
    let starts_with = |start: &str| lines.iter().any(|line| line.starts_with(start));
    // The simulator stops a member that does not finish its step, wherever it is.
    if starts_with("SIGQUIT: ") {
        return Some("hang".to_owned());
    }
    let mut fatal = lines
        .iter()
        .filter(|line| line.starts_with("fatal error: "));
    if fatal.any(|line| line.contains("out of memory") || line.contains("cannot allocate")) {
        return Some("out-of-memory".to_owned());
    }
    if let Some((function, _)) = first_own_frame(lines) {
        // The package of `raft/v3.(*raftLog).commitTo` is `raft`.
        let name = function.replace("/v3.", ".");
        let name = name.rsplit('/').next()?;
        let name = Vec::from_iter(name.split('.').take_while(|part| !is_closure(part))).join(".");
        return Some(name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '.', ""));
    }
    let message = lines.last()?.strip_prefix("fatal ")?.split(' ');
    let words = message.take_while(|word| word.chars().all(|c| c.is_ascii_alphabetic()));
    let name = Vec::from_iter(words.take(MESSAGE_WORDS_MAX)).join("-");
    (!name.is_empty()).then_some(name)
}

/// Describes a crash by its panic or fatal message and its line of source, as far as `lines` has them.
fn headline(lines: &[String]) -> String {
    let mut headline = CRASH_HEADLINE.to_owned();
    let is_panic =
        |line: &&String| line.starts_with("panic: ") || line.starts_with("fatal error: ");
    let fatal = lines.last().filter(|line| line.starts_with("fatal "));
    if let Some(message) = lines.iter().find(is_panic).or(fatal) {
        headline += &format!(" with `{message}`");
        if let Some((_, Some(line))) = first_own_frame(lines) {
            headline += &format!(" at {line}");
        }
    }
    headline
}

/// Returns the function of etcd that a stack trace blames, and its file and line.
fn first_own_frame(lines: &[String]) -> Option<(&str, Option<&str>)> {
    // etcd's scheduler recovers from the panic of a job and panics again. The first panic is deepest in the stack.
    let first_panic = lines.iter().rposition(|line| line.starts_with("panic("));
    (first_panic.unwrap_or(0)..lines.len()).find_map(|at| {
        let (function, _arguments) = lines[at].strip_prefix("go.etcd.io/")?.rsplit_once('(')?;
        let source = lines.get(at + 1).filter(|it| it.contains(".go:"));
        let source = source.and_then(|it| it.trim().split(" +0x").next());
        (!REPORTERS.iter().any(|name| function.contains(name))).then_some((function, source))
    })
}

/// Go numbers the closures of a function, so a patch can change their names.
fn is_closure(name: &str) -> bool {
    ["func", "gowrap", "deferwrap"].contains(&name.trim_end_matches(|c: char| c.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headline_of_a_crash_has_its_panic_and_line() {
        for (text, expected) in [
            (
                "panic: bad\ngo.etcd.io/log.Panicf()\n    log.go:1 +0x2\ngo.etcd.io/mvcc.put()\n    mvcc/kv.go:12 +0x1f",
                " with `panic: bad` at mvcc/kv.go:12",
            ),
            ("panic: bad\ngo.etcd.io/mvcc.put()", " with `panic: bad`"),
            ("info open\nfatal no file", " with `fatal no file`"),
            ("info stopped", ""),
        ] {
            let crash = Verdict {
                explanation: text.lines().map(str::to_owned).collect(),
                ..Verdict::ok()
            };
            assert_eq!(
                crash_finding(crash).cause_headline,
                format!("a member crashed{expected}")
            );
        }
    }

    #[test]
    fn crash_is_named_by_its_first_function_of_etcd_or_by_its_message() {
        let rows = [
            (
                "panic: bad\ngo.uber.org/zap.(*Logger).Panic(0x1)\n\
                 go.etcd.io/etcd/server/v3/etcdserver.(*zapRaftLogger).Panicf(0x1, {0x2})\n\
                 go.etcd.io/raft/v3.(*raftLog).commitTo(0xc0, 0x5)\n    go.etcd.io/raft/v3@v3.6.0/log.go:12",
                Some("raft.raftLog.commitTo"),
            ),
            (
                "panic: bad\ngo.etcd.io/etcd/server/v3/storage/mvcc.restore.func1(...)",
                Some("mvcc.restore"),
            ),
            (
                "panic: bad [recovered]\ngo.etcd.io/schedule.job.func1()\npanic({0x1})\ngo.etcd.io/mvcc.put()",
                Some("mvcc.put"),
            ),
            ("SIGQUIT: quit\ngo.etcd.io/bbolt.Open()", Some("hang")),
            ("fatal error: runtime: out of memory", Some("out-of-memory")),
            ("fatal cannot open it path=\"n1\"", Some("cannot-open-it")),
            ("info stopped", None),
        ];
        for (text, expected) in rows {
            let lines = Vec::from_iter(text.lines().map(str::to_owned));
            assert_eq!(place(&lines).as_deref(), expected, "{text}");
        }
    }
}
