//! Measurements outside the model: elections, duplicates, delays in the server, omitted faults and the mirror.

use crate::probes::{ETCD, Observations, plan, simulate};
use crate::size::thorough;
use crate::table::{example, fault};
use gatehouse_judge::record::workload::WorkloadRecord;
use gatehouse_judge::record::{FaultEvent, HistoryEventKind as Event};
use gatehouse_sim::plan::{Fault, Plan};

fn gatehouse_plan(faults: &[Fault]) -> Option<Plan> {
    plan(faults).filter(|_| ETCD.is_none())
}

#[test]
fn cut_peers_counts_its_duration_from_the_election() {
    let mut plan = plan(&[example("heal", 3000, 3000)]).unwrap();
    plan.faults = vec![fault("cut-peers", "member=1", 210, 510)];
    plan.cluster.election_ms = 400;
    let seen = Observations::of(&plan);
    let (elected, _) = seen
        .events
        .iter()
        .find(|it| {
            matches!(
                it.1,
                Event::Role {
                    member: 2..,
                    leader: true,
                    ..
                }
            )
        })
        .unwrap();
    let (caught_up, _) = seen
        .events
        .iter()
        .find(|(at, event)| {
            *at > 230
                && match event {
                    Event::Applied(entry) => entry.member == 1,
                    _ => matches!(event, Event::Reached { member: 1, .. }),
                }
        })
        .unwrap();
    let (ended, _) = seen
        .faults()
        .find(|it| matches!(it.1, FaultEvent::Join { .. }))
        .unwrap();
    assert!(
        (300..=310).contains(&(ended - elected)),
        "{elected} {ended}"
    );
    assert!(
        (0..=1000).contains(&(caught_up - ended)),
        "{ended} {caught_up}"
    );
}

#[test]
fn duplicated_appends_are_answered_twice() {
    let Some(plan) = plan(&[fault("messages", "fates={twice=0.9,ms=5}", 600, 1800)]) else {
        return;
    };
    let seen = Observations::of(&plan);
    for (period, percent) in [
        (100..590, 80..=120),
        (600..1800, 155..=210),
        (1820..2400, 80..=120),
    ] {
        let count = |kind, link| {
            seen.sent(kind, link)
                .filter(|it| period.contains(&it.sent))
                .count()
        };
        let answered = 100 * count("app-resp", [3, 1]) / count("app", [1, 3]);
        assert!(percent.contains(&answered), "{answered} % in {period:?}");
    }
}

#[test]
fn window_delays_only_the_added_member_that_it_names() {
    let Some(mut plan) = gatehouse_plan(&[example("join", 10, 10), example("heal", 500, 500)])
    else {
        return;
    };
    plan.faults.pop();
    plan.windows = vec![toml::from_str("name='check-to-read'\nmember=4\nms=30").unwrap()];
    for (_, call) in Observations::of(&plan)
        .calls("reader")
        .filter(|it| it.0.sent > 600)
    {
        let expected = if call.member == 4 { 34..=36 } else { 4..=5 };
        assert!(expected.contains(&(call.returned - call.sent)), "{call:?}");
    }
}

#[test]
fn header_names_exactly_the_faults_that_did_nothing() {
    let faults = [
        example("crash", 210, 650),
        example("crash", 300, 400),
        example("disk-slow", 300, 400),
        fault("loss", "rate=0.0", 300, 400),
        example("latency", 300, 400),
    ];
    let Some(mut plan) = plan(&faults) else {
        return;
    };
    plan.faults.push(example("kill", 50_000, 50_100));
    let expected = [
        "fault 2 (crash), which had no effect",
        "fault 3 (disk-slow), which had no effect",
        "fault 4 (loss), which had no effect",
        "fault 6 (kill), which never happened",
    ];
    assert_eq!(Observations::of(&plan).omitted, expected);
}

