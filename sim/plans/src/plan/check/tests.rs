//! Tests of plan validation. Each table row is an edit to a valid plan, with the error message that the edit must
//! cause.

use super::super::Plan;

const BASE: &str = r#"
version = 1
name = "base"
setup = [{ do = "user-add", user = "root", password = "r" }]
[cluster]
members = 3
[[client]]
name = "alice"
member = [1, 2]
steps = [
  { do = "login", user = "root", password = "r", label = "in" },
  { do = "put", key = "k", value = "v", after_ms = [1, 5], wait_for = "in", repeat = 3 },
]
"#;

fn validation_error(text: &str) -> String {
    let plan: Plan = toml::from_str(text).unwrap();
    plan.check().unwrap_err().to_string()
}

#[test]
fn valid_plan_passes_and_round_trips_through_toml() {
    let plan: Plan = toml::from_str(BASE).unwrap();
    plan.check().unwrap();
    assert_eq!(
        toml::from_str::<Plan>(&toml::to_string(&plan).unwrap()).unwrap(),
        plan
    );
}

/// For each row `(from, to, message)`, replaces `from` with `to` in the base plan and asserts that validation fails
/// with `message`.
fn assert_errors(rows: &[(&str, &str, &str)]) {
    for (from, to, message) in rows {
        assert!(BASE.contains(from), "{from}");
        assert_eq!(validation_error(&BASE.replacen(from, to, 1)), *message);
    }
}

#[test]
fn hold_must_name_two_steps_and_a_point() {
    let with_hold = |fields| format!("{BASE}[race]\nholds = [{{ {fields} }}]");
    for (fields, message) in [
        (
            "step = 'x', at = 'arrival', until = 'in'",
            "race.holds 1, step: no step of a client is labelled \"x\"",
        ),
        (
            "step = 'in', at = 'response', until = 'in'",
            "race.holds 1, until: a step cannot wait for itself",
        ),
    ] {
        assert_eq!(validation_error(&with_hold(fields)), message);
    }
    let text = with_hold("step = 'in', at = 'snapshot-part-to-next', until = 'x'");
    let error = toml::from_str::<Plan>(&text).unwrap_err().to_string();
    assert!(error.contains("expected one of arrival, "), "{error}");
}

#[test]
fn error_for_an_unknown_member_number_names_the_offending_field() {
    assert_errors(&[
        (
            "do = \"put\", key = \"k\", value = \"v\"",
            "do = \"member-add\", new = 4",
            "client \"alice\", step 2, new: machine 4 is not a spare; cluster.spares sets the number of spares",
        ),
        (
            "do = \"put\", key = \"k\", value = \"v\"",
            "do = \"member-remove\", old = 4",
            "client \"alice\", step 2, old: there is no member 4; members are numbered 1 to 3",
        ),
        (
            "do = \"put\", key = \"k\", value = \"v\"",
            "do = \"move-leader\", to = 4",
            "client \"alice\", step 2, to: there is no member 4; members are numbered 1 to 3",
        ),
        (
            "do = \"put\", key = \"k\", value = \"v\"",
            "do = \"alarm-raise\", of = 4",
            "client \"alice\", step 2, of: there is no member 4; members are numbered 1 to 3",
        ),
    ]);
}

#[test]
fn unknown_and_out_of_range_tuning_values_are_rejected() {
    for (line, message) in [
        ("tree_leaf_keys = 1", "must be 2 to 64, not 1"),
        ("tree_leaf_keys = 65", "must be 2 to 64, not 65"),
        (
            "leaf_keys = 2",
            "there is no such tuning value; the most similar one is tree_leaf_keys",
        ),
    ] {
        let name = line.split(' ').next().unwrap();
        let error = validation_error(&format!("{BASE}\n[tuning]\n{line}"));
        assert_eq!(error, format!("tuning.{name}: {message}"));
    }
}

