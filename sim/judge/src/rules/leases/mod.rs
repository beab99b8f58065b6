//! Rules for leases. `model/leases.rs` and `model/leased_keys.rs` define what each lease request does to the state.
//!
//! - **Simulated Gatehouse** logs grants, renewals and expiries. [`expiry`] checks the time of each expiry against these
//!   entries, and [`ttls`] the times in responses. Their other fields are compared with the model, in
//!   [`replay`](crate::passes::replay).
//! - **Simulated etcd** does not log renewals. [`etcd_lifetimes`] bounds their times by the clients' calls, and checks the
//!   expiries and what lease calls report.
//! - **Real clusters** record no expiries, so a history in which a lease may have expired is undecided. [`calls_keys`]
//!   checks the keys of each lease. Its check that only readable keys are listed also applies to simulated etcd.
//!
//! Other topics treat leases like everything else that they check:
//!
//! - the permissions for a lease and its keys: `model/authorisation.rs`, and for etcd `facts/requirements.rs`;
//! - the lease of a key: `rules/watches/streams.rs` in events, and `rules/keys/etcd_responses.rs` in etcd's reads;
//! - the effect of an expiry: `passes/replay/internal_entries.rs`;
//! - [`errors`](super::errors), [`audit`](super::audit) records, and the mirror's copies in [`workloads`](super::workloads).

pub(crate) mod calls_keys;
pub(crate) mod etcd_lifetimes;
mod expiry;
mod ttls;

use crate::facts::gatehouse::leases::LeasePeriod;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::report::findings::CheckFindings;

/// Runs the rules for simulated Gatehouse.
pub(crate) fn check(pass: &RaftLogReplayState<'_>, findings: &mut CheckFindings) {
    let periods = LeasePeriod::all(pass);
    for period in &periods {
        expiry::check(pass, period, findings);
    }
    ttls::check(pass.evidence, &periods, findings);
}
