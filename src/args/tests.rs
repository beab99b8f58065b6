//! Tests of flag parsing and validation.

use super::*;
use gatehouse::config::{AutoCompactionRetention, CorruptionCheckConfig, Member};

fn parse(flags: &str) -> Result<ServerSettings, String> {
    let words = flags.split_whitespace().map(Into::into);
    let read = input::read(words, [], |_| unreachable!("no file is named"));
    let read = read.map_err(|error| error.to_string())?;
    let settings = read.args.settings(2);
    settings.map_err(|error| read.merged_flags.to_usage_error(&error).to_string())
}

/// Returns the first line of the error message for invalid `flags`.
fn error_message(flags: &str) -> String {
    let message = parse(flags).expect_err(flags);
    message
        .lines()
        .next()
        .unwrap_or_default()
        .trim_start_matches("error: ")
        .to_owned()
}

#[test]
fn clap_definition_is_valid() {
    use clap::CommandFactory;
    Args::command().debug_assert();
}

#[test]
fn flag_defaults_match_etcd() {
    let settings = parse("").unwrap();
    let Config {
        members,
        listen_client,
        listen_peer,
        election,
        ..
    } = &settings.config;
    assert_eq!(settings.data_dir, PathBuf::from("default.etcd"));
    assert_eq!(*listen_client, ["127.0.0.1:2379".parse().unwrap()]);
    assert_eq!(*listen_peer, ["127.0.0.1:2380".parse().unwrap()]);
    assert_eq!(
        *members,
        [Member::new("default", "localhost:2380", "etcd-cluster")]
    );
    assert_eq!(settings.config.member_id, members[0].id);
    assert_eq!(*election, Duration::from_secs(1));
    assert_eq!(settings.config.bcrypt_cost, 10);
    assert_eq!(settings.config.token_ttl, Duration::from_secs(300));
    assert_eq!(settings.config.max_txn_ops, 128);
    assert_eq!(settings.config.max_request_bytes, 1_572_864);
    assert_eq!(settings.config.snapshot_count, 10_000);
}

#[test]
fn cluster_and_member_ids_are_independent_of_initial_cluster_order() {
    let one = parse(
        "--name=a --initial-advertise-peer-urls=http://h:1 --initial-cluster a=http://h:1,b=http://h:2",
    );
    let two = parse(
        "--name=b --initial-advertise-peer-urls=http://h:2 --initial-cluster b=http://h:2,a=http://h:1",
    );
    let (one, two) = (one.unwrap().config, two.unwrap().config);
    assert_eq!(one.members, two.members);
    assert_eq!(one.cluster_id, two.cluster_id);
    assert_ne!(one.member_id, two.member_id);
    assert!(one.members.is_sorted_by_key(|member| member.id));
}

#[test]
fn corruption_check_flags_also_work_under_their_experimental_names() {
    let comparisons = |flags| {
        let CorruptionCheckConfig { at_start, every } = parse(flags).unwrap().config.comparisons;
        (at_start, every.as_secs())
    };
    for (flags, expected) in [
        ("", (false, 60)),
        ("--initial-corrupt-check", (true, 60)),
        ("--initial-corrupt-check=false", (false, 60)),
        ("--corrupt-check-time 1h30m", (false, 5_400)),
        (
            "--experimental-initial-corrupt-check=true --experimental-corrupt-check-time=0s",
            (true, 0),
        ),
    ] {
        assert_eq!(comparisons(flags), expected, "{flags}");
    }
}

#[test]
fn monitoring_flags_are_copied_to_the_configuration() {
    let monitoring = |flags| {
        let extras = parse(flags).unwrap().extras;
        (extras.times_calls, extras.yields_to_defragment)
    };
    assert_eq!(monitoring("--metrics=basic"), (false, false));
    assert_eq!(monitoring("--metrics extensive"), (true, false));
    assert_eq!(
        monitoring("--experimental-stop-grpc-service-on-defrag"),
        (false, true)
    );
    assert_eq!(
        monitoring("--feature-gates=StopGRPCServiceOnDefrag=true"),
        (false, true)
    );
}

