//! Chooses the JWT settings of a generated plan, and the logins that are replaced by a JWT that the client signs itself.

use crate::fuzz::profile::FuzzProfile;
use crate::plan::{
    ClientSpec, ClusterSpec, ExternalJwt, JwtConfig, Plan, PlanStep, ProviderTokenFlaw,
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

/// Returns the JWT settings of a plan. The other profiles than `jwt` use the fastest method, and let every member sign.
pub(in crate::fuzz) fn config(
    profile: FuzzProfile,
    cluster: &ClusterSpec,
    rng: &mut Rng,
) -> JwtConfig {
    let mut config = random_config(cluster, rng);
    if profile != FuzzProfile::Jwt {
        (config.method, config.verify_only) = ("HS256".to_owned(), Vec::new());
    }
    config
}

/// Changes a focused plan (a short generated test plan with one workload), so that it uses JWTs instead of simple
/// tokens.
pub(in crate::fuzz) fn add_focused(plan: &mut Plan, rng: &mut Rng) {
    let config = config(FuzzProfile::Default, &plan.cluster, rng);
    replace_logins(&mut plan.clients, rng);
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

/// Replaces some logins of the clients that do not set `retry` by steps in which the client signs its own JWT.
fn replace_logins(clients: &mut [ClientSpec], rng: &mut Rng) {
    let clients = clients.iter_mut().filter(|client| !client.retry);
    for step in clients.flat_map(|client| &mut client.steps) {
        if let Op::Login { user, .. } = &step.op
            && rng.chance(0.4)
        {
            replace_login_with_external_token(step, user.to_string(), rng);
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

/// Turns the login `step` into one that signs a JWT for `user`, which is often invalid.
pub(in crate::fuzz) fn issue_any(mut step: PlanStep, user: &str, rng: &mut Rng) -> PlanStep {
    replace_login_with_external_token(&mut step, user.to_owned(), rng);
    if let Some(issue) = &mut step.when.issue {
        issue.flaw = rng.chance(0.3).then_some(ProviderTokenFlaw::MissingClaim);
        issue.forged = rng.chance(0.2);
    }
    step
}
