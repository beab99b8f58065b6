//! The sockets underneath all connections: TCP and Unix sockets in the real build, and simulated TCP in the simulation
//! build. Both implementations have the same interface.

#[cfg(not(simulated))]
mod real;
#[cfg(simulated)]
mod simulated;

#[cfg(not(simulated))]
pub(super) use real::{ListeningSocket, Socket, connect, open_files_max};
#[cfg(simulated)]
pub(super) use simulated::{ListeningSocket, Socket, connect, open_files_max};
