//! Linearizability model of registers, each a single value under its own key, with read, write and compare-and-set.

use crate::linearizability::Model;
use crate::text::Text;
use std::collections::BTreeSet;

/// Linearizability model of a set of independent registers. Each register holds one value.
#[derive(Clone, Debug)]
pub struct Register {
    /// Initial value of every register.
    pub initial: Text,
}

/// A call to a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterCall {
    /// Key of the register, or the empty string if there is only one register.
    pub key: Text,
    /// Operation on the register.
    pub act: RegisterOperation,
}

impl RegisterCall {
    /// Creates a call that reads the register `key`.
    pub fn read(key: impl Into<Text>) -> RegisterCall {
        let (key, act) = (key.into(), RegisterOperation::Read);
        RegisterCall { key, act }
    }

    /// Creates a call that writes `value` to the register `key`.
    pub fn write(key: impl Into<Text>, value: impl Into<Text>) -> RegisterCall {
        let (key, act) = (key.into(), RegisterOperation::Write(value.into()));
        RegisterCall { key, act }
    }
}

/// An operation on a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegisterOperation {
    /// Returns the register's value.
    Read,
    /// Sets the register to this value.
    Write(Text),
    /// Compare-and-set: sets the register to `to` if its value is `from`.
    Cas {
        /// Value that the register must hold for the compare-and-set to succeed.
        from: Text,
        /// Value to write if the register holds the expected value.
        to: Text,
    },
}

/// A response of a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegisterResponse {
    /// The value that a read returned.
    Value(Text),
    /// A write or a compare-and-set succeeded.
    Done,
    /// A compare-and-set failed, because the register held a value other than the expected one.
    Other,
}

impl Default for Register {
    /// Returns a model in which every register starts with the string `nil`, which stands for "no value".
    fn default() -> Self {
        Register {
            initial: "nil".into(),
        }
    }
}

impl Model for Register {
    type Call = RegisterCall;
    type Answer = RegisterResponse;
    type State = Text;

    fn begin(&self) -> Text {
        self.initial.clone()
    }

    fn step(
        &self,
        held: &Text,
        call: &RegisterCall,
        answer: Option<&RegisterResponse>,
    ) -> Option<Text> {
        use RegisterResponse::{Done, Other, Value};
        let (after, expected) = match &call.act {
            RegisterOperation::Read => (held, Value(held.clone())),
            RegisterOperation::Write(value) => (value, Done),
            RegisterOperation::Cas { from, to } if from == held => (to, Done),
            RegisterOperation::Cas { .. } => (held, Other),
        };
        let fits = answer.is_none_or(|answer| *answer == expected);
        fits.then(|| after.clone())
    }

    fn is_read(&self, call: &RegisterCall, answer: Option<&RegisterResponse>) -> bool {
        call.act == RegisterOperation::Read || answer == Some(&RegisterResponse::Other)
    }

    fn is_write(&self, call: &RegisterCall) -> bool {
        matches!(call.act, RegisterOperation::Write(_))
    }

    fn may_be_observed(&self, calls: &[(&RegisterCall, Option<&RegisterResponse>)]) -> Vec<bool> {
        let mut needed = BTreeSet::new();
        for (call, answer) in calls {
            match (&call.act, answer) {
                // Almost any value explains a failed comparison.
                (_, Some(RegisterResponse::Other)) => return vec![true; calls.len()],
                (RegisterOperation::Cas { from: value, .. }, _)
                | (_, Some(RegisterResponse::Value(value))) => _ = needed.insert(value),
                _ => {}
            }
        }
        Vec::from_iter(calls.iter().map(|(call, _)| match &call.act {
            RegisterOperation::Read => false,
            RegisterOperation::Write(to) | RegisterOperation::Cas { to, .. } => needed.contains(to),
        }))
    }

    fn part<'c>(&self, call: &'c RegisterCall) -> &'c str {
        &call.key
    }

    fn tell(&self, call: &RegisterCall, answer: Option<&RegisterResponse>) -> String {
        let what = match &call.act {
            RegisterOperation::Read => "read".to_owned(),
            RegisterOperation::Write(value) => format!("write {value}"),
            RegisterOperation::Cas { from, to } => format!("cas from {from} to {to}"),
        };
        match answer {
            Some(RegisterResponse::Value(value)) => format!("{what} {value}"),
            Some(RegisterResponse::Done) => what,
            Some(RegisterResponse::Other) => format!("{what}, refused"),
            None => format!("{what}, never answered"),
        }
    }

    fn tell_state(&self, held: &Text) -> String {
        held.as_str().to_owned()
    }
}
