//! The parts of a plan that its runs must test, and what to do about one that stays untested.

use gatehouse_judge::property::Property;
use gatehouse_judge::verdict::Verdict;
use std::collections::BTreeSet;

/// Indexes of a client in its plan, and of a step among that client's.
pub(super) type StepPosition = (usize, usize);

/// Number of untested goals that a verdict describes.
const SHOWN_MAX: usize = 3;

/// Something that a plan states. A goal that is untested often explains the later ones, so they are listed in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Goal {
    /// A login, a change of access or a racing step works.
    Step(StepPosition),
    /// The client at this index does something.
    Client(usize),
    /// A call shows whether the step meets its `expect`.
    Expect(StepPosition),
    /// A refusal depends on the step.
    Removal(StepPosition),
    /// The same for the change of the race, which only some of its orders may test.
    RacingRemoval,
    /// The call of the race uses an access that exists before the removal.
    RacingCall,
    /// Some order allows the call of the race.
    AllowingOrder,
    /// In some order, the change denies the call of the race.
    DenyingOrder,
    /// The fault at this index happens while the clients can notice it.
    Fault(usize),
    /// The stall at this index happens.
    Stall(usize),
    /// A client's call passes the window at this index.
    Window(usize),
    /// The run reaches the minimum counts of `[expect]`.
    Counts,
    /// The run follows the holds of `[race]`.
    Holds,
    /// The run shows what the name of its cell says.
    Cell,
    /// The runs are those that were asked for: of this plan, and with these orders and delays.
    RequestedRuns,
}

impl Goal {
    /// Returns the verdict for goals that are untested, each with the reason, or `ok` if there are none.
    pub fn verdict<'r>(untested: impl IntoIterator<Item = (Goal, &'r str)>) -> Verdict {
        let sentence = |(goal, reason): (Goal, &str)| match goal.remedy() {
            Some(remedy) => format!("{reason}; {remedy}"),
            None => reason.to_owned(),
        };
        // One mistake often leaves several goals untested.
        let mut untested = Vec::from_iter(untested);
        let steps = untested
            .iter()
            .filter(|(goal, _)| matches!(goal, Goal::Step(_)));
        let failed_steps = BTreeSet::from_iter(steps.map(|(_, reason)| *reason));
        untested.retain(|(goal, reason)| {
            matches!(goal, Goal::Step(_)) || !failed_steps.contains(reason)
        });
        let mut sentences = Vec::from_iter(untested.into_iter().map(sentence));
        if sentences.is_empty() {
            return Verdict::ok();
        }
        let more = sentences.split_off(SHOWN_MAX.min(sentences.len())).len();
        sentences.extend((more > 0).then(|| {
            format!("There are {more} more. If the steps are random, set `failing_steps = true` in [expect]")
        }));
        let sentence = format!("untested: {}", sentences.join(". "));
        Verdict::undecided(Property::Coverage, sentence)
    }

    fn remedy(self) -> Option<&'static str> {
        Some(match self {
            Goal::Step(_) => "correct the plan, or expect that outcome",
            Goal::Client(_) => {
                "no call of that client succeeded, so correct the plan, or expect that outcome"
            }
            Goal::Expect(_) => "change that, or remove the `expect`",
            Goal::Removal(_) | Goal::RacingRemoval => {
                "check that a later call needs this access, with the right user and key. If none is meant to, give the step `ends_no_access = true`"
            }
            Goal::RacingCall | Goal::AllowingOrder => "check its user, its key and the set-up",
            Goal::DenyingOrder => "change the access that it uses, or give it `expect = \"ok\"`",
            Goal::Fault(_) => "start it before the last step ends, on a member that is in use",
            Goal::Stall(_) => "name a site that this release reaches",
            Goal::Window(_) => {
                "let a client's call pass it within half of limit_ms, or raise its chance"
            }
            Goal::Counts | Goal::Holds | Goal::Cell | Goal::RequestedRuns => return None,
        })
    }
}
