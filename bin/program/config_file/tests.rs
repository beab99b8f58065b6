//! Tests of reading configuration files.

use super::*;
use tempfile::NamedTempFile;

/// Reads `bytes` as a configuration file. Returns the flag names and values, or the error message with the file's path
/// replaced by `FILE`.
fn read_bytes(bytes: &[u8]) -> Result<Vec<(String, String)>, String> {
    read_with_warnings(bytes, &mut Vec::new())
}

/// Reads `bytes` like [`read_bytes`], and adds the warnings to `warnings`.
fn read_with_warnings(
    bytes: &[u8],
    warnings: &mut Vec<String>,
) -> Result<Vec<(String, String)>, String> {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    let name = file.path().display().to_string();
    let mut ignored = IgnoredKeys::default();
    let given = read(file.path(), &mut ignored).map_err(|error| error.replace(&name, "FILE"))?;
    warnings.extend(ignored.warnings.iter().map(|it| it.replace(&name, "FILE")));
    let pair = |given: UserSuppliedFlagValue| (given.name, given.value.into_string().unwrap());
    Ok(given.into_iter().map(pair).collect())
}

#[track_caller]
fn assert_parses_to(text: &str, expected: &[(&str, &str)]) {
    let found = read_bytes(text.as_bytes()).unwrap_or_else(|error| panic!("{text:?}: {error}"));
    let found: Vec<(&str, &str)> = found
        .iter()
        .map(|(flag, value)| (&**flag, &**value))
        .collect();
    assert_eq!(found, expected, "{text:?}");
}

#[test]
fn yaml_keys_and_values_map_to_flags() {
    for empty in [
        "",
        "\n",
        "# nothing\n",
        "---\n",
        "---\n...\n",
        "null\n",
        "name:\nwal-dir: ~\n",
        "client-transport-security:\n",
    ] {
        assert_parses_to(empty, &[]);
    }
    assert_parses_to(
        "name: m1\ndata-dir: \"/a b\"\n",
        &[("name", "m1"), ("data-dir", "/a b")],
    );
    assert_parses_to(
        "{\"name\": \"m1\", \"max-wals\": 5}",
        &[("name", "m1"), ("max-wals", "5")],
    );
    assert_parses_to("name:\t'it''s'   # a comment\n", &[("name", "it's")]);
    assert_parses_to(
        "log-outputs: [stderr, a.log]\n",
        &[("log-outputs", "stderr,a.log")],
    );
    assert_parses_to(
        "listen-peer-urls:\n- http://a:1\n- http://b:2\n",
        &[("listen-peer-urls", "http://a:1,http://b:2")],
    );
    assert_parses_to(
        "initial-cluster: >\n  a=http://a:1,\n  b=http://b:2\n",
        &[("initial-cluster", "a=http://a:1, b=http://b:2\n")],
    );
    assert_parses_to(
        "snapshot-count: \"7\"\nelection-timeout: 2_000\n",
        &[("snapshot-count", "7"), ("election-timeout", "2_000")],
    );
    assert_parses_to(
        "pre-vote: yes\nenable-pprof: Off\nproxy: off\n",
        &[
            ("pre-vote", "true"),
            ("enable-pprof", "false"),
            ("proxy", "off"),
        ],
    );
    // etcd expects a number of nanoseconds, but users also write durations with units.
    assert_parses_to(
        "corrupt-check-time: 5000000000\ngrpc-keepalive-timeout: 1m\n",
        &[
            ("corrupt-check-time", "5000000000ns"),
            ("grpc-keepalive-timeout", "1m"),
        ],
    );
}

#[test]
fn client_tls_yaml_block_sets_the_client_certificate_flags() {
    assert_parses_to(
        "client-transport-security: {allowed-cn: [a], skip-client-san-verification: true}\n",
        &[
            ("client-cert-allowed-cn", "a"),
            ("client-skip-client-san-verification", "true"),
        ],
    );
}

#[test]
fn keys_in_nested_yaml_blocks_map_to_flags() {
    assert_parses_to(
        "client-transport-security:\n  cert-file: a\n  client-cert-auth: true\n  allowed-hostname: [h]\n\
         peer-transport-security: {cert-file: b, client-cert-auth: true, allowed-cn: [c, d]}\n\
         socket-options:\n  reuse-port: true\n",
        &[
            ("cert-file", "a"),
            ("client-cert-auth", "true"),
            ("client-cert-allowed-hostname", "h"),
            ("peer-cert-file", "b"),
            ("peer-client-cert-auth", "true"),
            ("peer-cert-allowed-cn", "c,d"),
            ("socket-reuse-port", "true"),
        ],
    );
    assert_parses_to(
        "peer-transport-security:\n  peer-client-cert-auth: true\n  peer-cert-file: a\n",
        &[("peer-client-cert-auth", "true"), ("peer-cert-file", "a")],
    );
}

