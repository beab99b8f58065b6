//! Tests that start members with flags, environment variables and configuration files written for etcd.

use crate::certificates::{TLS, with};
use crate::etcd::Version;
use crate::etcdctl::Etcdctl;
use crate::harness::{Cluster, Member, PATIENCE, free_port, gatehouse, run_to_end};
use crate::http::ask;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::Command;

/// Single member with reserved ports and a directory, which a test starts with its own command.
struct Lone(Cluster);

impl Lone {
    fn new() -> Lone {
        Lone(Cluster::prepare(1, &[]))
    }

    fn member(&self) -> &Member {
        &self.0.members[0]
    }

    /// Replaces the placeholders `DATA`, `CLIENTS`, `PEERS` and `CERTIFICATES` in `text` with the member's paths and
    /// addresses.
    fn fill(&self, text: &str) -> String {
        let member = self.member();
        text.replace("DATA", &member.data_dir.display().to_string())
            .replace("CLIENTS", &member.address())
            .replace("PEERS", member.peer_url().split("://").nth(1).unwrap())
            .replace("CERTIFICATES", TLS)
    }

    /// Returns a server command with the arguments in `line`, after expanding their placeholders.
    fn typed(&self, line: &str) -> Command {
        let mut command = gatehouse();
        command.args(self.fill(line).split_whitespace());
        command
    }

    /// Starts the member with `command`, and checks that it accepts a write and uses the expected data directory.
    fn serves(&mut self, command: Command) {
        self.0.members[0].start_as(command);
        self.0.members[0].serves(1);
        let etcdctl = Etcdctl::anonymous(&self.0.addresses());
        etcdctl.run("put foo bar").says("OK\n");
        assert!(self.member().data_dir.join("member.redb").exists());
    }

    /// Returns the messages of the warnings in the member's log.
    fn warnings(&self) -> Vec<String> {
        let log = self.member().log();
        let text = |line: &str| Some(line.split_once(" WARN ")?.1.split_once(": ")?.1.to_owned());
        log.lines().filter_map(text).collect()
    }
}

#[test]
fn by_flags_with_one_dash() {
    let mut lone = Lone::new();
    let command = lone.typed(
        "-name etcd0 -data-dir DATA -advertise-client-urls http://CLIENTS,http://127.0.0.1:4001 \
         -listen-client-urls http://CLIENTS -initial-advertise-peer-urls http://PEERS \
         -listen-peer-urls http://PEERS -initial-cluster-token etcd-cluster-1 \
         -initial-cluster etcd0=http://PEERS -initial-cluster-state new",
    );
    lone.serves(command);
    assert_eq!(lone.warnings(), [""; 0]);
}

#[test]
fn by_flags_that_are_given_twice() {
    let mut lone = Lone::new();
    let command = lone.typed(
        "--data-dir /nowhere/else --listen-peer-urls http://127.0.0.1:1 --listen-client-urls=http://127.0.0.1:2 \
         --data-dir DATA --listen-peer-urls http://PEERS --listen-client-urls=http://CLIENTS \
         --advertise-client-urls http://CLIENTS --strict-reconfig-check=false",
    );
    lone.serves(command);
    let expected = "taken without effect: --strict-reconfig-check (a change that could cost the cluster its majority is always refused)";
    assert_eq!(lone.warnings(), [expected]);
}

#[test]
fn by_variables_alone() {
    let mut lone = Lone::new();
    let mut command = gatehouse();
    for (name, value) in [
        ("NAME", "etcd-0"),
        ("DATA_DIR", "DATA"),
        ("LISTEN_CLIENT_URLS", "http://CLIENTS"),
        (
            "ADVERTISE_CLIENT_URLS",
            "http://etcd-0.etcd-headless:2379,http://CLIENTS",
        ),
        ("LISTEN_PEER_URLS", "http://PEERS"),
        ("INITIAL_ADVERTISE_PEER_URLS", "http://PEERS"),
        ("INITIAL_CLUSTER_TOKEN", "etcd-cluster-k8s"),
        ("INITIAL_CLUSTER_STATE", "new"),
        ("INITIAL_CLUSTER", "etcd-0=http://PEERS,"),
        ("AUTO_TLS", "false"),
        ("CERT_FILE", ""),
        ("LOG_LEVEL", "info"),
        ("ROOT_PASSWORD", "very-secret"),
    ] {
        command.env(format!("ETCD_{name}"), lone.fill(value));
    }
    lone.serves(command);
    assert_eq!(
        lone.warnings(),
        ["variables that are for no flag: ETCD_ROOT_PASSWORD"]
    );
}

/// Configuration file based on etcd's sample, with the keys of releases 3.3 to 3.6.
const FILE: &str = "\
# This is the configuration file for the etcd server.
name: 'default'
data-dir: DATA
wal-dir:
snapshot-count: 10000
heartbeat-interval: 100
election-timeout: 1000
quota-backend-bytes: 0
listen-peer-urls: http://PEERS
listen-client-urls: http://CLIENTS
max-snapshots: 5
max-wals: 5
cors:
initial-advertise-peer-urls: http://PEERS
advertise-client-urls: http://CLIENTS
discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
initial-cluster:
initial-cluster-token: 'etcd-cluster'
initial-cluster-state: 'new'
strict-reconfig-check: false
enable-v2: true
enable-pprof: true
proxy: 'off'
proxy-failure-wait: 5000
proxy-refresh-interval: 30000
proxy-dial-timeout: 1000
proxy-write-timeout: 5000
proxy-read-timeout: 0
client-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
peer-transport-security:
  cert-file:
  key-file:
  client-cert-auth: false
  trusted-ca-file:
  auto-tls: false
