//! Adapts a generated plan to JWTs. Chooses the signing method, the members that handle logins, and the logins that are
//! replaced by a JWT that the client signs itself.

use crate::plan::{
    ClientSpec, ClusterSpec, ExternalJwt, Fault, FaultKind, JwtConfig, MemberSelector, Plan,
    PlanStep, RunExpectations,
};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Signing methods. The fast ones are listed twice, so that they are chosen more often.
const METHODS: [&str; 6] = ["EdDSA", "EdDSA", "ES256", "ES256", "HS256", "RS256"];

/// Choices for the token TTL, in seconds. The short ones expire during the run.
const TTLS_S: [u64; 5] = [2, 4, 10, 60, 300];

/// Upper bound on the size of most clock jumps, in milliseconds. It is of the same order of magnitude as the token
/// TTLs.
const JUMP_MS_MAX: i64 = 12_000;

/// Switches a broad plan to JWTs.
pub(in crate::fuzz) fn add_broad(plan: &mut Plan, rng: &mut Rng) {
    let config = random_config(&plan.cluster, rng);
    adapt_logins(&mut plan.clients, &config, &plan.cluster, rng);
    limit_clock_jumps(&mut plan.faults, rng);
    if loses_only_signer(&config, &plan.cluster, &plan.faults) {
        plan.expect = RunExpectations::default();
    }
    plan.cluster.signed_tokens = Some(config);
}

/// Switches a focused plan to JWTs.
pub(in crate::fuzz) fn add_focused(plan: &mut Plan, rng: &mut Rng) {
    let mut config = random_config(&plan.cluster, rng);
    // Use the fast method. Broad plans cover the others, which take longer than the rest of a call.
    config.method = "HS256".to_owned();
    config.verify_only.clear();
    adapt_logins(&mut plan.clients, &config, &plan.cluster, rng);
    plan.cluster.signed_tokens = Some(config);
}

fn random_config(cluster: &ClusterSpec, rng: &mut Rng) -> JwtConfig {
    let method = rng.one_of(&METHODS);
    let ttl_s = rng.one_of(&TTLS_S);
    // Member 1 can always sign, so that logins are possible.
    let others = (2..=cluster.members).filter(|_| rng.chance(0.3));
    let mut verify_only: Vec<u64> = others.collect();
    if method == "HS256" {
        verify_only.clear();
    }
    JwtConfig {
        method: method.to_owned(),
        ttl_s,
        verify_only,
    }
}

/// Returns whether `faults` permanently stop the only member that can issue tokens, after which no login can succeed.
/// `docs/server.md`: "A member that has only the public key verifies tokens and does not issue them."
fn loses_only_signer(config: &JwtConfig, cluster: &ClusterSpec, faults: &[Fault]) -> bool {
    let stops_member_1 = |fault: &Fault| match &fault.kind {
        FaultKind::Kill { member } | FaultKind::DiskRot { member, .. } => {
            *member == MemberSelector::One(1) && fault.when.for_ms.is_none()
        }
        _ => false,
    };
    (2..=cluster.members).all(|member| config.verify_only.contains(&member))
        && faults.iter().any(stops_member_1)
}

/// Directs most logins to members that have the JWT signing key. In clients without `retry`, replaces some logins with
/// a JWT that the client signs itself.
fn adapt_logins(
    clients: &mut [ClientSpec],
    config: &JwtConfig,
    cluster: &ClusterSpec,
    rng: &mut Rng,
) {
    let signs = |member: &u64| !config.verify_only.contains(member);
    let signers: Vec<u64> = (1..=cluster.members).filter(signs).collect();
    for client in clients {
        for step in &mut client.steps {
            let Op::Login { user, .. } = &step.op else {
                continue;
            };
            if !client.retry && rng.chance(0.4) {
                let user = user.to_string();
                replace_login_with_external_token(step, user, rng);
            } else if !config.verify_only.is_empty() && (client.retry || rng.chance(0.9)) {
                step.when.member = Some(MemberSelector::Rotate(signers.clone()));
            }
        }
    }
}

/// Replaces a login with an AuthStatus call. The client then signs a JWT for `user` itself, using the auth revision
/// from the response.
fn replace_login_with_external_token(step: &mut PlanStep, user: String, rng: &mut Rng) {
    step.op = Op::AuthStatus {};
    step.when.issue = Some(ExternalJwt {
        user,
        ttl_s: rng.one_of(&TTLS_S),
        revision_off: rng.one_of(&[0, 0, 0, 0, 0, 0, -1, 1]),
        forged: rng.chance(0.05),
    });
}

/// Limits most clock jumps to `JUMP_MS_MAX`, so that they are comparable to the token TTLs.
fn limit_clock_jumps(faults: &mut [Fault], rng: &mut Rng) {
    for fault in faults {
        if let FaultKind::ClockJump { ms, .. } = &mut fault.kind
            && rng.chance(0.8)
        {
            *ms %= JUMP_MS_MAX;
        }
    }
}
