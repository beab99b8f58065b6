//! Tests of merging flags, environment variables and the configuration file.

use super::*;

fn variables(environment: &[(&str, &str)]) -> Vec<(OsString, OsString)> {
    environment
        .iter()
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

fn read_all(line: &str, environment: &[(&str, &str)]) -> Result<ParsedFlags, String> {
    let words = line.split_whitespace().map(OsString::from);
    let no_file = |_: &Path| Err("no file is read here".to_owned());
    read(words, variables(environment), no_file).map_err(|error| error.to_string())
}

/// Parses the command `line` and the `environment`, and returns the resulting values of three flags: `--name`,
/// `--election-timeout` and `--client-cert-auth`.
fn sample_settings(line: &str, environment: &[(&str, &str)]) -> (String, u64, bool) {
    let args = read_all(line, environment).expect(line).args;
    let name = args.cluster.name().unwrap().to_owned();
    (name, args.election_timeout, args.tls.client_cert_auth)
}

#[test]
fn command_line_follows_the_syntax_of_the_go_flag_package() {
    for line in [
        "--name m1 --election-timeout 700 --client-cert-auth",
        "-name m1 -election-timeout 700 -client-cert-auth",
        "-name=m1 --election-timeout=700 --client-cert-auth=true",
        "--name=m0 --name m1 --election-timeout=0 --election-timeout=700 --client-cert-auth=false --client-cert-auth=1",
        "--client-cert-auth=T --name=m1 --election-timeout=7_00 --",
    ] {
        assert_eq!(
            sample_settings(line, &[]),
            ("m1".to_owned(), 700, true),
            "{line}"
        );
    }
    let empty = "--name=m --data-dir= --trusted-ca-file= --cert-file= --initial-cluster= --log-level= --listen-peer-urls=";
    assert_eq!(
        read_all(empty, &[]).unwrap().args.cluster.data_dir(),
        Path::new("m.etcd")
    );
    assert_eq!(
        sample_settings("--name --5 --client-cert-auth=F", &[]).0,
        "--5"
    );
}

#[test]
fn zero_selects_the_default_where_it_does_in_etcd() {
    let args = |line| format!("{:?}", read_all(line, &[]).unwrap().args);
    let zeros = "--auth-token-ttl=0 --bcrypt-cost=0 --max-concurrent-streams=0 --snapshot-count=0 \
                 --experimental-watch-progress-notify-interval=0s";
    assert_eq!(args(zeros), args(""));
    // The configuration file gives a number in this form.
    assert_eq!(args("--watch-progress-notify-interval=0ns"), args(""));
}

#[test]
fn empty_auth_token_causes_a_warning() {
    let warnings = read_all("--auth-token=", &[]).unwrap().warnings.concat();
    assert!(warnings.contains("can still log in"), "{warnings}");
}

#[test]
fn command_line_flags_override_environment_variables() {
    let environment = [
        ("ETCD_NAME", "of-variable"),
        ("ETCD_ELECTION_TIMEOUT", "700"),
        ("ETCD_CLIENT_CERT_AUTH", ""),
        ("HOME", "/"),
    ];
    assert_eq!(
        sample_settings("", &environment),
        ("of-variable".to_owned(), 700, false)
    );
    assert_eq!(
        sample_settings("--name=typed", &environment),
        ("typed".to_owned(), 700, false)
    );
    // A flag also overrides a variable that uses the flag's older name.
    let environment = [("ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME", "1h")];
    let read = read_all("--corrupt-check-time=2h", &environment).unwrap();
    assert_eq!(read.args.comparisons.check_config().every.as_secs(), 7_200);
}

#[track_caller]
fn assert_rejected(line: &str, environment: &[(&str, &str)], expected: &str) {
    let error = read_all(line, environment).expect_err(line);
    let first = error.split("\n\n").next().unwrap_or_default();
    assert_eq!(
        first,
        format!("error: {expected}"),
        "{line} {environment:?}"
    );
}

#[test]
fn usage_error_says_what_is_wrong_and_where() {
    for (line, expected) in [
        ("--nmae=secret", "unexpected argument '--nmae' found"),
        ("m1", "unexpected argument 'm1' found"),
        ("--name=a restore", "unexpected argument 'restore' found"),
        ("---name=a", "unexpected argument '---name' found"),
        ("-- --name=a", "no arguments are allowed after '--'"),
        (
            "--name",
            "a value is required for '--name' but none was supplied",
        ),
        (
            "--name --data-dir x",
            "a value is required for '--name' but none was supplied",
        ),
        (
            "--client-cert-auth true",
            "the value of '--client-cert-auth' must follow '=', as in --client-cert-auth=true",
        ),
        (
            "--corrupt-check-time=1m --experimental-corrupt-check-time=2m",
            "--corrupt-check-time and --experimental-corrupt-check-time are the same flag: give only one of them",
        ),
        (
            "--discovery=https://discovery.example/secret",
            "'--discovery' is not supported: list the members in --initial-cluster",
        ),
        (
            "--max-wals=many",
            "invalid value for '--max-wals': must be a whole number",
        ),
        (
            "--listen-peer-urls=http://me:secret@localhost:1",
            "invalid value for '--listen-peer-urls': must not contain a user name or password",
        ),
        (
            "--feature-gates=Speed=true",
            "invalid value 'Speed=true' for '--feature-gates': there is no such feature",
        ),
    ] {
        assert_rejected(line, &[], expected);
    }
    for (variable, value, expected) in [
        (
            "ETCD_BCRYPT_COST",
            "99",
            "invalid value '99' for '--bcrypt-cost <4..31>': 99 is not in 4..=31 (ETCD_BCRYPT_COST)",
        ),
        (
            "ETCD_INITIAL_CLUSTER_STATE",
            "ol\u{1b}d",
            "invalid value 'ol\\u{1b}d' for '--initial-cluster-state <INITIAL_CLUSTER_STATE>' \
             (ETCD_INITIAL_CLUSTER_STATE)\n  [possible values: new, existing]",
        ),
        (
            "ETCD_UNSAFE_NO_FSYNC",
            "yes",
            "invalid value for '--unsafe-no-fsync': must be true or false (ETCD_UNSAFE_NO_FSYNC)",
        ),
    ] {
        assert_rejected("", &[(variable, value)], expected);
    }
}

#[test]
fn configuration_file_must_repeat_a_flag_that_requires_certificates() {
    let error = |flag: &str, in_file: &str| {
        let words = ["--config-file=a", flag].map(OsString::from);
        let file = |_: &Path| Ok(command_line::parse_flags([OsString::from(in_file)]).unwrap());
        read(words, [], file).err().map(|it| it.to_string())
    };
    for flag in [
        "--client-cert-auth",
        "--peer-crl-file=a",
        "--host-whitelist=a",
        "--max-staleness=0",
        "--data-dir=a",
        "--force-new-cluster",
    ] {
        let text = error(flag, "--name=m").unwrap();
        assert!(text.contains("would be ignored"), "{text}");
        assert_eq!(error(flag, flag), None);
    }
    assert_eq!(error("--client-cert-auth=false", "--name=m"), None);
}

#[test]
fn flag_conflict_error_says_where_the_flag_was_set() {
    let read = read_all("", &[("ETCD_ELECTION_TIMEOUT", "100")]).unwrap();
    let error = read
        .merged_flags
        .to_usage_error(&read.args.settings(1).unwrap_err());
    let expected =
        "must be at least five times --heartbeat-interval, which is 100 ms (ETCD_ELECTION_TIMEOUT)";
    assert!(error.to_string().contains(expected), "{error}");
}

#[test]
fn ignored_settings_produce_warnings() {
    let warnings = |line, environment| read_all(line, environment).unwrap().warnings;
    let none: [&str; 0] = [];
    // Values that match the server's actual behaviour produce no warning.
    assert_eq!(
        warnings(
            "--max-wals=5 --metrics basic --discovery= --proxy=off --pre-vote",
            &[]
        ),
        none
    );
    assert_eq!(
        warnings("--max-wals=7 --snapshot", &[("ETCD_PRE_VOTE", "false")]),
        [
            "ignoring flags that have no effect: --max-wals (the write-ahead log is a single reused file), \
          ETCD_PRE_VOTE (pre-vote is always on), \
          --snapshot (etcd also ignores this flag)"
        ]
    );
    let environment = [
        ("ETCD_ROOT_PASSWORD", "secret"),
        ("ETCD_VERSION", "3"),
        ("ETCDCTL_API", "3"),
    ];
    assert_eq!(
        warnings("", &environment),
        ["ignoring unknown variables: ETCD_ROOT_PASSWORD, ETCD_VERSION"]
    );
    assert_eq!(
        warnings(
            "--feature-gates=InitialCorruptCheck=true,SetMemberLocalAddr=true",
            &[]
        ),
        [
            "ignoring flags that have no effect: --feature-gates=SetMemberLocalAddr \
          (the operating system chooses the source address of peer connections)"
        ]
    );
}

#[test]
fn config_file_disables_flags_and_environment_variables() {
    let name = UserSuppliedFlagValue {
        flag: crate::table::find("name").unwrap(),
        name: "name".to_owned(),
        value: "of-file".into(),
        source: FlagValueSource::File {
            path: "etcd.yml".to_owned(),
            line: 3,
            column: 7,
        },
    };
    let words = ["--wal-dir=d", "--config-file=etcd.yml"].map(OsString::from);
    let environment = variables(&[
        ("ETCD_NAME", "of-variable"),
        ("ETCD_CONFIG_FILE", "other.yml"),
    ]);
    let read = read(words, environment, |path| {
        assert_eq!(path, Path::new("etcd.yml"));
        Ok(vec![name])
    });
    let read = read.unwrap();
    assert_eq!(read.args.cluster.name(), Ok("of-file"));
    assert_eq!(read.args.cluster.data_dir(), Path::new("of-file.etcd"));
    assert_eq!(
        read.warnings,
        [
            "ignoring flags and variables because a configuration file is given: ETCD_NAME, --wal-dir"
        ]
    );
}

#[test]
fn variable_that_nearly_names_an_unset_data_directory_or_security_setting_is_refused() {
    for (variable, flag) in [
        ("ETCD_DATADIR", "--data-dir"),
        ("ETCD_DATA_DRI", "--data-dir"),
        ("ETCD_DATA_DIRECTORY", "--data-dir"),
        ("etcd_data_dir", "--data-dir"),
        ("ECTD_DATA_DIR", "--data-dir"),
        ("GATEHOUSE_DATA_DIR", "--data-dir"),
        ("ETCD_CERTFILE", "--cert-file"),
        ("ETCD_PEER_CRT_FILE", "--peer-cert-file"),
        ("ETCD_CLIENT_CERT_AUHT", "--client-cert-auth"),
        ("ETCD_CLIENT_CERTS_AUTH", "--client-cert-auth"),
    ] {
        let error = read_all("", &[(variable, "true")]).expect_err(variable);
        let expected = format!("{variable} does not set {flag}:");
        assert!(error.contains(&expected), "{error}");
        read_all(&format!("{flag}=true"), &[(variable, "true")]).expect(variable);
        read_all("", &[(variable, "false")]).expect(variable);
    }
    for other in [
        "CONF_FILE",
        "PORT",
        "CA_CERT_FILE",
        "CLIENT_CERT_PATH",
        "CLIENT_CRT_FILE",
        "CLIENT_CA_FILE",
        "LOG_FILE",
        "BASE_DIR",
        "DATA_PORT",
        "CERT_DIR",
        "WAL_DIR",
    ] {
        read_all("", &[(&format!("ETCD_{other}"), "x")]).expect(other);
    }
}
