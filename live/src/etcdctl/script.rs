//! Assembles the `etcdctl` script of a history: one command for each call, with the result that it gave in the test.

use super::command::{GrantedLeases, UnsendableCall, command};
use super::conclusion::{Conclusion, FUNCTIONS, error_of};
use super::words::{EtcdctlArgument, as_arguments, shell_quoted};
use crate::agreement::MEMBER_AGREEMENT;
use crate::namespace::ROOT;
use crate::shrink::{FailedRun, recorded_calls};
use gatehouse_judge::calls::Call;
use gatehouse_judge::record::{Op, Outcome, PasswordForm};
use gatehouse_judge::verdict::Verdict;
use gatehouse_judge::words;
use std::collections::BTreeSet;

/// Shell command that succeeds if `etcdctl watch --interactive` ran until the end of its input without a cancellation.
/// The exit code of `etcdctl` does not tell, because it treats the end of the input as an error.
const WATCH_STATUS: &str =
    "case $output in *'watch was canceled'*) false ;; *'request line: EOF'*) ;; *) false ;; esac";

/// Shell command that ends the script unless the cluster has no keys and needs no login.
const EMPTY_CLUSTER_CHECK: &str = "output=$(etcdctl \"--endpoints=$1\" get --from-key '' --keys-only --limit=1) && \
                                   [ -z \"$output\" ] || no_result 'it needs an empty cluster'";

/// Returns a POSIX shell script that repeats the calls of `run` on an empty cluster, and checks whether they show
/// `failure` again. `run` must have no concurrent calls.
///
/// # Errors
/// Returns the reason if `etcdctl` cannot send one of the calls.
pub(crate) fn script(run: &FailedRun, failure: &Verdict) -> Result<String, String> {
    let mut calls = recorded_calls(&run.history);
    let is_blamed = |call: &Call<'_>| run.verdict.calls.contains(&call.number);
    let decision = calls.iter().rposition(is_blamed).and_then(|last| {
        let conclusion = Conclusion::of_decision(failure, &calls[last])?;
        calls.truncate(last + 1);
        Some(conclusion)
    });
    let compares_members = run.verdict.property.as_deref() == Some(MEMBER_AGREEMENT);
    let members: BTreeSet<u64> = match compares_members {
        true => (1..=run.history.header.members).collect(),
        false => calls.iter().map(|call| call.member).collect(),
    };
    let (members, has_decision) = (Vec::from_iter(members), decision.is_some());
    let conclusion = decision.unwrap_or_else(|| match compares_members {
        true => Conclusion::of_disagreement(&members, &root_credentials(&calls)),
        false => Conclusion::undecided(&run.verdict.sentence),
    });
    let mut lines = vec![
        "#!/bin/sh".to_owned(),
        comment(&format!("Finding: {}", failure.cause_headline)),
        comment(&format!("In the test: {}", run.verdict.sentence)),
        comment("Run this on an empty cluster. It enables authentication, with weak passwords."),
        comment("Exit codes: 1 reproduced, 0 not reproduced, 2 the set-up failed, 5 undecided."),
        format!("expected={}", shell_quoted(&conclusion.expected)),
        FUNCTIONS.to_owned(),
    ];
    for (position, member) in (1..).zip(&members) {
        lines.push(format!(
            "n{member}=${{{position}}}; [ -n \"$n{member}\" ] || no_result 'argument {position} must be the URL of a member'"
        ));
    }
    lines.push(EMPTY_CLUSTER_CHECK.to_owned());
    let mut leases = GrantedLeases::new();
    // Each command logs in by itself.
    let steps = (1..).zip(&calls).filter(|(position, call)| {
        *position == calls.len() || !matches!(call.op, Op::Login { .. })
    });
    for (step, (position, call)) in (1..).zip(steps) {
        let line = command_line(call, &calls, &leases);
        let line = line.map_err(|what| format!("etcdctl cannot send {what}"))?;
        let check = match call.outcome {
            _ if has_decision && position == calls.len() => "show".to_owned(),
            None | Some(Outcome::Unknown { .. }) => "show".to_owned(),
            _ if error_of(call).is_some() => format!("must_fail {step}"),
            _ => format!("must_succeed {step}"),
        };
        lines.push(result_line(call, is_blamed(call)));
        lines.push(format!("{line}; {check}"));
        if let (Op::LeaseGrant { lease, .. }, Some(Outcome::Ok(_))) = (call.op, call.outcome) {
            let lease = lease.cast_unsigned();
            leases.insert(lease);
            lines.push(format!(
                "lease{lease}=$(printf '%s\\n' \"$output\" | grep '^lease ' | cut -d' ' -f2)"
            ));
        }
    }
    lines.extend(conclusion.commands);
    Ok(lines.join("\n") + "\n")
}

