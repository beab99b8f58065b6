//! Tests that `/metrics` is compatible with Prometheus and with dashboards and alerts made for etcd.

use super::ask::ask;
use crate::etcd::{Etcd, Version};
use crate::etcdctl::{Etcdctl, guard};
use crate::harness::{Cluster, eventually, free_port, scratch};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

/// Type and label names of a metric family.
type Shape = (String, BTreeSet<String>);

/// Response of one `/metrics` request, with the schema of each metric family.
struct Metrics {
    text: String,
    shapes: BTreeMap<String, Shape>,
}

impl Metrics {
    fn of(address: &str) -> Metrics {
        let answer = ask(address, "GET /metrics", &[], "");
        assert_eq!(answer.status, 200, "{answer:?}");
        let kind = answer.header("content-type").unwrap();
        assert_eq!(kind, "text/plain; version=0.0.4; charset=utf-8");
        let text = answer.body;
        let mut shapes = BTreeMap::new();
        let mut name = "";
        for line in text.lines() {
            if let Some(kind) = line.strip_prefix("# TYPE ") {
                let (family, kind) = kind.split_once(' ').unwrap();
                shapes.insert(family.to_owned(), (kind.to_owned(), BTreeSet::new()));
                name = family;
            } else if let Some((_, labels)) = line.split_once('{') {
                // This parser assumes that no label value contains a comma or a quotation mark.
                let labels = labels.split("=\"").filter_map(|part| {
                    let label = part.rsplit([',', '{']).next()?;
                    (!label.contains('"')).then(|| label.to_owned())
                });
                shapes.get_mut(name).unwrap().1.extend(labels);
            }
        }
        Metrics { text, shapes }
    }

    /// Returns the sum of all samples of the metric `name` whose line contains each of `labels`.
    fn sum(&self, name: &str, labels: &[&str]) -> f64 {
        let lines = self.text.lines().filter(|line| {
            let rest = line.strip_prefix(name);
            let is_meant = rest.is_some_and(|rest| rest.starts_with(['{', ' ']));
            is_meant && labels.iter().all(|label| line.contains(label))
        });
        let values = lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap());
        let values: Vec<f64> = values.collect();
        assert!(
            !values.is_empty(),
            "no {name} {labels:?} in:\n{}",
            self.text
        );
        values.iter().sum()
    }
}

/// Parses the table in `docs/metrics.md` whose header starts with `head`. Returns the code spans of the first and
/// second cell of each row.
fn rows(head: &str) -> Vec<(Vec<String>, Vec<String>)> {
    let document = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/metrics.md");
    let document = fs::read_to_string(document).unwrap();
    let lines = document.lines().skip_while(|line| !line.starts_with(head));
    let rows = lines.skip(2).take_while(|line| line.starts_with('|'));
    let quoted = |cell: &str| {
        let names = cell.split('`').skip(1).step_by(2);
        names.map(ToOwned::to_owned).collect()
    };
    let rows = rows.map(|row| {
        let mut cells = row.trim_matches('|').split('|');
        let names = quoted(cells.next().unwrap());
        (names, quoted(cells.next().unwrap()))
    });
    rows.collect()
}

#[test]
fn the_document_lists_what_is_served() {
    let cluster = Cluster::start(2, &["--metrics=extensive"]);
    let address = cluster.members[0].address();
    ask(&address, "GET /readyz", &[], "");
    let metrics = Metrics::of(&address);
    let served = metrics.shapes.iter();
    let served = served.map(|(name, (_, labels))| (name.clone(), labels.clone()));
    let listed = rows("| name | labels |").into_iter();
    let listed = listed.flat_map(|(names, labels)| {
        let labels: BTreeSet<String> = labels.into_iter().collect();
        names.into_iter().map(move |name| (name, labels.clone()))
    });
    let (served, listed): (BTreeMap<_, _>, BTreeMap<_, _>) = (served.collect(), listed.collect());
    assert_eq!(served, listed);
}

/// Whether `name` matches `pattern`, in which `*` is a wildcard.
fn fits(name: &str, pattern: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return name == pattern;
    };
    let Some(name) = name.strip_prefix(first) else {
        return false;
    };
    (0..=name.len()).any(|at| fits(&name[at..], rest))
}

