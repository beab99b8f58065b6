//! A step of a client: an operation, with its timing, target member and token.

use super::split::split_with_defaults;
use super::{ExternalJwt, MemberSelector, RandomRange};
use gatehouse::platform::UNSENT;
use gatehouse_judge::Refusal;
use gatehouse_judge::record::{Op, Outcome};
use serde::{Deserialize, Deserializer, Serialize};

/// Default client-side timeout of a call, in milliseconds.
pub const TIMEOUT_MS: u64 = 2_000;

/// Default for the `session` field of a step. That field is the name under which a client stores an auth token.
pub const DEFAULT_SESSION: &str = "default";

/// One step of a client or of the set-up.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct PlanStep {
    /// The operation to send.
    #[serde(flatten)]
    pub op: Op,
    /// The step's timing, target member, token and other options.
    #[serde(flatten)]
    pub when: StepOptions,
}

/// The options of a step: its timing, target member, token and expected outcome.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct StepOptions {
    /// Pause before the call, in milliseconds. If the step waits for another step, the pause starts after that wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_ms: Option<RandomRange>,
    /// A name by which other steps and faults can wait for this step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub label: Option<String>,
    /// Label of a step that must have returned before this step runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_for: Option<String>,
    /// Label of a step that must have been sent before this step runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_for_start: Option<String>,
    /// The member to send this step to. Overrides the client's `member`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<MemberSelector>,
    /// Name under which the client stores the auth token for this step. A login step stores its new token under this
    /// name. Any other step sends the token that is stored under this name. By using several names, one client can hold
    /// several tokens.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<String>,
    /// Whether to send the call without a token.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub anonymous: bool,
    /// Label of a login step whose token this step sends. The login step may belong to any client. This step waits
    /// until the login has finished, and is skipped if the login returned no token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub use_token_of: Option<String>,
    /// Number of times that the step runs, each time with new random choices. The default is 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeat: Option<u64>,
    /// Timeout of the whole call, in milliseconds. The default is [`TIMEOUT_MS`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// The outcome that the scenario expects for this step. If the client cannot tell whether the call took effect, for
    /// example after a timeout, the expectation counts as met.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expect: Option<ExpectedOutcome>,
    /// Whether this change is meant to end no access that the plan uses, as in a test of bystanders or a clean-up.
    /// Otherwise some refusal must depend on it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ends_no_access: bool,
    /// Describes a JWT that the client signs itself, instead of logging in. This field is allowed only on an
    /// `auth-status` step. The client takes the auth revision from that step's response, puts it into the JWT, and
    /// sends the JWT with later steps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issue: Option<ExternalJwt>,
    /// Number of copies of the call to send concurrently over one connection. Copies of a lease call get consecutive
    /// lease IDs, and copies of a keep-alive share one stream.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_flight: Option<u64>,
    /// Whether this step begins together with the previous one, instead of after its response. It has the tokens
    /// that the client had by then. The next step without this field waits for them all.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub concurrent: bool,
    /// Whether this watch continues the client's previous watch, as etcd's clients do. If so, this watch starts after
    /// the last event or progress notification that the previous watch received.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub resume: bool,
    /// Whether to send the call through the JSON gateway.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub json: bool,
    /// Whether this renewal leaves its keep-alive stream open. The client's next such step uses that stream if it has the
    /// same member, token and transport.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keep_stream: bool,
    /// Forgery with which the client replaces its session's simple token if this login is rejected. The history
    /// attributes the forged token to the rejected login, so the checker knows that the cluster never issued it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forge_token: Option<TokenForgery>,
    /// Replaces the revision of a compaction, a read, a HashKV call or the reads in a transaction, or the start of a watch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_revision: Option<RelativeRevision>,
    /// Time after the creation of a watch in which the client does not read its stream, in milliseconds. The watch's
    /// `for_ms` includes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unread_ms: Option<u64>,
}

/// A revision as an offset from one that the client has seen. Unlike a number, it keeps its meaning if writes fail or
/// are removed from the plan. The result is at least 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum RelativeRevision {
    /// Offset from the highest revision in the headers of the client's responses.
    Latest(i64),
    /// Offset from the revision of the client's last compaction that was not rejected.
    Compacted(i64),
}

