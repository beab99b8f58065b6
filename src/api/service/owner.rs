//! The owner of a share of a limit.

use crate::platform::ConnectionId;
use crate::state::UserName;

/// The client that a resource counts against: its user, or else its connection.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::api) enum Owner {
    User(UserName),
    Connection(ConnectionId),
    /// All clients of the v2 API, so that its guests cannot take more from the users of v3 than one user can.
    V2,
}

impl Owner {
    pub(super) fn new(user: Option<UserName>, connection: ConnectionId) -> Owner {
        user.map_or(Owner::Connection(connection), Owner::User)
    }
}
