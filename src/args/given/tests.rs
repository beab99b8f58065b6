//! Tests of merging flags, environment variables and the configuration file.

use super::*;

fn variables(set: &[(&str, &str)]) -> Vec<(OsString, OsString)> {
    set.iter()
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

fn read_all(line: &str, set: &[(&str, &str)]) -> Result<Read, String> {
    let words = line.split_whitespace().map(OsString::from);
    let no_file = |_: &Path| Err("no file is read here".to_owned());
    read(words, variables(set), no_file).map_err(|error| error.to_string())
}

/// Parses the input and returns three sample settings: `--name`, `--election-timeout` and `--client-cert-auth`.
fn read_some(line: &str, set: &[(&str, &str)]) -> (String, u64, bool) {
    let args = read_all(line, set).expect(line).args;
    let name = args.cluster.name().unwrap().to_owned();
    (name, args.election_timeout, args.tls.client_cert_auth)
}

#[test]
fn flags_are_read_as_go_reads_them() {
    for line in [
        "--name m1 --election-timeout 700 --client-cert-auth",
        "-name m1 -election-timeout 700 -client-cert-auth",
        "-name=m1 --election-timeout=700 --client-cert-auth=true",
        "--name=m0 --name m1 --election-timeout=0 --election-timeout=700 --client-cert-auth=false --client-cert-auth=1",
        "--client-cert-auth=T --name=m1 --election-timeout=7_00 --",
    ] {
        assert_eq!(read_some(line, &[]), ("m1".to_owned(), 700, true), "{line}");
    }
    let empty = "--name=m --data-dir= --trusted-ca-file= --cert-file= --initial-cluster= --log-level= --listen-peer-urls=";
    assert_eq!(
        read_all(empty, &[]).unwrap().args.cluster.data_dir(),
        Path::new("m.etcd")
    );
    assert_eq!(read_some("--name --5 --client-cert-auth=F", &[]).0, "--5");
}

#[test]
fn flags_win_over_variables_and_empty_ones_say_nothing() {
    let set = [
        ("ETCD_NAME", "of-variable"),
        ("ETCD_ELECTION_TIMEOUT", "700"),
        ("ETCD_CLIENT_CERT_AUTH", ""),
        ("HOME", "/"),
    ];
    assert_eq!(read_some("", &set), ("of-variable".to_owned(), 700, false));
    assert_eq!(
        read_some("--name=typed", &set),
        ("typed".to_owned(), 700, false)
    );
    // A flag also overrides a variable that uses the flag's older name.
    let set = [("ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME", "1h")];
    let read = read_all("--corrupt-check-time=2h", &set).unwrap();
    assert_eq!(read.args.comparisons.comparisons().every.as_secs(), 7_200);
}

#[track_caller]
fn refuses(line: &str, set: &[(&str, &str)], expected: &str) {
    let error = read_all(line, set).expect_err(line);
    let first = error.split("\n\n").next().unwrap_or_default();
    assert_eq!(first, format!("error: {expected}"), "{line} {set:?}");
}

#[test]
fn a_refusal_says_what_and_where() {
    for (line, expected) in [
        ("--nmae=secret", "unexpected argument '--nmae' found"),
        ("m1", "unexpected argument 'm1' found"),
        ("--name=a restore", "unexpected argument 'restore' found"),
        ("---name=a", "unexpected argument '---name' found"),
        ("-- --name=a", "no words may stand behind '--'"),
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
            "the value of '--client-cert-auth' must stand behind '=', as in --client-cert-auth=true",
        ),
        (
            "--corrupt-check-time=1m --experimental-corrupt-check-time=2m",
            "--corrupt-check-time and --experimental-corrupt-check-time are the same: give one of them",
        ),
        (
            "--discovery=https://discovery.example/secret",
            "'--discovery' is not supported: name the members with --initial-cluster",
        ),
        (
            "--max-wals=many",
            "invalid value for '--max-wals': must be a whole number",
        ),
        (
            "--listen-peer-urls=http://me:secret@localhost:1",
            "invalid value for '--listen-peer-urls': no user and no password may stand in it",
        ),
        (
            "--feature-gates=Speed=true",
            "invalid value 'Speed=true' for '--feature-gates': there is no such feature",
        ),
    ] {
        refuses(line, &[], expected);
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
            "ETCD_FORCE_NEW_CLUSTER",
            "yes",
            "invalid value for '--force-new-cluster': must be true or false (ETCD_FORCE_NEW_CLUSTER)",
        ),
    ] {
        refuses("", &[(variable, value)], expected);
    }
}

#[test]
fn a_flag_that_does_not_fit_others_is_named_with_its_source() {
    let read = read_all("", &[("ETCD_ELECTION_TIMEOUT", "100")]).unwrap();
    let error = read.given.misfit(&read.args.settings(1).unwrap_err());
    let expected =
        "must be at least five times --heartbeat-interval, 100 ms (ETCD_ELECTION_TIMEOUT)";
    assert!(error.to_string().contains(expected), "{error}");
}

#[test]
fn one_line_says_what_has_no_effect() {
    let notes = |line, set| read_all(line, set).unwrap().notes;
    let none: [&str; 0] = [];
    // Values that match the server's actual behaviour produce no warning.
    assert_eq!(
        notes(
            "--max-wals=5 --metrics basic --discovery= --proxy=off --pre-vote",
            &[]
        ),
        none
    );
    assert_eq!(
        notes("--max-wals=7 --snapshot", &[("ETCD_PRE_VOTE", "false")]),
        [
            "taken without effect: --max-wals (the journal reuses its file), \
          ETCD_PRE_VOTE (pre-vote is always on), \
          --snapshot (etcd takes and ignores it as well)"
        ]
    );
    let set = [
        ("ETCD_ROOT_PASSWORD", "secret"),
        ("ETCD_VERSION", "3"),
        ("ETCDCTL_API", "3"),
    ];
    assert_eq!(
        notes("", &set),
        ["variables that are for no flag: ETCD_ROOT_PASSWORD, ETCD_VERSION"]
    );
    assert_eq!(
        notes(
            "--feature-gates=InitialCorruptCheck=true,SetMemberLocalAddr=true",
            &[]
        ),
        ["taken without effect: --feature-gates=SetMemberLocalAddr \
          (the system chooses the address that a member calls from)"]
    );
}

#[test]
fn a_file_stands_for_everything_else() {
    let name = Given {
        flag: crate::args::table::find("name").unwrap(),
        name: "name".to_owned(),
        value: "of-file".into(),
        source: Source::File {
            path: "etcd.yml".to_owned(),
            line: 3,
            column: 7,
        },
    };
    let words = ["--data-dir=d", "--config-file=etcd.yml"].map(OsString::from);
    let set = variables(&[
        ("ETCD_NAME", "of-variable"),
        ("ETCD_CONFIG_FILE", "other.yml"),
    ]);
    let read = read(words, set, |path| {
        assert_eq!(path, Path::new("etcd.yml"));
        Ok(vec![name])
    });
    let read = read.unwrap();
    assert_eq!(read.args.cluster.name(), Ok("of-file"));
    assert_eq!(read.args.cluster.data_dir(), Path::new("of-file.etcd"));
    assert_eq!(
        read.notes,
        [
            "a configuration file stands for all flags and variables; without effect: ETCD_NAME, --data-dir"
        ]
    );
}