#[test]
fn what_etcd_serves_is_served_alike_or_explained() {
    if Version::installed().is_none() {
        return;
    }
    let etcd = Etcd::start_in(scratch(), 2, &["--metrics=extensive".to_owned()]);
    let cluster = Cluster::start(2, &["--metrics=extensive"]);
    let own = Metrics::of(&cluster.members[0].address());
    // etcd exports the peer round-trip metric only after a while.
    let theirs = eventually("etcd's peer", || {
        let metrics = Metrics::of(&etcd.address());
        let name = "etcd_network_peer_round_trip_time_seconds";
        metrics.shapes.contains_key(name).then_some(metrics)
    });
    let explained: Vec<String> = rows("| etcd's name |")
        .into_iter()
        .flat_map(|(names, _)| names)
        .collect();
    for (name, shape) in theirs.shapes {
        match own.shapes.get(&name) {
            Some(own) => assert_eq!(*own, shape, "{name}"),
            None => assert!(explained.iter().any(|known| fits(&name, known)), "{name}"),
        }
    }
    for pattern in &explained {
        let served = own.shapes.keys().find(|name| fits(name, pattern));
        assert_eq!(served, None, "{pattern} is said not to be there");
    }
}

#[test]
fn values_follow_what_happens_and_name_nobody() {
    let cluster = Cluster::start_in_memory(&["--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    let before = Metrics::of(&address);
    let (root, alice) = guard(&address);
    root.run("put foo bar").says("OK\n");
    root.run("put fox bar").says("OK\n");
    root.run("del foo").says("1\n");
    assert_eq!(alice.run("put foo secret").code, 1);
    assert_eq!(alice.run("get foo").code, 0);
    let after = Metrics::of(&address);
    let gained = |name, labels: &[&str]| after.sum(name, labels) - before.sum(name, labels);
    for (name, labels, expected) in [
        ("etcd_mvcc_put_total", &[][..], 2.0),
        ("etcd_mvcc_delete_total", &[], 1.0),
        ("etcd_mvcc_range_total", &[], 1.0),
        ("etcd_debugging_mvcc_keys_total", &[], 1.0),
        ("etcd_debugging_mvcc_current_revision", &[], 3.0),
        ("etcd_server_leader_changes_seen_total", &[], 0.0),
        ("etcd_server_proposals_failed_total", &[], 0.0),
        ("grpc_server_started_total", &["\"Put\""], 3.0),
        ("grpc_server_handled_total", &["\"Put\"", "\"OK\""], 2.0),
        (
            "grpc_server_handled_total",
            &["\"Put\"", "\"PermissionDenied\""],
            1.0,
        ),
        (
            "grpc_server_handled_total",
            &["\"Authenticate\"", "\"OK\""],
            5.0,
        ),
    ] {
        assert_eq!(gained(name, labels), expected, "{name} {labels:?}");
    }
    for name in [
        "etcd_disk_wal_fsync_duration_seconds_count",
        "etcd_disk_wal_fsync_duration_seconds_sum",
        "etcd_network_client_grpc_received_bytes_total",
        "etcd_network_client_grpc_sent_bytes_total",
        "etcd_debugging_auth_revision",
        "etcd_server_proposals_applied_total",
        "etcd_server_proposals_committed_total",
    ] {
        assert!(gained(name, &[]) > 0.0, "{name}");
    }
    assert!(after.sum("process_resident_memory_bytes", &[]) > 1e6);
    assert!(after.sum("process_start_time_seconds", &[]) > 1.7e9);
    for word in ["alice", "foo", "reader", "secret", "rootpw"] {
        assert!(!after.text.contains(word), "{word}");
    }
    // The latency histogram has a small cost, so it is exported only with `--metrics=extensive`.
    assert!(!after.shapes.contains_key("grpc_server_handling_seconds"));
}

#[test]
fn watches_and_leases_are_counted() {
    let cluster = Cluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    let etcdctl = Etcdctl::anonymous(&address);
    let watch = etcdctl.watch("watch foo");
    let watches = || Metrics::of(&address).sum("etcd_debugging_mvcc_watcher_total", &[]);
    eventually("the watch", || (watches() == 1.0).then_some(()));
    etcdctl.run("put foo bar").says("OK\n");
    let granted = etcdctl.run("lease grant 60");
    let lease = granted.stdout.split(' ').nth(1).unwrap();
    etcdctl.run(&format!("lease keep-alive --once {lease}"));
    etcdctl.run(&format!("lease revoke {lease}"));
    let metrics = eventually("the event", || {
        let metrics = Metrics::of(&address);
        (metrics.sum("etcd_debugging_mvcc_events_total", &[]) == 1.0).then_some(metrics)
    });
    for (name, expected) in [
        ("etcd_debugging_mvcc_watch_stream_total", 1.0),
        ("etcd_debugging_mvcc_slow_watcher_total", 0.0),
        ("etcd_debugging_mvcc_pending_events_total", 0.0),
        ("etcd_debugging_lease_granted_total", 1.0),
        ("etcd_debugging_lease_renewed_total", 1.0),
        ("etcd_debugging_lease_revoked_total", 1.0),
        ("etcd_debugging_server_lease_expired_total", 0.0),
    ] {
        assert_eq!(metrics.sum(name, &[]), expected, "{name}");
    }
    // Dashboards compute the number of open streams as started minus handled.
    let streams = |name| metrics.sum(name, &["etcdserverpb.Watch", "bidi_stream"]);
    let open = streams("grpc_server_started_total") - streams("grpc_server_handled_total");
    assert_eq!(open, 1.0);
    drop(watch);
    eventually("its end", || (watches() == 0.0).then_some(()));
}

#[test]
fn a_member_that_dies_shows_at_the_others() {
    let mut cluster = Cluster::start(3, &[]);
    let leads = |address: &str| Metrics::of(address).sum("etcd_server_is_leader", &[]) == 1.0;
    let mut leader = cluster.members.iter().map(|member| member.address());
    let leader = leader.position(|address| leads(&address)).unwrap();
    let heartbeats = eventually("heartbeats", || {
        let metrics = Metrics::of(&cluster.members[leader].address());
        let name = "etcd_network_peer_round_trip_time_seconds_count";
        (metrics.sum(name, &[]) > 2.0).then_some(metrics)
    });
    assert_eq!(heartbeats.sum("etcd_network_known_peers", &[]), 2.0);
    assert_eq!(heartbeats.sum("etcd_network_active_peers", &[]), 2.0);
    assert!(heartbeats.sum("etcd_network_peer_sent_bytes_total", &["To"]) > 0.0);
    assert!(heartbeats.sum("etcd_network_peer_received_bytes_total", &["From"]) > 0.0);
    cluster.members[leader].kill();
    let others = cluster.members.iter().enumerate();
    let others = others.filter(|(at, _)| *at != leader);
    let others: Vec<String> = others.map(|(_, member)| member.address()).collect();
    let successor = eventually("a successor", || others.iter().find(|other| leads(other)));
    let metrics = eventually("lost messages", || {
        let metrics = Metrics::of(successor);
        let lost = metrics.sum("etcd_network_peer_sent_failures_total", &[]);
        (lost > 0.0).then_some(metrics)
    });
    assert_eq!(metrics.sum("etcd_network_active_peers", &[]), 1.0);
    assert!(metrics.sum("etcd_server_leader_changes_seen_total", &[]) >= 2.0);
}

#[test]
fn metrics_are_where_they_are_looked_for() {
    let (metrics, http) = (free_port(), free_port());
    let flags = [
        format!("--listen-metrics-urls=http://127.0.0.1:{metrics}"),
        format!("--listen-client-http-urls=http://127.0.0.1:{http}"),
    ];
    let cluster = Cluster::start(1, &flags.each_ref().map(String::as_str));
    for port in [metrics, http] {
        let metrics = Metrics::of(&format!("127.0.0.1:{port}"));
        assert_eq!(metrics.sum("etcd_server_has_leader", &[]), 1.0);
    }
    drop(cluster);
}

#[test]
fn promtool_finds_nothing_wrong_that_etcd_does_not_have() {
    let cluster = Cluster::start(2, &["--metrics=extensive"]);
    let address = cluster.members[0].address();
    ask(&address, "GET /readyz", &[], "");
    let own = complaints(&Metrics::of(&address)).expect("promtool can read it");
    if Version::installed().is_some() {
        let etcd = Etcd::start_in(scratch(), 2, &[]);
        let theirs = complaints(&Metrics::of(&etcd.address())).unwrap();
        let new: Vec<&String> = own.difference(&theirs).collect();
        assert!(new.is_empty(), "{new:#?}");
    }
}

/// Returns the warnings of Debian's `promtool` (package `prometheus`) about the metrics, or `None` if it cannot parse
/// them.
fn complaints(metrics: &Metrics) -> Option<BTreeSet<String>> {
    let mut promtool = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = promtool.stdin.take().unwrap();
    input.write_all(metrics.text.as_bytes()).unwrap();
    drop(input);
    let output = promtool.wait_with_output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    // Exit code 3 means that the input was parsed but has lint warnings.
    let is_read = matches!(output.status.code(), Some(0 | 3));
    is_read.then(|| said.lines().map(ToOwned::to_owned).collect())
}
