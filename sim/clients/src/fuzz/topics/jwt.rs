//! Adapts a generated plan to JWTs. Chooses the signing method, the members that handle logins, and the logins that are
//! replaced by a JWT that the client signs itself.

use crate::fuzz::ops::plain_get;
use crate::fuzz::steps::{ANY_MEMBER, after, login_step, new_client};
use crate::plan::{
    ClientSpec, ClusterSpec, ExternalJwt, Fault, FaultKind, JwtConfig, MemberSelector, Plan,
    PlanStep, ProviderTokenFlaw, RunExpectations,
};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// JWT signing methods from which a generated plan picks one. Fast methods are listed several times, so that they are
/// picked more often.
const METHODS: [&str; 20] = [
    "EdDSA", "EdDSA", "EdDSA", "EdDSA", "ES256", "ES256", "ES256", "ES256", "ES256", "ES384",
    "ES512", "HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512",
];

/// Token TTLs from which a generated plan picks one, in seconds. With the short TTLs, tokens expire during the run.
const TTLS_S: [u64; 5] = [2, 4, 10, 60, 300];

/// Bound to which most generated clock jumps are reduced, in milliseconds. It has the same order of magnitude as the
/// token TTLs. A few jumps are left larger.
const JUMP_MS_MAX: i64 = 12_000;

/// Changes a broad plan (a generated test plan with many workloads), so that it uses JWTs instead of simple tokens.
pub(in crate::fuzz) fn add_broad(plan: &mut Plan, rng: &mut Rng) {
    let config = random_config(&plan.cluster, rng);
    adapt_logins(&mut plan.clients, &config, &plan.cluster, rng);
    limit_clock_jumps(&mut plan.faults, rng);
    if loses_only_signer(&config, &plan.cluster, &plan.faults) {
        plan.expect = RunExpectations::default();
    }
    plan.cluster.signed_tokens = Some(config);
}

/// Changes a focused plan (a short generated test plan with one workload), so that it uses JWTs instead of simple
/// tokens.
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
    if method.starts_with("HS") {
        verify_only.clear();
    }
    JwtConfig {
        method: method.to_owned(),
        ttl_s,
        verify_only,
        key_files: None,
        varied_formats: true,
    }
}

/// Returns whether `faults` permanently stop the only member that can sign JWTs. No login can succeed after that, as
/// `docs/auth.md` explains: "A member that has only the public key verifies tokens and does not issue them."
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

/// Adapts the clients' login steps to JWTs. Most logins are directed to members that have the JWT signing key. In a
/// client that does not set `retry`, some logins are replaced by a step in which the client signs its own JWT.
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

/// Turns the login `step` into an AuthStatus call. Instead of logging in, the client then signs its own JWT for `user`,
/// with the auth revision from the AuthStatus response.
fn replace_login_with_external_token(step: &mut PlanStep, user: String, rng: &mut Rng) {
    step.op = Op::AuthStatus {};
    step.when.issue = Some(ExternalJwt {
        user,
        ttl_s: rng.one_of(&TTLS_S),
        revision_off: rng.one_of(&[0, 0, 0, 0, 0, 0, 0, 0, 0, -1, 1, 1_000]),
        forged: rng.chance(0.05),
        ..ExternalJwt::default()
    });
}

/// Reduces most of the clock jumps in `faults` to less than `JUMP_MS_MAX`, so that their size is comparable to the
/// token TTLs.
fn limit_clock_jumps(faults: &mut [Fault], rng: &mut Rng) {
    for fault in faults {
        if let FaultKind::ClockJump { ms, .. } = &mut fault.kind
            && rng.chance(0.8)
        {
            *ms %= JUMP_MS_MAX;
        }
    }
}

/// Adds a client that signs its own JWTs, of which some are invalid. It logs in first, because AuthStatus needs a token
/// before etcd 3.7.
pub(in crate::fuzz) fn add_issuer(plan: &mut Plan, rng: &mut Rng) {
    let mut steps = Vec::new();
    for _ in 0..2 {
        let mut step = after(20, 200, Op::AuthStatus {});
        replace_login_with_external_token(
            &mut step,
            rng.one_of(&["root", "alice"]).to_owned(),
            rng,
        );
        if let Some(issue) = &mut step.when.issue {
            issue.flaw = rng.chance(0.3).then_some(ProviderTokenFlaw::MissingClaim);
            issue.forged = rng.chance(0.2);
        }
        steps.extend([login_step("root"), step, PlanStep::plain(plain_get("a"))]);
    }
    plan.clients.push(new_client("issuer", ANY_MEMBER, steps));
}
