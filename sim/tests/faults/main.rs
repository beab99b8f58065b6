//! Tests that each fault does what `docs/plans.md` says. `table` has examples of every kind, `probes` runs them,
//! `model` predicts their effects, and `measurements` compares the history with that. `cases` has what the model lacks.
//! All times are in milliseconds since the start of the clients.
//!
//! `GATEHOUSE_SIMULATED_ETCD=3.7.5` runs the network and process faults on that etcd instead of Gatehouse.
//! `GATEHOUSE_THOROUGH=yes` runs all pairs, and `GATEHOUSE_SEED=2` selects another seed. Every seed must pass.

#![expect(clippy::unwrap_used, reason = "tests panic on unexpected errors")]

mod cases;
mod measurements;
mod model;
mod probes;
#[path = "../size/mod.rs"]
mod size;
mod table;

use gatehouse_sim::plan::Fault;
use measurements::compare;
use probes::{Observations, plan};
use size::thorough;
use table::{ROWS, example, fault, lasting_rows};

/// The ends of two faults that begin at 210 and 430: nested, and staggered.
const OVERLAPS: [(i64, i64); 2] = [(870, 650), (650, 870)];

/// Runs each list of faults, and reports all that contradict the model.
fn check<const N: usize>(lists: impl IntoIterator<Item = [Fault; N]>) {
    let mut failures = 0;
    for plan in lists.into_iter().filter_map(|faults| plan(&faults)) {
        if let Err(problem) = compare(&plan.faults, &Observations::of(&plan)) {
            eprintln!("{}\n    {problem}", serde_json::json!(plan.faults));
            failures += 1;
        }
    }
    assert_eq!(failures, 0);
}

/// Returns whether a plan may have faults of both kinds.
fn can_combine(names: [&str; 2]) -> bool {
    let exclusive = ["force-new-cluster", "disk-rot", "disk-loss"];
    !names.contains(&exclusive[0]) || !names.iter().all(|it| exclusive.contains(it))
}

#[test]
fn each_fault_has_its_start_strength_reach_and_end() {
    let mut controls = Vec::new();
    for (name, fields) in ROWS
        .iter()
        .flat_map(|row| row.1.iter().map(|it| (row.0, *it)))
    {
        let undone = matches!(name, "resume" | "heal").then(|| example("pause", 110, 870));
        let with = |fields, start, end| {
            Vec::from_iter(
                undone
                    .clone()
                    .into_iter()
                    .chain([fault(name, fields, start, end)]),
            )
        };
        let faults = with(fields, 210, 870);
        let Some(mut plan) = plan(&faults) else {
            continue;
        };
        let seen = Observations::of(&plan);
        assert_eq!(compare(&faults, &seen), Ok(()), "{name} {fields}");
        assert_eq!(seen.omitted, [""; 0], "{name}");
        let lasts = plan.faults.pop().unwrap().kind.lasts();
        let has_event = |time: i64| seen.faults().any(|(at, _)| (at - time).abs() <= 1);
        assert!(
            has_event(210) && (has_event(870) || !lasts || name == "power-cut"),
            "{name}"
        );

        // The measurements can fail: they reject a later start, an earlier end, another member, and a missing fault.
        let elsewhere = fields.replace('#', "2");
        for wrong in [
            with(fields, 540, 870),
            with(fields, 210, 540),
            with(&elsewhere, 210, 870),
        ] {
            assert!(
                wrong == faults || compare(&wrong, &seen).is_err(),
                "accepted {wrong:?}"
            );
        }
        if controls.iter().all(|(known, _)| *known != plan) {
            controls.push((plan.clone(), Observations::of(&plan)));
        }
        let (_, control) = controls.iter().find(|(known, _)| *known == plan).unwrap();
        assert!(
            compare(&faults, control).is_err(),
            "accepted a run without {name}"
        );
    }
}

