//! The axes of the matrix other than the call. In a step, `ROLE` stands for the role that the call needs, and
//! `KIND` for a kind of permission that is not enough for it.

/// A value of the axis *change*.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The name in a cell's name.
    pub name: &'static str,
    /// Whether it gives access. All other changes take it away.
    pub is_gain: bool,
    /// The credentials that it can concern.
    pub(super) credentials: &'static [Credential],
    /// Time that passes before the steps, in milliseconds.
    pub(super) wait_ms: u64,
    /// The steps of root, separated by `;`.
    pub(super) steps: &'static str,
}

impl Change {
    /// Whether it changes the caller's roles or their permissions.
    pub(super) fn is_about_roles(&self) -> bool {
        self.name.starts_with("role-") || self.name.starts_with("permission-")
    }
}

const fn loss(
    name: &'static str,
    credentials: &'static [Credential],
    wait_ms: u64,
    steps: &'static str,
) -> Change {
    Change {
        name,
        is_gain: false,
        credentials,
        wait_ms,
        steps,
    }
}

const fn gain(
    name: &'static str,
    credentials: &'static [Credential],
    steps: &'static str,
) -> Change {
    Change {
        name,
        is_gain: true,
        credentials,
        wait_ms: 0,
        steps,
    }
}

use Credential::{Jwt, ProviderToken, SimpleToken};

const ANY: &[Credential] = &Credential::ALL;
pub(super) const ROOT_LOGIN: &str = "do='login',user='root',password='root-1'";

/// All values of the axis. Where only time changes the access, a login of root marks the moment.
#[rustfmt::skip]
pub static CHANGES: [Change; 14] = [
    loss("role-revoked",       ANY, 0, "do='revoke-role',user='alice',role='ROLE'"),
    loss("permission-revoked", ANY, 0, "do='revoke-permission',role='app',key='a/',range_end='a0'"),
    loss("permission-reduced", ANY, 0, "do='grant-permission',role='app',grant={kind='KIND',key='a/',range_end='a0'}"),
    loss("role-deleted",       ANY, 0, "do='role-delete',role='ROLE'"),
    loss("user-deleted",       ANY, 0, "do='user-delete',user='alice'"),
    loss("user-recreated",     ANY, 0, "do='user-delete',user='alice';do='user-add',user='alice',password='alice-2';do='grant-role',user='alice',role='ROLE'"),
    loss("new-password",       ANY, 0, "do='change-password',user='alice',password='alice-2'"),
    loss("auth-enabled",       ANY, 0, "do='auth-enable'"),
    loss("auth-off-and-on",    ANY, 0, "do='auth-disable';do='auth-enable',anonymous=true"),
    loss("token-expired",      &[SimpleToken, Jwt, ProviderToken], 3_200, ROOT_LOGIN),
    loss("key-removed",        &[Jwt, ProviderToken], 3_200, ROOT_LOGIN),
    gain("new-token",          &[SimpleToken, Jwt], ""),
    gain("new-user",           ANY, "do='user-add',user='alice',password='alice-1';do='grant-role',user='alice',role='ROLE'"),
    gain("role-granted",       ANY, "do='grant-role',user='alice',role='ROLE'"),
];

/// Defines an axis whose values need only a name.
macro_rules! axis {
    ($(#[$doc:meta])* $axis:ident { $($(#[$value_doc:meta])* $value:ident = $name:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum $axis {
            $($(#[$value_doc])* $value,)*
        }

        impl $axis {
            /// All values of the axis.
            pub const ALL: [$axis; [$($name),*].len()] = [$($axis::$value),*];

            /// Returns the name in a cell's name.
            pub fn name(self) -> &'static str {
                [$($name),*][self as usize]
            }
        }
    };
}

axis! {
    /// The state of the caller's member.
    State {
        /// The leader.
        Leader = "leader",
        /// A follower that is up to date.
        Follower = "follower",
        /// A follower that hears of the change only after the call has begun.
        Lagging = "lagging",
        /// A follower that does not hear of the change while the call lasts.
        CutOff = "cut-off",
        /// The former leader, which was cut off while its successor made the change. Before a new call, it was also paused.
        Deposed = "deposed",
        /// A follower that has just restarted.
        Restarted = "restarted",
        /// A follower that has got the change in a snapshot.
        CaughtUp = "caught-up",
        /// A member that has just joined.
        Joined = "joined",
    }
}

axis! {
    /// The time of the call, relative to the change.
    Phase {
        /// The call begins after the change has returned.
        After = "after",
        /// The change commits while the call is held after its check.
        Held = "held",
        /// A stream or a waiting call is open across the change.
        Open = "open",
    }
}

axis! {
    /// The credential of the caller.
    Credential {
        /// A simple token from a login.
        SimpleToken = "simple",
        /// A JWT from a login.
        Jwt = "jwt",
        /// A JWT from an identity provider.
        ProviderToken = "provider",
        /// A client certificate.
        Certificate = "certificate",
        /// A password, which each request of the v2 API carries.
        Password = "password",
    }
}

axis! {
    /// The protocol of the call.
    Transport {
        /// gRPC.
        Grpc = "grpc",
        /// The JSON gateway, or the v2 API.
        Json = "json",
    }
}

axis! {
    /// The members' `--max-staleness`.
    Staleness {
        /// Without the flag.
        Default = "default",
        /// With a bound for all calls.
        Bounded = "bounded",
        /// With `off`.
        Unbounded = "unbounded",
    }
}
