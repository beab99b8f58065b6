//! Generates random correct histories, with concurrent clients, members that lag and restart, lost responses and a
//! cluster that follows the model. The checker must accept all of them, and reject them once they are mutated.

mod changed;
mod clients;
mod cluster;
mod random;

pub(super) use changed::is_rejected;
pub(super) use random::Random;

use super::passes;
use super::script::*;
use crate::record::{History, Op, TokenRules};
use crate::verdict::VerdictKind;
use clients::{Client, Stage};
use std::collections::BTreeMap;

/// Number of histories to generate. Each has a few hundred calls.
const RUNS: u64 = 150;
/// Number of generator steps per history.
const MOVES: usize = 900;

/// Token limits with a short TTL and a small table, so that tokens expire and are evicted.
pub(super) const RULES: TokenRules = TokenRules {
    ttl_ms: 100,
    per_user_max: 5,
    total_max: 8,
    drift_ppm: 0,
};

/// Generator of one random correct history.
pub(super) struct Run {
    script: Script,
    random: Random,
    clients: Vec<Client>,
    /// Proposals of abandoned calls, which may still be committed.
    limbo: Vec<Stage>,
    /// Log index and response of each committed call.
    answers: BTreeMap<u64, (u64, Answer)>,
    /// Logins that issued a token. Any client may use these tokens.
    tokens: Vec<u64>,
    /// Time of the last refresh entry of each login's token, in milliseconds.
    reported_ms: BTreeMap<u64, u64>,
    /// Whether logins skip ReadIndex and compare passwords with their member's possibly stale state.
    skips_barrier: bool,
}

impl Run {
    pub(super) fn generate(seed: u64) -> History {
        Run::generate_with(seed, false)
    }

    fn generate_with(seed: u64, skips_barrier: bool) -> History {
        let (script, root) = Script::with_auth_and_rules(RULES);
        let client = |number: usize| Client {
            name: format!("c{number}"),
            token: None,
            member: 1,
            op: Op::AuthStatus {},
            stage: Stage::Idle,
        };
        let mut run = Run {
            script,
            random: Random(seed),
            clients: (0..5).map(client).collect(),
            limbo: Vec::new(),
            answers: BTreeMap::new(),
            tokens: vec![root],
            reported_ms: BTreeMap::new(),
            skips_barrier,
        };
        for _ in 0..MOVES {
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
            0..4 => self.lag(),
            4 => self.restart(),
            5 if !self.limbo.is_empty() => {
                let late = self.limbo.remove(0);
                self.commit(late);
            }
            6 => self.lose(number),
            7..13 => self.own_entry(),
            _ => {
                let stage = self.clients[number].stage;
                self.clients[number].stage = self.advance(number, stage);
            }
        }
    }
}

#[test]
fn right_histories_pass() {
    let mut seen = crate::checker::Counts::default();
    for seed in 0..RUNS {
        let history = Run::generate(seed);
        passes(&history);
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
fn comparing_passwords_without_a_barrier_is_found() {
    let mut found = 0;
    for seed in 0..RUNS {
        let verdict = super::verdict_of(&Run::generate_with(seed, true));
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
