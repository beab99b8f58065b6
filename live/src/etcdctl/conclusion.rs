//! Writes the end of an `etcdctl` script. It prints what should have happened and what happened, and exits with a code
//! of `gatehouse-live`: 1 if the finding was reproduced, 0 if not, 2 if the set-up failed, 5 if it cannot decide.

use super::words::shell_quoted;
use gatehouse_judge::calls::Call;
use gatehouse_judge::record::{Op, Outcome};
use gatehouse_judge::verdict::Verdict;
use gatehouse_judge::verdict::ViolationImpact::{DataDisclosed, UnauthorisedWrite, WrongRefusal};
use gatehouse_judge::words::op_name;

/// Shell functions of every script. The script sets `expected` before it calls one of them.
pub(super) const FUNCTIONS: &str = r#"conclude() { printf '\nexpected: %s\nobserved: %s\nresult:   %s\n' "$expected" "$2" "$3"; exit "$1"; }
no_result() { conclude 2 "$1" 'the set-up failed, so nothing was checked'; }
show() { status=$?; printf '%s\n' "$output"; return $status; }
must_succeed() { show || no_result "step $1 failed, but it succeeded in the test"; }
must_fail() { ! show || no_result "step $1 succeeded, but it failed in the test"; }"#;

/// Errors with which a server denies a call.
const DENIALS: [&str; 4] = [
    "permission denied",
    "user name is empty",
    "invalid auth token",
    "revision of auth store is old",
];

/// Error with which a server denies a login. For any other call, it means that `etcdctl` did not send the call.
const LOGIN_DENIAL: [&str; 1] = ["authentication failed"];

/// Signatures of disclosures that lie in the content of a response, to a call that was rightly allowed.
const CONTENT_FINDINGS: [&str; 3] = [
    "lease/unreadable-key",
    "watch/event-outside-range",
    "watch/outlives-permission",
];

/// The check at the end of a script.
pub(super) struct Conclusion {
    /// Description of the correct behaviour.
    pub(super) expected: String,
    /// Shell commands that end the script.
    pub(super) commands: Vec<String>,
}

impl Conclusion {
    /// Returns the check that the server again wrongly allows or denies `call`, the script's last call. Returns `None`
    /// if `failure` is not such a decision.
    pub(super) fn of_decision(failure: &Verdict, call: &Call<'_>) -> Option<Self> {
        let denials = match call.op {
            Op::Login { .. } => &LOGIN_DENIAL[..],
            _ => &DENIALS[..],
        };
        let error = error_of(call);
        let was_denied = denials
            .iter()
            .any(|denial| error.is_some_and(|error| error.contains(denial)));
        let is_decision = match failure.impact {
            Some(WrongRefusal) => was_denied,
            Some(DataDisclosed | UnauthorisedWrite) => {
                !CONTENT_FINDINGS.contains(&failure.signature.as_str())
            }
            _ => false,
        };
        if !is_decision || matches!(call.outcome, None | Some(Outcome::Unknown { .. })) {
            return None;
        }
        let conclude = |is_denied: bool, observed: &str| match is_denied == was_denied {
            true => format!("conclude 1 'the server {observed}' reproduced"),
            false => format!("conclude 0 'the server {observed}' 'not reproduced'"),
        };
        let case = |text: &str, is_denied, observed| {
            let (text, conclude) = (shell_quoted(text), conclude(is_denied, observed));
            format!("  *{text}*) {conclude} ;;")
        };
        let mut commands = vec![
            format!("[ $status = 0 ] && {}", conclude(false, "allowed it")),
            "case $output in".to_owned(),
        ];
        commands.extend(denials.iter().map(|text| case(text, true, "denied it")));
        let later_error = error.filter(|error| !was_denied && !error.is_empty());
        let observed = "allowed it, and then failed it for another reason";
        commands.extend(later_error.map(|error| case(error, false, observed)));
        commands.push("esac\nno_result 'it failed with an unexpected error'".to_owned());
        let verb = if was_denied { "allows" } else { "denies" };
        let expected = format!("the server {verb} the last call ({})", op_name(call.op));
        Some(Conclusion { expected, commands })
    }

    /// Returns the check that `members` list the same keys, users and roles. `credentials` holds flags of `etcdctl`.
    pub(super) fn of_disagreement(members: &[u64], credentials: &str) -> Self {
        let listings = ["get --from-key ''", "user list", "role list"];
        let mut commands = Vec::new();
        for member in members {
            let list = |what| format!("etcdctl \"--endpoints=$n{member}\"{credentials} {what}");
            let list = listings.map(list).join(" && ");
            commands.push(format!(
                "echo 'state of n{member}:'\noutput=$({list})\nshow || no_result 'n{member} cannot be read'\n\
                 state{member}=$output"
            ));
        }
        for pair in members.windows(2) {
            let (a, b) = (pair[0], pair[1]);
            commands.push(format!(
                "[ \"$state{a}\" = \"$state{b}\" ] || conclude 1 'n{a} and n{b} differ' reproduced"
            ));
        }
        commands.push("conclude 0 'the lists are equal' 'not reproduced'".to_owned());
        let expected = "all members list the same keys, values, users and roles".to_owned();
        Conclusion { expected, commands }
    }

    /// Returns the ending for a finding that only the checker can see. `sentence` is the verdict of the test.
    pub(super) fn undecided(sentence: &str) -> Self {
        let command = "conclude 5 'the responses above' 'undecided: compare them with the test'";
        Conclusion {
            expected: format!("responses that differ from the test, in which {sentence}"),
            commands: vec![command.to_owned()],
        }
    }
}

/// Returns the error with which the server refused `call`, or cancelled its watch.
pub(super) fn error_of<'h>(call: &Call<'h>) -> Option<&'h str> {
    match call.outcome? {
        Outcome::Ok(reply) => reply.watched.as_ref()?.ended.as_deref(),
        Outcome::Refused { message, .. } => Some(message),
        Outcome::Unknown { .. } => None,
    }
}
