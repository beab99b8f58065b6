//! Formats a verdict as text: a headline, then one line each for the property, the expected behaviour, the observed
//! behaviour and every call involved. The terminal and the HTML report share this layout.

use crate::record::calls::Call;
use crate::record::{History, Op, Outcome, calls};
use crate::support::abbreviate::one_line;
use crate::verdict::Verdict;
use std::collections::BTreeSet;
use std::fmt;

/// Maximum number of calls that get their own line of description in the summary of a verdict. Any further calls are
/// listed only by their numbers.
const CALL_LINES_MAX: usize = 12;

/// A verdict, split into a headline and labelled details. `Display` prints the details indented below the headline.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct VerdictSummary {
    /// First line of the summary, such as `violation P7: n3 rejected alice's valid token`.
    pub headline: String,
    /// The lines below the headline, as `(label, text)` pairs. The first labels are `property`, `expected` and
    /// `observed`. One line with the label `call N` follows for each call that is involved.
    ///
    /// The list is filled only if a known property was violated. Otherwise the headline holds the whole verdict.
    pub details: Vec<(String, String)>,
}

impl VerdictSummary {
    /// Builds the summary of `verdict`. The verdict names calls by number, and `history` provides the details of those
    /// calls.
    pub fn new(verdict: &Verdict, history: &History) -> VerdictSummary {
        let property = verdict.property().filter(|_| verdict.is_failure());
        let Some((id, property)) = property.and_then(|it| Some((it, it.description()?))) else {
            return VerdictSummary {
                headline: verdict.to_string(),
                details: Vec::new(),
            };
        };
        let calls = calls::read(history);
        let involved = verdict
            .calls
            .iter()
            .chain(&verdict.subjects.mentioned_calls);
        let involved = BTreeSet::from_iter(involved.filter(|number| calls.contains_key(number)));
        let mut details = vec![
            ("property".to_owned(), format!("{id} ({})", property.name)),
            ("expected".to_owned(), verdict.expected.to_owned()),
            ("observed".to_owned(), verdict.observation.clone()),
        ];
        let is_real = history.header.rules.is_some();
        let shown = involved.iter().take(CALL_LINES_MAX);
        details.extend(
            shown.map(|number| (format!("call {number}"), describe(&calls[number], is_real))),
        );
        if involved.len() > CALL_LINES_MAX {
            let more = involved
                .iter()
                .skip(CALL_LINES_MAX)
                .map(ToString::to_string);
            details.push(("also".to_owned(), more.collect::<Vec<_>>().join(", ")));
        }
        VerdictSummary {
            headline: format!("{} {id}: {}", verdict.kind.word(), verdict.headline),
            details,
        }
    }
}

impl fmt::Display for VerdictSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&one_line(&self.headline))?;
        for (label, text) in &self.details {
            write!(f, "\n    {:9} {}", format!("{label}:"), one_line(text))?;
        }
        Ok(())
    }
}

/// Describes a request and its outcome. For a real cluster, it adds the error, and the lack of a token where one is needed.
fn describe(call: &Call<'_>, is_real: bool) -> String {
    let mut line = call.request();
    let needs_token = !call.is_setup() && !matches!(call.op, Op::Login { .. });
    if is_real && needs_token && call.token.is_none() {
        line += ", anonymous (no token)";
    }
    line += &call.ending();
    if is_real
        && let Some(Outcome::Refused { message, .. } | Outcome::Unknown { message, .. }) =
            call.outcome
    {
        line += &format!(" with \"{}\"", message.escape_debug());
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Event, Header, HistoryEventKind};
    use crate::report::completion::complete;

    /// Returns a history with `count` puts of `key`. One put is sent each millisecond, and none is answered.
    fn puts(key: &str, count: u64) -> History {
        let invoke = |call| Event {
            at_us: call * 1000,
            what: HistoryEventKind::Invoke {
                call,
                client: "alice".into(),
                member: 3,
                token: None,
                op: Box::new(Op::put(key, "1")),
            },
        };
        History {
            header: Header::new("example", 1),
            events: (1..=count).map(invoke).collect(),
        }
    }

    #[test]
    fn violation_summary_has_a_headline_and_a_line_for_each_call() {
        let mut history = puts("a(b)", 3);
        let (code, message) = ("Unauthenticated".into(), "invalid".into());
        let what = HistoryEventKind::Return {
            call: 2,
            outcome: Outcome::Refused { code, message },
        };
        history.events.push(Event { at_us: 9000, what });
        let sentence = "call 2 (alice put a(b) on n3 at 0.002 s, refused at 0.009 s) \
                        failed after call 1 (alice put a(b) on n3 at 0.001 s)";
        let mut verdict = Verdict::violation("P7", sentence.to_owned())
            .about(vec![2])
            .with_headline("n3 rejected alice's valid token".to_owned())
            .citing_property();
        complete(&mut verdict, &history);
        let expected = "\
violation P7: n3 rejected alice's valid token
    property: P7 (valid tokens)
    expected: every member accepts a valid token, and a token in use does not expire
    observed: call 2 failed after call 1
    call 1:   alice put a(b) on n3 at 0.001 s, never answered
    call 2:   alice put a(b) on n3 at 0.002 s, refused at 0.009 s";
        assert_eq!(
            VerdictSummary::new(&verdict, &history).to_string(),
            expected
        );
    }

    #[test]
    fn summary_falls_back_to_a_default_headline() {
        let sentence = "n1 and n2 differ at index 4 for call 1: call 2 was applied";
        let verdict = Verdict::violation("P9", sentence.to_owned()).about(Vec::from_iter(1..=14));
        let summary = VerdictSummary::new(&verdict, &puts("k", 14));
        assert_eq!(summary.headline, "violation P9: members disagree");
        assert_eq!(summary.details[2].1, sentence);
        assert_eq!(summary.details.last().unwrap().1, "13, 14");
    }

    #[test]
    fn headline_for_a_stuck_real_cluster_says_what_happened() {
        let mut history = puts("k", 1);
        history.header.rules = Some(crate::record::RuleSet::Etcd);
        let sentence = "n2 ended by itself, with signal: 6";
        let verdict = Verdict::stuck(sentence.to_owned());
        let headline = VerdictSummary::new(&verdict, &history).headline;
        assert_eq!(headline, format!("stuck P17: {sentence}"));
    }

    #[test]
    fn ok_and_undecided_verdicts_are_summarised_in_one_line() {
        let undecided = Verdict::undecided("P4", "too few calls".to_owned()).about(vec![1]);
        for verdict in [Verdict::ok(), undecided] {
            assert_eq!(
                VerdictSummary::new(&verdict, &puts("k", 1)).to_string(),
                verdict.to_string()
            );
        }
    }
}
