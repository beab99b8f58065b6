//! Linearizability model of a group of registers that transactions read and write atomically.

use crate::linearizability::{
    BUDGET, Budget, Condition, Constraint, ConstraintOutcome, History, Model, RecordedCall,
    Variables, check, check_briefly, check_constraints, check_within, violation_of_calls,
};
use crate::text::Text;
use crate::verdict::{Verdict, VerdictKind};
use imbl::OrdMap;
use std::collections::BTreeMap;

/// Budget for finding a violation again with the search over whole states, whose verdict also shows the registers' values.
const EXPLANATION_BUDGET: Budget = Budget {
    steps: 200_000,
    ..BUDGET
};

/// Maximum number of calls for that search. In a longer history, it is slow and lists far more calls than conflict.
const EXPLAINED_CALLS_MAX: usize = 200;

/// Linearizability model of registers that are read and written in atomic transactions (Jepsen's `multi-register`).
/// Each transaction stays within one group of registers, and groups are checked separately. The state maps the name of
/// each register in a group to its value, and omits registers that hold the initial value.
pub struct MultiRegister {
    pub initial: Text,
}

/// A transaction on one group of registers.
#[derive(PartialEq)]
pub struct MultiRegisterCall {
    /// Key that identifies the group of registers on which the transaction runs. It is the empty string if the history
    /// has only one group.
    pub group: Text,
    /// The reads and writes of the transaction, in the order in which they execute.
    pub accesses: Vec<RegisterAccess>,
}

/// One read or write in a transaction.
#[derive(PartialEq)]
pub struct RegisterAccess {
    pub register: Text,
    /// The value to write, or `None` for a read.
    pub written: Option<Text>,
}

impl MultiRegister {
    pub fn check(&self, history: &History<Self>) -> Verdict {
        let mut variables = Variables::default();
        let calls = history.calls.iter();
        let constraints = Vec::from_iter(calls.map(|call| self.constraint(call, &mut variables)));
        let has_response = history.calls.iter().any(|call| call.answer().is_some());
        match check_constraints(self, history, &constraints, variables.names.len(), BUDGET) {
            ConstraintOutcome::Linearizable if has_response => Verdict::ok(),
            ConstraintOutcome::NotLinearizable(conflict) => {
                if history.len() <= EXPLAINED_CALLS_MAX
                    && check_briefly(self, history, EXPLANATION_BUDGET) == VerdictKind::Violation
                {
                    return check_within(self, history, EXPLANATION_BUDGET);
                }
                let sentence = "no order of the calls explains the responses".to_owned();
                violation_of_calls(self, history, "LIN", sentence, &conflict.calls)
            }
            ConstraintOutcome::Linearizable | ConstraintOutcome::Undecided => check(self, history),
        }
    }

    fn constraint<'h>(
        &self,
        call: &'h RecordedCall<Self>,
        variables: &mut Variables<(&'h Text, &'h Text)>,
    ) -> Constraint {
        if call.is_withdrawn() {
            return Constraint::default();
        }
        let stored = |value: &Text| {
            if *value == self.initial {
                Text::default()
            } else {
                value.clone()
            }
        };
        let (mut reads, mut writes) = (Vec::new(), BTreeMap::new());
        for (at, access) in call.call.accesses.iter().enumerate() {
            let variable = variables.number((&call.call.group, &access.register));
            if let Some(value) = &access.written {
                writes.insert(variable, stored(value));
            } else if let Some(value) = call.answer().map(|values| stored(&values[at])) {
                match writes.get(&variable) {
                    None => reads.push(Condition::Equals(variable, value)),
                    Some(own) if *own == value => {}
                    // No state lets a transaction miss its own write.
                    Some(_) => reads.push(Condition::any([])),
                }
            }
        }
        Constraint {
            condition: Some(Condition::all(reads)),
            writes: writes.into_iter().collect(),
        }
    }
}

impl Model for MultiRegister {
    type Call = MultiRegisterCall;
    /// The response to a transaction: for each of its reads and writes, in order, the value that was read or written.
    type Answer = Vec<Text>;
    type State = OrdMap<String, String>;

    fn begin(&self) -> Self::State {
        OrdMap::new()
    }

    fn step(
        &self,
        state: &Self::State,
        call: &MultiRegisterCall,
        answer: Option<&Vec<Text>>,
    ) -> Option<Self::State> {
        let mut state = state.clone();
        for (at, RegisterAccess { register, written }) in call.accesses.iter().enumerate() {
            match written.as_deref() {
                Some(value) if self.initial == value => drop(state.remove(register.as_str())),
                Some(value) => drop(state.insert(register.as_str().to_owned(), value.to_owned())),
                None => {
                    let held = state
                        .get(register.as_str())
                        .map_or(self.initial.as_str(), String::as_str);
                    if answer.is_some_and(|values| values[at].as_str() != held) {
                        return None;
                    }
                }
            }
        }
        Some(state)
    }

    fn is_read(&self, call: &MultiRegisterCall, _: Option<&Vec<Text>>) -> bool {
        call.accesses.iter().all(|access| access.written.is_none())
    }

    fn part<'c>(&self, call: &'c MultiRegisterCall) -> &'c str {
        &call.group
    }

    fn tell(&self, call: &MultiRegisterCall, answer: Option<&Vec<Text>>) -> String {
        let accesses = call.accesses.iter().enumerate();
        let accesses =
            accesses.map(
                |(at, RegisterAccess { register, written })| match (written, answer) {
                    (Some(value), _) => format!("write {register}={value}"),
                    (None, Some(values)) => format!("read {register}={}", values[at]),
                    (None, None) => format!("read {register}"),
                },
            );
        Vec::from_iter(accesses).join(", ") + answer.map_or(", never answered", |_| "")
    }

    fn tell_state(&self, state: &Self::State) -> String {
        let registers = state
            .iter()
            .map(|(register, value)| format!("{register}={value}"));
        format!("{{{}}}", Vec::from_iter(registers).join(" "))
    }
}
