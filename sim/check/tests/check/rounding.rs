//! Tests that a verdict on rounded times holds for all true times.

use crate::all_orders::corrupt;
use crate::logs::check;
use crate::workload::{CONCEPTS, Call, Shape, TTL, add_evidence, generate, to_edn};
use crate::{Level, lacks_evidence, report, thorough};
use fastrand::Rng;
use gatehouse_judge::verdict::VerdictKind;
use std::collections::BTreeMap;
use std::time::Duration;

const SECOND: u64 = 1_000_000_000;

/// Returns one line for each call. With `has_processes`, each call gets the first process that is idle.
fn to_rows(calls: &[Call], has_processes: bool) -> String {
    let mut idle_from = vec![0; calls.len()];
    String::from_iter(calls.iter().map(|call| {
        let arguments = call.request.arguments.iter();
        let mut fields = String::from_iter(arguments.map(|(name, it)| format!(" :{name} {it}")));
        let (end, outcome) = match &call.returned {
            Some((end, Ok(Some(value)))) => (*end, format!(" :end {end} :value {value}")),
            Some((end, Ok(None))) => (*end, format!(" :end {end}")),
            Some((end, Err(error))) => (*end, format!(" :end {end} :error {error}")),
            None => (usize::MAX, " :end nil".to_owned()),
        };
        let process = idle_from.iter().position(|it| *it < call.sent).unwrap();
        idle_from[process] = end;
        fields.extend(has_processes.then(|| format!(" :process {process}")));
        format!(
            "{{:f {} :start {}{fields}{outcome}}}\n",
            call.request.f, call.sent
        )
    }))
}

/// Replaces each step of the workload with its `time`.
fn with_times(text: &str, time: impl Fn(u64) -> u64) -> String {
    let mut is_time = false;
    String::from_iter(text.split_inclusive([' ', '}']).map(|word| {
        let follows_name =
            std::mem::replace(&mut is_time, [":time ", ":start ", ":end "].contains(&word));
        let (number, rest) = word.split_at(word.len() - 1);
        match number.parse() {
            Ok(step) if follows_name => format!("{}{rest}", time(step)),
            _ => word.to_owned(),
        }
    }))
}

#[test]
fn rounding_never_turns_a_violation_into_ok_nor_the_reverse() {
    let (mut counts, mut verdicts) = (BTreeMap::new(), [0; 2]);
    let mixes = CONCEPTS.chunks(1).chain([&[], CONCEPTS]).cycle();
    for (seed, concepts) in (0..thorough(160, 20_000)).zip(mixes) {
        let rng = &mut Rng::with_seed(seed);
        let shape = Shape {
            calls: rng.usize(5..15),
            clients: rng.usize(1..5),
            names: 1,
            change_percent: 35,
            unknown_percent: 3,
            concepts,
        };
        let mut calls = generate(shape, rng);
        let corrupted = calls.len() - rng.usize(..6);
        corrupt(&mut calls[corrupted..], rng);
        add_evidence(&mut calls);
        let text = match rng.u8(..3) {
            0 => to_edn(&calls),
            form => to_rows(&calls, form == 1),
        };
        for resolution in [SECOND, SECOND / 1_000] {
            let step = rng.u64(resolution / 20..resolution * 2 / 3) | 1;
            let (origin, bound) = (rng.u64(SECOND..2 * SECOND), rng.u64(..8 * step));
            let text = text.replace(&format!("{TTL}e-9"), &format!("{}e-9", TTL as u64 * step));
            let exact = with_times(&text, |it| origin + it * step);
            let half = rng.u64(..2) * resolution / 2;
            let rounded = with_times(&text, |it| {
                (origin + it * step + half) / resolution * resolution
            });
            let bound = Duration::from_nanos(bound);
            let level = [
                Level::Linearizable,
                Level::Stale(bound),
                Level::Cached(bound),
            ][rng.usize(..3)];
            let [before, after] = [&exact, &rounded].map(|text| {
                let verdict = report(text, level).verdict;
                verdicts[usize::from(verdict.kind != VerdictKind::Undecided)] += 1;
                // Evidence is the last thing to be checked, and a short bound often lacks it.
                if lacks_evidence(&verdict) {
                    VerdictKind::Ok
                } else {
                    verdict.kind
                }
            });
            let is_kept = before == after || [before, after].contains(&VerdictKind::Undecided);
            assert!(
                is_kept,
                "seed {seed}, {level:?}: {before:?}\n{exact}\n{rounded}"
            );
            *counts
                .entry(format!("{before:?} to {after:?}"))
                .or_insert(0) += 1;
        }
    }
    let [undecided, decided] = verdicts;
    assert!(
        9 * decided >= 11 * undecided,
        "{decided} and {undecided}: fewer than 55 % of the verdicts are decided"
    );
    for kind in ["Ok", "Violation"] {
        let [kept, lost] = [kind, "Undecided"].map(|it| counts[&format!("{kind} to {it}")]);
        assert!(kept > lost, "{counts:?}");
    }
}