self-signed-cert-validity: 1
debug: false
log-level: info
log-package-levels:
log-outputs: [stderr]
force-new-cluster: false
auto-compaction-mode: periodic
auto-compaction-retention: \"1\"
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
tls-min-version: 'TLS1.2'
tls-max-version: 'TLS1.3'
";

#[test]
fn by_a_configuration_file() {
    let mut lone = Lone::new();
    let path = lone.0.directory().join("etcd.conf.yml");
    fs::write(&path, lone.fill(FILE)).unwrap();
    let mut command = gatehouse();
    // Debian's systemd unit sets these two variables.
    command
        .env("ETCD_NAME", "host")
        .env("ETCD_DATA_DIR", "/nowhere");
    command.arg("--config-file").arg(&path);
    lone.serves(command);
    let warnings = lone.warnings();
    let beside = "a configuration file stands for all flags and variables; without effect: ETCD_DATA_DIR, ETCD_NAME";
    assert_eq!(warnings[0], beside);
    for flag in ["--strict-reconfig-check (", "--enable-pprof ("] {
        assert!(warnings[1].contains(flag), "{warnings:?}");
    }
}

/// Uses the flags that kubeadm writes into its static pod manifest, for etcd 3.5 and for etcd 3.6.
#[test]
fn by_the_manifest_of_kubeadm() {
    for checks in [
        "--experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s",
        "--feature-gates=InitialCorruptCheck=true --watch-progress-notify-interval=5s",
    ] {
        let mut lone = Lone::new();
        let metrics = format!("127.0.0.1:{}", free_port());
        let command = lone.typed(&format!(
            "--advertise-client-urls=https://CLIENTS --cert-file=CERTIFICATES/member.crt --client-cert-auth=true \
             --data-dir=DATA {checks} --initial-advertise-peer-urls=https://PEERS --initial-cluster=node-1=https://PEERS \
             --key-file=CERTIFICATES/member.key --listen-client-urls=https://CLIENTS --listen-metrics-urls=http://{metrics} \
             --listen-peer-urls=https://PEERS --name=node-1 --peer-cert-file=CERTIFICATES/member.crt --peer-client-cert-auth=true \
             --peer-key-file=CERTIFICATES/member.key --peer-trusted-ca-file=CERTIFICATES/ca.crt --snapshot-count=10000 \
             --trusted-ca-file=CERTIFICATES/ca.crt"
        ));
        lone.0.members[0].start_as(command);
        lone.0.members[0].serves(1);
        // The kubelet's health probe has no client certificate.
        let probe = ask(&metrics, "GET /health?serializable=true", &[], "");
        assert_eq!(probe.status, 200, "{probe:?}");
        let https = format!("https://{}", lone.member().address());
        with(&lone.0, "alice")
            .at(&https)
            .run("put foo bar")
            .says("OK\n");
    }
}

#[test]
fn with_tls_and_without_side_by_side() {
    let mut lone = Lone::new();
    let secured = format!("127.0.0.1:{}", free_port());
    let command = lone.typed(&format!(
        "--data-dir=DATA --listen-client-urls=https://{secured},http://CLIENTS --advertise-client-urls=https://{secured} \
         --listen-peer-urls=http://PEERS,https://127.0.0.1:{} --initial-advertise-peer-urls=http://PEERS \
         --cert-file=CERTIFICATES/member.crt --key-file=CERTIFICATES/member.key --trusted-ca-file=CERTIFICATES/ca.crt \
         --client-cert-auth --peer-auto-tls",
        free_port()
    ));
    lone.serves(command);
    let alice = with(&lone.0, "alice").at(&format!("https://{secured}"));
    alice.run("get foo").says("foo\nbar\n");
    assert_eq!(
        ask(&lone.member().address(), "GET /health", &[], "").status,
        200
    );
    assert_eq!(lone.warnings(), [""; 0]);
}

#[test]
fn with_peer_urls_of_which_one_leads_nowhere() {
    let mut cluster = Cluster::prepare(2, &[]);
    let nowhere = format!("http://127.0.0.1:{}", free_port());
    let urls: Vec<String> = cluster.members.iter().map(Member::peer_url).collect();
    let all = format!("m0={},m1={nowhere},m1={}", urls[0], urls[1]);
    for member in &mut cluster.members {
        member.belongs_to("new", &all);
    }
    let advertised = format!("--initial-advertise-peer-urls={nowhere},{}", urls[1]);
    cluster.members[1].flags.push(advertised);
    for member in &mut cluster.members {
        member.start();
    }
    // A quorum needs both members, so readiness shows that they reach each other.
    for member in &mut cluster.members {
        member.serves(1);
    }
    let etcdctl = Etcdctl::anonymous(&cluster.addresses());
    let listed = etcdctl.run("member list").stdout;
    assert!(
        listed.contains(&nowhere) && listed.contains(&urls[1]),
        "{listed}"
    );
}