#[test]
fn advertise_client_urls_is_optional_in_config_file() {
    let listen_urls = ("listen-client-urls", "http://0.0.0.0:1");
    assert_parses_to(
        "listen-client-urls: http://0.0.0.0:1\n",
        &[
            listen_urls,
            ("advertise-client-urls", "http://localhost:2379"),
        ],
    );
    assert_parses_to(
        "advertise-client-urls: http://a:1\nlisten-client-urls: http://0.0.0.0:1\n",
        &[("advertise-client-urls", "http://a:1"), listen_urls],
    );
}

#[test]
fn config_file_must_be_valid_utf8_or_utf16() {
    let expected = vec![
        ("name".to_owned(), "mü".to_owned()),
        ("max-wals".to_owned(), "5".to_owned()),
    ];
    let text = "name: mü\r\nmax-wals: 5\r\n";
    let units: Vec<u16> = text.encode_utf16().collect();
    let little: Vec<u8> = units.iter().flat_map(|unit| unit.to_le_bytes()).collect();
    let big: Vec<u8> = units.iter().flat_map(|unit| unit.to_be_bytes()).collect();
    for bytes in [
        text.as_bytes(),
        &[b"\xEF\xBB\xBF", text.as_bytes()].concat(),
        &[b"\xFF\xFE", &little[..]].concat(),
        &[b"\xFE\xFF", &big[..]].concat(),
    ] {
        assert_eq!(read_bytes(bytes).as_ref(), Ok(&expected), "{bytes:?}");
    }
    let prefix = "cannot read the configuration file FILE";
    for (bytes, reason) in [
        (&b"name: m\xFC\n"[..], "the file is not valid UTF-8"),
        (b"\xFF\xFEn", "the file is not valid UTF-16LE"),
        (b"\xFF\xFE\x00\xD8", "the file is not valid UTF-16LE"),
        (
            &vec![b' '; (1 << 20) + 1],
            "the file is larger than 1048576 bytes",
        ),
    ] {
        assert_eq!(read_bytes(bytes), Err(format!("{prefix}: {reason}")));
    }
    let missing = read(
        Path::new("/nowhere/etcd\u{1b}.yml"),
        &mut IgnoredKeys::default(),
    )
    .unwrap_err();
    assert!(
        missing.starts_with(
            "cannot read the configuration file /nowhere/etcd\\u{1b}.yml: No such file"
        ),
        "{missing}"
    );
}

#[test]
fn config_file_errors_name_line_and_column() {
    for (text, expected) in [
        (
            "name: a\nname: b\n",
            "duplicate key 'name', first set in line 1 (line 2, column 1 of FILE)",
        ),
        (
            "peer-transport-security:\n  trusted-ca-file: a\n  peer-trusted-ca-file: ''\n",
            "an earlier key has set 'peer-trusted-ca-file' to another value (line 3, column 3 of FILE)",
        ),
        (
            "peer-transport-security:\n  allowed-cn: ['Acme, Inc.']\n",
            "a name with a comma is not supported (line 2, column 15 of FILE)",
        ),
        (
            "name: [a]\n",
            "'name' takes one value (line 1, column 7 of FILE)",
        ),
        (
            "name:\n  first: a\n",
            "'name' takes one value (line 2, column 3 of FILE)",
        ),
        (
            "cert-file: a\n",
            "'cert-file' must be nested under 'client-transport-security' (line 1, column 1 of FILE)",
        ),
        (
            "peer-cert-file: a\n",
            "'peer-cert-file' must be nested under 'peer-transport-security' (line 1, column 1 of FILE)",
        ),
        (
            "peer-transport-security:\n  trusted-ca-fiel: a\n",
            "unknown key 'trusted-ca-fiel' looks like a security setting: did you mean 'trusted-ca-file'? \
             (line 2, column 3 of FILE)",
        ),
        (
            "peer-transport-security: a\n",
            "'peer-transport-security' must contain nested keys (line 1, column 1 of FILE)",
        ),
        (
            "log-outputs: [[a]]\n",
            "a YAML list may contain only scalar values (line 1, column 14 of FILE)",
        ),
        (
            "name: a\n---\nname: b\n",
            "the file must contain only one YAML document, but a second one begins here (line 3, column 1 of FILE)",
        ),
        (
            "etcd --name=a\n",
            "the file must consist of lines such as 'name: value' (line 1, column 1 of FILE)",
        ),
        (
            "a: &a [*a]\n",
            "a YAML alias cannot be used inside its own anchor (line 1, column 8 of FILE)",
        ),
        // The following messages come from the YAML parser.
        (
            "socket-options:\n\treuse-port: true\n",
            "tabs disallowed within this context (block indentation) (line 2, column 2 of FILE)",
        ),
        (
            "name: 'a\n",
            "while scanning a quoted scalar, found unexpected end of stream (line 1, column 7 of FILE)",
        ),
        (
            "name: a\n data-dir: b\n",
            "mapping values are not allowed in this context (line 2, column 10 of FILE)",
        ),
    ] {
        let error = read_bytes(text.as_bytes()).expect_err(text);
        assert_eq!(error, expected, "{text:?}");
    }
}

