//! Checks that each top-level module uses only the modules that its layer allows.

use super::{SourceFile, assert_none, offenders, sources};
use std::fs;
use std::path::Path;

/// Table of allowed dependencies between modules. Each row holds a module and the sibling modules that it may use.
///
/// A module must be listed after all the modules that it may use. No listed module may use an unlisted module.
type ModuleLayerTable = [(&'static str, &'static [&'static str])];

const JUDGE: &ModuleLayerTable = &[
    ("text", &[]),
    ("support", &[]),
    ("property", &[]),
    ("subjects", &[]),
    ("verdict", &["property", "subjects", "support"]),
    (
        "record",
        &["subjects", "property", "support", "text", "verdict"],
    ),
    ("linearizability", &["support", "text", "verdict"]),
    (
        "objects",
        &["linearizability", "support", "text", "verdict"],
    ),
    ("model", &["record", "text"]),
    (
        "search",
        &[
            "linearizability",
            "model",
            "record",
            "support",
            "text",
            "verdict",
        ],
    ),
    (
        "report",
        &[
            "model", "subjects", "property", "record", "support", "verdict",
        ],
    ),
    (
        "facts",
        &[
            "subjects", "model", "property", "record", "report", "support", "text", "verdict",
        ],
    ),
    (
        "rules",
        &[
            "facts",
            "subjects",
            "linearizability",
            "model",
            "property",
            "record",
            "report",
            "text",
            "verdict",
        ],
    ),
    (
        "passes",
        &[
            "facts", "subjects", "model", "property", "record", "report", "rules", "search",
            "text", "verdict",
        ],
    ),
    ("judgement", &["passes", "record", "report", "verdict"]),
    ("black_box", &["record", "report"]),
    ("marks", &["facts", "model", "record", "text"]),
    (
        "counterfactual",
        &["facts", "model", "record", "rules", "text"],
    ),
];

/// Allowed dependencies between the server's modules. They follow the diagram in ARCHITECTURE.md, in which each module
/// may use the modules drawn to its right.
const SERVER: &ModuleLayerTable = &[
    ("planted", &[]),
    ("tuning", &[]),
    ("mutant", &[]),
    ("bolt", &[]),
    ("pb", &[]),
    ("hold", &[]),
    ("window", &["hold", "planted"]),
    ("preemption", &["window"]),
    ("message_hooks", &[]),
    ("state", &["planted", "tuning"]),
    ("config", &["state"]),
    ("observer", &["state"]),
    ("platform", &["planted", "preemption"]),
    ("metrics", &["platform", "state"]),
    ("wire", &["pb", "state"]),
    ("mirror", &["pb", "planted", "platform", "state", "tuning"]),
    (
        "audit",
        &[
            "config", "observer", "planted", "platform", "state", "tuning",
        ],
    ),
    (
        "storage",
        &[
            "bolt", "pb", "planted", "platform", "state", "tuning", "wire",
        ],
    ),
    (
        "node",
        &[
            "audit",
            "config",
            "hold",
            "message_hooks",
            "metrics",
            "observer",
            "pb",
            "planted",
            "platform",
            "preemption",
            "state",
            "storage",
            "tuning",
            "window",
            "wire",
        ],
    ),
    (
        "credential",
        &[
            "audit", "hold", "node", "observer", "planted", "platform", "state", "window",
        ],
    ),
    (
        "api",
        &[
            "audit",
            "config",
            "credential",
            "hold",
            "metrics",
            "node",
            "observer",
            "pb",
            "planted",
            "platform",
            "preemption",
            "state",
            "tuning",
            "window",
            "wire",
        ],
    ),
    (
        "server",
        &[
            "api",
            "audit",
            "config",
            "credential",
            "node",
            "observer",
            "platform",
        ],
    ),
];

/// Allowed dependencies between the modules of the crate in `sim/plans`. Both the simulator and the `gatehouse-live`
/// program use that crate.
const CLIENTS: &ModuleLayerTable = &[
    ("rng", &[]),
    ("plan", &[]),
    ("plural", &[]),
    ("findings", &["plural"]),
    ("token", &[]),
    ("labels", &["plan", "token"]),
    ("environment", &["rng", "labels", "plan"]),
    ("calls", &["plan", "environment", "token"]),
    ("client", &["calls", "rng", "plan", "environment", "token"]),
    ("fuzz", &["rng", "plan", "plural"]),
    ("matrix", &["fuzz", "rng", "plan"]),
    ("reduce", &["plan"]),
];

/// Allowed dependencies between the simulator's modules. The `cli` module is part of the simulator's binary, so it
/// reaches the other modules through the library crate `gatehouse_sim`.
const SIMULATOR: &ModuleLayerTable = &[
    ("etcd", &[]),
    ("support", &[]),
    ("sequences", &["support"]),
    ("quoting", &[]),
    ("run_name", &["quoting"]),
    ("run", &["etcd", "run_name", "sequences", "support"]),
    ("shrink", &["run"]),
    ("why", &["run", "shrink"]),
    ("explore", &["run"]),
    ("report", &["run_name"]),
    ("description", &["report", "run"]),
    ("cli", &[]),
];

/// Whether the source file `path` belongs to `module`. `path` is relative to the crate's source folder.
fn is_in_module(module: &str, path: &str) -> bool {
    let path = path.trim_start_matches("hooks/");
    path == format!("{module}.rs") || path.starts_with(&format!("{module}/"))
}

fn assert_layers(folder: &str, layers: &ModuleLayerTable) {
    let sources = sources(&[folder]);
    for (at, (module, allowed)) in layers.iter().enumerate() {
        let above = |name: &&str| layers[..at].iter().any(|(known, _)| known == name);
        assert!(
            allowed.iter().all(above),
            "{folder}: the row of {module} lists a module that is not in an earlier row"
        );
        let own = |source: &&SourceFile| is_in_module(module, &source.path[folder.len() + 1..]);
        assert!(
            sources.iter().any(|source| own(&source)),
            "{folder} has no module {module}"
        );
        let mut found = Vec::new();
        for source in sources.iter().filter(own) {
            // Tests may use any module.
            if source.path.contains("tests") || source.path.ends_with("mutations.rs") {
                continue;
            }
            let code = source
                .text
                .lines()
                .take_while(|line| *line != "mod tests {");
            for (number, line) in code.enumerate() {
                let code = line.split("//").next().unwrap_or_default();
                for name in code.split("crate::").skip(1) {
                    let name = name
                        .split(|c: char| !c.is_alphanumeric() && c != '_')
                        .next();
                    let is_allowed = |name| name == *module || allowed.contains(&name);
                    if name.is_some_and(|name| !is_allowed(name)) {
                        found.push(format!("{}:{}: {}", source.path, number + 1, line.trim()));
                    }
                }
            }
        }
        assert_none(
            "a module uses a module that its layer does not allow",
            found,
        );
    }
}

#[test]
fn history_checker_modules_import_only_their_allowed_dependencies() {
    assert_layers("sim/judge/src", JUDGE);
}

#[test]
fn generic_checkers_know_nothing_of_gatehouse_histories() {
    let found = offenders(
        &["sim/check/src/auth", "sim/check/src/jepsen"],
        &["gatehouse_judge::record"],
        &[],
    );
    assert_none("the checkers of other systems must not use `record`", found);
}

/// Only the reader of a history file knows the texts of faults.
#[test]
fn faults_are_parsed_only_where_they_are_read() {
    let found = offenders(
        &["sim/judge/src", "sim/src", "sim/plans/src", "live/src"],
        &["FaultEvent::parse"],
        &["sim/judge/src/record/fault/"],
    );
    assert_none("use the fault's fields instead of parsing its text", found);
}

#[test]
fn simulator_client_modules_import_only_their_allowed_dependencies() {
    assert_layers("sim/plans/src", CLIENTS);
}

#[test]
fn server_modules_import_only_their_allowed_dependencies() {
    assert_layers("src", SERVER);
}

/// ARCHITECTURE.md is a map of the top folders. The modules inside them describe themselves in their headers.
#[test]
fn architecture_document_lists_every_top_folder_of_the_server() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let document = fs::read_to_string(root.join("ARCHITECTURE.md"));
    let document = document.expect("ARCHITECTURE.md can be read");
    let missing = SERVER
        .iter()
        .map(|(module, _)| format!("src/{module}/"))
        .filter(|folder| root.join(folder).is_dir() && !document.contains(&format!("`{folder}`")))
        .collect();
    assert_none("ARCHITECTURE.md does not list these folders", missing);
}

#[test]
fn simulator_modules_import_only_their_allowed_dependencies() {
    assert_layers("sim/src", SIMULATOR);
    let unassigned = sources(&["sim/src"])
        .into_iter()
        .map(|source| source.path)
        .filter(|path| {
            let path = &path["sim/src/".len()..];
            let has_module = SIMULATOR
                .iter()
                .any(|(module, _)| is_in_module(module, path));
            !has_module && !["lib.rs", "main.rs"].contains(&path)
        })
        .collect();
    assert_none(
        "these simulator files belong to no module of the layering table",
        unassigned,
    );
}