#[test]
fn out_of_range_values_are_rejected_with_the_field_name() {
    assert_errors(&[
        (
            "version = 1",
            "version = 9",
            "version: this build supports only version 1 of the plan format, not 9",
        ),
        (
            "\"base\"",
            "\"Base\"",
            "name: use lower-case letters, digits and hyphens only",
        ),
        (
            "members = 3",
            "members = 8",
            "cluster.members: must be 1 to 7, not 8",
        ),
        (
            "members = 3",
            "members = 3\nspares = 5",
            "cluster.spares: members and spares together must not exceed 7",
        ),
        (
            "members = 3",
            "members = 3\nheartbeat_ms = 0",
            "cluster.heartbeat_ms: must be 1 to 10000, not 0",
        ),
        (
            "members = 3",
            "members = 3\nelection_ms = 400",
            "cluster.election_ms: must be between five heartbeat intervals (500 ms) and 60000 ms, not 400",
        ),
        (
            "member = [1, 2]",
            "member = [1, 4]",
            "client \"alice\", member: there is no member 4; members are numbered 1 to 3",
        ),
        (
            "member = [1, 2]",
            "member = []",
            "client \"alice\", member: the list of members must not be empty",
        ),
        (
            "[1, 5]",
            "[5, 1]",
            "client \"alice\", step 2, after_ms: the lower bound must come first in [5, 1]",
        ),
        (
            "repeat = 3",
            "repeat = 0",
            "client \"alice\", step 2, repeat: must be 1 to 10000, not 0",
        ),
        (
            "repeat = 3",
            "timeout_ms = 0",
            "client \"alice\", step 2, timeout_ms: must be 1 to 3600000 ms, not 0",
        ),
    ]);
}

#[test]
fn plan_with_an_invalid_cluster_configuration_is_rejected() {
    assert_errors(&[
        (
            "members = 3",
            "members = 3\ndrift_ppm = [1, 2, 3, 4]",
            "cluster.drift_ppm: lists 4 clock drifts, but there are only 3 members",
        ),
        (
            "members = 3",
            "members = 3\nversions = [\"0.1\", \"0.1\", \"0.2\", \"0.2\"]",
            "cluster.versions: lists 4 versions, but there are only 3 members",
        ),
        (
            "members = 3",
            "members = 3\nversions = [\"0.1\", \"3.5\"]",
            "cluster.versions: must be one of 0.1.0, 0.2.0, 0.3.0, 0.4.0, 0.5.0, 0.6.0, 0.10.0, not \"3.5\"",
        ),
        (
            "members = 3",
            "members = 3\nsnapshot_count = 0",
            "cluster.snapshot_count: must be at least 1",
        ),
        (
            "members = 3",
            "members = 3\nsnapshot_part_bytes = 1048577",
            "cluster.snapshot_part_bytes: must be 1 to 1048576, not 1048577",
        ),
        (
            "members = 3",
            "members = 3\ndrift_ppm = [100001]",
            "cluster.drift_ppm: must be -100000 to 100000, not 100001",
        ),
        (
            "members = 3",
            "members = 3\n[tokens]\nttl_ms = 999",
            "tokens.ttl_ms: must be at least 10 heartbeat intervals (1000 ms), not 999",
        ),
        (
            "members = 3",
            "members = 3\n[tokens]\ntotal_max = 0",
            "tokens.total_max: must be at least 1, or no login could succeed",
        ),
    ]);
}

#[test]
fn plan_step_with_invalid_options_is_rejected() {
    assert_errors(&[
        (
            "wait_for = \"in\"",
            "wait_for = \"out\"",
            "client \"alice\", step 2, wait_for: no step is labelled \"out\"",
        ),
        (
            "wait_for = \"in\"",
            "wait_for_start = \"out\"",
            "client \"alice\", step 2, wait_for_start: no step is labelled \"out\"",
        ),
        (
            "wait_for = \"in\"",
            "wait_for = \"in\", use_token_of = \"out\"",
            "client \"alice\", step 2, use_token_of: no step is labelled \"out\"",
        ),
        (
            "wait_for = \"in\", repeat = 3",
            "label = \"me\", use_token_of = \"me\"",
            "client \"alice\", step 2, use_token_of: the step labelled \"me\" is not a login",
        ),
        (
            "wait_for = \"in\"",
            "forge_token = \"no-index\"",
            "client \"alice\", step 2, forge_token: only allowed on a login step",
        ),
        (
            "wait_for = \"in\"",
            "use_token_of = \"in\", session = \"s\"",
            "client \"alice\", step 2, use_token_of: cannot be combined with `session` in one step",
        ),
        (
            "label = \"in\"",
            "label = \"in\", anonymous = true",
            "client \"alice\", step 1, anonymous: cannot be used on a login, which sends no token",
        ),
        (
            "label = \"in\"",
            "label = \"in\", use_token_of = \"in\"",
            "client \"alice\", step 1, use_token_of: cannot be used on a login, which sends no token",
        ),
        (
            "password = \"r\" }]",
            "password = \"r\", wait_for = \"in\" }]",
            "setup, step 1, wait_for: not allowed in set-up steps, which run in order until each has succeeded once",
        ),
        (
            "password = \"r\" }]",
            "password = \"r\", expect = \"ok\" }]",
            "setup, step 1, expect: not allowed in set-up steps, which run in order until each has succeeded once",
        ),
        (
            "wait_for = \"in\"",
            "wait_for = \"me\", label = \"me\"",
            "client \"alice\", step 2, label: a repeated step cannot have a label",
        ),
        (
            "wait_for = \"in\", repeat = 3",
            "wait_for = \"me\", label = \"me\"",
            "client \"alice\", step 2, wait_for: the step labelled \"me\" is never reached, because steps wait for each other (deadlock)",
        ),
        (
            "\"login\", user = \"root\"",
            "\"login\", user = \"rot\"",
            "client \"alice\", step 1, user: no step creates the user \"rot\"; if this is intended, set expect = \"refused\"",
        ),
        (
            "name = \"alice\"",
            "name = \"setup\"",
            "client 1, name: the name \"setup\" is reserved by the simulator",
        ),
    ]);
}

