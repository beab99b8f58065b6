//! Generates the main clients of a broad plan. Admin clients change users and roles. Ordinary clients log in and use
//! their token on various members, use another client's token, or send no token.

use super::calls::admin::{AdminCallGenerator, any_password};
use super::calls::key_value::KeyValueCallGenerator;
use super::initial_state::{InitialKeysAndPermissions, ORDINARY_USERS};
use super::ops::password;
use super::steps::{ANY_MEMBER, LEADER, after, after_pause, new_client};
use crate::plan::{
    ClientSpec, ClusterSpec, MemberRole, MemberSelector, PlanStep, RandomRange, RunExpectations,
};
use crate::rng::Rng;
use gatehouse_judge::record::Op;
use gatehouse_judge::text::Text;

/// Upper bounds on the pause between a client's calls, in milliseconds. One bound is picked at random. The lowest bound
/// makes a client busy, and the highest makes it mostly idle.
const PAUSES_MS: [u64; 3] = [50, 400, 1_500];

/// The behaviour of a client that is not an admin.
#[derive(Clone, Copy, Debug)]
enum ClientBehaviour {
    /// The client logs in once and uses that token for all its calls.
    LogsInOnce,
    /// The client logs in again every few calls.
    LogsInOften,
    /// The client does not log in. It uses the token from another client's login as the user `alice`.
    BorrowsToken,
    /// The client does not log in, and sends no token.
    Anonymous,
    /// The client makes all of its gets serializable.
    SerializableReads,
    /// The client sends puts as a user who has no permissions at the start.
    Unauthorised,
}

const BEHAVIOURS: [ClientBehaviour; 8] = [
    ClientBehaviour::LogsInOnce,
    ClientBehaviour::LogsInOnce,
    ClientBehaviour::LogsInOften,
    ClientBehaviour::LogsInOften,
    ClientBehaviour::BorrowsToken,
    ClientBehaviour::Anonymous,
    ClientBehaviour::SerializableReads,
    ClientBehaviour::Unauthorised,
];

pub(super) fn clients(
    initial_state: &InitialKeysAndPermissions,
    cluster: &ClusterSpec,
    rng: &mut Rng,
) -> Vec<ClientSpec> {
    let admin_calls = AdminCallGenerator::new(rng);
    let mut data_calls = KeyValueCallGenerator::new(rng);
    let calls = (&admin_calls, &mut data_calls);
    let mut clients = vec![admin_client(
        "admin",
        "root",
        initial_state,
        cluster,
        calls,
        rng,
    )];
    if rng.chance(0.6) {
        let calls = (&admin_calls, &mut data_calls);
        clients.push(admin_client(
            "boss",
            "boss",
            initial_state,
            cluster,
            calls,
            rng,
        ));
    }
    // Alice is in every plan, because other clients use her permissions and her token.
    clients.push(alice_client(cluster, &mut data_calls, rng));
    for number in 1..=rng.between(1, 4) {
        let behaviour = rng.one_of(&BEHAVIOURS);
        let name = format!("client-{number}");
        clients.push(ordinary_client(
            &name,
            behaviour,
            cluster,
            &mut data_calls,
            rng,
        ));
    }
    clients
}

/// Returns the minimum activity that a run must show for its result to be meaningful. At least one call must be
/// allowed. If the set-up enables auth, at least one login must also succeed.
pub(super) fn expect(initial_state: &InitialKeysAndPermissions) -> RunExpectations {
    RunExpectations {
        logins_ok: u64::from(initial_state.auth_on),
        allowed: 1,
        ..RunExpectations::default()
    }
}

fn pause(rng: &mut Rng) -> RandomRange {
    let high = rng.one_of(&PAUSES_MS);
    RandomRange { low: 0, high }
}

fn random_members(cluster: &ClusterSpec, rng: &mut Rng) -> MemberSelector {
    match rng.between(1, 6) {
        1 => LEADER,
        2 => MemberSelector::Named(MemberRole::Follower),
        3 => MemberSelector::Named(MemberRole::LastFollower),
        4 => MemberSelector::One(rng.between(1, cluster.members)),
        _ => ANY_MEMBER,
    }
}

fn login(user: &str, password: Text, pause: RandomRange) -> PlanStep {
    let login = Op::Login {
        user: user.into(),
        password,
    };
    after_pause(pause, login)
}

