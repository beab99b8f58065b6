//! Detects dependency cycles between files and between folders, because the files in a cycle can only be understood
//! together. Every path in a crate's sources is resolved to the file that defines it:
//! - An imported name resolves to its origin. So a `mod.rs` that only re-exports its folder is in no cycle, but one
//!   that defines items for its own submodules can be.
//! - Neither declaring a module nor re-exporting its names with `pub use` counts as a dependency.
//! - A folder has the dependencies of all its files, and can form a cycle with sibling files and folders.
//! - Tests are exempt. Method calls are not followed, because a type may have `impl` blocks in several files.

use super::{SourceFile, assert_none, sources};
use std::collections::{BTreeMap, BTreeSet};

/// A Rust path, split at each `::`. If the path names a module, its segments start at the crate root.
type RustPath = Vec<String>;

struct ParsedRustFile {
    path: String,
    /// Rust paths, such as `crate::a::B`, that the source file refers to. Paths in re-exports are not included.
    used_paths: BTreeSet<RustPath>,
    /// Maps each name that the source file imports with `use` to the full Rust path of that name.
    imports: BTreeMap<String, RustPath>,
}

/// The parsed source files of one crate. The map key is the module path of each file.
struct ModuleTree(BTreeMap<RustPath, ParsedRustFile>);

impl ModuleTree {
    fn parse(folder: &str, sources: &[SourceFile]) -> ModuleTree {
        let is_test = |path: &str| path.contains("tests") || path.ends_with("mutations.rs");
        let sources = sources
            .iter()
            .filter(|source| !is_test(&source.path) && !source.path.ends_with("main.rs"))
            .filter(|source| source.path != "src/hooks/mod.rs")
            // The command line is a crate of its own.
            .filter(|source| folder != "src" || !source.path.starts_with("src/args/"));
        let files = sources.map(|source| {
            let inner = source.path[folder.len() + 1..].trim_end_matches(".rs");
            // The root exports the modules in `hooks`, each of which is a layer of its own.
            let names = inner
                .trim_start_matches("hooks/")
                .split('/')
                .filter(|name| !["lib", "mod"].contains(name));
            (
                names.map(ToOwned::to_owned).collect(),
                ParsedRustFile::read(source),
            )
        });
        ModuleTree(files.collect())
    }

    /// Resolves the Rust path `path`, which appears in the code of `module`. Returns the module that defines the item
    /// which the path names. Returns `None` if the item belongs to another crate.
    fn resolve(&self, module: &[String], path: &[String]) -> Option<RustPath> {
        let mut at = match path.first()?.as_str() {
            "crate" => RustPath::new(),
            "super" => module.split_last()?.1.to_vec(),
            "self" => module.to_vec(),
            _ => self.child(module, path.first()?)?,
        };
        for name in &path[1..] {
            if name == "super" {
                at.pop();
            } else if let Some(child) = self.child(&at, name) {
                at = child;
            } else {
                let import = self.0.get(&at)?.imports.get(name);
                let origin = import.and_then(|path| self.resolve(&at, path));
                return Some(origin.unwrap_or(at));
            }
        }
        Some(at)
    }

    fn child(&self, module: &[String], name: &str) -> Option<RustPath> {
        let child = [module, &[name.to_owned()]].concat();
        self.0.contains_key(&child).then_some(child)
    }

    /// Returns a map from each module to the set of modules that it depends on.
    fn dependencies(&self) -> BTreeMap<RustPath, BTreeSet<RustPath>> {
        let dependencies_of = |(module, file): (&RustPath, &ParsedRustFile)| {
            let targets = file
                .used_paths
                .iter()
                .filter_map(|path| self.resolve(module, path));
            let targets: BTreeSet<RustPath> = targets.filter(|target| target != module).collect();
            (module.clone(), targets)
        };
        self.0.iter().map(dependencies_of).collect()
    }

    /// Returns each dependency between two source files that is part of a dependency cycle. In each pair of file paths,
    /// the first file depends on the second.
    fn file_cycles(&self) -> Vec<(&str, &str)> {
        let edges = edges_in_cycles(&self.dependencies()).into_iter();
        edges
            .map(|(from, to)| (self.0[&from].path.as_str(), self.0[&to].path.as_str()))
            .collect()
    }