/// Returns the TOML fields of a transaction step whose success branch is `inner`.
fn txn_of(inner: &str) -> String {
    format!("do = \"txn\", success = [{{ {inner} }}]")
}

#[test]
fn plan_with_an_invalid_transaction_is_rejected() {
    let put = "do = \"put\", key = \"k\", value = \"v\"";
    let nested = |depth| (1..=depth).fold(put.to_owned(), |inner, _| txn_of(&inner));
    let plan = |step: &str| BASE.replacen(put, step, 1);
    let deep: Plan = toml::from_str(&plan(&nested(8))).unwrap();
    deep.check().unwrap();
    let rows = [
        (
            nested(9),
            "client \"alice\", step 2: transactions must not nest more than 8 deep",
        ),
        (
            txn_of(&txn_of("do = \"user-list\"")),
            "client \"alice\", step 2, success: a transaction can contain only put, get, delete and txn",
        ),
    ];
    for (step, message) in rows {
        assert_eq!(validation_error(&plan(&step)), message);
    }
}

#[test]
fn plan_with_an_invalid_fault_or_delay_is_rejected() {
    let rows = [
        (
            "[[window]]\nname = \"commit-to-publish\"\nms = [9, 3]",
            "window 1, ms: the lower bound must come first in [9, 3]",
        ),
        (
            "[[fault]]\nkind = \"kill\"\nmember = 9",
            "fault 1, member: there is no member 9; members are numbered 1 to 3",
        ),
        (
            "[[fault]]\nkind = \"join\"\nmember = 3",
            "fault 1, member: machine 3 is not a spare; cluster.spares sets the number of spares",
        ),
        (
            "[[fault]]\nkind = \"partition\"\na = [1, 2]\nb = [1]",
            "fault 1, b: needs a member that is not in `a`",
        ),
        (
            "[[fault]]\nkind = \"partition\"\na = []\nb = [2]",
            "fault 1, a: each of the two groups needs at least one member",
        ),
        (
            "[[fault]]\nkind = \"heal\"\nfor_ms = 5",
            "fault 1, for_ms: this kind of fault has no duration",
        ),
        (
            "[[fault]]\nkind = \"loss\"\nrate = 1.5",
            "fault 1, rate: must be 0 to 0.9, not 1.5",
        ),
        (
            "[[fault]]\nkind = \"heal\"\nwait_for = \"no\"",
            "fault 1, wait_for: no step is labelled \"no\"",
        ),
        (
            "[[fault]]\nkind = \"heal\"\nwait_for_start = \"no\"",
            "fault 1, wait_for_start: no step is labelled \"no\"",
        ),
        (
            "[[fault]]\nkind = \"partition\"\na = [1]\nb = [4]",
            "fault 1, b: there is no member 4; members are numbered 1 to 3",
        ),
        (
            "[[fault]]\nkind = \"clock-drift\"\nmember = 9\nppm = 1",
            "fault 1, member: there is no member 9; members are numbered 1 to 3",
        ),
        (
            "[[fault]]\nkind = \"clock-drift\"\nmember = 1\nppm = -100001",
            "fault 1, ppm: must be -100000 to 100000, not -100001",
        ),
        (
            "[[fault]]\nkind = \"clock-jump\"\nmember = 1\nms = 86400001",
            "fault 1, ms: must be -86400000 to 86400000, not 86400001",
        ),
    ];
    for (addition, message) in rows {
        assert_eq!(validation_error(&format!("{BASE}{addition}\n")), message);
    }
}

