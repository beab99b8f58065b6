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
mod v2;

pub use axes::{CHANGES, Change, Credential, Phase, Staleness, State, Transport};
pub use calls::{CALLS, MatrixCall};
pub use slice::{slice, slice_of};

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
    all_that(|_| true)
}

/// Returns the whole matrix for a server that can run only some cells. The rotation chooses among those.
pub fn all_that(can_run: impl Fn(&Cell) -> bool) -> Vec<Cell> {
    let mut cells = Vec::new();
    for (row, call) in CALLS.iter().enumerate() {
        for (layer, change) in CHANGES.iter().enumerate() {
            for (state, phase) in State::ALL
                .into_iter()
                .flat_map(|it| Phase::ALL.map(|phase| (it, phase)))
            {
                let (column, time) = (state as usize, phase as usize);
                let first_transport = row / 3 + layer + column / 2;
                let first_staleness = row / 4 + layer / 2 + column / 4 + time;
                // Half of the cells have the default settings.
                let with_flag = [Staleness::Bounded, Staleness::Unbounded][(row + layer) % 2];
                let possible =
                    Vec::from_iter(Credential::ALL.into_iter().filter_map(|credential| {
                        let variants = (0..4).map(|turn| Cell {
                            call,
                            change,
                            state,
                            phase,
                            credential,
                            transport: Transport::ALL[(first_transport + turn) % 2],
                            staleness: [Staleness::Default, with_flag]
                                [(first_staleness + turn / 2) % 2],
                        });
                        variants
                            .into_iter()
                            .find(|it| it.why_impossible().is_none() && can_run(it))
                    }));
                let turn = (row + layer + column + time).checked_rem(possible.len());
                cells.extend(turn.map(|at| possible[at]));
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
        let is_lasting = !matches!(
            call.kind,
            Kind::Read | Kind::Write | Kind::Once | Kind::Login
        );
        let has_chunks = phase == Phase::Open && matches!(call.kind, Kind::Chunks(_));
        let is_v2 = call.is_v2();
        let ends_in_time = change.name == "key-removed"
            || change.wait_ms > 0 && credential == Credential::ProviderToken;
        #[rustfmt::skip]
        let rules = [
            (!change.credentials.contains(&credential), "the change does not concern this credential"),
            (change.name.starts_with("permission-") && needs != Keys, "the call needs no permission on keys"),
            (change.name == "permission-reduced" && is_v2, "a grant of the v2 API only adds to a role"),
            (call.kind == Kind::Reuse && phase != Phase::Open, "only an open stream has a second watch"),
            (call.kind == Kind::Reuse && ends_in_time, "the member ends the stream before the second watch"),
            (has_chunks && change.name == "token-expired" && !ends_in_time, "the expiry of a login does not end a response in chunks"),
            (change.is_about_roles() && matches!(needs, Open | Known), "the call needs no role"),
            (change.name == "role-deleted" && needs == Admin, "the role root cannot be deleted"),
            (call.kind == Kind::Login && (change.name == "auth-enabled" || change.wait_ms > 0), "a login needs auth, and no token"),
            (phase == Phase::Open && !is_lasting, "the call does not stay open"),
            (phase == Phase::Open && change.is_gain, "a call cannot be open before it has access"),
            (phase == Phase::Open && ends_in_time && state == State::CaughtUp && !self.keeps_stream(), "the call would end before the snapshot"),
            (phase == Phase::Held && call.rpc == "AuthStatus", "the call has no check"),
            (phase == Phase::Held && change.is_gain && change.name != "role-granted", "a call cannot be checked without its credential"),
            ((phase == Phase::Held || has_chunks) && change.wait_ms > 0 && state == State::Deposed, "the call would time out during the wait and the election"),
            (is_v2 && !matches!(credential, Credential::Password | Credential::Certificate), "the v2 API has no tokens"),
            (phase == Phase::Held && call.is_v2_read() && (credential != Credential::Password || change.name == "auth-enabled"), "a v2 read waits only for the check of a password"),
            (is_v2 && !is_json, "the v2 API has no gRPC form"),
            (!is_v2 && credential == Credential::Password, "only a v2 request carries a password"),
            (!is_v2 && is_json && credential == Credential::Certificate, "the JSON gateway rejects a certificate that names a user"),
            (is_json && call.rpc == "RangeStream", "the JSON gateway has no path for this call"),
        ];
        rules
            .into_iter()
            .find_map(|(applies, rule)| applies.then_some(rule))
    }

    /// Whether the change is in the log, and takes from this caller the access that the call needs.
    fn revokes_access(&self) -> bool {
        let is_from_login = matches!(self.credential, Credential::SimpleToken | Credential::Jwt);
        match self.change.name {
            "auth-off-and-on" => is_from_login,
            "user-recreated" | "new-password" => {
                is_from_login || self.credential == Credential::Password
            }
            _ => !self.change.is_gain && self.change.wait_ms == 0,
        }
    }
}