#[test]
fn compaction_retention_is_a_time_or_a_revision_count() {
    let minutes = |minutes: u64| AutoCompactionRetention::Time(Duration::from_secs(60 * minutes));
    for (flags, expected) in [
        ("", AutoCompactionRetention::Everything),
        (
            "--auto-compaction-retention=0",
            AutoCompactionRetention::Everything,
        ),
        (
            "--auto-compaction-retention=0s",
            AutoCompactionRetention::Everything,
        ),
        ("--auto-compaction-retention=2", minutes(120)),
        ("--auto-compaction-retention 5m", minutes(5)),
        (
            "--auto-compaction-mode=periodic --auto-compaction-retention=1h30m",
            minutes(90),
        ),
        (
            "--auto-compaction-retention=300ms",
            AutoCompactionRetention::Time(Duration::from_millis(300)),
        ),
        (
            "--auto-compaction-mode=revision --auto-compaction-retention=1000",
            AutoCompactionRetention::Revisions(1000),
        ),
        (
            "--auto-compaction-mode=revision",
            AutoCompactionRetention::Everything,
        ),
    ] {
        assert_eq!(parse(flags).unwrap().extras.retention, expected, "{flags}");
    }
}

#[test]
fn invalid_compaction_retention_is_rejected() {
    let expected_error = |value: &str, reason: &str| {
        format!("invalid value '{value}' for '--auto-compaction-retention': {reason}")
    };
    let count = "must be a number of revisions with --auto-compaction-mode=revision";
    let time = "must be a duration such as 1h30m, 1.5h or 300ms";
    for (mode, value, reason) in [
        ("periodic", "5x", time),
        ("periodic", "-5", time),
        ("periodic", "-5m", time),
        ("periodic", "1us", "must be at least 1ms"),
        ("periodic", "3000000", "is too long"),
        ("revision", "5m", count),
        ("revision", "-5", count),
    ] {
        let flags = format!("--auto-compaction-mode={mode} --auto-compaction-retention={value}");
        assert_eq!(error_message(&flags), expected_error(value, reason));
    }
    assert_errors(&[(
        "--auto-compaction-mode=hourly",
        "invalid value 'hourly' for '--auto-compaction-mode <AUTO_COMPACTION_MODE>'",
    )]);
}

#[test]
fn member_listed_twice_in_initial_cluster_gets_both_urls() {
    let all = "--initial-cluster=a=http://h:2,b=http://h:3,a=http://h:1";
    let one = parse(&format!(
        "--name=a --initial-advertise-peer-urls=http://h:1,http://h:2 {all}"
    ));
    let two = parse(&format!(
        "--name=b --initial-advertise-peer-urls=http://h:3 {all}"
    ));
    let (one, two) = (one.unwrap().config, two.unwrap().config);
    assert_eq!(one.members, two.members);
    let own = Member::new("a", "h:1,h:2", "etcd-cluster");
    assert_eq!((one.member_id, one.members.len()), (own.id, 2));
    assert!(one.members.contains(&own));
}

#[track_caller]
fn assert_errors(rows: &[(&str, &str)]) {
    for (flags, expected) in rows {
        assert_eq!(error_message(flags), *expected, "{flags}");
    }
}