#[test]
fn member_boots_when_the_last_fault_that_stops_it_ends() {
    let error = |start, end| fault("disk-error", "member=# operation='sync' next=1", start, end);
    let restart = |at| example("restart", at, at);
    let rows = [
        (vec![example("kill", 200, 900), restart(200)], vec![2]),
        (
            vec![
                example("kill", 200, 900),
                fault("force-new-cluster", "member=#", 400, 900),
            ],
            vec![4],
        ),
        (
            vec![error(100, 1500), restart(300), error(800, 1000)],
            vec![3, 10],
        ),
    ];
    for (faults, tenths_of_a_second) in rows {
        let Some(plan) = gatehouse_plan(&faults) else {
            return;
        };
        let events = Observations::of(&plan).events.into_iter();
        let boots = events.filter(|it| matches!(it.1, Event::Started { member: 3, .. }));
        let mut boots = Vec::from_iter(boots.map(|it| it.0 / 100));
        // A forced new cluster records two starts.
        boots.dedup();
        assert_eq!(boots, tenths_of_a_second, "{faults:?}");
    }
}

#[test]
fn latency_that_ended_during_a_cut_does_not_delay_the_backlog() {
    let faults = [
        example("isolate", 210, 650),
        fault("latency", "ms=300", 300, 400),
    ];
    let Some(plan) = gatehouse_plan(&faults) else {
        return;
    };
    let seen = Observations::of(&plan);
    let held = seen
        .sent("heartbeat", [1, 3])
        .find(|it| it.sent > 310)
        .unwrap();
    assert!(matches!(held.arrived, Some(650..=654)), "{held:?}");
}

#[test]
fn delay_between_members_leaves_the_latencies_of_local_reads_unchanged() {
    let Some(mut plan) = gatehouse_plan(&[]) else {
        return;
    };
    plan.clients.retain(|client| client.name == "reader3");
    (plan.network.latency_ms.high, plan.race.delay_ms) = (40, 1);
    let latencies = |plan: &Plan| {
        Vec::from_iter(
            Observations::of(plan)
                .calls("reader")
                .map(|(_, it)| it.returned - it.sent),
        )
    };
    let before = latencies(&plan);
    for point in 1..=4 {
        plan.variation.delays = vec![point];
        let after = latencies(&plan);
        assert!(
            before.iter().zip(&after).all(|(a, b)| (a - b).abs() <= 2),
            "{before:?}\n{after:?}"
        );
    }
}

#[test]
fn mirror_makes_no_progress_until_the_longer_of_two_faults_ends() {
    let kinds = [
        "kill-mirror",
        "pause-mirror",
        "partition",
        "block-responses",
    ];
    for kind in kinds
        .iter()
        .step_by(thorough(2, 1))
        .filter(|_| ETCD.is_none())
    {
        let text = format!(
            "version=1\nname='mirror'\ncluster.members=1\n[mirror]\nduration_ms=16000\nclients=[{{pause_ms=500}}]
            faults=[{{kind='{kind}',at_ms=2000,for_ms=13000}},{{kind='{kind}',at_ms=2100,for_ms=100}}]"
        );
        let events = simulate(&toml::from_str(&text).unwrap()).events;
        let start = events.iter().find(|it| {
            matches!(
                FaultEvent::of(&it.what),
                Some(FaultEvent::MirrorFault { .. })
            )
        });
        let start = u128::from(start.unwrap().at_us / 1000);
        let records = events.iter().flat_map(|event| match &event.what {
            Event::Workload { records } => &records[..],
            _ => &[],
        });
        let reports = records.filter_map(|record| match record {
            WorkloadRecord::ZeroLag(report) => report
                .measured
                .as_millis()
                .checked_sub(start)
                .map(|_| report.reported.as_millis() - start),
            _ => None,
        });
        let first = reports.min();
        assert!(
            first >= Some(13_000),
            "{kind}: caught up after {first:?} ms"
        );
    }
}