#[test]
fn invalid_disk_faults_are_rejected() {
    let rows = [
        (
            "[[fault]]\nkind = \"cut-peers\"\nmember = 9",
            "fault 1, member: there is no member 9; members are numbered 1 to 3",
        ),
        (
            "[[fault]]\nkind = \"disk-stall\"\nmember = 9",
            "fault 1, member: there is no member 9; members are numbered 1 to 3",
        ),
        (
            "[[fault]]\nkind = \"power-cut\"\nmember = 1\noperations = [9, 3]",
            "fault 1, operations: the lower bound must come first in [9, 3]",
        ),
        (
            "[[fault]]\nkind = \"power-cut\"\nmember = 1\noperations = 100001",
            "fault 1, operations: must be at most 100000, not 100001",
        ),
        (
            "[[fault]]\nkind = \"disk-error\"\nmember = 1\noperation = \"sync\"\nnext = 0",
            "fault 1, next: must be 1 to 1000000, not 0",
        ),
        (
            "[[fault]]\nkind = \"disk-full\"\nmember = 1\nroom = 1073741825",
            "fault 1, room: must be at most 1073741824, not 1073741825",
        ),
        (
            "[[fault]]\nkind = \"disk-slow\"\nmember = 1\nms = 0",
            "fault 1, ms: must be 1 to 60000 ms, not 0",
        ),
        (
            "[[fault]]\nkind = \"disk-rot\"\nmember = 1\nbytes = 4097",
            "fault 1, bytes: must be 1 to 4096, not 4097",
        ),
        (
            "[[fault]]\nkind = \"disk-rot\"\nmember = 1\nrunning = true\nfor_ms = 5",
            "fault 1, for_ms: this kind of fault has no duration",
        ),
        (
            "[[fault]]\nkind = \"disk-rot\"\nmember = 1\n[[fault]]\nkind = \"disk-rot\"\nmember = 1",
            "fault: the plan has 2 disk-rot or disk-loss faults, but at most 1 of 3 members may lose their store",
        ),
    ];
    for (addition, message) in rows {
        assert_eq!(validation_error(&format!("{BASE}{addition}\n")), message);
    }
}

#[test]
fn plan_expecting_an_unknown_coverage_counter_is_rejected() {
    let known = format!("{BASE}[expect.marks]\ncommit-to-publish = 1\ntoken-waited = 1\n");
    assert_eq!(toml::from_str::<Plan>(&known).unwrap().check(), Ok(()));
    let message = validation_error(&format!("{BASE}[expect.marks]\ntoken-wait = 1\n"));
    let start = "expect.marks: unknown delay window or coverage point \"token-wait\"; expected one of password-checked-to-proposed, ";
    assert!(message.starts_with(start), "{message}");
    assert!(message.contains("token-waited, "), "{message}");
}

#[test]
fn window_is_rejected_if_an_earlier_one_covers_all_its_members() {
    let all = "[[window]]\nname = 'commit-to-publish'\nms = 5\n";
    let one = format!("{all}member = 1\n");
    for windows in [all.repeat(2), one.repeat(2), format!("{all}{one}")] {
        let error = validation_error(&format!("{BASE}{windows}"));
        assert!(error.starts_with("window 2: has no effect"), "{error}");
    }
    let plan: Plan = toml::from_str(&format!("{BASE}{one}{all}")).unwrap();
    assert_eq!(plan.check(), Ok(()));
}

#[test]
fn checker_is_given_the_largest_clock_drift_in_the_plan() {
    let drift = |text: &str| {
        let plan: Plan = toml::from_str(text).unwrap();
        plan.check().unwrap();
        plan.token_rules().drift_ppm
    };
    assert_eq!(drift(BASE), 0);
    let drifting = BASE.replacen("members = 3", "members = 3\ndrift_ppm = [7, -9]", 1);
    assert_eq!(drift(&drifting), 9);
    let drift_fault =
        "[[fault]]\nkind = \"clock-drift\"\nmember = \"leader\"\nppm = -50\nfor_ms = 10\n";
    assert_eq!(drift(&format!("{drifting}{drift_fault}")), 50);
}

#[test]
fn parse_error_includes_the_location_of_the_invalid_field() {
    let text = BASE.replacen("repeat = 3", "repaet = 3", 1);
    let error = toml::from_str::<Plan>(&text).unwrap_err().to_string();
    assert!(error.contains("line 12, column"), "{error}");
    assert!(error.contains("repaet"), "{error}");
}

