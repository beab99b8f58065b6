//! Adds JWT keys that rotate, and tokens from an identity provider, to a generated plan that uses JWTs.

use crate::fuzz::ops::{add_user, grant_role, plain_get, plain_put, serializable_get};
use crate::fuzz::steps::{
    ANY_MEMBER, after, exactly, insert_before_auth_enable, login_step, new_client,
    set_delay_if_absent,
};
use crate::plan::{
    ClientSpec, ExternalJwt, JwtKeyRotationSchedule, MemberSelector, Plan, PlanStep,
    ProviderTokenFlaw, RandomRange,
};
use crate::rng::Rng;
use gatehouse_judge::record::{Op, WatchRequest};

/// Probability that a generated plan that uses JWTs also rotates the JWT keys during the run.
const SEED_SHARE: f64 = 0.3;

/// Time for which the clients that test JWT key rotation run, in milliseconds. It is long enough for one complete
/// rotation.
const DURATION_MS: u64 = 7_000;

/// Name of the user for the clients that test JWT key rotation. No other client changes this user, so that the user's
/// tokens stay valid.
pub(super) const USER: &str = "service";

/// The key in the key-value store that clients write and watch while the JWT keys rotate.
pub(super) const KEY: &str = "rotation";

/// A key that is watched but never written, so that only the removal of a JWT key can end the watch.
const IDLE_KEY: &str = "rotation-idle";

/// Probability that one member of a plan with key rotations publishes its state late.
const LAG_SHARE: f64 = 0.3;

/// Adds JWT key rotations to a random share of the generated plans that use JWTs. Such a plan also gets:
///
/// - clients that use tokens issued before, during and after a rotation;
/// - a client that presents invalid tokens;
/// - in some plans, a member that lags, so that tokens are newer than its state;
/// - JWTs from an external identity provider, in place of some JWTs that the clients would sign themselves.
pub(in crate::fuzz) fn add(plan: &mut Plan, rng: &mut Rng) {
    let config = plan.cluster.signed_tokens.as_mut();
    let Some(config) = config.filter(|_| rng.chance(SEED_SHARE)) else {
        return;
    };
    // ES512 is by far the slowest method.
    config.method = if rng.chance(0.12) { "ES512" } else { "EdDSA" }.to_owned();
    let verifiers = config.verify_only.clone();
    config.key_files = Some(JwtKeyRotationSchedule {
        rotations: 2,
        after_ms: RandomRange { low: 0, high: 500 },
        gap_ms: RandomRange { low: 0, high: 200 },
        // A token can still be unexpired when its key is removed. That also happens when an operator removes a stolen
        // key at once.
        keep_old_ms: exactly(rng.one_of(&[0, 0, 2_000])),
        half_written_percent: rng.one_of(&[0, 0, 40, 80]),
    });
    let steps = plan.clients.iter_mut().flat_map(|client| &mut client.steps);
    for issue in steps.filter_map(|step| step.when.issue.as_mut()) {
        if rng.chance(0.6) {
            (issue.provider, issue.revision_off) = (true, 0);
        }
    }
    insert_before_auth_enable(&mut plan.setup, add_user(USER));
    insert_before_auth_enable(&mut plan.setup, grant_role(USER, "root"));
    plan.clients.extend([
        token_user(rng),
        watcher("token-watcher", KEY),
        watcher("idle-token-watcher", IDLE_KEY),
        deleted_user(rng),
        invalid_token_user(&verifiers, rng),
    ]);
    if rng.chance(LAG_SHARE) {
        let member = rng.between(1, plan.cluster.members);
        let ms = RandomRange { low: 5, high: 40 };
        set_delay_if_absent(&mut plan.windows, "commit-to-publish", Some(member), ms);
    }
}

/// Returns a step that gets a token for `user` from the identity provider.
pub(super) fn provider_token(user: &str) -> PlanStep {
    let mut step = PlanStep::plain(Op::AuthStatus {});
    step.when.issue = Some(ExternalJwt {
        user: user.to_owned(),
        ttl_s: 300,
        provider: true,
        ..ExternalJwt::default()
    });
    step
}

/// Returns a client that repeatedly gets a new JWT while the JWT keys rotate, either by a login or from the identity
/// provider. The client also keeps using its earlier JWTs.
fn token_user(rng: &mut Rng) -> ClientSpec {
    const CALLS: u64 = 28;
    let mut steps = Vec::new();
    let mut sessions = 0;
    for call in 0..CALLS {
        let mut session = rng.between(1, sessions);
        if call % 4 == 0 {
            sessions += 1;
            session = sessions;
            let mut step = new_token(rng);
            step.when.session = Some(format!("token-{session}"));
            steps.push(step);
        }
        let op = match rng.between(1, 4) {
            1 => plain_get(KEY),
            2 => serializable_get(KEY),
            _ => plain_put(KEY, &format!("rotation-{call}")),
        };
        let mut step = after(0, 2 * DURATION_MS / CALLS, op);
        step.when.session = Some(format!("token-{session}"));
        steps.push(step);
    }
    new_client("token-user", ANY_MEMBER, steps)
}

