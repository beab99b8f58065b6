//! Assembles the `etcdctl` script of a history: one command for each call, with the result that it gave in the test.

use super::command::{GrantedLeases, UnsendableCall, command};
use super::words::{EtcdctlArgument, as_arguments, shell_quoted};
use crate::agreement::MEMBER_AGREEMENT;
use crate::namespace::ROOT;
use crate::shrink::{FailedRun, RecordedCall, recorded_calls};
use gatehouse_judge::record::{Op, Outcome};
use gatehouse_judge::words;
use std::collections::BTreeSet;

/// Returns a POSIX shell script that repeats the calls of `run` on an empty cluster. `run` must have no concurrent
/// calls. `headline` describes the finding.
///
/// # Errors
/// Returns the reason if `etcdctl` cannot send one of the calls.
pub(crate) fn script(run: &FailedRun, headline: &str) -> Result<String, String> {
    let calls = recorded_calls(&run.history);
    let compares_members = run.verdict.property.as_deref() == Some(MEMBER_AGREEMENT);
    let members: BTreeSet<u64> = match compares_members {
        true => (1..=run.history.header.members).collect(),
        false => calls.iter().map(|call| call.member).collect(),
    };
    let mut lines = vec![
        "#!/bin/sh".to_owned(),
        comment(&format!("Finding: {headline}")),
        comment("Run this on an empty cluster. It enables authentication, with weak passwords."),
    ];
    for (position, member) in (1..).zip(&members) {
        lines.push(format!(
            "n{member}=${{{position}:?argument {position} must be the URL of a member}}"
        ));
    }
    let mut leases = GrantedLeases::new();
    for (position, call) in (1..).zip(&calls) {
        // Each command logs in by itself.
        if matches!(call.op, Op::Login { .. }) && position < calls.len() {
            continue;
        }
        lines.push(result_line(call, run.verdict.calls.contains(&call.number)));
        let line = command_line(call, &calls, &mut leases);
        lines.push(line.map_err(|what| format!("etcdctl cannot send {what}"))?);
    }
    if compares_members {
        lines.push(comment(&format!("In the test: {}", run.verdict.sentence)));
        lines.extend(state_listing(&calls, &members));
    }
    Ok(lines.join("\n") + "\n")
}

