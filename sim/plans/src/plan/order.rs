//! The order of the events of two racing calls, written as one letter for each event, as in `skCRcAar`.

use gatehouse_judge::record::CallStage;
use serde::{Deserialize, Serialize};
use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

/// A stage of one of two racing steps. Its letter is in lower case for the call, and in upper case for the change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct RaceEvent {
    /// Whether the event belongs to the change, and not to the call.
    pub is_change: bool,
    /// For both steps, `Applied` refers to the member of the call.
    pub stage: CallStage,
}

#[expect(missing_docs, reason = "the names describe the events")]
impl RaceEvent {
    pub const CALL_SENT: RaceEvent = RaceEvent::of_call(CallStage::Sent);
    pub const CALL_CHECKED: RaceEvent = RaceEvent::of_call(CallStage::Checked);
    pub const CALL_COMMITTED: RaceEvent = RaceEvent::of_call(CallStage::Committed);
    pub const CALL_APPLIED: RaceEvent = RaceEvent::of_call(CallStage::Applied);
    pub const CALL_ANSWERED: RaceEvent = RaceEvent::of_call(CallStage::Answered);
    pub(crate) const CHANGE_CHECKED: RaceEvent = RaceEvent::of_change(CallStage::Checked);
    pub const CHANGE_COMMITTED: RaceEvent = RaceEvent::of_change(CallStage::Committed);
    pub const CHANGE_APPLIED: RaceEvent = RaceEvent::of_change(CallStage::Applied);
    pub const CHANGE_ANSWERED: RaceEvent = RaceEvent::of_change(CallStage::Answered);

    /// All events. The change has no `Sent`, because a member sees nothing of it before its other events.
    const ALL: [(char, RaceEvent); 9] = [
        ('s', RaceEvent::CALL_SENT),
        ('k', RaceEvent::CALL_CHECKED),
        ('c', RaceEvent::CALL_COMMITTED),
        ('a', RaceEvent::CALL_APPLIED),
        ('r', RaceEvent::CALL_ANSWERED),
        ('K', RaceEvent::CHANGE_CHECKED),
        ('C', RaceEvent::CHANGE_COMMITTED),
        ('A', RaceEvent::CHANGE_APPLIED),
        ('R', RaceEvent::CHANGE_ANSWERED),
    ];

    /// Returns that stage of the call.
    pub const fn of_call(stage: CallStage) -> RaceEvent {
        let is_change = false;
        RaceEvent { is_change, stage }
    }

    /// Returns that stage of the change.
    pub const fn of_change(stage: CallStage) -> RaceEvent {
        let is_change = true;
        RaceEvent { is_change, stage }
    }

    fn named(letter: char) -> Option<RaceEvent> {
        let mut all = RaceEvent::ALL.into_iter();
        all.find_map(|(known, event)| (known == letter).then_some(event))
    }

    /// Returns the letter of the event.
    pub fn letter(self) -> char {
        let mut all = RaceEvent::ALL.into_iter();
        let letter = all.find_map(|(letter, event)| (event == self).then_some(letter));
        letter.unwrap_or('?')
    }
}

/// Events of a race, earliest first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct RaceOrder(Vec<RaceEvent>);

impl RaceOrder {
    /// Returns the events, earliest first.
    pub fn events(&self) -> &[RaceEvent] {
        &self.0
    }

    /// Whether both events occur, and `first` does so before `second`.
    pub fn precedes(&self, first: RaceEvent, second: RaceEvent) -> bool {
        let mut rest = self.0.iter().skip_while(|it| **it != first).skip(1);
        rest.any(|it| *it == second)
    }

    /// Returns how far the two steps overlap: the number of one step's events before the other is answered, whichever is
    /// lower. It is 0 if one step follows the other.
    pub fn overlap(&self) -> usize {
        let before = |end: RaceEvent| {
            let earlier = self.0.iter().take_while(|it| **it != end);
            earlier.filter(|it| it.is_change != end.is_change).count()
        };
        before(RaceEvent::CHANGE_ANSWERED).min(before(RaceEvent::CALL_ANSWERED))
    }

    /// Whether the event occurs.
    pub fn contains(&self, event: RaceEvent) -> bool {
        self.0.contains(&event)
    }

    /// Returns the order of only the events that are `kept`.
    #[must_use]
    pub fn only(&self, kept: impl Fn(RaceEvent) -> bool) -> RaceOrder {
        self.0.iter().copied().filter(|it| kept(*it)).collect()
    }
}

impl FromIterator<RaceEvent> for RaceOrder {
    fn from_iter<T: IntoIterator<Item = RaceEvent>>(events: T) -> RaceOrder {
        RaceOrder(events.into_iter().collect())
    }
}

impl Display for RaceOrder {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_iter(self.0.iter().map(|it| it.letter())))
    }
}

impl FromStr for RaceOrder {
    type Err = String;

    fn from_str(text: &str) -> Result<RaceOrder, String> {
        let order: Option<RaceOrder> = text.chars().map(RaceEvent::named).collect();
        let is_valid = |order: &RaceOrder| {
            !order.0.is_empty() && order.0.iter().all(|it| !order.precedes(*it, *it))
        };
        order.filter(is_valid).ok_or_else(|| {
            format!(
                "expected an order such as skCRcAar, in which each of the letters skcarKCAR occurs at most once, not \
                 \"{text}\""
            )
        })
    }
}

impl TryFrom<String> for RaceOrder {
    type Error = String;

    fn try_from(text: String) -> Result<RaceOrder, String> {
        text.parse()
    }
}

impl From<RaceOrder> for String {
    fn from(order: RaceOrder) -> String {
        order.to_string()
    }
}
