//! Compares a history with the plan's expectations. There are two kinds: minimum counts of call outcomes and coverage
//! points, without which an "ok" verdict would prove little, and the longest time that a retrying client may wait for a
//! response.

use super::goal::Goal;
use gatehouse_judge::marks::CoverageCounts;
use gatehouse_judge::record::{History, HistoryEventKind, Op, Outcome};
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::{Plan, RunExpectations};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CallOutcomeCounts {
    /// Number of logins that returned a token.
    pub(crate) logins_ok: u64,
    /// Number of logins that were rejected. Logins that failed with `Unavailable` are not counted.
    pub(crate) logins_refused: u64,
    /// Number of key-value calls that succeeded.
    pub(crate) allowed: u64,
    /// Number of calls that failed with `PermissionDenied`.
    pub(crate) denied: u64,
}

impl CallOutcomeCounts {
    /// Counts the outcomes of the calls made by the clients that the plan defines. It does not count the simulator's
    /// own calls, which set up the cluster at the start and check its liveness at the end.
    pub(crate) fn count(plan: &Plan, history: &History) -> CallOutcomeCounts {
        let mut counts = CallOutcomeCounts::default();
        for call in gatehouse_judge::calls::read(history).into_values() {
            let is_planned = plan.clients.iter().any(|it| it.is_called(call.client));
            let (op, Some(outcome), true) = (call.op, call.outcome, is_planned) else {
                continue;
            };
            let login = matches!(op, Op::Login { .. });
            match outcome {
                Outcome::Ok(_) if login => counts.logins_ok += 1,
                Outcome::Refused { code, .. } if login && code != "Unavailable" => {
                    counts.logins_refused += 1
                }
                Outcome::Ok(_) if op.is_data() => counts.allowed += 1,
                Outcome::Refused { code, .. } if code == "PermissionDenied" => counts.denied += 1,
                _ => {}
            }
        }
        counts
    }

    /// Checks that the run reached the minimum counts in `expect`. `self` holds the run's counts of call outcomes.
    /// `marks` holds how often the run reached each named point in the code.
    ///
    /// Returns a message that lists every count below its minimum, or `None` if there is no such count.
    pub(crate) fn shortfall(
        &self,
        expect: &RunExpectations,
        marks: &CoverageCounts,
    ) -> Option<String> {
        let counts = [
            ("successful logins", self.logins_ok, expect.logins_ok),
            (
                "rejected logins",
                self.logins_refused,
                expect.logins_refused,
            ),
            ("allowed key-value calls", self.allowed, expect.allowed),
            ("denied calls", self.denied, expect.denied),
        ];
        let coverage = expect.marks.iter().map(|(name, minimum)| {
            (
                name.as_str(),
                marks.get(name).copied().unwrap_or(0),
                *minimum,
            )
        });
        let below_minimum: Vec<String> = counts
            .into_iter()
            .chain(coverage)
            .filter(|(_, count, minimum)| count < minimum)
            .map(|(name, count, minimum)| format!("{name}: {count}, expected at least {minimum}"))
            .collect();
        (!below_minimum.is_empty()).then(|| {
            format!(
                "the run did not reach the coverage that the plan expects ({})",
                below_minimum.join("; ")
            )
        })
    }
}

/// A period in which a client kept retrying a call without getting a definite response. A definite response is a
/// success or `PermissionDenied`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientRetryPeriod {
    pub(crate) client: String,
    /// Number of the call with which the client's wait began.
    pub(crate) call: u64,
    /// Virtual time that the client waited for a definite response (a success or `PermissionDenied`).
    pub(crate) duration: Duration,
}

/// Returns the longest time that a client waited for a definite response, that is, a success or `PermissionDenied`. A
/// wait starts when the client sends a call, and continues through the retries after any other error.
///
/// Only clients that retry their calls are considered. Time after the faults were healed is not counted.
pub(crate) fn longest_gap(plan: &Plan, history: &History) -> Option<ClientRetryPeriod> {
    let mut client_by_call = BTreeMap::new();
    let mut waiting: BTreeMap<&str, (u64, u64)> = BTreeMap::new();
    let mut longest: Option<ClientRetryPeriod> = None;
    for event in &history.events {
        match &event.what {
            HistoryEventKind::Invoke { call, client, .. }
                if plan.clients.iter().any(|c| c.retry && c.is_called(client)) =>
            {
                client_by_call.insert(*call, client.as_str());
                waiting.entry(client).or_insert((*call, event.at_us));
            }
            HistoryEventKind::Return { call, outcome } => {
                let Some(client) = client_by_call.remove(call) else {
                    continue;
                };
                let Some((first, since)) = waiting.get(client).copied() else {
                    continue;
                };
                let duration = Duration::from_micros(event.at_us - since);
                if longest.as_ref().is_none_or(|gap| duration > gap.duration) {
                    longest = Some(ClientRetryPeriod {
                        client: client.to_owned(),
                        call: first,
                        duration,
                    });
                }
                if is_definite_response(outcome) {
                    waiting.remove(client);
                }
            }
            HistoryEventKind::Healed => break,
            _ => {}
        }
    }
    longest
}

