//! Checks the source code against the rules in ARCHITECTURE.md that a text search can verify. Each violation is
//! reported with its file and, where it applies, its line.

mod cycles;
mod figures;
mod layers;
mod manual;
mod messages;

use std::fs;
use std::path::{Path, PathBuf};

/// Maximum number of lines in a file, unless its header explains the length (see `header_explains_length`).
const LINES_MAX: usize = 600;

struct SourceFile {
    path: String,
    text: String,
}

fn sources(folders: &[&str]) -> Vec<SourceFile> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = Vec::new();
    let mut queue: Vec<PathBuf> = folders.iter().map(|folder| root.join(folder)).collect();
    while let Some(path) = queue.pop() {
        if path.is_dir() {
            let entries = fs::read_dir(&path).expect("the source folder can be listed");
            queue.extend(
                entries.map(|entry| entry.expect("the directory entry can be read").path()),
            );
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).expect("the source file can be read");
            let path = path
                .strip_prefix(root)
                .expect("the file is inside the project root");
            found.push(SourceFile {
                path: path.display().to_string(),
                text,
            });
        }
    }
    assert!(
        !found.is_empty(),
        "no sources below {folders:?}: the rule would check nothing"
    );
    found.sort_by(|one, other| one.path.cmp(&other.path));
    found
}

/// Searches the source files in `folders`, and returns each line of code that contains one of `words`. Comments are not
/// searched. The search also skips this test file, and every file whose path starts with one of the prefixes in
/// `except`.
fn offenders(folders: &[&str], words: &[&str], except: &[&str]) -> Vec<String> {
    let mut lines = Vec::new();
    for source in sources(folders) {
        if source.path == "tests/it/tidy/mod.rs"
            || except.iter().any(|path| source.path.starts_with(path))
        {
            continue;
        }
        for (number, line) in source.text.lines().enumerate() {
            let code = line.split("//").next().unwrap_or_default();
            if words.iter().any(|word| code.contains(word)) {
                lines.push(format!("{}:{}: {}", source.path, number + 1, line.trim()));
            }
        }
    }
    lines
}

fn assert_none(rule: &str, offenders: Vec<String>) {
    assert!(offenders.is_empty(), "{rule}:\n{}", offenders.join("\n"));
}

#[test]
fn state_machine_code_uses_no_source_of_nondeterminism() {
    let words = [
        "tokio",
        "tonic",
        "raft::",
        "redb",
        "hyper",
        "std::time",
        "std::thread",
        "std::fs",
        "std::env",
        "getrandom",
        "async ",
        ".await",
        "Mutex",
        "RwLock",
        "HashMap",
        "HashSet",
        "crate::api",
        "crate::node",
        "crate::storage",
        "crate::platform",
        "crate::credential",
        "crate::pb",
    ];
    assert_none(
        "src/state must not use I/O, clocks, randomness, concurrency or higher layers",
        offenders(&["src/state"], &words, &[]),
    );
}

#[test]
fn history_checker_does_not_depend_on_server_or_simulator() {
    let words = [
        "gatehouse::",
        "gatehouse_sim",
        "madsim",
        "tokio",
        "tonic::",
        "raft::",
        "redb::",
    ];
    let mut found = offenders(&["sim/judge"], &words, &[]);
    // Two modules of the checker have the name of the server's crate.
    found.retain(|line| {
        let line = (line.replace("facts::gatehouse::", "")).replace("passes::gatehouse::", "");
        words.iter().any(|word| line.contains(word))
    });
    assert_none(
        "the checker (sim/judge) must not use the server, the simulator or their runtimes",
        found,
    );
    let manifest = Path::new(env!("CARGO_MANIFEST_DIR")).join("sim/judge/Cargo.toml");
    let manifest = fs::read_to_string(manifest).expect("sim/judge/Cargo.toml can be read");
    for word in [
        "madsim",
        "tokio",
        "tonic",
        "gatehouse-server",
        "gatehouse-sim",
    ] {
        assert!(
            !manifest.contains(word),
            "sim/judge/Cargo.toml must not depend on {word}"
        );
    }
}

