//! Tests that start members with flags, environment variables and configuration files written for etcd.

use crate::etcd::EtcdVersion;
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{
    GatehouseCluster, GatehouseMember, WAIT_TIMEOUT, free_port, gatehouse, run_to_exit,
};
use crate::tls::certificates::{TLS_DIR, etcdctl_with_cert};
use crate::transport::http::http_request;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::net::UnixDatagram;
use std::process::Command;

/// A single member that has ports and a directory but is not started yet. The test starts it with a custom command
/// line.
struct StandaloneMember(GatehouseCluster);

impl StandaloneMember {
    fn new() -> StandaloneMember {
        StandaloneMember(GatehouseCluster::prepare(1, &[]))
    }

    fn member(&self) -> &GatehouseMember {
        &self.0.members[0]
    }

    /// Replaces the placeholders `DATA`, `CLIENTS`, `PEERS` and `CERTIFICATES` in `text` with the member's paths and
    /// addresses.
    fn expand(&self, text: &str) -> String {
        let member = self.member();
        text.replace("DATA", &member.data_dir.display().to_string())
            .replace("CLIENTS", &member.address())
            .replace("PEERS", member.peer_url().split("://").nth(1).unwrap())
            .replace("CERTIFICATES", TLS_DIR)
    }

    /// Returns a command that runs the server with the arguments in `line`. Placeholders in `line`, such as `DATA`, are
    /// first replaced with this member's paths and addresses.
    fn command(&self, line: &str) -> Command {
        let mut command = gatehouse();
        command.args(self.expand(line).split_whitespace());
        command
    }