fn admin_client(
    name: &str,
    user: &str,
    initial_state: &InitialKeysAndPermissions,
    cluster: &ClusterSpec,
    (calls, data): (&AdminCallGenerator, &mut KeyValueCallGenerator),
    rng: &mut Rng,
) -> ClientSpec {
    let mut steps = Vec::new();
    if !initial_state.auth_on && user == "root" {
        steps.push(after(0, 1_000, Op::AuthEnable {}));
    }
    steps.push(login(
        user,
        password(user, 1).into(),
        RandomRange::default(),
    ));
    // `root` never loses its permissions, so this put gives every run an allowed call.
    if user == "root" {
        steps.push(after(0, 0, data.put(rng)));
    }
    for _ in 0..rng.between(3, 8) {
        let pause = pause(rng);
        for (at, op) in calls.generate(rng).into_iter().enumerate() {
            // The calls of one action follow each other closely.
            let pause = if at == 0 {
                pause
            } else {
                RandomRange { low: 0, high: 50 }
            };
            steps.push(after_pause(pause, op));
        }
    }
    if user == "root" {
        // Faults may have made the first login fail, and the client's member may be permanently down. Log in and put
        // again, on any member.
        let mut last = [
            login(user, password(user, 1).into(), pause(rng)),
            after(0, 0, data.put(rng)),
        ];
        for step in &mut last {
            step.when.member = Some(ANY_MEMBER);
        }
        // Repeat the put, because a response can be lost when its member fails.
        last[1].when.repeat = Some(3);
        steps.extend(last);
    }
    let member = random_members(cluster, rng);
    ClientSpec {
        retry: user == "root" || rng.chance(0.5),
        ..new_client(name, member, steps)
    }
}

fn alice_client(
    cluster: &ClusterSpec,
    calls: &mut KeyValueCallGenerator,
    rng: &mut Rng,
) -> ClientSpec {
    let mut first = login("alice", "alice-1".into(), RandomRange { low: 0, high: 200 });
    first.when.label = Some("alice-in".to_owned());
    let mut steps = vec![first];
    for _ in 0..rng.between(4, 10) {
        let op = calls.generate(rng);
        steps.push(after_pause(pause(rng), op));
    }
    let member = random_members(cluster, rng);
    ClientSpec {
        retry: true,
        ..new_client("alice", member, steps)
    }
}

fn ordinary_client(
    name: &str,
    behaviour: ClientBehaviour,
    cluster: &ClusterSpec,
    calls: &mut KeyValueCallGenerator,
    rng: &mut Rng,
) -> ClientSpec {
    let user = match behaviour {
        ClientBehaviour::Unauthorised => "dave",
        _ => rng.one_of(&ORDINARY_USERS),
    };
    let login_member = rng.chance(0.4).then(|| random_members(cluster, rng));
    let mut steps = Vec::new();
    if !matches!(
        behaviour,
        ClientBehaviour::BorrowsToken | ClientBehaviour::Anonymous
    ) {
        let mut first = login(user, any_password(user, rng), pause(rng));
        first.when.member = login_member;
        steps.push(first);
    }
    for number in 1..=rng.between(3, 10) {
        if matches!(behaviour, ClientBehaviour::LogsInOften) && number % 3 == 0 {
            steps.push(login(user, any_password(user, rng), pause(rng)));
        }
        steps.push(one_call(behaviour, calls, rng));
    }
    let member = random_members(cluster, rng);
    ClientSpec {
        retry: rng.chance(0.4),
        ..new_client(name, member, steps)
    }
}

fn one_call(
    behaviour: ClientBehaviour,
    calls: &mut KeyValueCallGenerator,
    rng: &mut Rng,
) -> PlanStep {
    let op = match behaviour {
        ClientBehaviour::Unauthorised => calls.put(rng),
        ClientBehaviour::SerializableReads => match calls.generate(rng) {
            Op::Get {
                key,
                range_end,
                limit,
                count_only,
                in_parts,
                ..
            } => Op::Get {
                key,
                range_end,
                serializable: true,
                limit,
                revision: 0,
                count_only,
                in_parts,
            },
            other => other,
        },
        _ => calls.generate(rng),
    };
    let mut step = after_pause(pause(rng), op);
    step.when.anonymous = matches!(behaviour, ClientBehaviour::Anonymous);
    if matches!(behaviour, ClientBehaviour::BorrowsToken) {
        step.when.use_token_of = Some("alice-in".to_owned());
    }
    if rng.chance(0.1) {
        step.when.repeat = Some(rng.between(2, 6));
    }
    if rng.chance(0.1) {
        step.when.timeout_ms = Some(rng.between(50, 1_000));
    }
    step
}
