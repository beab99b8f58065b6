//! Selects the optional checks of a generated plan.

use super::profile::FuzzProfile;
use crate::plan::{ExtraCheck, Plan};
use crate::rng::Rng;

/// Probability that a plan has one particular check.
const SHARE: f64 = 0.2;

/// Returns the probability that a plan has a sequence, which takes three times the CPU time of the plan itself.
fn sequence_share(profile: FuzzProfile) -> f64 {
    match profile {
        FuzzProfile::Auth => 0.1,
        FuzzProfile::Default => 0.35,
        _ => 0.55,
    }
}

/// Adds a random selection of checks to `plan`.
pub(super) fn add(profile: FuzzProfile, plan: &mut Plan, rng: &mut Rng) {
    // Few plans use certificates or key files, and both have log lines of their own.
    let signed = plan.cluster.signed_tokens.as_ref();
    let has_rare_credentials = signed.is_some_and(|signed| signed.key_files.is_some())
        || plan
            .clients
            .iter()
            .any(|client| client.certificate.is_some());
    for check in [
        ExtraCheck::Backups,
        ExtraCheck::Metrics,
        ExtraCheck::Log,
        ExtraCheck::InvalidRequests,
    ] {
        if rng.chance(SHARE) || check == ExtraCheck::Log && has_rare_credentials {
            plan.checks.push(check);
        }
    }
    let sequences: &[ExtraCheck] = match profile {
        FuzzProfile::V2 => &[
            ExtraCheck::V2Sequence,
            ExtraCheck::V2Sequence,
            ExtraCheck::BackupSequence,
        ],
        FuzzProfile::Jwt => &[
            ExtraCheck::JwtSequence,
            ExtraCheck::JwtSequence,
            ExtraCheck::PeerSequence,
        ],
        FuzzProfile::Disk => &[
            ExtraCheck::FileSequence,
            ExtraCheck::RestartSequence,
            ExtraCheck::SpaceSequence,
            ExtraCheck::AlarmSequence,
            ExtraCheck::LimitSequence,
        ],
        FuzzProfile::Auth => &[ExtraCheck::AlarmSequence, ExtraCheck::RestartSequence],
        _ => &[
            ExtraCheck::KeySequence,
            ExtraCheck::KeySequence,
            ExtraCheck::ElectionSequence,
        ],
    };
    if rng.chance(sequence_share(profile)) {
        plan.checks.push(rng.one_of(sequences));
    } else if profile == FuzzProfile::Disk && rng.chance(SHARE) {
        plan.checks.push(ExtraCheck::RecoverySequence);
    }
}