#[test]
fn errors_are_mapped_to_grpc_status_codes_in_only_one_file() {
    let except = [
        "src/api/grpc/status.rs",
        // The mirror, and a member that joins or dials a peer, are gRPC clients, so they read status codes.
        "src/node/histories.rs",
        "src/node/join/mod.rs",
        "src/mirror",
        "src/pb/",
        "src/platform",
        "src/node/tests",
    ];
    let found = offenders(&["bin", "src"], &["tonic::Code", " Code::"], &except);
    assert_none(
        "only src/api/grpc/status.rs may map errors to gRPC codes",
        found,
    );
}

#[test]
fn protobuf_types_are_used_only_in_an_allowlist_of_modules() {
    let except = [
        "src/api",
        "src/wire",
        "src/mirror",
        "src/node",
        "src/storage",
        "src/pb",
        "src/platform",
        "src/lib.rs",
        "src/server",
    ];
    assert_none(
        "protobuf types may be used only in boundary modules such as api, wire, node and storage",
        offenders(&["bin", "src"], &["crate::pb"], &except),
    );
}

#[test]
fn only_the_platform_module_uses_system_time_and_randomness() {
    let words = [
        "SystemTime",
        "std::time::Instant",
        "thread_rng",
        "rand::random",
        "getrandom::",
    ];
    let mut found = offenders(&["bin", "src"], &words, &["src/platform"]);
    // `tokio::time::Instant` is simulated and therefore allowed. `std::time::Instant` is not, even in a grouped import.
    found.extend(
        offenders(&["bin", "src"], &["use std::time::{"], &["src/platform"])
            .into_iter()
            .filter(|line| line.contains("Instant")),
    );
    assert_none(
        "only src/platform may read the system clock or system randomness",
        found,
    );
}

#[test]
fn every_select_macro_uses_biased_mode_so_that_runs_are_deterministic() {
    let mut found = Vec::new();
    for source in sources(&["bin", "src", "sim", "live"]) {
        let lines: Vec<&str> = source.text.lines().collect();
        for (number, line) in lines.iter().enumerate() {
            if line.contains("select! {") || line.trim_end().ends_with("select!(") {
                let next = lines.get(number + 1).copied().unwrap_or_default();
                if !line.contains("biased;") && !next.contains("biased;") {
                    found.push(format!("{}:{}", source.path, number + 1));
                }
            }
        }
    }
    assert_none(
        "every select must be biased, or two runs of one seed can differ",
        found,
    );
}

#[test]
fn hash_maps_and_hash_sets_are_not_used() {
    let words = ["HashMap", "HashSet", "ahash", "RandomState"];
    assert_none(
        "use BTreeMap and BTreeSet, whose iteration order is deterministic",
        offenders(&["bin", "src", "sim", "live"], &words, &[]),
    );
}

#[test]
fn source_code_contains_no_markers_of_unfinished_work() {
    let words = ["todo!(", "unimplemented!(", "#[ignore", "dbg!("];
    assert_none(
        "stubs, ignored tests and debug macros are not allowed",
        offenders(
            &["bin", "src", "sim", "live", "tests", "benches", "proto"],
            &words,
            &[],
        ),
    );
    let markers = ["FIX".to_owned() + "ME", "XX".to_owned() + "X"];
    let mut found = Vec::new();
    for source in sources(&["bin", "src", "sim", "live", "tests", "proto"]) {
        for (number, line) in source.text.lines().enumerate() {
            if markers.iter().any(|marker| line.contains(marker.as_str())) {
                found.push(format!("{}:{}", source.path, number + 1));
            }
        }
    }
    assert_none(
        "track unfinished work in an issue instead of a marker comment",
        found,
    );
}

#[test]
fn every_file_starts_with_module_documentation() {
    let found = sources(&["bin", "src", "sim", "live", "tests", "proto"])
        .into_iter()
        .filter(|source| !source.text.starts_with("//!"))
        .map(|source| source.path)
        .collect();
    assert_none("every file must start with a module doc comment", found);
}

