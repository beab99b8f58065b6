//! Tests that `/metrics` is compatible with Prometheus and with dashboards and alerts made for etcd.

use super::client::http_request;
use crate::client::block_on;
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::{EtcdctlRunner, set_up_auth};
use crate::harness::{GatehouseCluster, eventually, free_port, scratch_dir};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions};
use pb::maintenance_client::MaintenanceClient;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

/// Type and label names of a metric family.
type MetricSchema = (String, BTreeSet<String>);

/// The response to one `/metrics` request, together with the type and label names of each metric family in it.
struct MetricsScrape {
    text: String,
    schemas: BTreeMap<String, MetricSchema>,
}

impl MetricsScrape {
    fn fetch(address: &str) -> MetricsScrape {
        let response = http_request(address, "GET /metrics", &[], "");
        assert_eq!(response.status, 200, "{response:?}");
        let kind = response.header("content-type").unwrap();
        assert_eq!(kind, "text/plain; version=0.0.4; charset=utf-8");
        let text = response.body;
        let mut schemas = BTreeMap::new();
        let mut name = "";
        for line in text.lines() {
            if let Some(kind) = line.strip_prefix("# TYPE ") {
                let (family, kind) = kind.split_once(' ').unwrap();
                schemas.insert(family.to_owned(), (kind.to_owned(), BTreeSet::new()));
                name = family;
            } else if let Some((_, labels)) = line.split_once('{') {
                // This parser assumes that no label value contains a comma or a quotation mark.
                let labels = labels.split("=\"").filter_map(|part| {
                    let label = part.rsplit([',', '{']).next()?;
                    (!label.contains('"')).then(|| label.to_owned())
                });
                schemas.get_mut(name).unwrap().1.extend(labels);
            }
        }
        MetricsScrape { text, schemas }
    }