/// Returns shell commands that print the keys, users and roles of each member in `members`. If one of `calls` creates
/// the user `root`, the commands log in as root with the password from that call.
fn state_listing(calls: &[RecordedCall<'_>], members: &BTreeSet<u64>) -> Vec<String> {
    let credentials = calls.iter().find_map(|call| match call.op {
        Op::UserAdd { user, password } if user == ROOT => Some(format!(
            " --user {ROOT} --password {}",
            shell_quoted(password)
        )),
        _ => None,
    });
    let credentials = credentials.unwrap_or_default();
    let mut lines = Vec::new();
    for member in members {
        lines.push(format!("echo \"state of $n{member}:\""));
        for command in ["get --from-key ''", "user list", "role list"] {
            lines.push(format!(
                "etcdctl \"--endpoints=$n{member}\"{credentials} {command}"
            ));
        }
    }
    lines
}

/// Returns the line that says which result `call` gave in the test. The result of a call that failed is printed when
/// the script runs, so that the error from `etcdctl` does not look like a fault of the script.
fn result_line(call: &RecordedCall<'_>, is_in_finding: bool) -> String {
    let result = match call.outcome {
        None => "got no response".to_owned(),
        Some(Outcome::Ok(_)) if !is_in_finding => "succeeded".to_owned(),
        Some(outcome) => format!("was {}", words::outcome(outcome)),
    };
    let text = format!("In the test, the next call {result}");
    match call.outcome {
        Some(Outcome::Ok(_)) => comment(&text),
        _ => format!("printf '%s\\n' {}", shell_quoted(&text)),
    }
}

fn comment(text: &str) -> String {
    format!("# {}", text.replace(char::is_control, " "))
}

/// Returns the shell command that sends `call`, which is one of `calls`. If the call grants a lease, adds the lease's
/// id to `leases`.
fn command_line(
    call: &RecordedCall<'_>,
    calls: &[RecordedCall<'_>],
    leases: &mut GrantedLeases,
) -> Result<String, UnsendableCall> {
    let command = command(call.op, leases)?;
    let mut words = vec![EtcdctlArgument::Variable(format!(
        "--endpoints=$n{}",
        call.member
    ))];
    let login = calls.iter().find(|login| Some(login.number) == call.token);
    if let Op::Login { user, password } = login.unwrap_or(call).op {
        for (flag, text) in [("--user", user), ("--password", password)] {
            words.extend([
                EtcdctlArgument::Fixed(flag.to_owned()),
                EtcdctlArgument::Text(text.to_string()),
            ]);
        }
    }
    words.extend(command.words);
    let arguments = as_arguments(&words).ok_or("an argument that contains a zero byte")?;
    let etcdctl = format!("etcdctl {arguments}");
    let input = format!("printf '%s\\n' {}", command.input.join(" "));
    Ok(match (call.op, call.outcome) {
        (Op::LeaseGrant { lease, .. }, Some(Outcome::Ok(_))) => {
            let lease = lease.cast_unsigned();
            leases.insert(lease);
            format!(
                "granted=$({etcdctl}) && echo \"$granted\" && lease{lease}=$(echo \"$granted\" | cut -d' ' -f2)"
            )
        }
        _ if command.keeps_input_open => format!("{{ {input}; sleep 2; }} | {etcdctl}"),
        _ if command.input.is_empty() => etcdctl,
        _ => format!("{input} | {etcdctl}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_judge::record::{Event, Header, History, HistoryEventKind};
    use gatehouse_judge::verdict::Verdict;
    use serde_json::{Value, json};
    use std::process::Command;

    /// Returns the script of a run in which `ops` succeed. Calls after a login use its token.
    fn script_of(ops: &[Value]) -> Result<String, String> {
        script(&run_of(ops), "first line\necho second line")
    }

    fn run_of(ops: &[Value]) -> FailedRun {
        let (mut events, mut token) = (Vec::new(), None);
        for (call, op) in (1..).zip(ops) {
            let op: Box<Op> = serde_json::from_value(op.clone()).unwrap();
            let next_token = matches!(*op, Op::Login { .. }).then_some(call).or(token);
            let (client, member) = ("client".into(), 1);
            let outcome = Outcome::Ok(Box::default());
            events.push(HistoryEventKind::Invoke {
                call,
                client,
                member,
                token,
                op,
            });
            events.push(HistoryEventKind::Return { call, outcome });
            token = next_token;
        }
        let events = events.into_iter().map(|what| Event { at_us: 0, what });
        FailedRun {
            history: History {
                header: Header::new("test", 1),
                events: events.collect(),
            },
            verdict: Verdict::violation("P1", String::new(), vec![1]),
        }
    }

    /// Generates the shell script for `ops`, runs it and returns its output. The script calls a fake `etcdctl`, which
    /// prints its arguments and its standard input.
    fn output_of(ops: &[Value]) -> String {
        let stand_in = r#"etcdctl() { case $* in *'lease grant'*) echo 'lease abc granted' ;;
            *) printf '[%s]' "$@"; echo; cat ;; esac; }; sleep() { :; }"#;
        let program = format!("{stand_in}\n{}", script_of(ops).unwrap());
        let output = Command::new("sh")
            .args(["-c", &program, "sh", "URL"])
            .output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    }

    #[test]
    fn shell_syntax_in_keys_and_names_reaches_etcdctl_unchanged() {
        let text = "-a b'\"$(echo x)`echo y`\\;*";
        let output = output_of(&[
            json!({"do": "login", "user": text, "password": "p w"}),
            json!({"do": "put", "key": text, "value": ""}),
        ]);
        let expected =
            format!("[--endpoints=URL][--user][{text}][--password][p w][put][--][{text}][]\n");
        assert_eq!(output, expected);
    }

    #[test]
    fn script_passes_quoted_keys_and_granted_lease_ids_to_etcdctl_txn() {
        let output = output_of(&[
            json!({"do": "lease-grant", "lease": 7, "ttl": 60}),
            json!({
                "do": "txn",
                "compare": [{"key": "a", "greater": {"version": 1}}],
                "failure": [{"do": "put", "key": "it's", "value": "$x", "prev_kv": true, "lease": 7}],
            }),
        ]);
        let expected = "lease abc granted\n[--endpoints=URL][txn]\nversion(\"a\") > \"1\"\n\n\n\
                        put --prev-kv --lease=abc \"it\\x27s\" \"$x\"\n\n";
        assert_eq!(output, expected);
    }

    #[test]
    fn script_supports_gets_and_watches_of_open_ended_key_ranges() {
        let output = output_of(&[
            json!({"do": "get", "key": "\0", "range_end": "\0"}),
            json!({"do": "watch", "key": "a", "range_end": "\0", "for_ms": 5}),
        ]);
        let expected = "[--endpoints=URL][get][--from-key][]\n\
                        [--endpoints=URL][watch][--interactive]\nwatch \"a\" \"\\x00\"\n";
        assert_eq!(output, expected);
    }

    #[test]
    fn script_states_the_result_of_every_call() {
        let mut run = run_of(&[json!({"do": "user-list"}), json!({"do": "role-list"})]);
        run.verdict.calls.clear();
        let (code, message) = ("Code".into(), "no".into());
        let outcome = Outcome::Refused { code, message };
        run.history.events[3].what = HistoryEventKind::Return { call: 2, outcome };
        let text = script(&run, "").unwrap();
        assert!(
            text.contains("# In the test, the next call succeeded\n"),
            "{text}"
        );
        assert!(
            text.contains("' 'In the test, the next call was refused with Code \"no\"'\n"),
            "{text}"
        );
    }

    #[test]
    fn script_reads_every_member_if_the_members_have_diverged() {
        let mut run = run_of(&[json!({"do": "user-add", "user": "root", "password": "p"})]);
        run.history.header.members = 2;
        run.verdict.property = Some(MEMBER_AGREEMENT.to_owned());
        let text = script(&run, "").unwrap();
        let read = "etcdctl \"--endpoints=$n2\" --user root --password p get --from-key ''";
        assert!(text.contains("n2=${2:?") && text.contains(read), "{text}");
    }

    #[test]
    fn script_generation_fails_with_a_description_of_the_unsupported_call() {
        let rows = [
            (
                json!({"do": "txn", "success": [{"do": "txn"}]}),
                "a nested transaction",
            ),
            (
                json!({"do": "unlock", "name": "a", "lease": 1}),
                "the call `unlock`",
            ),
            (
                json!({"do": "get", "key": "a\0"}),
                "an argument that contains a zero byte",
            ),
        ];
        for (op, what) in rows {
            assert_eq!(script_of(&[op]), Err(format!("etcdctl cannot send {what}")));
        }
    }
}
