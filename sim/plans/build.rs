//! Embeds the scenario files and the entries of planted bugs in the crate.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// The folders of `scenarios/` whose plans are found by name, but are not scenarios. Every other folder is a topic.
const OTHER_FOLDERS: [&str; 2] = ["found", "etcd"];

/// Generates the lists of scenario files that `src/plan/scenarios.rs` embeds in the program. In a development build
/// from a source checkout, the lists are empty. The program then reads the files at run time, so a new or edited
/// scenario runs without a rebuild.
fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed=GATEHOUSE_CHECKOUT");
    let set = |variable: &str| env::var_os(variable).is_some();
    let is_optimised = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    let (count, names) = (OTHER_FOLDERS.len(), OTHER_FOLDERS.join("\", \""));
    let mut lists = format!("const OTHER_FOLDERS: [&str; {count}] = [\"{names}\"];\n");
    let others = OTHER_FOLDERS.map(|it| {
        (
            format!("BUILT_IN_{}", it.to_uppercase()),
            directory.join(it),
        )
    });
    for (name, directory) in [("BUILT_IN".to_owned(), directory)]
        .into_iter()
        .chain(others)
    {
        let mut files = Vec::new();
        if is_optimised || !set("GATEHOUSE_CHECKOUT") {
            println!("cargo::rerun-if-changed={}", directory.display());
            files = toml_files(&directory)?;
        }
        lists += &embed(&name, &files);
        if name == "BUILT_IN" {
            lists += &list_folders(&files);
        }
    }
    let out = env::var_os("OUT_DIR").ok_or_else(|| {
        io::Error::other("OUT_DIR is not set; run the build script through cargo")
    })?;
    let bugs = Path::new(env!("CARGO_MANIFEST_DIR")).join("bugs");
    println!("cargo::rerun-if-changed={}", bugs.display());
    fs::write(
        Path::new(&out).join("bug_files.rs"),
        embed("BUG_FILES", &toml_files(&bugs)?),
    )?;
    fs::write(Path::new(&out).join("built_in.rs"), lists)
}

/// Returns the definition of a constant with the stem and the text of each of `files`.
fn embed(name: &str, files: &[PathBuf]) -> String {
    let mut list = format!("const {name}: &[(&str, &str)] = &[\n");
    for file in files {
        let stem = file.file_stem().unwrap_or_default().display();
        let file = file.display();
        let _ = writeln!(list, "    (r#\"{stem}\"#, include_str!(r#\"{file}\"#)),");
    }
    list + "];\n"
}

/// Returns the definition of a constant with the stem and the folder of each of `files`.
fn list_folders(files: &[PathBuf]) -> String {
    let mut list = "const BUILT_IN_FOLDERS: &[(&str, &str)] = &[\n".to_owned();
    for file in files {
        let stem = file.file_stem().unwrap_or_default().display();
        let folder = file.parent().and_then(Path::file_name);
        let folder = folder.unwrap_or_default().display();
        let _ = writeln!(list, "    (r#\"{stem}\"#, r#\"{folder}\"#),");
    }
    list + "];\n"
}

/// Returns the TOML files in `directory` and in its folders for topics, sorted by file name.
fn toml_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if !path.is_dir() {
            files.push(path);
        } else if !OTHER_FOLDERS.iter().any(|it| path.ends_with(it)) {
            for entry in fs::read_dir(path)? {
                files.push(entry?.path());
            }
        }
    }
    files.retain(|file| file.extension().is_some_and(|it| it == "toml"));
    files.sort_by(|one, other| one.file_name().cmp(&other.file_name()));
    Ok(files)
}