/// Returns the flags with which `etcdctl` logs in as root, or an empty string if none of `calls` creates that user.
fn root_credentials(calls: &[Call<'_>]) -> String {
    let credentials = calls.iter().find_map(|call| match call.op {
        Op::UserAdd { user, password } if user == ROOT => Some(format!(
            " --user {ROOT} --password {}",
            shell_quoted(password)
        )),
        _ => None,
    });
    credentials.unwrap_or_default()
}

/// Returns the line that says which result `call` gave in the test. The result of a call that failed is printed when
/// the script runs, so that the error from `etcdctl` does not look like a fault of the script.
fn result_line(call: &Call<'_>, is_in_finding: bool) -> String {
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

/// Returns the shell command that sends `call`, which is one of `calls`. The command stores all its output in the
/// variable `output`, and succeeds if the call does.
fn command_line(
    call: &Call<'_>,
    calls: &[Call<'_>],
    leases: &GrantedLeases,
) -> Result<String, UnsendableCall> {
    let command = command(call.op, leases)?;
    if let Op::Login { password, .. }
    | Op::UserAdd { password, .. }
    | Op::ChangePassword { password, .. } = call.op
        && !matches!(PasswordForm::of(password), PasswordForm::Plain(_))
    {
        return Err(format!("the password `{password}`"));
    }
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
    let etcdctl = format!("etcdctl {arguments} 2>&1");
    let input = format!("printf '%s\\n' {}", command.input.join(" "));
    Ok(if command.keeps_input_open {
        format!("output=$({{ {input}; sleep 2; }} | {etcdctl})\n{WATCH_STATUS}")
    } else if command.input.is_empty() {
        format!("output=$({etcdctl})")
    } else {
        format!("output=$({input} | {etcdctl})")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    use gatehouse_judge::record::{Event, Header, History, HistoryEventKind};
    use gatehouse_judge::verdict::ViolationImpact;

    use serde_json::{Value, json};
    use std::process::Command;

    /// Returns the script of a run in which `ops` succeed. Calls after a login use its token.
    fn script_of(ops: &[Value]) -> Result<String, String> {
        script(&run_of(ops), &failure(ViolationImpact::DataDisclosed))
    }

    fn failure(impact: ViolationImpact) -> Verdict {
        Verdict {
            signature: "kv/permission".to_owned(),
            impact: Some(impact),
            cause_headline: "first line\necho second line".to_owned(),
            ..Verdict::ok()
        }
    }

    /// Runs `script` with a fake `etcdctl`, whose body is `etcdctl`. Returns the exit code and the output.
    fn execute(script: &str, etcdctl: &str, urls: &[&str]) -> (i32, String) {
        let first_key = r#"case $* in *'--keys-only --limit=1') printf %s "$key"; return ;; esac"#;
        let program =
            format!("key=; etcdctl() {{ {first_key}; {etcdctl}; }}; sleep() {{ :; }}\n{script}");
        let mut shell = Command::new("sh");
        let output = shell.args(["-c", &program, "sh"]).args(urls).output();
        let output = output.unwrap();
        assert_eq!(String::from_utf8_lossy(&output.stderr), "");
        let text = String::from_utf8(output.stdout).unwrap();
        (output.status.code().unwrap(), text)
    }

    fn refuse_last_call(run: &mut FailedRun, message: &str) {
        let (call, code) = (run.history.events.len() as u64 / 2, "Code".into());
        let outcome = Outcome::Refused {
            code,
            message: message.into(),
        };
        run.history.events.last_mut().unwrap().what = HistoryEventKind::Return { call, outcome };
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
            verdict: Verdict::violation("P1", "'\n$(exit 9)".to_owned())
                .about(vec![ops.len() as u64]),
        }
    }

    /// Returns the output of the script for `ops`, without its conclusion. The script calls a fake `etcdctl`, which
    /// prints its arguments and its standard input.
    fn output_of(ops: &[Value]) -> String {
        let etcdctl = r#"case $* in *'lease grant'*) echo 'lease abc granted' ;;
            *) printf '[%s]' "$@"; echo; sed 's/^$/(empty)/' ;; esac"#;
        let (_, output) = execute(&script_of(ops).unwrap(), etcdctl, &["URL"]);
        let (calls, _) = output.split_once("\nexpected: ").unwrap();
        calls.replace("(empty)", "")
    }

    #[test]
    fn script_concludes_from_the_decision_on_its_last_call() {
        use ViolationImpact::{DataDisclosed, StaleRead, WrongRefusal};
        let (denied, odd) = ("permission denied", "it's $(odd) *");
        // The impact, the error of the last call in the test and in the script, and the exit code.
        let rows = [
            (DataDisclosed, None, None, 1),
            (DataDisclosed, None, Some(denied), 0),
            (DataDisclosed, None, Some("authentication failed"), 2),
            (DataDisclosed, Some(odd), Some(odd), 1),
            (DataDisclosed, Some(odd), Some("it's $(odd) too"), 2),
            (WrongRefusal, Some(denied), Some(denied), 1),
            (WrongRefusal, Some(denied), None, 0),
            (StaleRead, None, None, 5),
        ];
        for (impact, in_test, in_script, expected_code) in rows {
            let mut run = run_of(&[json!({"do": "user-list"}), json!({"do": "role-list"})]);
            in_test.inspect(|message| refuse_last_call(&mut run, message));
            let last = in_script.map_or(format!("echo {denied}"), |error| {
                format!("echo {} >&2; false", shell_quoted(error))
            });
            let etcdctl = format!("case $* in *role*) {last} ;; esac");
            let text = script(&run, &failure(impact)).unwrap();
            let (code, output) = execute(&text, &etcdctl, &["URL"]);
            assert_eq!(code, expected_code, "{text}{output}");
        }
    }

    #[test]
    fn script_ends_with_the_expected_and_the_observed_behaviour() {
        let watch = json!({"do": "watch", "key": "a", "for_ms": 5});
        let text = script_of(&[json!({"do": "user-list"}), watch]).unwrap();
        let watch = |error| {
            format!("case $* in *watch*) cat; echo '{error}request line: EOF'; false ;; esac")
        };
        let (open, cancelled) = (watch(""), watch("watch was canceled (permission denied) "));
        let rows = [
            (
                &*open,
                &["URL"][..],
                1,
                "the server allowed it\nresult:   reproduced\n",
            ),
            (
                &cancelled,
                &["URL"],
                0,
                "the server denied it\nresult:   not reproduced\n",
            ),
            ("false", &["URL"], 2, "step 1 failed"),
            (&open, &[], 2, "argument 1 must be"),
        ];
        for (etcdctl, urls, expected_code, observed) in rows {
            let (code, output) = execute(&text, etcdctl, urls);
            let ending =
                format!("expected: the server denies the last call (watch)\nobserved: {observed}");
            assert!(
                code == expected_code && output.contains(&ending),
                "{code} {output}"
            );
        }
    }

    #[test]
    fn script_refuses_a_cluster_that_has_keys() {
        let text = script_of(&[json!({"do": "put", "key": "a", "value": "1"})]).unwrap();
        let (code, output) = execute(&format!("key=a\n{text}"), "echo written", &["URL"]);
        assert!(code == 2 && !output.contains("written"), "{output}");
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
        refuse_last_call(&mut run, "no");
        let text = script(&run, &failure(ViolationImpact::StaleRead)).unwrap();
        assert_eq!(execute(&text, "true", &["URL"]).0, 2);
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
        let text = script(&run, &failure(ViolationImpact::MembersDisagree)).unwrap();
        let read = "etcdctl \"--endpoints=$n2\" --user root --password p get --from-key ''";
        assert!(text.contains(read), "{text}");
        assert_eq!(execute(&text, "echo $1", &["A", "B"]).0, 1);
        assert_eq!(execute(&text, "echo same", &["A", "B"]).0, 0);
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
                json!({"do": "change-password", "user": "a", "password": "@hash:p"}),
                "the password `@hash:p`",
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
