//! Signed tokens, on top of a plan like any other: how they are signed, where people log in, and what somebody signs who needs no
//! login.

use crate::chance::Rng;
use crate::plan::{Client, Cluster, Fault, FaultKind, Issue, Members, SignedTokens, Step};
use gatehouse_judge::record::Op;

/// Methods, the quick ones more often.
const METHODS: [&str; 6] = ["EdDSA", "EdDSA", "ES256", "ES256", "HS256", "RS256"];

/// How long tokens live, seconds: some end under way.
const TTLS_S: [u64; 5] = [2, 4, 10, 60, 300];

/// Farthest that most jumps of a clock go, milliseconds: about as far as tokens live.
const JUMP_MS: i64 = 12_000;

pub(super) fn tokens(cluster: &Cluster, rng: &mut Rng) -> SignedTokens {
    let method = *rng.pick(&METHODS).expect("not empty");
    let ttl_s = *rng.pick(&TTLS_S).expect("not empty");
    // The first member signs, or nobody could log in.
    let others = (2..=cluster.members).filter(|_| rng.chance(0.3));
    let mut verify_only: Vec<u64> = others.collect();
    if method == "HS256" {
        verify_only.clear();
    }
    SignedTokens {
        method: method.to_owned(),
        ttl_s,
        verify_only,
    }
}

/// Whether `faults` end the only member that can issue tokens, after which nobody can log in. `docs/server.md`: "A member that has
/// only the public key verifies tokens and does not issue them."
pub(super) fn loses_only_signer(
    signed: &SignedTokens,
    cluster: &Cluster,
    faults: &[Fault],
) -> bool {
    let ends_first = |fault: &Fault| match &fault.kind {
        FaultKind::Kill { member } | FaultKind::DiskRot { member, .. } => {
            *member == Members::One(1) && fault.when.for_ms.is_none()
        }
        _ => false,
    };
    (2..=cluster.members).all(|member| signed.verify_only.contains(&member))
        && faults.iter().any(ends_first)
}

/// Sends logins to members that sign, as a rule, and lets somebody sign tokens for some clients that give up easily.
pub(super) fn clients(
    clients: &mut [Client],
    signed: &SignedTokens,
    cluster: &Cluster,
    rng: &mut Rng,
) {
    let signs = |member: &u64| !signed.verify_only.contains(member);
    let signers: Vec<u64> = (1..=cluster.members).filter(signs).collect();
    for client in clients {
        for step in &mut client.steps {
            let Op::Login { user, .. } = &step.op else {
                continue;
            };
            if !client.retry && rng.chance(0.4) {
                let user = user.to_string();
                issue(step, user, rng);
            } else if !signed.verify_only.is_empty() && (client.retry || rng.chance(0.9)) {
                step.when.member = Some(Members::Rotate(signers.clone()));
            }
        }
    }
}

/// Makes of a login the question for the auth revision, and a token that is signed with it.
fn issue(step: &mut Step, user: String, rng: &mut Rng) {
    step.op = Op::AuthStatus {};
    step.when.issue = Some(Issue {
        user,
        ttl_s: *rng.pick(&TTLS_S).expect("not empty"),
        revision_off: *rng.pick(&[0, 0, 0, 0, 0, 0, -1, 1]).expect("not empty"),
        forged: rng.chance(0.05),
    });
}

/// Lets most clocks jump no farther than tokens live.
pub(super) fn faults(faults: &mut [Fault], rng: &mut Rng) {
    for fault in faults {
        if let FaultKind::ClockJump { ms, .. } = &mut fault.kind
            && rng.chance(0.8)
        {
            *ms %= JUMP_MS;
        }
    }
}
