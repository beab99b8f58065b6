//! Checks that a call succeeds in time, beside greedy clients (P32) or without a competitor (P35).

use crate::property::Property;
use crate::record::workload::TimedCall;
use crate::subjects::Subjects;
use crate::verdict::Verdict;

pub(super) fn check(call: &TimedCall) -> Option<Verdict> {
    let name = &call.name;
    let problem = match &call.result {
        Some(Ok(())) => return None,
        Some(Err(error)) => format!("a {name} failed with \"{error}\""),
        None => format!("a {name} took more than {} ms", call.limit.as_millis()),
    };
    let sentence = match (call.member, &call.load) {
        (Some(member), _) => format!("the ordinary user was starved on n{member}: {problem}"),
        (_, Some(load)) => format!("a user without a competitor started {load}, and {problem}"),
        (None, None) => problem,
    };
    let property = match call.is_alone {
        true => Property::P35,
        false => Property::P32,
    };
    let mut finding = Verdict::violation(property, sentence);
    let sent = call.sent.as_secs_f64();
    finding.explanation = vec![format!("the {name} began at {sent:.3} s")];
    Some(finding.about(Subjects::at(call.member.as_slice(), None)))
}