    /// Returns the dependencies that form cycles between siblings, that is, between files and folders with the same
    /// parent folder. A folder counts as one node, which has the dependencies of all its files.
    fn folder_cycles(&self) -> Vec<(String, String)> {
        let graph = self.dependencies();
        let folders = self.0.keys().flat_map(|module| {
            let depths = 0..module.len();
            depths.map(|depth| module[..depth].to_vec())
        });
        let folders: BTreeSet<RustPath> = folders.collect();
        let edges = folders.iter().flat_map(|folder| {
            let inside = |module: &RustPath| {
                let is_inside = module.len() > folder.len() && module.starts_with(folder);
                is_inside.then(|| module[..=folder.len()].to_vec())
            };
            let mut siblings: BTreeMap<RustPath, BTreeSet<RustPath>> = BTreeMap::new();
            for (module, targets) in &graph {
                if let Some(from) = inside(module) {
                    let targets = targets.iter().filter_map(inside);
                    let targets = targets.filter(|to| *to != from);
                    siblings.entry(from.clone()).or_default().extend(targets);
                }
            }
            edges_in_cycles(&siblings)
        });
        edges
            .map(|(from, to)| (from.join("/"), to.join("/")))
            .collect()
    }
}

/// Returns the edges of a dependency graph that are part of a cycle.
fn edges_in_cycles(graph: &BTreeMap<RustPath, BTreeSet<RustPath>>) -> Vec<(RustPath, RustPath)> {
    let reaches = |from: &RustPath, to: &RustPath| {
        let (mut seen, mut next) = (BTreeSet::new(), vec![from]);
        while let Some(module) = next.pop() {
            if seen.insert(module) {
                next.extend(&graph[module]);
            }
        }
        seen.contains(to)
    };
    let edges = graph
        .iter()
        .flat_map(|(from, targets)| targets.iter().map(move |to| (from, to)));
    edges
        .filter(|(from, to)| reaches(to, from))
        .map(|(from, to)| (from.clone(), to.clone()))
        .collect()
}

impl ParsedRustFile {
    fn read(source: &SourceFile) -> ParsedRustFile {
        let code = source.text.lines();
        let code = code.take_while(|line| *line != "mod tests {");
        let code: Vec<&str> = code.filter_map(|line| line.split("//").next()).collect();
        let mut file = ParsedRustFile {
            path: source.path.clone(),
            used_paths: BTreeSet::new(),
            imports: BTreeMap::new(),
        };
        for statement in code.join("\n").split(';') {
            let import = statement.match_indices("use ").find_map(|(at, word)| {
                let line = statement[..at].rfind('\n').map_or(0, |end| end + 1);
                let visibility = &statement[line..at];
                let is_import = visibility.trim().is_empty() || visibility.starts_with("pub");
                is_import.then_some((line, visibility, &statement[at + word.len()..]))
            });
            let (before, visibility, tree) = import.unwrap_or((statement.len(), "", ""));
            file.used_paths.extend(inline_paths(&statement[..before]));
            for path in expand_use_tree(tree) {
                // An indented `use` belongs to a function or an inline module, so it does not import a name into the
                // file's scope.
                if let Some(name) = path.last().filter(|_| !visibility.starts_with(' ')) {
                    file.imports.insert(name.clone(), path.clone());
                }
                if !visibility.contains("pub") {
                    file.used_paths.insert(path);
                }
            }
        }
        file
    }
}

/// Expands a `use` tree into its paths: `a::{b, c::d}` yields `a::b` and `a::c::d`.
fn expand_use_tree(tree: &str) -> Vec<RustPath> {
    let Some((stem, group)) = tree.split_once('{') else {
        let path = tree.split(" as ").next().unwrap_or_default();
        let names = path
            .split("::")
            .map(str::trim)
            .filter(|name| !name.is_empty());
        let mut path: RustPath = names.map(ToOwned::to_owned).collect();
        if path.len() > 1 && path.last().is_some_and(|name| name == "self") {
            path.pop();
        }
        return if path.is_empty() {
            Vec::new()
        } else {
            vec![path]
        };
    };
    let mut depth = 0;
    let parts = group.split(|c| {
        depth += i32::from(c == '{') - i32::from(c == '}');
        (c == ',' && depth == 0) || depth < 0
    });
    let parts = parts.filter(|part| !part.trim().is_empty());
    parts
        .flat_map(|part| expand_use_tree(&format!("{stem}{part}")))
        .collect()
}