/// A way to turn a simple token, `<letters>.<index>`, into one that no login has issued.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum TokenForgery {
    /// Keeps the index and replaces the letters.
    OtherLetters,
    /// Keeps the letters and lowers the index by one.
    PreviousIndex,
    /// Keeps the letters and raises the index by one.
    NextIndex,
    /// Keeps the letters and uses an index that the log never reaches.
    FutureIndex,
    /// Keeps the letters and uses an index that does not fit in 64 bits.
    OverflowingIndex,
    /// Puts a plus sign before the index.
    SignedIndex,
    /// Leaves out the dot and the index.
    NoIndex,
}

/// Names of all fields of [`StepOptions`]. A test checks that this list is complete.
const OPTION_FIELDS: [&str; 21] = [
    "after_ms",
    "label",
    "wait_for",
    "wait_for_start",
    "member",
    "session",
    "anonymous",
    "use_token_of",
    "repeat",
    "timeout_ms",
    "expect",
    "ends_no_access",
    "issue",
    "in_flight",
    "concurrent",
    "resume",
    "json",
    "keep_stream",
    "forge_token",
    "at_revision",
    "unread_ms",
];

/// The outcome that a scenario expects of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExpectedOutcome {
    /// The call succeeds.
    Ok,
    /// The call is rejected, for any reason.
    Refused,
    /// The call is rejected for lack of permission.
    Denied,
    /// The call is rejected because its token is invalid.
    InvalidToken,
    /// The member cannot serve the call now.
    Unavailable,
    /// The call gets no answer in time.
    Timeout,
    /// The watch is created, and its member cancels it before the client stops listening.
    Cancelled,
    /// The watch is created, and stays open until the client stops listening.
    Open,
}

impl ExpectedOutcome {
    /// Returns the name used in plan files.
    pub fn name(self) -> &'static str {
        match self {
            ExpectedOutcome::Ok => "ok",
            ExpectedOutcome::Refused => "refused",
            ExpectedOutcome::Denied => "denied",
            ExpectedOutcome::InvalidToken => "invalid-token",
            ExpectedOutcome::Unavailable => "unavailable",
            ExpectedOutcome::Timeout => "timeout",
            ExpectedOutcome::Cancelled => "cancelled",
            ExpectedOutcome::Open => "open",
        }
    }

    /// Returns whether the gRPC `code` says that the member cannot serve the call now. For a backup, that is `Aborted`.
    pub fn is_unavailable(code: &str) -> bool {
        matches!(code, "Unavailable" | "Aborted")
    }

    /// Returns whether the expectation is about the end of a watch.
    pub(crate) fn needs_watch(self) -> bool {
        matches!(self, ExpectedOutcome::Cancelled | ExpectedOutcome::Open)
    }

    /// A client also gives up if it cannot connect, or gets no answer to a ping. Those errors have other codes.
    fn is_expected_timeout(self, outcome: &Outcome) -> bool {
        let (Outcome::Unknown { code, message } | Outcome::Refused { code, message }) = outcome
        else {
            return false;
        };
        let has_timed_out = ["timed out", "no answer in"]
            .iter()
            .any(|it| message.contains(it));
        self == ExpectedOutcome::Timeout && (code == "DeadlineExceeded" || has_timed_out)
    }

    /// Returns whether `outcome` can be compared with this expectation. That is not so if it is unknown, if the member
    /// was unreachable, or if a watch whose end matters has lost its stream.
    pub fn is_decided_by(self, outcome: &Outcome) -> bool {
        match outcome {
            _ if self.is_expected_timeout(outcome) => true,
            Outcome::Unknown { code, .. } => {
                self == ExpectedOutcome::Unavailable && ExpectedOutcome::is_unavailable(code)
            }
            Outcome::Refused { message, .. } => {
                self == ExpectedOutcome::Unavailable || !message.starts_with(UNSENT)
            }
            Outcome::Ok(reply) => {
                !self.needs_watch()
                    || reply
                        .watched
                        .as_ref()
                        .is_some_and(|it| it.left || it.ended.is_some())
            }
        }
    }

    /// Returns whether `outcome` satisfies this expectation, or does not [decide](Self::is_decided_by) it.
    pub fn met_by(self, outcome: &Outcome) -> bool {
        let (code, message) = match outcome {
            _ if !self.is_decided_by(outcome) => return true,
            Outcome::Unknown { .. } => return true,
            Outcome::Ok(reply) if self.needs_watch() => {
                let has_ended = reply.watched.as_ref().is_some_and(|it| it.ended.is_some());
                return has_ended == (self == ExpectedOutcome::Cancelled);
            }
            Outcome::Ok(_) => return self == ExpectedOutcome::Ok,
            Outcome::Refused { code, message } => (code.as_str(), message.as_str()),
        };
        let is_refusal = |refusal| Refusal::from_message(message) == Some(refusal);
        match self {
            ExpectedOutcome::Ok | ExpectedOutcome::Cancelled | ExpectedOutcome::Open => false,
            ExpectedOutcome::Refused => true,
            ExpectedOutcome::Timeout => self.is_expected_timeout(outcome),
            ExpectedOutcome::Denied => code == "PermissionDenied",
            ExpectedOutcome::InvalidToken => is_refusal(Refusal::InvalidToken),
            ExpectedOutcome::Unavailable => ExpectedOutcome::is_unavailable(code),
        }
    }
}

