//! Describes calls as conditions on variables and assignments to them.

use crate::text::Text;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The states in which a call has its recorded response, and the call's effect.
#[derive(Default)]
pub(crate) struct Constraint {
    pub(crate) condition: Option<Condition>,
    /// The value that the call assigns to each variable. Every variable is initially the empty text.
    pub(crate) writes: Vec<(usize, Text)>,
}

#[derive(Clone)]
pub(crate) enum Condition {
    Equals(usize, Text),
    Not(Rc<Condition>),
    All(Rc<[Condition]>),
    Any(Rc<[Condition]>),
}

impl Condition {
    pub(crate) fn all(parts: impl IntoIterator<Item = Condition>) -> Condition {
        Condition::All(parts.into_iter().collect())
    }

    pub(crate) fn any(parts: impl IntoIterator<Item = Condition>) -> Condition {
        Condition::Any(parts.into_iter().collect())
    }

    pub(crate) fn negated(self) -> Condition {
        Condition::Not(Rc::new(self))
    }
}

/// Numbers the variables of a history from 0.
pub(crate) struct Variables<N> {
    numbers: BTreeMap<N, usize>,
    pub(crate) names: Vec<N>,
}

impl<N: Ord + Copy> Variables<N> {
    pub(crate) fn new() -> Self {
        Variables {
            numbers: BTreeMap::new(),
            names: Vec::new(),
        }
    }

    pub(crate) fn number(&mut self, name: N) -> usize {
        *self.numbers.entry(name).or_insert_with(|| {
            self.names.push(name);
            self.names.len() - 1
        })
    }
}
