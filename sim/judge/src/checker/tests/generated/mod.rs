//! Generates random correct histories, with concurrent clients, members that lag and restart, lost responses and a
//! cluster that follows the model. The checker must accept all of them, and reject them once they are mutated.

mod clients;
mod cluster;
mod corruptions;
mod random;

pub(super) use corruptions::assert_rejected;
pub(super) use random::TestRng;

use super::assert_passes;
use super::script::*;
use crate::record::{History, Op, TokenRules};
use crate::verdict::VerdictKind;
use clients::{CallStage, GeneratedClient};
use std::collections::BTreeMap;

/// Number of histories to generate. Each has a few hundred calls.
const RUNS: u64 = 150;
/// Number of generator steps per history.
const STEPS: usize = 900;

/// Token limits with a short TTL and a small table, so that tokens expire and are evicted.
pub(super) const RULES: TokenRules = TokenRules {
    ttl_ms: 100,
    per_user_max: 5,
    total_max: 8,
    drift_ppm: 0,
};

/// Generator of one random correct history.
pub(super) struct HistoryGenerator {
    script: HistoryScript,
    random: TestRng,
    clients: Vec<GeneratedClient>,
    /// Proposals of abandoned calls, which may still be committed.
    abandoned: Vec<CallStage>,
    /// Log index and response of each committed call.
    answers: BTreeMap<u64, (u64, ScriptResponse)>,
    /// Logins that issued a token. Any client may use these tokens.
    tokens: Vec<u64>,
    /// Time of the last refresh entry of each login's token, in milliseconds.
    refreshed_ms: BTreeMap<u64, u64>,
    /// Whether logins skip ReadIndex and compare passwords with their member's possibly stale state.
    skips_barrier: bool,
}

impl HistoryGenerator {
    pub(super) fn generate(seed: u64) -> History {
        HistoryGenerator::generate_with(seed, false)
    }

    fn generate_with(seed: u64, skips_barrier: bool) -> History {
        let (script, root) = HistoryScript::with_auth_and_rules(RULES);
        let client = |number: usize| GeneratedClient {
            name: format!("c{number}"),
            token: None,
            member: 1,
            op: Op::AuthStatus {},
            stage: CallStage::Idle,
        };
        let mut run = HistoryGenerator {
            script,
            random: TestRng(seed),
            clients: (0..5).map(client).collect(),
            abandoned: Vec::new(),
            answers: BTreeMap::new(),
            tokens: vec![root],
            refreshed_ms: BTreeMap::new(),
            skips_barrier,
        };
        for _ in 0..STEPS {
            run.step();
        }
        for member in 1..=MEMBERS {
            run.script.catch_up(member);
        }
        run.script.history()
    }

    fn step(&mut self) {
        let number = usize::try_from(self.random.below(5)).unwrap();
        match self.random.below(100) {
            0..4 => self.toggle_lag(),
            4 => self.restart(),
            5 if !self.abandoned.is_empty() => {
                let late = self.abandoned.remove(0);
                self.commit(late);
            }
            6 => self.abandon_call(number),
            7..13 => self.commit_token_entry(),
            _ => {
                let stage = self.clients[number].stage;
                self.clients[number].stage = self.advance(number, stage);
            }
        }
    }
}

#[test]
fn generated_correct_histories_pass() {
    let mut seen = crate::checker::CallCounts::default();
    for seed in 0..RUNS {
        let history = HistoryGenerator::generate(seed);
        assert_passes(&history);
        let counts = crate::checker::count(&history);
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
fn password_check_without_read_index_is_detected() {
    let mut found = 0;
    for seed in 0..RUNS {
        let verdict = super::verdict_of(&HistoryGenerator::generate_with(seed, true));
        if verdict.kind != VerdictKind::Ok {
            // The property is `judge` if only the client-only cross-check finds the violation.
            let property = verdict.property.as_deref();
            assert!(
                matches!(property, Some("P5" | "judge")),
                "seed {seed}: {verdict:?}"
            );
            found += 1;
        }
    }
    assert!(found > 0);
}
