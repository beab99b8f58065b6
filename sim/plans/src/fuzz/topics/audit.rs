//! Enables the audit log in some generated plans, and adds clients that make auth changes and abandon logins.

use crate::fuzz::ops::{grant_role, revoke_role};
use crate::fuzz::profile::FuzzProfile;
use crate::fuzz::steps::{ANY_MEMBER, after, login_step, new_client};
use crate::plan::{AuditLevel, ClientSpec, MemberSelector, Plan};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Name of both the user and the role that the audit log workload creates. The role has no permissions, and is granted
/// only to this user. No other workload uses the user or the role.
const NAME: &str = "audited";

/// Longest pause before an auth change, in milliseconds.
const PAUSE_MS_MAX: u64 = 250;

/// Enables the audit log in a random share of the plans. The share is highest for the `disk` profile, which has the
/// most power cuts and snapshots. Except in the `v2` profile and in plans without users, also adds a client that makes
/// auth changes for the log to record, and one that gives up on its logins.
pub(in crate::fuzz) fn add(profile: FuzzProfile, plan: &mut Plan, rng: &mut Rng) {
    let share = match profile {
        FuzzProfile::Disk => 0.3,
        _ => 0.1,
    };
    if !rng.chance(share) {
        return;
    }
    plan.cluster.audit =
        Some(rng.one_of(&[AuditLevel::Auth, AuditLevel::Writes, AuditLevel::Reads]));
    if profile == FuzzProfile::V2 || plan.liveness.is_none() {
        return;
    }
    let add_user = Op::UserAdd {
        user: NAME.into(),
        password: format!("{NAME}-1").into(),
    };
    let mut ops = vec![Op::RoleAdd { role: NAME.into() }, add_user];
    // A revocation is rejected if the user does not have the role at that moment.
    ops.extend((0..rng.between(4, 12)).map(|_| match rng.chance(0.5) {
        true => grant_role(NAME, NAME),
        false => revoke_role(NAME, NAME),
    }));
    let mut steps = vec![login_step("root")];
    steps.extend(ops.into_iter().map(|op| after(0, PAUSE_MS_MAX, op)));
    plan.clients.push(ClientSpec {
        retry: true,
        ..new_client("audited-admin", ANY_MEMBER, steps)
    });
    plan.clients.push(impatient_client(rng));
}

/// Returns a client that gives up on its logins after a few milliseconds.
fn impatient_client(rng: &mut Rng) -> ClientSpec {
    let steps = (0..rng.between(2, 6)).flat_map(|_| {
        let mut login = login_step("root");
        login.when.timeout_ms = Some(rng.between(1, 30));
        // A timeout closes the connection. This call opens the next one, so that the login is sent at once.
        [after(0, PAUSE_MS_MAX, Op::AuthStatus {}), login]
    });
    let steps = steps.collect();
    new_client("impatient-user", MemberSelector::One(1), steps)
}
