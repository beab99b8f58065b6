//! Tests with generated correct histories, in which members lag and restart, tokens expire and responses are lost. The
//! checker must accept all of them, and reject them once they are mutated.

mod corruptions;

pub(super) use corruptions::assert_rejected;

use super::assert_passes;
use crate::record::{History, SimpleTokenSettings};
use crate::support::random::thorough;
use crate::synthetic::{HistoryGeneratorOptions, generate_with};
use crate::verdict::VerdictKind;

/// Number of histories to generate.
const RUNS: u64 = 150;

/// Token settings with a short TTL and a low limit on the number of tokens, so that tokens expire and are evicted.
pub(super) const RULES: SimpleTokenSettings = SimpleTokenSettings {
    ttl_ms: 100,
    per_user_max: 5,
    total_max: 8,
    drift_ppm: 0,
};

/// Generates a random history of a cluster that behaves correctly. The same seed always gives the same history.
pub(super) fn generate(seed: u64) -> History {
    generate_with(seed, &HistoryGeneratorOptions::with_faults(RULES)).0
}

#[test]
fn generated_correct_histories_pass() {
    let mut seen = crate::passes::gatehouse::CallCounts::default();
    for seed in 0..RUNS {
        let history = generate(seed);
        assert_passes(&history);
        let counts = crate::passes::gatehouse::count(&history);
        seen.allowed += counts.allowed;
        seen.denied += counts.denied;
        seen.logins_ok += counts.logins_ok;
        seen.logins_refused += counts.logins_refused;
        seen.unknown += counts.unknown;
    }
    let least = [
        seen.allowed,
        seen.denied,
        seen.logins_ok,
        seen.logins_refused,
        seen.unknown,
    ];
    assert!(least.iter().all(|count| *count > 5 * RUNS), "{seen:?}");
}

#[test]
fn checker_detects_a_password_check_that_skips_read_index() {
    let mut options = HistoryGeneratorOptions::with_faults(RULES);
    options.skips_login_read_index = true;
    let mut found = 0;
    for seed in 0..RUNS {
        let verdict = super::verdict_of(&generate_with(seed, &options).0);
        if verdict.kind != VerdictKind::Ok {
            // The property is `judge` if only the client-only cross-check finds the violation.
            let property = verdict.property.as_deref();
            assert!(
                matches!(property, Some("P5" | "judge")),
                "seed {seed}: {verdict:?}"
            );
            found += 1;
            // Explaining a violation is slow.
            if found == thorough(2, RUNS) {
                break;
            }
        }
    }
    assert!(found > 0);
}
