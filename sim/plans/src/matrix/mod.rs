//! The matrix: every call meets every change of access, in every state of the caller's member and in every phase.
//!
//! A *cell* is an ordinary plan, which its name determines. It makes the call in its name together with all that
//! [can share its run](Cell::calls), and with requests about look-alikes. [`Cell::why_impossible`] rules out combinations, and
//! [`select`] chooses among the others.

mod admin;
mod axes;
mod callers;
mod calls;
mod changes;
mod plan;
mod rules;
mod selection;
mod states;
#[cfg(test)]
mod tests;
mod v2;

pub use axes::{Credential, Phase, Staleness, State, Transport};
pub use calls::{CALLS, MatrixCall};
pub use changes::{CHANGES, Change};
pub use plan::labels;
pub use selection::{all, select, slice, slice_that};

/// Names of the axes, in the order of the values in a cell's name.
pub const AXES: [&str; 7] = [
    "call",
    "change",
    "state",
    "phase",
    "credential",
    "transport",
    "staleness",
];

/// Separates the values in a cell's name.
const SEPARATOR: &str = "--";

/// One value of each axis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each field is the axis of its type")]
pub struct Cell {
    pub call: &'static MatrixCall,
    pub change: &'static Change,
    pub state: State,
    pub phase: Phase,
    pub credential: Credential,
    pub transport: Transport,
    pub staleness: Staleness,
}

/// Returns the names of the values of each of the [`AXES`]. No two are equal.
pub fn values() -> [Vec<&'static str>; 7] {
    [
        CALLS.iter().map(|it| it.name).collect(),
        CHANGES.iter().map(|it| it.name).collect(),
        State::ALL.map(State::name).into(),
        Phase::ALL.map(Phase::name).into(),
        Credential::ALL.map(Credential::name).into(),
        Transport::ALL.map(Transport::name).into(),
        Staleness::ALL.map(Staleness::name).into(),
    ]
}

impl Cell {
    /// Returns the cell with this name, even if it cannot occur or the rotation has not chosen it.
    pub fn named(name: &str) -> Option<Cell> {
        let parts = Vec::from_iter(name.split(SEPARATOR));
        let positions = parts
            .iter()
            .zip(values())
            .map(|(part, all)| all.iter().position(|it| it == part));
        let positions: Vec<usize> = positions
            .collect::<Option<_>>()
            .filter(|_| parts.len() == AXES.len())?;
        Some(Cell {
            call: &CALLS[positions[0]],
            change: &CHANGES[positions[1]],
            state: State::ALL[positions[2]],
            phase: Phase::ALL[positions[3]],
            credential: Credential::ALL[positions[4]],
            transport: Transport::ALL[positions[5]],
            staleness: Staleness::ALL[positions[6]],
        })
    }

    /// Returns the cell's value on each of the [`AXES`].
    pub fn values(&self) -> [&'static str; 7] {
        [
            self.call.name,
            self.change.name,
            self.state.name(),
            self.phase.name(),
            self.credential.name(),
            self.transport.name(),
            self.staleness.name(),
        ]
    }

    /// Returns the name of the cell and its plan, such as `put--role-revoked--lagging--after--jwt--grpc--unbounded`.
    pub fn name(&self) -> String {
        self.values().join(SEPARATOR)
    }
}
