//! The axes of the matrix other than the call and the change.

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
        /// The former leader, which was paused while its successor made the change, and still believes that it leads.
        Deposed = "deposed",
        /// A follower that was down during the change, and has just restarted.
        Restarted = "restarted",
        /// A follower that has got the change in a snapshot.
        CaughtUp = "caught-up",
        /// A member that has just joined, and has no data yet.
        Joined = "joined",
        /// A follower that hears of everything late, while calls keep arriving.
        Distant = "distant",
        /// A follower whose first messages about the call are lost.
        Lossy = "lossy",
        /// A follower of a cluster in which the alarm NOSPACE is raised.
        NoSpace = "no-space",
        /// A follower whose watcher has stopped reading, so that its events pile up.
        Congested = "congested",
        /// A follower of a cluster that has just been upgraded from an older version.
        Upgraded = "upgraded",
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
