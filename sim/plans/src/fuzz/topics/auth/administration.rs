//! A workload of unusual users, roles and administrative requests. It combines the workloads of [`accounts`] and
//! [`permission_ranges`], often with an audit log and sometimes with a client certificate.

use super::{accounts, permission_ranges};
use crate::fuzz::calls::auth::auth_query;
use crate::fuzz::focused_builder::{ANONYMOUS, SingleFeaturePlanBuilder};
use crate::fuzz::initial_state::KEYS;
use crate::fuzz::ops::plain_put;
use crate::plan::AuditLevel;
use crate::rng::Rng;

/// Probability that the members write an audit log.
const AUDIT_SHARE: f64 = 0.5;

/// Probability that the cluster uses TLS and has a client with a certificate. It is low because handshakes are slow.
const CERTIFICATE_SHARE: f64 = 0.2;

pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    accounts::add(builder, rng);
    if rng.chance(0.6) {
        permission_ranges::add(builder, rng);
    }
    if rng.chance(AUDIT_SHARE) {
        let levels = [AuditLevel::Auth, AuditLevel::Reads, AuditLevel::Reads];
        builder.plan.cluster.audit = Some(rng.one_of(&levels));
    }
    let ops = (0..8).map(|value| match rng.chance(0.8) {
        true => auth_query(rng),
        false => plain_put(rng.one_of(&KEYS), &format!("q{value}")),
    });
    let (ops, member) = (ops.collect(), builder.random_member(rng));
    if rng.chance(CERTIFICATE_SHARE) {
        builder.plan.cluster.tls = true;
        let name = rng.one_of(&["root", "alice", "nobody"]);
        builder.add_client(ANONYMOUS, member, ops).certificate = Some(name.to_owned());
    } else {
        builder.add_client(rng.one_of(&["boss", "alice"]), member, ops);
    }
}