#[test]
fn plan_with_an_invalid_setting_is_rejected() {
    assert_errors(&[
        (
            "members = 3",
            "members = 3\ndrift_ppm = [0, 0, 0, 1]",
            "cluster.drift_ppm: lists 4 clock drifts, but there are only 3 members",
        ),
        (
            "members = 3",
            "members = 3\ndrift_ppm = [-100001]",
            "cluster.drift_ppm: must be -100000 to 100000, not -100001",
        ),
        (
            "[cluster]",
            "[tokens]\nttl_ms = 999\n[cluster]",
            "tokens.ttl_ms: must be at least 10 heartbeat intervals (1000 ms), not 999",
        ),
        (
            "[cluster]",
            "[tokens]\nper_user_max = 0\n[cluster]",
            "tokens.per_user_max: must be at least 1, or no login could succeed",
        ),
        (
            "name = \"alice\"",
            "name = \"alice\"\ncopies = 0",
            "client \"alice\", copies: must be at least 1",
        ),
        (
            "name = \"alice\"",
            "name = \"alice\"\ncopies = 65",
            "client: the plan has 65 clients, the limit is 64",
        ),
        (
            "name = \"alice\"",
            "name = \"alice\"\ncopies = 2",
            "client \"alice\", copies: a client that sets `copies` cannot have labelled steps",
        ),
        (
            "setup =",
            "shows = [\"token-activation-lag\", \"root-unprotectd\"]\nsetup =",
            "shows 2, bug: there is no planted bug \"root-unprotectd\"; did you mean \"root-unprotected\"? \
             `gatehouse-sim bugs --list` lists them",
        ),
        (
            "setup =",
            "bug = \"root-unprotectd\"\nsetup =",
            "bug: there is no planted bug \"root-unprotectd\"; did you mean \"root-unprotected\"? \
             `gatehouse-sim bugs --list` lists them",
        ),
        (
            "setup =",
            "shows = [{ bug = \"token-activation-lag\", by = [\"bob\"] }]\nsetup =",
            "shows 1, by: no client is called \"bob\"",
        ),
    ]);
}

#[test]
fn copies_of_a_client_get_numbered_names() {
    let text = BASE.replacen(", label = \"in\"", "", 1);
    let text = text.replacen(", wait_for = \"in\"", "", 1);
    let text = text.replacen("name = \"alice\"", "name = \"alice\"\ncopies = 2", 1);
    let plan: Plan = toml::from_str(&text).unwrap();
    plan.check().unwrap();
    let alice = &plan.clients[0];
    assert_eq!(alice.names(), ["alice-1", "alice-2"]);
    let is_called = ["alice", "alice-0", "alice-2", "alice-3"].map(|name| alice.is_called(name));
    assert_eq!(is_called, [false, false, true, false]);
}

#[test]
fn invalid_jwt_settings_are_rejected() {
    let with = |signed: &str| {
        let signed = format!("members = 3\nsigned_tokens = {signed}");
        validation_error(&BASE.replacen("members = 3", &signed, 1))
    };
    let field = "cluster.signed_tokens";
    assert!(
        with("{ method = \"none\" }")
            .starts_with(&format!("{field}.method: unknown method \"none\""))
    );
    assert_eq!(
        with("{ ttl_s = 0 }"),
        format!("{field}.ttl_s: must be 1 to 864000, not 0")
    );
    assert_eq!(
        with("{ method = \"HS256\", verify_only = [1] }"),
        format!(
            "{field}.verify_only: cannot be used with HS256, whose verification key can also sign"
        )
    );
    assert_eq!(
        with("{ verify_only = [4] }"),
        format!("{field}.verify_only: there is no member 4; members are numbered 1 to 3")
    );
    assert_errors(&[(
        "repeat = 3",
        "issue = { user = \"root\" }",
        "client \"alice\", step 2, issue: only allowed on an auth-status step, because the JWT needs the auth revision from its response",
    )]);
    let unsigned = BASE.replacen(
        "{ do = \"put\", key = \"k\", value = \"v\",",
        "{ do = \"auth-status\", issue = { user = \"root\" },",
        1,
    );
    let expected = "client \"alice\", step 2, issue: requires cluster.signed_tokens";
    assert_eq!(validation_error(&unsigned), expected);
}

#[test]
fn client_certificate_requires_tls_and_a_known_cn() {
    assert_errors(&[(
        "member = [1, 2]",
        "certificate = \"alice\"",
        "client \"alice\", certificate: requires cluster.tls = true",
    )]);
    let secured = BASE.replacen("members = 3", "members = 3\ntls = true", 1);
    let unknown = secured.replacen("member = [1, 2]", "certificate = \"mallory\"", 1);
    assert_eq!(
        validation_error(&unknown),
        "client \"alice\", certificate: there is no certificate for \"mallory\"; expected one of root, alice, bob, nobody"
    );
}
