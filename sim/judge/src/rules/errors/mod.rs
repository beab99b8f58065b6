//! Rules for errors and for calls without a response.
//!
//! - **Simulated Gatehouse:** [`rejections`] looks for a state that explains an error, and [`login_timeouts`] for a reason
//!   to give up a login. [`answers`] checks all other errors, and the time of each response. [`codes`] checks gRPC codes.
//! - **Simulated etcd:** [`etcd_errors`] checks the errors that no state explains, and the gRPC codes. [`etcd_timeouts`]
//!   requires a response within the time that the history's header gives.
//! - **Real clusters** have no time limits. Their denials are checked in [`access`](super::access).

pub(crate) mod answers;
pub(crate) mod codes;
pub(crate) mod etcd_errors;
pub(crate) mod etcd_timeouts;
pub(crate) mod login_timeouts;
pub(crate) mod rejections;