#[test]
fn groups_select_members_and_a_member_in_both_stays_in_the_first() {
    let one_way = "direction='one-way'";
    for (name, options) in [("partition", one_way), ("slow-link", "ms=20")] {
        let faults = |groups| {
            let fields = format!("{groups} {options}");
            [example("pause", 110, 160), fault(name, &fields, 210, 870)]
        };
        let (from_leader, to_leader) = ("a=[1] b=[2,3]", "a=[3] b=[1]");
        for (selected, numbered, other) in [
            ("a=['leader'] b=[1,2,3]", from_leader, to_leader),
            (
                "a=[{fault=1}] b=['leader','last-follower']",
                to_leader,
                from_leader,
            ),
        ] {
            let seen = Observations::of(&plan(&faults(selected)).unwrap());
            assert_eq!(compare(&faults(numbered), &seen), Ok(()), "{selected}");
            assert!(compare(&faults(other), &seen).is_err());
        }
        let seen = Observations::of(&plan(&faults("a=['leader'] b=[1]")).unwrap());
        assert_eq!(
            seen.omitted,
            [format!("fault 2 ({name}), which had no effect")]
        );
    }
}

#[test]
fn faults_of_one_kind_overlap() {
    let rows = lasting_rows().filter(|row| can_combine([row.0; 2]));
    let lists = rows.flat_map(|(name, examples)| {
        OVERLAPS.map(|(a, b)| {
            [
                example(name, 210, a),
                fault(name, examples.last().unwrap(), 430, b),
            ]
        })
    });
    check(lists.step_by(thorough(3, 1)));
}

#[test]
fn faults_of_different_kinds_overlap() {
    let pairs = lasting_rows().flat_map(|a| lasting_rows().map(move |b| [a.0, b.0]));
    let pairs = pairs.filter(|[a, b]| a != b && can_combine([a, b]));
    let lists = pairs
        .flat_map(|[a, b]| OVERLAPS.map(|ends| [example(a, 210, ends.0), example(b, 430, ends.1)]));
    check(lists.step_by(thorough(89, 1)));
}

#[test]
fn close_and_refusal_do_not_cross_a_cut() {
    check([[example("isolate", 210, 650), example("crash", 260, 870)]]);
}

#[test]
fn machine_stays_silent_when_a_shorter_outage_ends() {
    let outages = ["kill", "disk-loss", "force-new-cluster"];
    check(outages.map(|name| [example(name, 210, 870), example("crash", 430, 650)]));
}

#[test]
fn undone_fault_does_nothing_at_its_end() {
    let mut pairs = vec![
        ("kill", "restart"),
        ("crash", "restart"),
        ("pause", "restart"),
        ("pause", "resume"),
    ];
    let rows = lasting_rows().filter(|row| can_combine([row.0; 2]));
    let rows = rows.filter(|row| {
        thorough(
            ["kill", "cut-off", "slow-link", "disk-rot"].contains(&row.0),
            true,
        )
    });
    pairs.extend(rows.map(|row| (row.0, "heal")));
    check(pairs.into_iter().map(|(name, undo)| {
        [
            example(name, 210, 700),
            example(undo, 350, 350),
            example(name, 560, 870),
        ]
    }));
}

#[test]
fn faults_reach_a_member_that_was_added_later() {
    // A spare cannot answer the first login, which the probes of a wall clock need. Without its data, it tries
    // to join for a whole request timeout, which outlasts the run.
    let skipped = ["clock-jump", "disk-loss"];
    let rows = lasting_rows().filter(|row| row.1[0].contains('#') && !skipped.contains(&row.0));
    check(rows.step_by(thorough(7, 1)).map(|(name, examples)| {
        [
            example("join", 10, 10),
            fault(name, &examples[0].replace('#', "4"), 710, 1100),
        ]
    }));
}

#[test]
fn random_faults_have_their_rates_over_many_messages() {
    check([[fault("loss", "rate=0.1", 210, 3000)]]);
    check([[
        fault("messages", "fates={late=0.9,ms=30}", 200, 1500),
        example("messages", 210, 1500),
    ]]);
}

#[test]
fn rot_of_a_running_member_shows_at_its_next_boot() {
    check([[
        fault("disk-rot", "member=# bytes=4096 running=true", 210, 210),
        example("restart", 430, 430),
    ]]);
}