#[test]
fn invalid_flag_value_gets_a_descriptive_error() {
    assert_errors(&[
        (
            "--election-timeout 400",
            "invalid value '400' for '--election-timeout': \
             must be at least five times --heartbeat-interval, which is 100 ms",
        ),
        (
            "--listen-client-urls http://localhost:1",
            "invalid value 'http://localhost:1' for '--listen-client-urls': \
             --advertise-client-urls is required when this is given",
        ),
        (
            "--listen-peer-urls http://example.com:1",
            "invalid value 'http://example.com:1' for '--listen-peer-urls': \
             the host must be an IP address or localhost",
        ),
        (
            "--initial-cluster default=http://localhost:9",
            "invalid value 'http://localhost:2380' for '--initial-advertise-peer-urls': \
             --initial-cluster lists http://localhost:9 for member 'default'",
        ),
        (
            "--initial-cluster other=http://localhost:9",
            "invalid value 'other=http://localhost:9' for '--initial-cluster': \
             does not contain this member (--name 'default')",
        ),
        (
            "--initial-cluster default=http://h:1,default=http://h:2",
            "invalid value 'http://localhost:2380' for '--initial-advertise-peer-urls': \
             --initial-cluster lists http://h:1,http://h:2 for member 'default'",
        ),
        (
            "--initial-cluster default=http://h:1,other=http://h:1",
            "invalid value 'default=http://h:1,other=http://h:1' for '--initial-cluster': \
             the URL http://h:1 appears twice",
        ),
        (
            "--initial-cluster http://h:1",
            "invalid value 'http://h:1' for '--initial-cluster <MEMBERS>': must be name=http://host:port",
        ),
        (
            "--bcrypt-cost=3",
            "invalid value '3' for '--bcrypt-cost <4..31>': 3 is not in 4..=31",
        ),
        (
            "--auth-token-ttl 1 --heartbeat-interval 101",
            "invalid value '1' for '--auth-token-ttl': \
             must be at least ten times --heartbeat-interval, which is 101 ms",
        ),
        (
            "--auth-token=jwt",
            "invalid value 'jwt' for '--auth-token <KIND>': sign-method is missing",
        ),
        (
            "--listen-peer-urls=https://127.0.0.1:1 --initial-advertise-peer-urls=https://127.0.0.1:1 \
             --initial-cluster=default=https://127.0.0.1:1 --peer-auto-tls --peer-trusted-ca-file=x",
            "invalid value 'true' for '--peer-auto-tls': cannot be used with --peer-trusted-ca-file, because \
             self-signed certificates have no CA",
        ),
        (
            "--name ../elsewhere",
            "invalid value '../elsewhere' for '--name': \
             must not be empty or contain '/', '\\', ',', '=' or a control character",
        ),
        (
            "--name=",
            "invalid value '' for '--name': \
             must not be empty or contain '/', '\\', ',', '=' or a control character",
        ),
    ]);
}

#[test]
fn url_without_http_scheme_or_valid_port_is_rejected() {
    assert_errors(&[
        (
            "--listen-peer-urls tcp://localhost:1",
            "invalid value 'tcp://localhost:1' for '--listen-peer-urls <URLS>': \
             must start with http://, https://, unix:// or unixs://",
        ),
        (
            "--listen-peer-urls unix://",
            "invalid value 'unix://' for '--listen-peer-urls <URLS>': \
             must include the path of the socket, as in unix:///run/etcd.sock",
        ),
        (
            "--initial-cluster a=http://h:0,b=http://h:1",
            "invalid value 'a=http://h:0,b=http://h:1' for '--initial-cluster': \
             the members cannot connect to each other on port 0",
        ),
        (
            "--listen-peer-urls http://localhost",
            "invalid value 'http://localhost' for '--listen-peer-urls <URLS>': \
             must include a port, as in http://host:port",
        ),
        (
            "--listen-peer-urls http://localhost:65536",
            "invalid value 'http://localhost:65536' for '--listen-peer-urls <URLS>': \
             the port must be a number from 0 to 65535",
        ),
    ]);
}

#[test]
fn listen_urls_may_use_ipv6_addresses_or_the_wildcard_address() {
    let settings = parse(
        "--listen-client-urls http://[::1]:1,http://0.0.0.0:2 --advertise-client-urls http://me.example:1/",
    );
    let listen = settings.unwrap().config.listen_client;
    assert_eq!(
        listen,
        ["[::1]:1".parse().unwrap(), "0.0.0.0:2".parse().unwrap()]
    );
}