#[test]
fn the_log_goes_where_flags_say_in_etcds_form() {
    let mut lone = Lone::new();
    let path = lone.0.directory().join("etcd.log");
    fs::write(&path, "of the last start\n").unwrap();
    let command = lone.typed(&format!(
        "--name=\"m\" --data-dir=DATA --listen-client-urls=http://CLIENTS --advertise-client-urls=http://CLIENTS \
         --listen-peer-urls=http://PEERS --initial-advertise-peer-urls=http://PEERS --logger=zap \
         --log-outputs=stderr,{} --max-wals=1",
        path.display()
    ));
    lone.serves(command);
    let written = fs::read_to_string(&path).unwrap();
    let (before, written) = written.split_once('\n').unwrap();
    assert_eq!(before, "of the last start");
    assert!(lone.member().log().starts_with(written), "{written}");
    let lines: Vec<serde_json::Value> = written
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let expected = "taken without effect: --max-wals (the journal reuses its file)";
    assert_eq!(
        (&lines[0]["level"], &lines[0]["msg"]),
        (&"warn".into(), &expected.into())
    );
    assert_eq!(lines[0]["caller"], "gatehouse::program");
    assert!(
        lines[0]["ts"].as_str().unwrap().ends_with('Z'),
        "{}",
        lines[0]
    );
    assert!(
        lines
            .iter()
            .any(|line| line["msg"] == "ready to serve client requests"),
        "{written}"
    );
}

/// Debian's systemd unit for etcd has `Type=notify`.
#[test]
fn by_a_unit_that_waits_for_the_service_to_say_it_serves() {
    let mut lone = Lone::new();
    let path = lone.0.directory().join("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    systemd.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut command = lone.typed(
        "--listen-client-urls=http://CLIENTS --advertise-client-urls=http://CLIENTS \
         --listen-peer-urls=http://PEERS --initial-advertise-peer-urls=http://PEERS",
    );
    command.env("NOTIFY_SOCKET", &path).env("ETCD_NAME", "host");
    command.env("ETCD_DATA_DIR", &lone.member().data_dir);
    lone.0.members[0].start_as(command);
    let mut said = [0; 64];
    let length = systemd.recv(&mut said).unwrap();
    assert_eq!(said[..length].trim_ascii_end(), b"READY=1");
    let etcdctl = Etcdctl::anonymous(&lone.0.addresses());
    etcdctl.run("put foo bar").says("OK\n");
}

/// Opens an HTTP/2 connection, never answers the server, and collects frames until the server closes it. Returns the
/// type and payload of each frame.
fn frames(address: &str) -> Vec<(u8, Vec<u8>)> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    // Send the connection preface and an empty SETTINGS frame.
    stream
        .write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0")
        .unwrap();
    let mut frames = Vec::new();
    let mut head = [0; 9];
    while stream.read_exact(&mut head).is_ok() {
        let mut body = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
        stream.read_exact(&mut body).unwrap();
        frames.push((head[3], body));
    }
    frames
}

#[test]
fn connections_are_as_flags_say() {
    const SETTINGS: u8 = 4;
    const PING: u8 = 6;
    let flags = [
        "--max-concurrent-streams=77",
        "--grpc-keepalive-interval=100ms",
        "--grpc-keepalive-timeout=0.2s",
    ];
    let cluster = Cluster::start(1, &flags);
    let frames = frames(&cluster.members[0].address());
    let settings = &frames.iter().find(|(kind, _)| *kind == SETTINGS).unwrap().1;
    // Setting 3 is `SETTINGS_MAX_CONCURRENT_STREAMS`.
    assert!(
        settings
            .chunks(6)
            .any(|setting| setting == [0, 3, 0, 0, 0, 77]),
        "{frames:?}"
    );
    assert!(frames.iter().any(|(kind, _)| *kind == PING), "{frames:?}");
}

#[test]
fn no_flag_of_etcds_help_is_unknown() {
    let Some(Version(_)) = Version::installed() else {
        return;
    };
    let help = run_to_end({
        let mut etcd = Command::new("etcd");
        etcd.arg("--help");
        etcd
    });
    let help = String::from_utf8([help.stdout, help.stderr].concat()).unwrap();
    let flag = |line: &str| {
        let name = line.trim_start().strip_prefix("--")?;
        let end = name.find(|c: char| c != '-' && !c.is_ascii_alphanumeric());
        Some(name[..end.unwrap_or(name.len())].to_owned())
    };
    let flags: Vec<String> = help.lines().filter_map(flag).collect();
    assert!(flags.len() > 60, "{help}");
    let document = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/flags.md");
    let document = fs::read_to_string(document).unwrap();
    let missing = flags
        .iter()
        .filter(|flag| !document.contains(&format!("| `--{flag}` |")));
    assert_eq!(missing.collect::<Vec<_>>(), [""; 0]);
}