    /// Starts the member with `command`, and checks that it accepts a write and uses the expected data directory.
    fn start_and_check(&mut self, command: Command) {
        self.0.members[0].start_with(command);
        self.0.members[0].wait_until_ready(1);
        let etcdctl = EtcdctlRunner::anonymous(&self.0.addresses());
        etcdctl.run("put foo bar").assert_stdout("OK\n");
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
fn member_starts_with_single_dash_flags() {
    let mut standalone = StandaloneMember::new();
    let command = standalone.command(
        "-name etcd0 -data-dir DATA -advertise-client-urls http://CLIENTS,http://127.0.0.1:4001 \
         -listen-client-urls http://CLIENTS -initial-advertise-peer-urls http://PEERS \
         -listen-peer-urls http://PEERS -initial-cluster-token etcd-cluster-1 \
         -initial-cluster etcd0=http://PEERS -initial-cluster-state new",
    );
    standalone.start_and_check(command);
    assert_eq!(standalone.warnings(), [""; 0]);
}

#[test]
fn last_value_of_repeated_flag_is_used() {
    let mut standalone = StandaloneMember::new();
    let command = standalone.command(
        "--data-dir /nowhere/else --listen-peer-urls http://127.0.0.1:1 --listen-client-urls=http://127.0.0.1:2 \
         --data-dir DATA --listen-peer-urls http://PEERS --listen-client-urls=http://CLIENTS \
         --advertise-client-urls http://CLIENTS --max-learners=2",
    );
    standalone.start_and_check(command);
    let expected = "ignoring flags that have no effect: --max-learners (the learner limit is always 1, because all members must use the same value)";
    assert_eq!(standalone.warnings(), [expected]);
}

#[test]
fn member_starts_with_environment_variables_only() {
    let mut standalone = StandaloneMember::new();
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
        command.env(format!("ETCD_{name}"), standalone.expand(value));
    }
    standalone.start_and_check(command);
    assert_eq!(
        standalone.warnings(),
        ["ignoring unknown variables: ETCD_ROOT_PASSWORD"]
    );
}

/// YAML configuration file based on etcd's sample file, with the settings of etcd 3.3 to 3.6.
const SAMPLE_CONFIG: &str = "\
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
fn member_starts_with_etcd_sample_configuration_file() {
    let mut standalone = StandaloneMember::new();
    let path = standalone.0.directory().join("etcd.conf.yml");
    fs::write(&path, standalone.expand(SAMPLE_CONFIG)).unwrap();
    let mut command = gatehouse();
    // Debian's systemd unit sets these two variables.
    command
        .env("ETCD_NAME", "host")
        .env("ETCD_DATA_DIR", "/nowhere");
    command.arg("--config-file").arg(&path);
    standalone.start_and_check(command);
    let warnings = standalone.warnings();
    let ignored_variables = "ignoring flags and variables because a configuration file is given: ETCD_DATA_DIR, ETCD_NAME";
    assert_eq!(warnings[0], ignored_variables);
    assert!(warnings[1].contains("--enable-pprof ("), "{warnings:?}");
}

/// The test takes its flags from the static pod manifest that kubeadm writes. It runs once with the flags for etcd 3.5,
/// and once with those for etcd 3.6.
#[test]
fn member_starts_with_kubeadm_flags() {
    for checks in [
        "--experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=5s",
        "--feature-gates=InitialCorruptCheck=true --watch-progress-notify-interval=5s",
    ] {
        let mut standalone = StandaloneMember::new();
        let metrics = format!("127.0.0.1:{}", free_port());
        let command = standalone.command(&format!(
            "--advertise-client-urls=https://CLIENTS --cert-file=CERTIFICATES/member.crt --client-cert-auth=true \
             --data-dir=DATA {checks} --initial-advertise-peer-urls=https://PEERS --initial-cluster=node-1=https://PEERS \
             --key-file=CERTIFICATES/member.key --listen-client-urls=https://CLIENTS --listen-metrics-urls=http://{metrics} \
             --listen-peer-urls=https://PEERS --name=node-1 --peer-cert-file=CERTIFICATES/member.crt --peer-client-cert-auth=true \
             --peer-key-file=CERTIFICATES/member.key --peer-trusted-ca-file=CERTIFICATES/ca.crt --snapshot-count=10000 \
             --trusted-ca-file=CERTIFICATES/ca.crt"
        ));
        standalone.0.members[0].start_with(command);
        standalone.0.members[0].wait_until_ready(1);
        // The kubelet's health probe has no client certificate.
        let probe = http_request(&metrics, "GET /health?serializable=true", &[], "");
        assert_eq!(probe.status, 200, "{probe:?}");
        let https = format!("https://{}", standalone.member().address());
        etcdctl_with_cert(&standalone.0, "alice")
            .with_endpoints(&https)
            .run("put foo bar")
            .assert_stdout("OK\n");
    }
}

#[test]
fn member_serves_tls_and_plaintext_listeners_together() {
    let mut standalone = StandaloneMember::new();
    let tls_address = format!("127.0.0.1:{}", free_port());
    let command = standalone.command(&format!(
        "--data-dir=DATA --listen-client-urls=https://{tls_address},http://CLIENTS --advertise-client-urls=https://{tls_address} \
         --listen-peer-urls=http://PEERS,https://127.0.0.1:{} --initial-advertise-peer-urls=http://PEERS \
         --cert-file=CERTIFICATES/member.crt --key-file=CERTIFICATES/member.key --trusted-ca-file=CERTIFICATES/ca.crt \
         --client-cert-auth --peer-auto-tls",
        free_port()
    ));
    standalone.start_and_check(command);
    let alice =
        etcdctl_with_cert(&standalone.0, "alice").with_endpoints(&format!("https://{tls_address}"));
    alice.run("get foo").assert_stdout("foo\nbar\n");
    assert_eq!(
        http_request(&standalone.member().address(), "GET /health", &[], "").status,
        200
    );
    let warnings = standalone.warnings();
    assert!(
        matches!(&warnings[..], [plain, peers] if plain.contains("without TLS") && peers.starts_with("--peer-auto-tls")),
        "{warnings:?}"
    );
}

#[test]
fn cluster_forms_when_one_of_two_peer_urls_is_unreachable() {
    let mut cluster = GatehouseCluster::prepare(2, &[]);
    let unreachable = format!("http://127.0.0.1:{}", free_port());
    let urls: Vec<String> = cluster
        .members
        .iter()
        .map(GatehouseMember::peer_url)
        .collect();
    let all = format!("m0={},m1={unreachable},m1={}", urls[0], urls[1]);
    for member in &mut cluster.members {
        member.set_initial_cluster("new", &all);
    }
    let advertised = format!("--initial-advertise-peer-urls={unreachable},{}", urls[1]);
    cluster.members[1].flags.push(advertised);
    for member in &mut cluster.members {
        member.start();
    }
    // A quorum needs both members, so readiness shows that they reach each other.
    for member in &mut cluster.members {
        member.wait_until_ready(1);
    }
    let etcdctl = EtcdctlRunner::anonymous(&cluster.addresses());
    let listed = etcdctl.run("member list").stdout;
    assert!(
        listed.contains(&unreachable) && listed.contains(&urls[1]),
        "{listed}"
    );
}

#[test]
fn log_output_is_appended_to_configured_files_in_zap_json_format() {
    let mut standalone = StandaloneMember::new();
    let path = standalone.0.directory().join("etcd.log");
    fs::write(&path, "of the last start\n").unwrap();
    let command = standalone.command(&format!(
        "--name=\"m\" --data-dir=DATA --listen-client-urls=http://CLIENTS --advertise-client-urls=http://CLIENTS \
         --listen-peer-urls=http://PEERS --initial-advertise-peer-urls=http://PEERS --logger=zap \
         --log-outputs=stderr,{} --max-wals=1",
        path.display()
    ));
    standalone.start_and_check(command);
    let written = fs::read_to_string(&path).unwrap();
    let (before, written) = written.split_once('\n').unwrap();
    assert_eq!(before, "of the last start");
    assert!(standalone.member().log().starts_with(written), "{written}");
    let lines: Vec<serde_json::Value> = written
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let expected = "ignoring flags that have no effect: --max-wals (the write-ahead log is a single reused file)";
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

/// Debian's systemd unit for etcd has `Type=notify`, so systemd waits until the member reports that it is ready.
#[test]
fn member_started_by_debian_systemd_unit_reports_readiness() {
    let mut standalone = StandaloneMember::new();
    let path = standalone.0.directory().join("notify");
    let systemd = UnixDatagram::bind(&path).unwrap();
    systemd.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
    let mut command = standalone.command(
        "--listen-client-urls=http://CLIENTS --advertise-client-urls=http://CLIENTS \
         --listen-peer-urls=http://PEERS --initial-advertise-peer-urls=http://PEERS",
    );
    command.env("NOTIFY_SOCKET", &path).env("ETCD_NAME", "host");
    command.env("ETCD_DATA_DIR", &standalone.member().data_dir);
    standalone.0.members[0].start_with(command);
    let mut message = [0; 64];
    let length = systemd.recv(&mut message).unwrap();
    assert_eq!(message[..length].trim_ascii_end(), b"READY=1");
    let etcdctl = EtcdctlRunner::anonymous(&standalone.0.addresses());
    etcdctl.run("put foo bar").assert_stdout("OK\n");
}

/// Opens an HTTP/2 connection, and reads frames until the server closes the connection. It never replies to any frame,
/// not even to a ping. Returns the type and payload of each frame.
fn read_frames_until_close(address: &str) -> Vec<(u8, Vec<u8>)> {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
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
fn http2_tuning_flags_apply_to_client_connections() {
    const SETTINGS: u8 = 4;
    const PING: u8 = 6;
    let flags = [
        "--max-concurrent-streams=77",
        "--grpc-keepalive-interval=100ms",
        "--grpc-keepalive-timeout=0.2s",
    ];
    let cluster = GatehouseCluster::start(1, &flags);
    let frames = read_frames_until_close(&cluster.members[0].address());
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
fn every_flag_in_etcd_help_output_is_listed_in_the_help_of_gatehouse() {
    let Some(EtcdVersion(_)) = EtcdVersion::installed() else {
        return;
    };
    let help = run_to_exit({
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
    let own_help = gatehouse().arg("--help").output().unwrap();
    let own_help = String::from_utf8(own_help.stdout).unwrap();
    let own_help = own_help.replace("-V, --", "--").replace("-h, --", "--");
    let listed: Vec<String> = own_help.lines().filter_map(flag).collect();
    let missing = flags.iter().filter(|flag| !listed.contains(flag));
    assert_eq!(missing.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn member_starts_with_a_generated_etcd_3_7_configuration_file() {
    let mut standalone = StandaloneMember::new();
    let path = standalone.0.directory().join("etcd.conf.yml");
    let text = "data-dir: 'DATA'# a volume\nquota-backend-bytes: 8.589934592e+09\nreplicas: 1\n\
                listen-client-urls: &clients http://CLIENTS\nadvertise-client-urls: *clients\n\
                listen-peer-urls: &peers http://PEERS\ninitial-advertise-peer-urls: *peers\n\
                feature-gates: FastLeaseKeepAlive=true,PriorityRequest=false\n";
    fs::write(&path, standalone.expand(text)).unwrap();
    let command = standalone.command(&format!("--config-file={}", path.display()));
    standalone.start_and_check(command);
    let path = path.display();
    let expected = format!("ignoring unknown key 'replicas' (line 3, column 1 of {path})");
    assert_eq!(standalone.warnings(), [expected]);
}

#[test]
fn version_flag_prints_an_etcd_version_line_for_existing_scripts() {
    let output = run_to_exit(StandaloneMember::new().command("--version"));
    let own = env!("CARGO_PKG_VERSION");
    let commit = gatehouse_args::COMMIT.map(|commit| format!("Git SHA: {commit}\n"));
    assert_eq!(commit.is_some(), std::path::Path::new(".git").exists());
    let expected = format!(
        "gatehouse {own}\netcd Version: 3.6.0\n{}",
        commit.unwrap_or_default()
    );
    assert_eq!(String::from_utf8(output.stdout).unwrap(), expected);
}