fn is_definite_response(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Ok(_) => true,
        Outcome::Refused { code, .. } => code == "PermissionDenied",
        Outcome::Unknown { .. } => false,
    }
}

/// Checks a run against the `[expect]` section of its scenario file.
pub(super) fn check(
    plan: &Plan,
    general: bool,
    history: &History,
    marks: &CoverageCounts,
) -> Verdict {
    // The section describes a run without chosen delays or crashes.
    if plan.variation.has_schedule() {
        return Verdict::ok();
    }
    if let Some(max_gap_ms) = plan.expect.max_gap_ms.filter(|_| !general)
        && let Some(gap) = longest_gap(plan, history)
        && gap.duration > Duration::from_millis(max_gap_ms)
    {
        let sentence = format!(
            "client \"{}\" got no definite response for {} ms, starting at call {}; the scenario allows {max_gap_ms} ms",
            gap.client,
            gap.duration.as_millis(),
            gap.call
        );
        return Verdict::stuck(sentence).about(vec![gap.call]);
    }
    let shortfall = CallOutcomeCounts::count(plan, history).shortfall(&plan.expect, marks);
    Goal::verdict(shortfall.as_deref().map(|reason| (Goal::Counts, reason)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_judge::record::{Event, Header};

    fn plan() -> Plan {
        let text =
            "version = 1\nname = \"t\"\n[[client]]\nname = \"c\"\nretry = true\nsteps = []\n";
        toml::from_str(text).unwrap()
    }

    /// Builds a history of sequential calls by client `c` from `(start_ms, end_ms, outcome)` tuples.
    fn history(calls: &[(u64, u64, Outcome)]) -> History {
        let mut events = Vec::new();
        for (at, (start, end, outcome)) in calls.iter().enumerate() {
            let call = at as u64 + 1;
            let op = Op::get("k", "", 0);
            let invoke = HistoryEventKind::Invoke {
                call,
                client: "c".into(),
                member: 1,
                token: None,
                op: Box::new(op),
            };
            events.push(Event {
                at_us: start * 1000,
                what: invoke,
            });
            events.push(Event {
                at_us: end * 1000,
                what: HistoryEventKind::Return {
                    call,
                    outcome: outcome.clone(),
                },
            });
        }
        History {
            header: Header::default(),
            events,
        }
    }

    fn ok() -> Outcome {
        Outcome::Ok(Box::default())
    }

    fn refused(code: &str) -> Outcome {
        Outcome::Refused {
            code: code.into(),
            message: String::new().into(),
        }
    }

    fn unknown() -> Outcome {
        Outcome::Unknown {
            code: "Unavailable".into(),
            message: String::new().into(),
        }
    }

    #[test]
    fn measured_client_wait_time_includes_failed_attempts() {
        let rows = [
            (vec![(0, 5, ok()), (100, 110, ok())], (2, 10)),
            (
                vec![
                    (0, 5, ok()),
                    (100, 300, unknown()),
                    (350, 360, refused("Unavailable")),
                    (400, 430, ok()),
                ],
                (2, 330),
            ),
            (
                vec![
                    (0, 5, unknown()),
                    (100, 130, refused("PermissionDenied")),
                    (200, 210, ok()),
                ],
                (1, 130),
            ),
        ];
        for (calls, (call, ms)) in rows {
            let gap = longest_gap(&plan(), &history(&calls)).unwrap();
            assert_eq!(
                gap,
                ClientRetryPeriod {
                    client: "c".into(),
                    call,
                    duration: Duration::from_millis(ms)
                }
            );
        }
    }

    #[test]
    fn insufficient_coverage_message_lists_every_unmet_minimum() {
        let history = history(&[
            (0, 1, ok()),
            (2, 3, ok()),
            (4, 5, refused("PermissionDenied")),
            (6, 7, unknown()),
        ]);
        let counts = CallOutcomeCounts::count(&plan(), &history);
        assert_eq!(
            counts,
            CallOutcomeCounts {
                logins_ok: 0,
                logins_refused: 0,
                allowed: 2,
                denied: 1
            }
        );
        let mut expect = RunExpectations {
            allowed: 2,
            denied: 1,
            ..RunExpectations::default()
        };
        assert_eq!(counts.shortfall(&expect, &CoverageCounts::new()), None);
        expect.allowed = 3;
        expect.marks.insert("commit-to-publish".into(), 1);
        assert_eq!(
            counts.shortfall(&expect, &CoverageCounts::new()).unwrap(),
            "the run did not reach the coverage that the plan expects (allowed key-value calls: 2, \
             expected at least 3; commit-to-publish: 0, expected at least 1)"
        );
    }
}