/// Returns a step that logs in, or gets a valid or invalid token from the identity provider.
fn new_token(rng: &mut Rng) -> PlanStep {
    let mut step = provider_token(USER);
    match (rng.between(1, 10), &mut step.when.issue) {
        (1, Some(issue)) => issue.wrong_audience = true,
        (2, Some(issue)) => issue.user = "root".to_owned(),
        (3..=6, _) => {
            step = login_step(USER);
            // Member 1 can always sign.
            step.when.member = Some(MemberSelector::One(1));
        }
        _ => {}
    }
    step
}

/// Returns a step that signs a token in etcd's format for `user`, with the current auth revision plus `revision_off`.
fn cluster_token(user: &str, revision_off: i64) -> PlanStep {
    let mut step = provider_token(user);
    if let Some(issue) = &mut step.when.issue {
        (issue.provider, issue.revision_off) = (false, revision_off);
    }
    step
}

/// Returns a client that makes one call with each of several invalid tokens. It also logs in at one of `verifiers`, the
/// members that cannot sign.
fn invalid_token_user(verifiers: &[u64], rng: &mut Rng) -> ClientSpec {
    const TOKENS: u64 = 10;
    let mut steps = Vec::new();
    for number in 0..TOKENS {
        let mut step = provider_token(USER);
        if rng.chance(0.1) {
            step = cluster_token(USER, rng.one_of(&[1, 1_000]));
        } else if let Some(issue) = &mut step.when.issue {
            issue.flaw = Some(rng.one_of(&ProviderTokenFlaw::ALL));
            // The lifetime is the time by which such a token's `nbf` claim exceeds the tolerance.
            if issue.flaw == Some(ProviderTokenFlaw::NotYetValid) {
                issue.ttl_s = 2 + number;
            }
        }
        let op = match rng.between(1, 3) {
            1 => plain_get(KEY),
            2 => serializable_get(KEY),
            _ => plain_put(KEY, &format!("invalid-{number}")),
        };
        steps.extend([step, after(0, DURATION_MS / TOKENS, op)]);
    }
    if let Some(member) = rng.pick(verifiers) {
        let mut login = login_step(USER);
        login.when.member = Some(MemberSelector::One(*member));
        steps.push(login);
    }
    new_client("invalid-token-user", ANY_MEMBER, steps)
}

/// Returns a client that watches `key` during a JWT key rotation. The rotation removes the key that signed the
/// client's token.
fn watcher(name: &str, key: &str) -> ClientSpec {
    let watch = Op::Watch(WatchRequest {
        key: key.into(),
        range_end: "".into(),
        start_revision: 0,
        for_ms: DURATION_MS,
        options: Default::default(),
    });
    let steps = vec![provider_token(USER), PlanStep::plain(watch)];
    new_client(name, ANY_MEMBER, steps)
}

/// Returns a client that tests the JWT of a deleted user. The client gets the JWT from the identity provider before the
/// user exists. It then creates the user and makes calls with the JWT. Finally, it deletes the user and makes calls
/// with the same JWT again. After each change, it also uses a token with the new auth revision at once.
fn deleted_user(rng: &mut Rng) -> ClientSpec {
    let in_session = |mut step: PlanStep| {
        step.when.session = Some("guest".to_owned());
        step
    };
    let in_new_session = |mut step: PlanStep| {
        step.when.session = Some("new".to_owned());
        step
    };
    let mut steps = vec![provider_token(USER), in_session(provider_token("guest"))];
    let user = "guest".into();
    for change in [add_user("guest"), Op::UserDelete { user }] {
        steps.push(after(0, 300, change));
        let mut reads = [
            vec![in_session(PlanStep::plain(serializable_get(KEY)))],
            vec![
                in_new_session(cluster_token(USER, 0)),
                in_new_session(PlanStep::plain(serializable_get(KEY))),
            ],
        ];
        if rng.chance(0.5) {
            reads.reverse();
        }
        steps.extend(reads.concat());
        // These calls need no permission, so only the validity of the token decides them.
        for _ in 0..2 {
            let op = match rng.chance(0.5) {
                true => Op::Leases {},
                false => Op::Status {},
            };
            steps.push(in_session(PlanStep::plain(op)));
        }
    }
    new_client("token-guest", ANY_MEMBER, steps)
}