#[test]
fn bound_is_decided_only_beyond_the_resolution() {
    // The arguments are the times of a revocation and of the last allowed read.
    for (revoked, allowed, flags, code, expected) in [
        ("20", "20", "", 5, "at a resolution of 1 s"),
        (
            "20",
            "20",
            " --clock-tolerance 1s",
            5,
            "a change was not tested",
        ),
        ("20", "20", " --max-staleness=1s", 0, ": ok"),
        ("20", "21", "", 1, "P2"),
        ("20", "21", " --max-staleness=500ms", 5, "revoke read on k"),
        ("20", "21", " --max-staleness=1s", 5, "too coarse"),
        ("20", "21", " --max-staleness=2s", 0, ": ok"),
        ("20", "22", " --max-staleness=1s", 1, "at least 1.0 s"),
        (
            "20.001",
            "20.5",
            " --max-staleness=500ms",
            0,
            "steps of 1ms",
        ),
        (
            "20.001",
            "20.501",
            " --max-staleness=500ms",
            5,
            "of 0.001 s",
        ),
        ("20.001", "20.502", " --max-staleness=500ms", 1, "P2"),
        // Only the log of the changes is rounded.
        ("20", "20.701", " --max-staleness=500ms", 5, "of 1 s"),
        ("20", "21.501", " --max-staleness=500ms", 1, "P2"),
    ] {
        let denied = match (revoked, allowed) {
            ("20", "20") => "21",
            ("20", _) => "23",
            _ => "20.901",
        };
        let text = format!(
            "f,user,action,resource,start,end,allowed\ngrant,a,read,k,10,10,\nrevoke,a,read,k,{revoked},{revoked},
            read,a,,k,{allowed},{allowed},true\nread,a,,k,{denied},{denied},false"
        );
        let arguments = format!("check --time-unit s{flags} h");
        check(&[("h", text.as_bytes())], &arguments, code, expected);
    }
}

#[test]
fn whole_seconds_with_exact_durations_are_rounded_times() {
    let admin = "f,user,action,resource,start,end\ngrant,a,read,k,1.104,1.107\nrevoke,a,read,k,20.101,20.103";
    let notations: [fn(u32) -> String; 2] = [
        |at| format!("{at},{at}.001871"),
        |at| format!("{}.998129,{at}", at - 1),
    ];
    for times in notations {
        for (second, code, expected) in [
            (1, 5, "too coarse"),
            (11, 0, ": ok"),
            (20, 5, "too coarse"),
            (22, 1, "P2"),
        ] {
            let rows = [(10, true), (second, true), (24, false)]
                .map(|(at, it)| format!("read,a,k,{it},{}\n", times(at)));
            let web = "f,user,resource,allowed,start,end\n".to_owned() + &rows.concat();
            check(
                &[("a", admin.as_bytes()), ("w", web.as_bytes())],
                "check --merge a w",
                code,
                expected,
            );
        }
    }
}

#[test]
fn node_that_logs_whole_seconds_does_not_pass_by_the_digits_of_another() {
    let text = "f,user,action,resource,start,end,allowed,node
        grant,a,read,k,1.001,1.002,,
        revoke,a,read,k,4.101,4.102,,
        read,a,,k,5.001,5.002,false,east
        read,a,,k,4,4,true,west
        read,a,,k,6,6,false,west";
    check(&[("h", text.as_bytes())], "check h", 5, "of 1 s");
}

#[test]
fn calls_at_one_time_pass_if_their_order_is_known_or_does_not_matter() {
    for (calls, code) in [
        (
            &["grant,b,5,,x", "read,a,5,true,y", "read,c,5,false,z"][..],
            0,
        ),
        (&["grant,b,5,,x", "read,b,5,true,x"], 0),
        (&["grant,b,5,,x", "read,b,5,true,y"], 5),
        (&["read,b,5,true,x", "grant,b,5,,x"], 1),
        (&["read,b,6,true,x", "read,b,5,true,x", "grant,b,5,,x"], 5),
        (&["grant,b,5,,x", "revoke,b,5,,y", "read,b,6,false,z"], 5),
    ] {
        let calls = ["read,a,1,false,s", "grant,a,2,,s", "read,a,3,true,s"]
            .iter()
            .chain(calls);
        let rows = calls.map(|it| format!("{it},read,k,{}\n", it.split(',').nth(2).unwrap()));
        let text = "f,user,start,allowed,process,action,resource,end\n".to_owned()
            + &String::from_iter(rows);
        check(
            &[("h", text.as_bytes())],
            "check --time-unit s h",
            code,
            "as auth",
        );
    }
}
