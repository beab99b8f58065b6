//! Checks that each top-level module uses only the modules that its layer allows.

use super::{Source, assert_none, sources};
use std::fs;
use std::path::Path;

/// Layering table with rows of `(module, sibling modules that it may use)`. A row may list only modules from earlier
/// rows. A module without a row may not be used by any listed module.
type Layers = [(&'static str, &'static [&'static str])];

const JUDGE: &Layers = &[
    ("text", &[]),
    ("numbered", &[]),
    ("random", &[]),
    ("input_file", &[]),
    ("verdict", &[]),
    ("linearizability", &["random", "text", "verdict"]),
    ("objects", &["linearizability", "text"]),
    ("record", &["text", "verdict"]),
    ("sequence", &["record", "numbered", "text"]),
    (
        "history_file",
        &["record", "input_file", "sequence", "text"],
    ),
    ("words", &["record"]),
    (
        "jepsen",
        &[
            "history_file",
            "linearizability",
            "objects",
            "text",
            "verdict",
        ],
    ),
    ("clocks", &["record"]),
    ("model", &["record", "text"]),
    ("noncommittal", &["record", "model"]),
    ("sameness", &["record"]),
    (
        "v2",
        &["record", "linearizability", "text", "verdict", "words"],
    ),
    (
        "checker",
        &[
            "clocks",
            "record",
            "model",
            "noncommittal",
            "numbered",
            "sameness",
            "sequence",
            "text",
            "verdict",
            "words",
        ],
    ),
    (
        "search",
        &[
            "record",
            "history_file",
            "linearizability",
            "model",
            "noncommittal",
            "random",
            "sameness",
            "text",
            "verdict",
            "words",
        ],
    ),
    (
        "judgement",
        &["checker", "record", "search", "v2", "verdict"],
    ),
    ("marks", &["clocks", "record", "model", "text"]),
];

/// Layers of the server. A module may use the modules to its right in the diagram in ARCHITECTURE.md.
const SERVER: &Layers = &[
    ("planted", &[]),
    ("bolt", &[]),
    ("pb", &[]),
    ("window", &["planted"]),
    ("mail", &[]),
    ("state", &["planted"]),
    ("config", &["state"]),
    ("observer", &["state"]),
    ("platform", &["planted"]),
    ("metrics", &["platform", "state"]),
    ("wire", &["pb", "state"]),
    (
        "storage",
        &["bolt", "pb", "planted", "platform", "state", "wire"],
    ),
    (
        "node",
        &[
            "config", "mail", "metrics", "observer", "pb", "planted", "platform", "state",
            "storage", "window", "wire",
        ],
    ),
    (
        "credential",
        &["node", "observer", "planted", "platform", "state", "window"],
    ),
    (
        "api",
        &[
            "credential",
            "metrics",
            "node",
            "observer",
            "pb",
            "planted",
            "platform",
            "state",
            "window",
            "wire",
        ],
    ),
    (
        "server",
        &[
            "api",
            "config",
            "credential",
            "node",
            "observer",
            "platform",
        ],
    ),
];

/// Layers of `sim/clients`, which the simulator and `gatehouse-live` share.
const CLIENTS: &Layers = &[
    ("chance", &[]),
    ("plan", &[]),
    ("token", &[]),
    ("labels", &["plan", "token"]),
    ("site", &["chance", "labels", "plan"]),
    ("calls", &["plan", "site", "token"]),
    ("client", &["calls", "chance", "plan", "site", "token"]),
    ("fuzz", &["chance", "plan"]),
];

/// Layers of the simulator. `cli` belongs to the binary, and uses the other modules through the crate `gatehouse_sim`.
const SIMULATOR: &Layers = &[
    ("run", &[]),
    ("shrink", &["run"]),
    ("report", &[]),
    ("cli", &[]),
];

/// Whether `path`, relative to the crate's source folder, belongs to `module`.
fn is_of(module: &str, path: &str) -> bool {
    path == format!("{module}.rs") || path.starts_with(&format!("{module}/"))
}

fn assert_layers(folder: &str, layers: &Layers) {
    let sources = sources(&[folder]);
    for (at, (module, may)) in layers.iter().enumerate() {
        let above = |name: &&str| layers[..at].iter().any(|(known, _)| known == name);
        assert!(
            may.iter().all(above),
            "{folder}: {module} may name what stands behind it"
        );
        let own = |source: &&Source| is_of(module, &source.path[folder.len() + 1..]);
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
                    // Any module may re-export a deprecated item under its old path.
                    let is_allowed =
                        |name| [*module, "deprecated"].contains(&name) || may.contains(&name);
                    if name.is_some_and(|name| !is_allowed(name)) {
                        found.push(format!("{}:{}: {}", source.path, number + 1, line.trim()));
                    }
                }
            }
        }
        assert_none("a module names what stands behind it", found);
    }
}

#[test]
fn the_judge_has_no_circle_of_modules() {
    assert_layers("sim/judge/src", JUDGE);
}

#[test]
fn the_clients_have_no_circle_of_modules() {
    assert_layers("sim/clients/src", CLIENTS);
}

#[test]
fn the_server_has_no_circle_of_rooms() {
    assert_layers("src", SERVER);
}

/// Readers will not find a module that ARCHITECTURE.md omits.
#[test]
fn the_map_names_every_room() {
    let map = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("ARCHITECTURE.md"));
    let map = map.expect("there is a map");
    let missing = SERVER.iter().map(|(room, _)| ("src", room));
    let missing = missing
        .chain(CLIENTS.iter().map(|(room, _)| ("sim/clients/src", room)))
        .chain(SIMULATOR.iter().map(|(room, _)| ("sim/src", room)))
        .filter(|(_, room)| {
            let (folder, file) = (format!("{room}/"), format!("{room}.rs`"));
            !map.contains(&folder) && !map.contains(&file)
        })
        .map(|(folder, room)| format!("{folder}/{room}"))
        .collect();
    assert_none("ARCHITECTURE.md does not name a room", missing);
}

#[test]
fn the_simulator_has_no_circle_of_rooms() {
    assert_layers("sim/src", SIMULATOR);
    let homeless = sources(&["sim/src"])
        .into_iter()
        .map(|source| source.path)
        .filter(|path| {
            let path = &path["sim/src/".len()..];
            let has_room = SIMULATOR.iter().any(|(room, _)| is_of(room, path));
            !has_room && !["lib.rs", "main.rs"].contains(&path)
        })
        .collect();
    assert_none("a file of the simulator stands in no room", homeless);
}