    /// Returns the sum of the samples of the metric `name`. A sample counts only if its line in the `/metrics` output
    /// contains every string in `labels`.
    fn sum(&self, name: &str, labels: &[&str]) -> f64 {
        let lines = self.text.lines().filter(|line| {
            let rest = line.strip_prefix(name);
            let name_matches = rest.is_some_and(|rest| rest.starts_with(['{', ' ']));
            name_matches && labels.iter().all(|label| line.contains(label))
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

/// Returns the patterns of etcd's metrics that `docs/flags-and-metrics.md` lists as missing.
fn documented_missing_metrics() -> Vec<String> {
    let document = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/flags-and-metrics.md");
    let document = fs::read_to_string(document).unwrap();
    let head = "| etcd's name |";
    let lines = document.lines().skip_while(|line| !line.starts_with(head));
    let rows = lines.skip(2).take_while(|line| line.starts_with('|'));
    let first_cells = rows.filter_map(|row| row.split('|').nth(1));
    let names = first_cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    names.map(str::to_owned).collect()
}

#[test]
fn documented_metrics_match_served_metrics() {
    let cluster = GatehouseCluster::start(2, &["--metrics=extensive"]);
    let address = cluster.members[0].address();
    http_request(&address, "GET /readyz", &[], "");
    let metrics = MetricsScrape::fetch(&address);
    let served = metrics.schemas.iter();
    let served = served.map(|(name, (_, labels))| (name.clone(), labels.clone()));
    let listed = include_str!("../../../../src/api/service/metrics/names.txt").lines();
    let listed = listed.filter(|line| !line.starts_with('#')).map(|line| {
        let mut words = line.split(' ').map(str::to_owned);
        let name = words.next().unwrap();
        (name, words.collect::<BTreeSet<String>>())
    });
    let (served, listed): (BTreeMap<_, _>, BTreeMap<_, _>) = (served.collect(), listed.collect());
    assert_eq!(served, listed);
}

/// Whether `name` matches `pattern`, in which `*` is a wildcard.
fn matches_pattern(name: &str, pattern: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else {
        return name == pattern;
    };
    let Some(name) = name.strip_prefix(first) else {
        return false;
    };
    (0..=name.len()).any(|at| matches_pattern(&name[at..], rest))
}

#[test]
fn every_etcd_metric_is_served_or_documented_as_missing() {
    if EtcdVersion::installed().is_none() {
        return;
    }
    let etcd = EtcdCluster::start_in(scratch_dir(), 2, &["--metrics=extensive".to_owned()]);
    let cluster = GatehouseCluster::start(2, &["--metrics=extensive"]);
    let own = MetricsScrape::fetch(&cluster.members[0].address());
    // etcd exports the peer round-trip metric only after a while.
    let theirs = eventually("etcd's peer round-trip metric", || {
        let metrics = MetricsScrape::fetch(&etcd.address());
        let name = "etcd_network_peer_round_trip_time_seconds";
        metrics.schemas.contains_key(name).then_some(metrics)
    });
    let explained = documented_missing_metrics();
    for (name, shape) in theirs.schemas {
        match own.schemas.get(&name) {
            Some(own) => assert_eq!(*own, shape, "{name}"),
            None => assert!(
                explained.iter().any(|known| matches_pattern(&name, known)),
                "{name}"
            ),
        }
    }
    for pattern in &explained {
        let served = own
            .schemas
            .keys()
            .find(|name| matches_pattern(name, pattern));
        assert_eq!(
            served, None,
            "{pattern} is served, but docs/flags-and-metrics.md lists it as missing"
        );
    }
}

#[test]
fn request_metrics_reveal_no_client_data() {
    let cluster = GatehouseCluster::start_in_memory(&["--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    let before = MetricsScrape::fetch(&address);
    let (root, alice) = set_up_auth(&address);
    root.run("put foo bar").assert_stdout("OK\n");
    root.run("put fox bar").assert_stdout("OK\n");
    root.run("del foo").assert_stdout("1\n");
    assert_eq!(alice.run("put foo secret").code, 1);
    assert_eq!(alice.run("get foo").code, 0);
    let after = MetricsScrape::fetch(&address);
    let increase = |name, labels: &[&str]| after.sum(name, labels) - before.sum(name, labels);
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
        assert_eq!(increase(name, labels), expected, "{name} {labels:?}");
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
        assert!(increase(name, &[]) > 0.0, "{name}");
    }
    assert!(after.sum("process_resident_memory_bytes", &[]) > 1e6);
    assert!(after.sum("process_start_time_seconds", &[]) > 1.7e9);
    for word in ["alice", "foo", "reader", "secret", "rootpw"] {
        assert!(!after.text.contains(word), "{word}");
    }
    // The latency histogram has a small cost, so it is exported only with `--metrics=extensive`.
    assert!(!after.schemas.contains_key("grpc_server_handling_seconds"));
}

#[test]
fn grpc_request_metrics_match_the_requests_sent() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    let etcdctl = EtcdctlRunner::anonymous(&address);
    assert_eq!(etcdctl.run("get foo").code, 0);
    assert_eq!(etcdctl.run("get foo").code, 0);
    assert_eq!(etcdctl.run("get foo --rev=99").code, 1);
    for version in ["3.31", "3.32", "secret"] {
        let mut request = tonic::Request::new(pb::StatusRequest {});
        let metadata = request.metadata_mut();
        metadata.insert("client-api-version", version.parse().unwrap());
        block_on(async {
            let channel = Channel::new(&address, ChannelOptions::default());
            MaintenanceClient::new(channel)
                .status(request)
                .await
                .unwrap();
        });
    }
    let metrics = MetricsScrape::fetch(&address);
    for (name, label, expected) in [
        ("grpc_server_msg_received_total", "\"Range\"", 3.0),
        ("grpc_server_msg_sent_total", "\"Range\"", 2.0),
        ("etcd_server_range_duration_seconds_count", "true", 2.0),
        ("etcd_server_range_duration_seconds_count", "false", 1.0),
        ("etcd_server_client_requests_total", "\"3.31\"", 1.0),
        ("etcd_server_client_requests_total", "\"unary\"", 6.0),
        ("etcd_network_known_peers", "Remote", 1.0),
    ] {
        assert_eq!(metrics.sum(name, &[label]), expected, "{name} {label}");
    }
    assert!(!metrics.text.contains("secret") && !metrics.text.contains("\"3.32\""));
    let used = metrics.sum("os_fd_used", &[]);
    assert!(0.0 < used && used < metrics.sum("os_fd_limit", &[]));
}

#[test]
fn watch_and_lease_metrics_reflect_client_activity() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    let etcdctl = EtcdctlRunner::anonymous(&address);
    let watch = etcdctl.run_in_background("watch foo");
    let watches = || MetricsScrape::fetch(&address).sum("etcd_debugging_mvcc_watcher_total", &[]);
    eventually("the watch", || (watches() == 1.0).then_some(()));
    etcdctl.run("put foo bar").assert_stdout("OK\n");
    let granted = etcdctl.run("lease grant 60");
    let lease = granted.stdout.split(' ').nth(1).unwrap();
    etcdctl.run(&format!("lease keep-alive --once {lease}"));
    etcdctl.run(&format!("lease revoke {lease}"));
    let metrics = eventually("the event", || {
        let metrics = MetricsScrape::fetch(&address);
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
    for (name, method, expected) in [
        ("grpc_server_msg_received_total", "etcdserverpb.Watch", 1.0),
        ("grpc_server_msg_received_total", "LeaseKeepAlive", 1.0),
        ("grpc_server_msg_sent_total", "LeaseKeepAlive", 1.0),
    ] {
        assert_eq!(metrics.sum(name, &[method]), expected, "{name} {method}");
    }
    // Dashboards compute the number of open streams as started minus handled.
    let streams = |name| metrics.sum(name, &["etcdserverpb.Watch", "bidi_stream"]);
    let open = streams("grpc_server_started_total") - streams("grpc_server_handled_total");
    assert_eq!(open, 1.0);
    drop(watch);
    eventually("the watcher count to drop to zero", || {
        (watches() == 0.0).then_some(())
    });
}

#[test]
fn peer_network_metrics_reflect_a_leader_crash() {
    let mut cluster = GatehouseCluster::start(3, &[]);
    let is_leader =
        |address: &str| MetricsScrape::fetch(address).sum("etcd_server_is_leader", &[]) == 1.0;
    let mut leader = cluster.members.iter().map(|member| member.address());
    let leader = leader.position(|address| is_leader(&address)).unwrap();
    let heartbeats = eventually("heartbeats", || {
        let metrics = MetricsScrape::fetch(&cluster.members[leader].address());
        let name = "etcd_network_peer_round_trip_time_seconds_count";
        (metrics.sum(name, &[]) > 2.0).then_some(metrics)
    });
    assert_eq!(heartbeats.sum("etcd_network_known_peers", &[]), 3.0);
    assert_eq!(heartbeats.sum("etcd_network_active_peers", &[]), 2.0);
    assert!(heartbeats.sum("etcd_network_peer_sent_bytes_total", &["To"]) > 0.0);
    assert!(heartbeats.sum("etcd_network_peer_received_bytes_total", &["From"]) > 0.0);
    cluster.members[leader].kill();
    let others = cluster.members.iter().enumerate();
    let others = others.filter(|(at, _)| *at != leader);
    let others: Vec<String> = others.map(|(_, member)| member.address()).collect();
    let successor = eventually("a new leader", || {
        others.iter().find(|other| is_leader(other))
    });
    let metrics = eventually("lost messages", || {
        let metrics = MetricsScrape::fetch(successor);
        let lost = metrics.sum("etcd_network_peer_sent_failures_total", &[]);
        (lost > 0.0).then_some(metrics)
    });
    assert_eq!(metrics.sum("etcd_network_active_peers", &[]), 1.0);
    assert!(metrics.sum("etcd_server_leader_changes_seen_total", &[]) >= 2.0);
}

#[test]
fn metrics_are_served_on_both_the_metrics_port_and_the_http_port() {
    let (metrics, http) = (free_port(), free_port());
    let flags = [
        format!("--listen-metrics-urls=http://127.0.0.1:{metrics}"),
        format!("--listen-client-http-urls=http://127.0.0.1:{http}"),
    ];
    let cluster = GatehouseCluster::start(1, &flags.each_ref().map(String::as_str));
    for port in [metrics, http] {
        let metrics = MetricsScrape::fetch(&format!("127.0.0.1:{port}"));
        assert_eq!(metrics.sum("etcd_server_has_leader", &[]), 1.0);
    }
    drop(cluster);
}

#[test]
fn promtool_reports_only_warnings_shared_with_etcd() {
    let cluster = GatehouseCluster::start(2, &["--metrics=extensive"]);
    let address = cluster.members[0].address();
    http_request(&address, "GET /readyz", &[], "");
    let own =
        promtool_warnings(&MetricsScrape::fetch(&address)).expect("promtool can parse the metrics");
    if EtcdVersion::installed().is_some() {
        let etcd = EtcdCluster::start_in(scratch_dir(), 2, &[]);
        let theirs = promtool_warnings(&MetricsScrape::fetch(&etcd.address())).unwrap();
        let new: Vec<&String> = own.difference(&theirs).collect();
        assert!(new.is_empty(), "{new:#?}");
    }
}

/// Checks `metrics` with `promtool`, from Debian's `prometheus` package, and returns the tool's warnings. Returns
/// `None` if the tool cannot parse the metrics.
fn promtool_warnings(metrics: &MetricsScrape) -> Option<BTreeSet<String>> {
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
    let stderr = String::from_utf8(output.stderr).unwrap();
    // Exit code 3 means that the input was parsed but has lint warnings.
    let parsed = matches!(output.status.code(), Some(0 | 3));
    parsed.then(|| stderr.lines().map(ToOwned::to_owned).collect())
}