impl<'de> Deserialize<'de> for PlanStep {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<PlanStep, D::Error> {
        let (when, op) = split_with_defaults(deserializer, &OPTION_FIELDS, |options, op| {
            default_revision(options, op);
            super::keys::expand(op)
        })?;
        Ok(PlanStep { op, when })
    }
}

/// Makes a required `revision` optional if `at_revision` replaces it anyway.
fn default_revision(options: &toml::Table, op: &mut toml::Table) {
    let name = op.get("do").and_then(toml::Value::as_str);
    if matches!(name, Some("compact" | "hash-kv-at")) && options.contains_key("at_revision") {
        op.entry("revision").or_insert(toml::Value::Integer(0));
    }
}

/// Splits `steps` into the groups that run at the same time.
pub(crate) fn batches(steps: &[PlanStep]) -> impl Iterator<Item = &[PlanStep]> {
    steps.chunk_by(|_, next| next.when.concurrent)
}

impl PlanStep {
    /// Creates a step for `op` with default options.
    pub fn plain(op: Op) -> PlanStep {
        PlanStep {
            op,
            when: StepOptions::default(),
        }
    }

    /// Returns the name of the client's token that the step sends, or stores.
    pub fn session(&self) -> &str {
        self.when.session.as_deref().unwrap_or(DEFAULT_SESSION)
    }

    /// Returns the number of times that the step runs.
    pub fn times(&self) -> u64 {
        self.when.repeat.unwrap_or(1)
    }

    /// Returns the number of calls that the step makes, not counting retries.
    pub(super) fn calls(&self) -> u64 {
        self.times()
            .saturating_mul(self.when.in_flight.unwrap_or(1))
    }

    /// Returns whether the step's operation supports [`StepOptions::in_flight`], which sends several copies of the call
    /// concurrently.
    pub(crate) fn can_pipeline(&self) -> bool {
        self.op.is_data()
            || matches!(
                self.op,
                Op::LeaseGrant { .. } | Op::LeaseKeepAlive { .. } | Op::Status {}
            )
    }

    /// Returns whether the step's call can be sent through the JSON gateway ([`StepOptions::json`]).
    pub(crate) fn has_json_form(&self) -> bool {
        !matches!(
            self.op,
            Op::Get { in_parts: true, .. } | Op::Health { .. } | Op::V2 { .. }
        )
    }

    /// Returns whether the step produces a token that other steps can use.
    pub(super) fn gives_token(&self) -> bool {
        matches!(self.op, Op::Login { .. }) || self.when.issue.is_some()
    }

    /// Returns the labels of the other steps that this step waits for.
    pub fn awaited(&self) -> impl Iterator<Item = &str> {
        self.waits().map(|(_, label)| label)
    }