#[test]
fn yaml_aliases_and_merge_keys_are_resolved() {
    assert_parses_to(
        "name: &a b\ndata-dir: *a\nlog-outputs: [*a, c]\n",
        &[("name", "b"), ("data-dir", "b"), ("log-outputs", "b,c")],
    );
    assert_parses_to(
        "x-tls: &tls {cert-file: a, key-file: k}\nx-more: &more {key-file: other, auto-tls: true}\n\
         client-transport-security: *tls\npeer-transport-security:\n  <<: [*tls, *more]\n  cert-file: b\n",
        &[
            ("cert-file", "a"),
            ("key-file", "k"),
            ("peer-cert-file", "b"),
            ("peer-key-file", "k"),
            ("peer-auto-tls", "true"),
        ],
    );
}

#[test]
fn yaml_aliases_cannot_exhaust_memory_or_the_stack() {
    for items in [1, 9] {
        let level =
            |n: usize| format!("a{n}: &a{n} [{}]\n", format!("*a{}, ", n - 1).repeat(items));
        let text = "a0: &a0 x\n".to_owned() + &(1..100).map(level).collect::<String>();
        let error = read_bytes(text.as_bytes()).unwrap_err();
        assert!(error.starts_with("YAML aliases expand to too"), "{error}");
    }
    let error = read_bytes(format!("a:\n{}x", "- ".repeat(10_000)).as_bytes()).unwrap_err();
    assert!(error.starts_with("values are nested too deeply"), "{error}");
}

#[test]
fn whole_numbers_may_be_written_in_floating_point_notation() {
    assert_parses_to(
        "quota-backend-bytes: 8.589934592e+09\nsnapshot-count: 1E5\nmax-wals: 5.0\nmax-txn-ops: 1.5\n\
         corrupt-check-time: 6e+10\nauto-compaction-retention: 1e+06\nname: 1e3\n",
        &[
            ("quota-backend-bytes", "8589934592"),
            ("snapshot-count", "100000"),
            ("max-wals", "5"),
            ("max-txn-ops", "1.5"),
            ("corrupt-check-time", "60000000000ns"),
            ("auto-compaction-retention", "1000000"),
            ("name", "1e3"),
        ],
    );
}

#[test]
fn yaml_comment_may_directly_follow_a_closing_quote_or_bracket() {
    assert_parses_to(
        "# größe\r\nname: 'mü'# one\r\ndata-dir: \"a'#b\"#two\r\nlog-outputs: [stderr]# three\r\nwal-dir: a'#b\r\n",
        &[
            ("name", "mü"),
            ("data-dir", "a'#b"),
            ("log-outputs", "stderr"),
            ("wal-dir", "a'#b"),
        ],
    );
}

#[test]
fn ca_file_is_ignored_only_if_trusted_ca_file_is_also_set() {
    assert_parses_to(
        "client-transport-security: {ca-file: a, trusted-ca-file: b}\n\
         peer-transport-security: {ca-file: c, trusted-ca-file: ''}\n",
        &[
            ("trusted-ca-file", "b"),
            ("peer-ca-file", "c"),
            ("peer-trusted-ca-file", ""),
        ],
    );
}

#[test]
fn unknown_config_keys_are_ignored_with_a_warning() {
    let text = "Name: a\nwal_dir: b\nfuture: {a: [{b: c}]}\nclient-cert-auth: false\n\
                peer-transport-security:\n  debug: true\n  auto-tsl: false\n";
    let mut warnings = Vec::new();
    let given = read_with_warnings(text.as_bytes(), &mut warnings).unwrap();
    assert_eq!(given, [("name".to_owned(), "a".to_owned())]);
    assert_eq!(
        warnings,
        [
            "ignoring unknown key 'wal_dir': did you mean 'wal-dir'? (line 2, column 1 of FILE)",
            "ignoring unknown key 'future' (line 3, column 1 of FILE)",
            "ignoring a key: 'client-cert-auth' must be nested under 'client-transport-security' \
             (line 4, column 1 of FILE)",
            "ignoring unknown key 'debug' (line 6, column 3 of FILE)",
            "ignoring unknown key 'auto-tsl': did you mean 'auto-tls'? (line 7, column 3 of FILE)",
        ]
    );
}

#[test]
fn unknown_config_key_resembling_a_security_setting_is_an_error() {
    for text in [
        "client-transport-security: {client-cert-auht: true}",
        "client-transport-security: {clientCertAuth: true}",
        "client-transport-security: {cipher-suites: [a]}",
        "peer-transport-security: {alowed-cn: a}",
        "client-transport-secruity: &tls {cert-file: a}",
        "client_transport_security: {cert-file: a}",
        "transport: {key-file: a}",
        "host-whitelsit: a",
        "allowed-cn: a",
        "enable-auth: true",
    ] {
        let error = read_bytes(text.as_bytes()).expect_err(text);
        assert!(error.contains("looks like a security setting"), "{error}");
    }
}
