//! Rules for leases. `model/leases.rs` and `model/leased_keys.rs` define what each lease request does to the state.
//!
//! - **Simulated Gatehouse** logs grants, renewals and expiries. [`expiry`] checks the time of each expiry against these
//!   entries. Responses are compared with the model like all others, in [`replay`](super::replay) and [`keys`](super::keys).
//! - **Simulated etcd** does not log renewals. [`etcd_lifetimes`] bounds their times by the clients' calls, and checks the
//!   expiries and what lease calls report.
//! - **Real clusters** record no expiries, so a history in which a lease may have expired is undecided. [`live_keys`]
//!   checks the keys of each lease. Its check that only readable keys are listed also applies to simulated etcd.

pub(crate) mod etcd_lifetimes;
pub(crate) mod expiry;
pub(crate) mod live_keys;