    /// Returns the other steps that this step waits for. Each item is `(field, label)`. `field` is the name of the plan
    /// field that causes the wait, such as `wait_for`, and `label` is the label of the awaited step.
    pub fn waits(&self) -> impl Iterator<Item = (&'static str, &str)> {
        [
            ("wait_for", &self.when.wait_for),
            ("wait_for_start", &self.when.wait_for_start),
            ("use_token_of", &self.when.use_token_of),
        ]
        .into_iter()
        .filter_map(|(field, label)| Some((field, label.as_deref()?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all_options_set() -> StepOptions {
        StepOptions {
            after_ms: Some(RandomRange { low: 1, high: 2 }),
            label: Some("a".into()),
            wait_for: Some("b".into()),
            wait_for_start: Some("c".into()),
            member: Some(MemberSelector::One(1)),
            session: Some("s".into()),
            anonymous: true,
            use_token_of: Some("d".into()),
            repeat: Some(2),
            timeout_ms: Some(3),
            expect: Some(ExpectedOutcome::Denied),
            ends_no_access: true,
            issue: Some(ExternalJwt {
                user: "alice".into(),
                ttl_s: 4,
                revision_off: -1,
                forged: true,
                ..ExternalJwt::default()
            }),
            in_flight: Some(5),
            concurrent: true,
            resume: true,
            json: true,
            keep_stream: true,
            forge_token: Some(TokenForgery::FutureIndex),
            at_revision: Some(RelativeRevision::Latest(-1)),
            unread_ms: Some(6),
        }
    }

    #[test]
    fn field_name_list_of_the_step_options_struct_is_complete() {
        let table = toml::Table::try_from(all_options_set()).unwrap();
        let mut names: Vec<&str> = OPTION_FIELDS.to_vec();
        names.sort_unstable();
        assert_eq!(table.keys().map(String::as_str).collect::<Vec<_>>(), names);
    }

    #[test]
    fn expected_outcome_names_match_their_serialised_form() {
        for expected in [
            ExpectedOutcome::Ok,
            ExpectedOutcome::Refused,
            ExpectedOutcome::Denied,
            ExpectedOutcome::InvalidToken,
            ExpectedOutcome::Unavailable,
            ExpectedOutcome::Timeout,
            ExpectedOutcome::Cancelled,
            ExpectedOutcome::Open,
        ] {
            let written = toml::Value::try_from(expected).unwrap();
            assert_eq!(written.as_str(), Some(expected.name()));
        }
    }

    #[test]
    fn steps_round_trip_through_toml() {
        let step = PlanStep {
            op: Op::Login {
                user: "alice".into(),
                password: "old".into(),
            },
            when: all_options_set(),
        };
        let text = toml::to_string(&step).unwrap();
        assert_eq!(toml::from_str::<PlanStep>(&text).unwrap(), step);
    }

    #[test]
    fn relative_revision_needs_no_absolute_one() {
        for name in ["compact", "hash-kv-at"] {
            let step =
                |fields: &str| toml::from_str::<PlanStep>(&format!("do = '{name}'\n{fields}"));
            let relative = "at_revision = { latest = -1 }";
            let both = format!("{relative}\nrevision = 0");
            assert_eq!(step(relative).unwrap(), step(&both).unwrap());
            assert_eq!(step("").unwrap_err().message(), "missing field `revision`");
        }
    }

    #[test]
    fn misspelt_field_is_rejected_and_named_in_the_error() {
        let error = toml::from_str::<PlanStep>(
            "do = \"put\"\nkey = \"a\"\nvalue = \"b\"\nwait_fro = \"x\"",
        )
        .unwrap_err();
        assert!(error.message().contains("wait_fro"), "{error}");
        // Operations that have no fields of their own also reject unknown fields.
        for name in [
            "auth-enable",
            "auth-disable",
            "auth-status",
            "user-list",
            "role-list",
            "leases",
            "member-list",
            "alarms",
            "defragment",
            "status",
            "snapshot",
            "hash",
            "hash-kv",
        ] {
            let text = format!("do = \"{name}\"\nexpcet = \"denied\"");
            let error = toml::from_str::<PlanStep>(&text).unwrap_err();
            assert!(error.message().contains("expcet"), "{name}: {error}");
        }
        let error = toml::from_str::<super::super::Fault>("kind = \"heal\"\nzap = 3").unwrap_err();
        assert!(error.message().contains("zap"), "{error}");
    }
}
