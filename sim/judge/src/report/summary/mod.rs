//! Formats a verdict as text: a headline, then one line each for the property, the expected behaviour, the observed
//! behaviour and every call involved. The terminal and the HTML report share this layout.

use crate::property::Property;
use crate::record::words::seconds;
use crate::record::{History, Op, Outcome, calls};
use crate::verdict::{Verdict, VerdictKind};
use std::collections::{BTreeMap, BTreeSet};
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
        let has_failed = matches!(verdict.kind, VerdictKind::Violation | VerdictKind::Stuck);
        let property = verdict.property.as_deref().and_then(Property::from_id);
        let property = property.and_then(|it| Some((it.id(), it.description()?)));
        let Some((id, property)) = property.filter(|_| has_failed) else {
            return VerdictSummary {
                headline: verdict.to_string(),
                details: Vec::new(),
            };
        };
        let sentence = verdict.sentence.strip_suffix(&format!(" [{id}]"));
        let mut sentence = sentence.unwrap_or(&verdict.sentence).to_owned();
        let mut involved: BTreeSet<u64> = verdict.calls.iter().copied().collect();
        let calls = calls_of(history);
        for (number, call) in &calls {
            if call.remove_description(*number, &mut sentence) {
                involved.insert(*number);
            }
        }
        let split = match (history.header.rules, verdict.kind) {
            // The property's own headline also covers expiry, and blames a recovery that a run without faults lacks.
            (_, VerdictKind::Stuck) => {
                Some((sentence.split("; ").next().unwrap_or_default(), &*sentence))
            }
            (None, _) => split_headline(&sentence),
            // In the history of a real cluster, the message of a violation begins with its cause and a colon.
            (Some(_), _) => sentence.split_once(": "),
        };
        let (headline, observed) = split.unwrap_or((property.headline, &sentence));
        let mut details = vec![
            ("property".to_owned(), format!("{id} ({})", property.name)),
            ("expected".to_owned(), property.rule.to_owned()),
            ("observed".to_owned(), observed.to_owned()),
        ];
        involved.retain(|number| calls.contains_key(number));
        let shown = involved.iter().take(CALL_LINES_MAX);
        details.extend(shown.map(|number| (format!("call {number}"), calls[number].to_string())));
        if involved.len() > CALL_LINES_MAX {
            let more = involved.iter().skip(CALL_LINES_MAX).map(u64::to_string);
            details.push(("also".to_owned(), more.collect::<Vec<_>>().join(", ")));
        }
        VerdictSummary {
            headline: format!("{} {id}: {headline}", verdict.kind.word()),
            details,
        }
    }
}

impl fmt::Display for VerdictSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.headline)?;
        for (label, text) in &self.details {
            write!(f, "\n    {:9} {text}", format!("{label}:"))?;
        }
        Ok(())
    }
}

/// Splits a violation message into a headline and the remaining text. For example, `n3 rejected alice's valid token:
/// call 17 …` is split at the colon. Returns `None` if the message does not have this form.
fn split_headline(sentence: &str) -> Option<(&str, &str)> {
    let (headline, _) = sentence.split_once(": call ")?;
    let after_n = headline.strip_prefix('n')?;
    let begins_with_member = after_n.starts_with(|c: char| c.is_ascii_digit());
    (begins_with_member && !headline.contains("call "))
        .then(|| (headline, &sentence[headline.len() + 2..]))
}

/// The request and the outcome of one call, which the summary of a verdict shows on one line.
struct CallSummaryLine<'h> {
    /// Description of the request, such as `alice put k on n3 at 1.478 s`. The checker's messages contain exactly the
    /// same text, in parentheses after the call's number.
    request: String,
    /// Whether the call was sent to a real cluster without a token. Logins and set-up calls do not count, because they
    /// need none.
    is_anonymous: bool,
    /// Whether the line ends with the error that the call got. It does for a real cluster.
    shows_error: bool,
    response: Option<(u64, &'h Outcome)>,
}

