//! Rules for watches. [`events`], [`options`] and [`streams`] say what a watch must deliver, given the log of either server.
//!
//! - **Simulated Gatehouse:** [`delivery`] applies them, with the exception in [`old_compactions`]. A watch must end when
//!   its user loses access. [`tokens`](super::tokens) checks that it ends with its signing key or its provider's token.
//! - **Simulated etcd:** [`etcd_delivery`] applies them, but a watch outlives its permission.
//! - **Real clusters** record no log, so [`calls_events`] compares the events with the clients' writes, and sets no
//!   deadline. Its check of permissions also applies to simulated etcd.

pub(crate) mod calls_events;
pub(crate) mod delivery;
pub(crate) mod etcd_delivery;
mod events;
pub(super) mod old_compactions;
mod options;
mod responses;
mod streams;
