//! Linearizability model of a group of registers that transactions read and write atomically.

use crate::linearizability::Model;
use crate::text::Text;
use imbl::OrdMap;

/// The value of a register that has not been written.
const EMPTY: &str = "nil";

/// Linearizability model of registers that are read and written in atomic transactions (Jepsen's `multi-register`).
/// Each transaction stays within one group of registers, and groups are checked separately. The state maps the name of
/// each register in a group to its value, and omits registers that hold `nil`.
pub(crate) struct MultiRegister;

/// A transaction on one group of registers.
#[derive(PartialEq)]
pub(crate) struct MultiRegisterCall {
    /// Key that identifies the group of registers on which the transaction runs. It is the empty string if the history
    /// has only one group.
    pub(crate) group: Text,
    /// The reads and writes of the transaction, in the order in which they execute.
    pub(crate) accesses: Vec<RegisterAccess>,
}

/// One read or write in a transaction.
#[derive(PartialEq)]
pub(crate) struct RegisterAccess {
    pub(crate) register: Text,
    /// The value to write, or `None` for a read.
    pub(crate) written: Option<Text>,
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
                Some(EMPTY) => drop(state.remove(register.as_str())),
                Some(value) => drop(state.insert(register.as_str().to_owned(), value.to_owned())),
                None => {
                    let held = state.get(register.as_str()).map_or(EMPTY, String::as_str);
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