#[test]
fn backup_subcommands_parse_their_arguments() {
    use commands::backup::{SnapshotCommand, SnapshotStatusFormat};
    let parse = |line: &str| Args::try_parse_from(line.split(' ')).map(|args| args.command);
    let status = parse("gatehouse snapshot status a.db -w json").unwrap();
    let Some(CliSubcommand::Snapshot {
        command: SnapshotCommand::Status { file, write_out },
    }) = status
    else {
        panic!("{status:?}");
    };
    assert_eq!(
        (file, write_out),
        ("a.db".into(), SnapshotStatusFormat::Json)
    );
    let cluster = "--name=b --initial-advertise-peer-urls=http://h:2 --initial-cluster=a=http://h:1,b=http://h:2";
    let Some(CliSubcommand::Restore(args)) =
        parse(&format!("gatehouse restore a.db {cluster}")).unwrap()
    else {
        panic!("expected the restore subcommand");
    };
    let restore = args.settings().unwrap();
    let (file, data_dir) = (restore.file, restore.data_dir);
    assert_eq!((file, data_dir), ("a.db".into(), "b.etcd".into()));
    // `restore` must compute the same ids and members as a server that starts with the same flags.
    let config = parse_flags(cluster).config;
    let new = restore.member;
    assert_eq!(
        (new.cluster_id, new.member_id),
        (config.cluster_id, config.member_id)
    );
    assert_eq!((new.members, new.secured), (config.members, false));
    assert!(parse("gatehouse --name=b restore a.db").is_err());
}

#[test]
fn mirror_subcommand_parses_and_validates_its_flags() {
    use gatehouse::mirror::{ClientTlsFiles, MirrorConnectionSettings, MirrorSettings};
    let settings = |flags: &str| {
        let line = format!("gatehouse mirror --from http://a:1,http://b:1 {flags}");
        match Args::try_parse_from(line.split(' ')).map(|args| args.command) {
            Ok(Some(CliSubcommand::Mirror(args))) => {
                args.settings().map_err(|error| error.to_string())
            }
            other => Err(format!("{other:?}")),
        }
    };
    let flags = "--to https://c:2 --to-cacert ca --to-cert cert --to-key key --user r:a:b --to-user alice:x --prefix /app/";
    let parsed = settings(flags).unwrap();
    assert!(!format!("{parsed:?}").contains("a:b"), "{parsed:?}");
    let MirrorSettings {
        from,
        to,
        prefix,
        position_key: position,
        overwrite,
        max_txn_ops,
        ..
    } = parsed;
    let MirrorConnectionSettings {
        members,
        login,
        tls: trust,
    } = from;
    let member = |host: &str| (format!("http://{host}:1"), format!("{host}:1"));
    assert_eq!((members, trust), (vec![member("a"), member("b")], None));
    let login = login.unwrap();
    assert_eq!(
        (login.name, login.password),
        ("r".into(), Some("a:b".into()))
    );
    assert_eq!(to.login.unwrap().name, "alice");
    let trust = ClientTlsFiles {
        authority: "ca".into(),
        client_certificate: Some(("cert".into(), "key".into())),
    };
    assert_eq!(to.tls, Some(trust));
    assert_eq!(
        (prefix, position),
        ("/app/".into(), "gatehouse-mirror//app/".into())
    );
    assert_eq!((overwrite, max_txn_ops), (false, 128));
    for (flags, reason) in [
        ("--to https://c:2", "'--to-cacert': is needed for https://"),
        (
            "--to http://c:2 --to-cacert ca",
            "certificate flags require https://",
        ),
        ("--to http://c:2 --user alice", "the password is missing"),
        ("--to http://c:2 --position=", "must not be empty"),
        ("--to c:2", "must start with http://"),
    ] {
        let message = settings(flags).unwrap_err();
        assert!(message.contains(reason), "{message}");
    }
}

fn parse_flags(flags: &str) -> ServerSettings {
    parse(flags).unwrap()
}
