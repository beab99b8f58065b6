//! Tests of the short forms of a plan, and of the errors for their mistakes.

use super::{run_plan, verdict};
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan::{self, Plan, scenarios};

fn read(fields: &str) -> Result<Plan, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("version = 1\nname = 'p'\n{fields}")).unwrap();
    plan::read(file.path()).map_err(|error| error.to_string())
}

fn with_step(step: &str) -> String {
    format!("client = [{{ name = 'c', steps = [{{ {step} }}] }}]")
}

#[test]
fn declared_accounts_are_the_steps_that_create_them() {
    let short = read(
        "roles.'a b' = [{ kind = 'read', prefix = 'a/' }]\nusers.alice = ['a b']\nsetup = [{ do = 'put', key = 'k' }]",
    );
    let long = read(
        "liveness = { user = 'root', password = 'root-1' }
        setup = [
          { do = 'put', key = 'k' },
          { do = 'user-add', user = 'root', password = 'root-1' },
          { do = 'grant-role', user = 'root', role = 'root' },
          { do = 'role-add', role = 'a b' },
          { do = 'grant-permission', role = 'a b', grant = { kind = 'read', key = 'a/', range_end = 'a0' } },
          { do = 'user-add', user = 'alice', password = 'alice-1' },
          { do = 'grant-role', user = 'alice', role = 'a b' },
          { do = 'auth-enable' },
        ]",
    );
    assert_eq!(short, long);
    let written = plan::text(&long.unwrap());
    assert!(
        written.contains(
            "roles.\"a b\" = [{ kind = \"read\", prefix = \"a/\" }]\nusers.alice = [\"a b\"]\n"
        ),
        "{written}"
    );
    assert!(
        !written.contains("user-add") && !written.contains("liveness"),
        "{written}"
    );
}

#[test]
fn mistakes_are_refused_with_their_field() {
    let with_user =
        |user: &str| format!("client = [{{ name = 'c', user = '{user}', steps = [] }}]");
    for (fields, message) in [
        ("roles.app = []".to_owned(), "roles: needs `users`"),
        ("users.root = []".to_owned(), "users.root: leave it out"),
        (
            "users.alice = ['ap']".to_owned(),
            "`roles` has no role \"ap\"",
        ),
        (
            "users = {}\nsetup = [{ do = 'auth-enable' }]".to_owned(),
            "setup: cannot enable",
        ),
        (
            "users = {}\nsetup = [{ do = 'put', key = 'k', repeat = 2 }]".to_owned(),
            "setup, step 1, repeat",
        ),
        (
            format!("users = {{}}\n{}", with_user("bob")),
            "has the user \"bob\"",
        ),
        (
            format!(
                "setup = [{{ do = 'user-add', user = 'bob', password = 'b' }}]\n{}",
                with_user("bob")
            ),
            "does not enable authentication",
        ),
        (
            with_step("do = 'get', key = 'a', range_end = ''"),
            "range_end: an empty field",
        ),
        (
            with_step("do = 'txn', compare = [{ key = 'a', range_end = [], equals.version = 0 }]"),
            "range_end: an empty field",
        ),
        (
            with_step("do = 'get', key = 'a', prefix = 'a'"),
            "prefix: cannot be combined",
        ),
        (
            with_step("do = 'get', key = [256]"),
            "key: expected a text, or a list",
        ),
        (
            with_step("do = 'get', key = \"\\xff\""),
            "write [0xff] for the byte",
        ),
        (
            with_step("do = 'get', key = 'a', member = 'c'"),
            "not \"c\"",
        ),
        (
            "fault = [{ kind = 'partition', a = ['c'], b = [1] }]".to_owned(),
            "is not the name of a client",
        ),
    ] {
        let error = read(&fields).unwrap_err();
        assert!(error.contains(message), "{fields}: {error}");
    }
}

#[test]
fn keys_reach_the_server_as_their_bytes() {
    let run = run_plan(&scenarios::text_of("binary-keys").unwrap(), false);
    let replies = gatehouse_judge::calls::in_order(&run.history).filter_map(|it| it.outcome);
    let replies = String::from_iter(replies.map(gatehouse_judge::words::outcome));
    assert!(
        replies.contains("k\\x80= of revision 4, k\\xc3= of revision 5, ké=\\xfe of revision 3"),
        "{replies}"
    );
}

#[test]
fn answer_violates_an_expected_timeout() {
    let plan = format!(
        "version = 1\nname = 'p'\n{}",
        with_step("do = 'get', key = 'k', expect = 'timeout'")
    );
    assert_eq!(
        verdict(&run_plan(&plan, false)),
        (VerdictKind::Violation, Some("scenario"))
    );
}

#[test]
fn races_have_at_most_20_lines_and_the_readme_shows_one() {
    for name in ["login", "stale-follower", "token-lag", "revoked-write"] {
        let text = scenarios::text_of(&format!("race-{name}")).unwrap();
        let lines = Vec::from_iter(text.lines().filter(|it| !it.starts_with('#')));
        assert!(lines.len() <= 20, "{text}");
        assert!(
            name != "stale-follower"
                || include_str!("../../../README.md").contains(&lines.join("\n"))
        );
    }
}

#[test]
fn client_without_network_times_out_and_excuses_no_other_client() {
    let plan = |bug: &str| {
        format!(
            "version = 1\nname = 'p'\n{bug}
            roles.app = [{{ kind = 'read', prefix = 'a/' }}]
            users.alice = ['app']
            fault = [{{ kind = 'partition', a = ['other'], b = [1, 2, 3], at_ms = 0, for_ms = 90000 }}]
            client = [
              {{ name = 'admin', user = 'root', steps = [{{ do = 'revoke-role', user = 'alice', role = 'app', after_ms = 300 }}] }},
              {{ name = 'alice', user = 'alice', steps = [{{ do = 'watch', prefix = 'a/', for_ms = 4000 }}] }},
              {{ name = 'other', user = 'root', member = 1, copies = 2, steps = [
                {{ do = 'get', key = 'z', after_ms = 100, timeout_ms = 20000, expect = 'timeout', repeat = 3 }}] }}]"
        )
    };
    assert_eq!(
        verdict(&run_plan(&plan(""), false)),
        (VerdictKind::Ok, None)
    );
    let run = run_plan(&plan("bug = 'watch-survives-revocation'"), false);
    assert_eq!(verdict(&run), (VerdictKind::Violation, Some("P13")));
}

#[test]
fn client_of_a_member_that_cannot_sign_logs_in_at_another() {
    let plan = "version = 1\nname = 'p'\ncluster.signed_tokens = { method = 'EdDSA', verify_only = [1] }\nusers = {}
        client = [{ name = 'c', user = 'root', member = 1, steps = [{ do = 'get', key = 'k', expect = 'ok' }] }]";
    assert_eq!(verdict(&run_plan(plan, false)), (VerdictKind::Ok, None));
}
