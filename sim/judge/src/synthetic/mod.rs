//! Generates correct histories of any size without a server. A fake three-member cluster decides the calls of
//! concurrent clients according to the model. The histories measure the checker's capacity and test it for false
//! positives.
//!
//! Most calls access keys, some are denied, a few log in, and about one in a hundred changes users, roles or
//! permissions. Members lag each other by a few entries, a password change invalidates the user's tokens, and some
//! responses are lost.

mod client;
mod cluster;
mod recorder;
mod workload;

#[expect(deprecated, reason = "earlier releases had these paths")]
pub use crate::deprecated::synthetic_history as history;

use crate::history_file::FORMAT;
use crate::random::Rng;
use crate::record::{FORMAT_VERSION, Header, History};
use client::FakeClient;
use cluster::FakeCluster;
use recorder::{MEMBERS, Recorder};
use workload::CLIENTS;

/// Generates a correct history of at least `calls` calls, all of which return. The same seed gives the same history.
pub fn generate(calls: u64, seed: u64) -> History {
    let mut recorder = Recorder::default();
    let mut rng = Rng(seed);
    let mut cluster = FakeCluster::start(&mut recorder, &mut rng);
    let mut clients: Vec<FakeClient> = (0..CLIENTS).map(FakeClient::new).collect();
    for op in workload::set_up() {
        let root = &mut clients[0];
        root.send(op, None, &mut recorder, &mut rng);
        while root.is_busy() {
            recorder.advance_time(&mut rng);
            root.advance(&mut cluster, &mut recorder, &mut rng);
        }
    }
    while recorder.calls < calls {
        let choice = rng.between(0, CLIENTS - 1);
        let client = usize::try_from(choice).expect("a client index fits in usize");
        recorder.advance_time(&mut rng);
        clients[client].advance(&mut cluster, &mut recorder, &mut rng);
        cluster.advance_members(&mut recorder, &mut rng);
    }
    for client in &mut clients {
        while client.is_busy() {
            recorder.advance_time(&mut rng);
            client.advance(&mut cluster, &mut recorder, &mut rng);
        }
    }
    cluster.stop(&mut recorder);
    let header = Header {
        format: FORMAT.into(),
        version: FORMAT_VERSION,
        scenario: "synthetic".into(),
        seed,
        members: MEMBERS,
        ..Header::default()
    };
    let events = recorder.events;
    History { header, events }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::count;
    use crate::judgement::verdict_of;
    use crate::record::{Event, Outcome, What};
    use crate::verdict::{Verdict, VerdictKind};

    #[test]
    fn generated_history_passes_the_checker() {
        let history = generate(20_000, 1);
        assert_eq!(verdict_of(&history), Verdict::ok());
        let counts = count(&history);
        assert!(counts.calls >= 20_000, "{counts:?}");
        let least = [
            counts.logins_ok,
            counts.logins_refused,
            counts.allowed / 10,
            counts.denied,
            counts.unknown,
        ];
        assert!(least.iter().all(|count| *count > 50), "{counts:?}");
    }

    #[test]
    fn one_flipped_decision_among_thousands_is_found() {
        let original = generate(20_000, 2);
        for (from, to) in [("ok", "permission denied"), ("permission denied", "ok")] {
            let mut history = original.clone();
            // Flip the last put that has this decision.
            let is_target = |event: &Event| {
                matches!(&event.what, What::Applied(applied)
                if applied.kind == "put" && applied.decision == from)
            };
            let at = history.events.iter().rposition(is_target).unwrap();
            let What::Applied(chosen) = history.events[at].what.clone() else {
                unreachable!("the position is that of an applied event");
            };
            for event in &mut history.events {
                if let What::Applied(applied) = &mut event.what
                    && applied.index == chosen.index
                {
                    applied.decision = to.into();
                }
            }
            let verdict = verdict_of(&history);
            assert_eq!(verdict.kind, VerdictKind::Violation, "{verdict:?}");
            assert!(
                verdict
                    .sentence
                    .contains(&format!("index {}", chosen.index))
            );
        }
    }

    #[test]
    fn one_flipped_read_response_among_thousands_is_found() {
        let mut history = generate(20_000, 3);
        let is_read = |event: &Event| {
            matches!(&event.what, What::Return { outcome: Outcome::Ok(reply), .. }
            if !reply.kvs.is_empty())
        };
        let at = history.events.iter().rposition(is_read).unwrap();
        let What::Return { call, outcome } = &mut history.events[at].what else {
            unreachable!("the position is that of a return event");
        };
        *outcome = Outcome::Refused {
            code: "PermissionDenied".into(),
            message: "etcdserver: permission denied".into(),
        };
        let call = *call;
        let verdict = verdict_of(&history);
        assert_eq!(verdict.kind, VerdictKind::Violation, "{verdict:?}");
        assert_eq!(verdict.calls[0], call);
    }

    #[test]
    fn same_seed_gives_the_same_history() {
        assert_eq!(generate(500, 4), generate(500, 4));
        assert_ne!(generate(500, 4), generate(500, 5));
    }
}
