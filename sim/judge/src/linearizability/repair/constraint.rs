//! Describes calls as conditions on variables and assignments to them.

use crate::text::Text;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The states in which a call has its recorded response, and the call's effect.
#[derive(Default)]
pub struct Constraint {
    pub condition: Option<Condition>,
    /// The value that the call assigns to each variable. Every variable is initially the empty text.
    pub writes: Vec<(usize, Text)>,
}

#[derive(Clone)]
pub enum Condition {
    Equals(usize, Text),
    Not(Rc<Condition>),
    All(Rc<[Condition]>),
    Any(Rc<[Condition]>),
}

impl Condition {
    pub fn all(parts: impl IntoIterator<Item = Condition>) -> Condition {
        Condition::All(parts.into_iter().collect())
    }

    pub fn any(parts: impl IntoIterator<Item = Condition>) -> Condition {
        Condition::Any(parts.into_iter().collect())
    }

    pub fn negated(self) -> Condition {
        Condition::Not(Rc::new(self))
    }
}

/// Numbers the variables of a history from 0.
pub struct Variables<N> {
    numbers: BTreeMap<N, usize>,
    pub names: Vec<N>,
}

impl<N: Ord + Copy> Default for Variables<N> {
    fn default() -> Self {
        Variables {
            numbers: BTreeMap::new(),
            names: Vec::new(),
        }
    }
}

impl<N: Ord + Copy> Variables<N> {
    pub fn number(&mut self, name: N) -> usize {
        *self.numbers.entry(name).or_insert_with(|| {
            self.names.push(name);
            self.names.len() - 1
        })
    }
}