fn calls_of(history: &History) -> BTreeMap<u64, CallSummaryLine<'_>> {
    let is_real = history.header.rules.is_some();
    let lines = calls::in_order(history).map(|call| {
        let needs_token = call.client != "setup" && !matches!(call.op, Op::Login { .. });
        let line = CallSummaryLine {
            request: call.request(),
            is_anonymous: is_real && needs_token && call.token.is_none(),
            shows_error: is_real,
            response: call.outcome.map(|outcome| (call.ended_us, outcome)),
        };
        (call.number, line)
    });
    lines.collect()
}

impl CallSummaryLine<'_> {
    /// Removes the description of this call from `sentence`, wherever it occurs. For example, `call 17 (alice put k on
    /// n3 at 1.478 s…)` becomes `call 17`. Returns whether anything was removed.
    ///
    /// A key or a name in the description may itself contain parentheses. This method therefore matches the full text
    /// of the request before it looks for the closing parenthesis.
    fn remove_description(&self, number: u64, sentence: &mut String) -> bool {
        let name = format!("call {number}");
        let opening = format!("{name} ({}", self.request);
        let length = sentence.len();
        while let Some(start) = sentence.find(&opening)
            && let Some(close) = sentence[start + opening.len()..].find(')')
        {
            sentence.replace_range(start + name.len()..=start + opening.len() + close, "");
        }
        sentence.len() < length
    }
}

impl fmt::Display for CallSummaryLine<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.request)?;
        if self.is_anonymous {
            f.write_str(", anonymous (no token)")?;
        }
        let Some((at_us, outcome)) = self.response else {
            return f.write_str(", never answered");
        };
        let word = match outcome {
            Outcome::Ok(_) => "acknowledged",
            Outcome::Refused { .. } => "refused",
            Outcome::Unknown { .. } => "outcome unknown",
        };
        write!(f, ", {word} at {}", seconds(at_us))?;
        match outcome {
            Outcome::Refused { message, .. } | Outcome::Unknown { message, .. }
                if self.shows_error =>
            {
                write!(f, " with \"{}\"", message.escape_debug())
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Event, Header, HistoryEventKind};

    /// Returns a history with `count` puts of `key`. One put is sent each millisecond, and none is answered.
    fn puts(key: &str, count: u64) -> History {
        let invoke = |call| Event {
            at_us: call * 1000,
            what: HistoryEventKind::Invoke {
                call,
                client: "alice".into(),
                member: 3,
                token: None,
                op: Box::new(Op::Put {
                    key: key.into(),
                    value: "1".into(),
                    prev_kv: false,
                    lease: 0,
                }),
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
        let sentence = "n3 rejected alice's valid token: call 2 (alice put a(b) on n3 at 0.002 s, refused at 0.009 s) \
                        failed after call 1 (alice put a(b) on n3 at 0.001 s) [P7]";
        let verdict = Verdict::violation("P7", sentence.to_owned(), vec![2]);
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
        let verdict = Verdict::violation("P9", sentence.to_owned(), (1..=14).collect());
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
        let verdict = Verdict {
            kind: VerdictKind::Stuck,
            ..Verdict::violation("P17", sentence.to_owned(), Vec::new())
        };
        let headline = VerdictSummary::new(&verdict, &history).headline;
        assert_eq!(headline, format!("stuck P17: {sentence}"));
    }

    #[test]
    fn ok_and_undecided_verdicts_are_summarised_in_one_line() {
        let undecided = Verdict {
            kind: VerdictKind::Undecided,
            ..Verdict::violation("P4", "too few calls".to_owned(), vec![1])
        };
        for verdict in [Verdict::ok(), undecided] {
            assert_eq!(
                VerdictSummary::new(&verdict, &puts("k", 1)).to_string(),
                verdict.to_string()
            );
        }
    }
}
