//! The coverage points that the plans of each profile are known to reach. Only these are required of a campaign.

use gatehouse_sim::fuzz::FuzzProfile::{Auth, Default, Disk, Jwt};
use gatehouse_sim::run_name::profile_of;

/// Whether enough runs of the plans called `scenario` must reach `point`.
pub(crate) fn is_expected(scenario: &str, point: &str) -> bool {
    let profiles: &[_] = match point {
        "admin-recreated-in-flight" => &[Auth, Disk],
        "auth-changed-in-flight" => &[Default, Auth, Disk],
        "claim-expired" | "claim-too-old" | "power-cut-in-commit" | "token-wait-timed-out" => {
            &[Default, Disk, Jwt]
        }
        "lease-expiry-outrun" => &[Default],
        "stopped-for-disk" => &[Disk],
        "verifier-leads" => &[Jwt],
        // The other profiles test workloads of their own.
        _ => &[Default, Auth, Disk, Jwt],
    };
    profile_of(scenario).is_none_or(|profile| profiles.contains(&profile))
}