/// Returns the Rust paths that `code` writes out inline, such as `crate::a::f` in a call. Paths in `use` statements and
/// in `pub(in …)` are not included.
fn inline_paths(code: &str) -> Vec<RustPath> {
    let code = code.replace("pub(in crate::", "pub(");
    let words = code.split(|c: char| !c.is_alphanumeric() && !"_:".contains(c));
    let paths = words.filter(|word| word.contains("::") && !word.starts_with(':'));
    let names = |path: &str| path.split("::").map(ToOwned::to_owned).collect();
    paths.map(|path| names(path.trim_matches(':'))).collect()
}

const CRATES: [&str; 10] = [
    "bin",
    "src",
    "src/args",
    "live/src",
    "sim/src",
    "sim/plans/src",
    "sim/judge/src",
    "sim/madsim/src",
    "sim/check/src",
    "sim/mutants/src",
];

#[test]
fn files_have_no_dependency_cycles() {
    let mut found = Vec::new();
    for folder in CRATES {
        let files = ModuleTree::parse(folder, &sources(&[folder]));
        let edges = files.file_cycles().into_iter();
        found.extend(edges.map(|(from, to)| format!("{from} depends on {to}")));
    }
    assert_none("files form a dependency cycle", found);
}

#[test]
fn folders_have_no_dependency_cycles() {
    let mut found = Vec::new();
    for folder in CRATES {
        let files = ModuleTree::parse(folder, &sources(&[folder]));
        let edges = files.folder_cycles().into_iter();
        found.extend(edges.map(|(from, to)| format!("{folder}/{from} depends on {folder}/{to}")));
    }
    assert_none("folders form a dependency cycle", found);
}

/// Tests the code that detects dependency cycles, by running it on a made-up crate of four files.
#[test]
fn cycle_detector_follows_imports_and_inline_paths_between_files() {
    let check = |one: &str, other: &str, expected: bool| {
        let file = |path: &str, text: &str| SourceFile {
            path: path.to_owned(),
            text: text.to_owned(),
        };
        let sources = [
            file("src/lib.rs", "mod folder;\nmod other;"),
            file(
                "src/folder/mod.rs",
                "mod one;\npub use one::Thing;\nstruct Own;",
            ),
            file("src/folder/one.rs", one),
            file("src/other.rs", other),
        ];
        let files = ModuleTree::parse("src", &sources);
        let found = files.file_cycles();
        assert_eq!(!found.is_empty(), expected, "{one} / {other}: {found:?}");
    };
    let back = "use crate::other::Other;";
    check(back, "use crate::folder::Thing;", true);
    check(
        back,
        "use crate::{\n    folder::{one, Own},\n    text,\n};",
        true,
    );
    check(back, "fn f() { super::folder::one::g(); }", true);
    check(
        "fn f(o: crate::other::Other) {}",
        "use super::folder::one;",
        true,
    );
    check(back, "use crate::folder::Own;", false);
    check(back, "pub use crate::folder::Thing;", false);
    check(back, "pub(in crate::folder::one) fn f() {}", false);
    check(
        back,
        "// crate::folder::one\nuse std::fmt::{self, Write};",
        false,
    );
    check("use super::Own;", "", false);
}

/// Two folders can depend on each other even if there is no cycle between individual files.
#[test]
fn cycle_detector_finds_folder_cycles_at_any_nesting_depth() {
    let check = |uses: &[(&str, &str)], expected: &[(&str, &str)]| {
        let files = [
            "mod", "a/mod", "a/one", "a/two", "b/mod", "b/one", "b/two", "c",
        ];
        let source = |name: &&str| {
            let used = uses.iter().filter(|(from, _)| from == name);
            let lines =
                used.map(|(_, to)| format!("use crate::inner::{to}::{};\n", to.replace("::", "_")));
            SourceFile {
                path: format!("src/inner/{name}.rs"),
                text: lines.collect(),
            }
        };
        let files = ModuleTree::parse("src", &files.iter().map(source).collect::<Vec<_>>());
        let found = files.folder_cycles();
        let found: Vec<_> = found
            .iter()
            .map(|(from, to)| (from.as_str(), to.as_str()))
            .collect();
        assert_eq!(found, expected, "{uses:?}");
    };
    check(&[("a/one", "b::one"), ("a/two", "b::two")], &[]);
    check(&[("a/one", "a::two"), ("a/two", "c")], &[]);
    check(
        &[("a/one", "b::one"), ("b/two", "a::two")],
        &[("inner/a", "inner/b"), ("inner/b", "inner/a")],
    );
    check(
        &[("a/one", "c"), ("c", "a::two")],
        &[("inner/a", "inner/c"), ("inner/c", "inner/a")],
    );
}
