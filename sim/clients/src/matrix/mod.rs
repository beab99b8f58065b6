//! The matrix: every call meets every change of access, in every state of the caller's member and in every phase.
//!
//! A *cell* is an ordinary plan, which its name determines. The whole matrix is the product of those four axes, without the
//! combinations that [`Cell::why_impossible`] rules out. The credential, the transport and the bound on staleness rotate.

mod axes;
mod calls;
mod plan;
mod slice;
#[cfg(test)]
mod tests;

pub use axes::{CHANGES, Change, Credential, Phase, Staleness, State, Transport};
pub use calls::{CALLS, MatrixCall};
pub use slice::slice;

use calls::Kind;
use gatehouse::state::RpcAuthorisationRequirement::{Admin, Keys, Known, Open};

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

/// Returns the whole matrix.
pub fn all() -> Vec<Cell> {
    let mut cells = Vec::new();
    for (row, call) in CALLS.iter().enumerate() {
        for (layer, change) in CHANGES.iter().enumerate() {
            for (state, phase) in State::ALL
                .into_iter()
                .flat_map(|it| Phase::ALL.map(|phase| (it, phase)))
            {
                let (column, time) = (state as usize, phase as usize);
                let candidates = Credential::ALL.map(|credential| Cell {
                    call,
                    change,
                    state,
                    phase,
                    credential,
                    transport: Transport::Grpc,
                    staleness: Staleness::ALL[(row / 4 + layer / 2 + column / 4 + time) % 2],
                });
                let possible =
                    Vec::from_iter(candidates.iter().filter(|it| it.why_impossible().is_none()));
                let turn = row + layer + column + time;
                cells.extend(turn.checked_rem(possible.len()).map(|at| {
                    let transport = Transport::ALL[(row / 3 + layer + column / 2) % 2];
                    let rotated = Cell {
                        transport,
                        ..*possible[at]
                    };
                    rotated.why_impossible().map_or(rotated, |_| *possible[at])
                }));
            }
        }
    }
    cells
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

    /// Returns the rule that leaves this combination out, if there is one.
    pub fn why_impossible(&self) -> Option<&'static str> {
        let Cell {
            call,
            change,
            state,
            phase,
            credential,
            ..
        } = *self;
        let (needs, is_json) = (call.requirement(), self.transport == Transport::Json);
        let is_lasting = matches!(call.kind, Kind::Stream(_) | Kind::Waiter(_));
        let uses_locks = [
            "Lock", "Unlock", "Campaign", "Proclaim", "Resign", "Leader", "Observe",
        ]
        .contains(&call.rpc);
        let is_about_roles =
            ["role-revoked", "role-deleted", "role-granted"].contains(&change.name);
        #[rustfmt::skip]
        let rules = [
            (!change.credentials.contains(&credential), "the change does not concern this credential"),
            (change.name == "permission-revoked" && needs != Keys, "the call needs no permission on keys"),
            (is_about_roles && matches!(needs, Open | Known), "the call needs no role"),
            (change.name == "role-deleted" && needs == Admin, "the role root cannot be deleted"),
            (call.kind == Kind::Login && (change.name == "auth-enabled" || change.wait_ms > 0), "a login needs auth, and no token"),
            (phase == Phase::Open && !is_lasting, "the call does not stay open"),
            (phase == Phase::Open && change.is_gain, "a call cannot be open before it has access"),
            (phase == Phase::Held && call.rpc == "AuthStatus", "the call has no check"),
            (phase == Phase::Held && change.is_gain && change.name != "role-granted", "a call cannot be checked without its credential"),
            (phase == Phase::Held && change.wait_ms > 0 && state == State::Deposed, "the call would time out during the wait and the election"),
            (uses_locks && credential == Credential::Certificate, "a simulated client with a certificate cannot use locks or elections"),
            (is_json && credential == Credential::Certificate, "the JSON gateway rejects a certificate that names a user"),
            (is_json && !self.has_json_form(), "simulated clients cannot send this call as JSON"),
        ];
        rules
            .into_iter()
            .find_map(|(applies, rule)| applies.then_some(rule))
    }

    /// Whether the change is in the log, and takes from this caller the access that the call needs.
    fn revokes_access(&self) -> bool {
        let is_from_login = matches!(self.credential, Credential::SimpleToken | Credential::Jwt);
        let concerns_logins =
            ["user-recreated", "new-password", "auth-off-and-on"].contains(&self.change.name);
        !self.change.is_gain && self.change.wait_ms == 0 && (is_from_login || !concerns_logins)
    }
}