#[test]
fn every_overlong_source_file_justifies_its_length_in_its_header_comment() {
    let found = sources(&["bin", "src", "sim", "live", "tests", "proto"])
        .into_iter()
        .filter(|source| {
            source.text.lines().count() > LINES_MAX && !header_explains_length(&source.text)
        })
        .map(|source| format!("{}: {} lines", source.path, source.text.lines().count()))
        .collect();
    assert_none(
        "the header of a file with more than 600 lines must give a reason with the words `long because`",
        found,
    );
}

fn header_explains_length(text: &str) -> bool {
    text.lines()
        .take_while(|line| line.starts_with("//!"))
        .any(|line| line.contains("long because"))
}

#[test]
fn modules_that_have_their_own_folder_are_defined_in_mod_rs() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let found = sources(&["bin", "src", "sim", "live", "tests", "proto"])
        .into_iter()
        .map(|source| source.path)
        .filter(|path| root.join(path).with_extension("").is_dir())
        .collect();
    assert_none(
        "use `name/mod.rs` instead of `name.rs` next to `name/`, so that the folder holds the whole module",
        found,
    );
}

#[test]
fn simulator_output_does_not_use_debug_formatting() {
    // Debug output is hard to read and changes whenever a field does. It is allowed as a map key (`problem.rs`), as the
    // name of a gRPC code (`outcome.rs`), in test diagnostics (`order/`), for the fields of captured log lines
    // (`captured_log.rs`), to read an option that has no getter (`client.rs`), and to show every field of a wrong response
    // (`checked.rs`).
    let except = [
        "sim/judge/src/search/problem.rs",
        "sim/judge/src/search/order/mod.rs",
        "sim/plans/src/calls/outcome.rs",
        "sim/src/support/captured_log.rs",
        "sim/src/sequences/checked.rs",
        "sim/madsim/src/client.rs",
    ];
    let mut found = Vec::new();
    for source in sources(&["sim"]) {
        if except.contains(&source.path.as_str()) || source.path.contains("tests") {
            continue;
        }
        let code = source.text.lines();
        let code = code.take_while(|line| *line != "mod tests {");
        for (number, line) in code.enumerate() {
            if line.contains(":?}") {
                found.push(format!("{}:{}: {}", source.path, number + 1, line.trim()));
            }
        }
    }
    assert_none("user-facing text must not use debug formatting", found);
}

#[test]
fn secret_types_do_not_implement_display() {
    // A secret type that implements `Display` would end up in a log sooner or later.
    let found = offenders(
        &["bin", "src"],
        &[
            "impl fmt::Display for Secret",
            "impl std::fmt::Display for Secret",
            "impl fmt::Display for PasswordHash",
            "impl std::fmt::Display for PasswordHash",
        ],
        &[],
    );
    assert_none("secret types must not implement Display", found);
}

/// An exemption is a behaviour that the history checker deliberately tolerates. Each entry of
/// `sim/judge/exemptions.toml` must quote the sentence of the documentation that allows the behaviour.
#[test]
fn every_anomaly_tolerated_by_the_history_checker_is_justified_by_a_documentation_quote() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &str| fs::read_to_string(root.join(path)).ok();
    let unwrapped = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let list = read("sim/judge/exemptions.toml").expect("the exemptions can be read");
    let entries: Vec<&str> = list.split("[[exemption]]").skip(1).collect();
    assert!(entries.len() > 10, "too few exemptions were parsed");
    let is_quoted = |entry: &str| {
        let field = |name: &str| {
            let value = entry.lines().find_map(|line| line.strip_prefix(name))?;
            value.strip_prefix(" = \"")?.strip_suffix('"')
        };
        Some(unwrapped(&read(field("page")?)?).contains(field("quote")?))
    };
    let unquoted = entries
        .into_iter()
        .filter(|entry| is_quoted(entry) != Some(true));
    assert_none(
        "these entries of sim/judge/exemptions.toml quote text that is not in the cited page",
        unquoted.map(ToOwned::to_owned).collect(),
    );
}
