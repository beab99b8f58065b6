//! Build script that passes the current git commit, if there is one, to the simulator as `GATEHOUSE_COMMIT`.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Paths of the simulator's source code, relative to the workspace root. The recorded git commit gets the suffix
/// `-dirty` only if one of these paths has uncommitted changes.
const SOURCES: [&str; 14] = [
    ".cargo/config.toml",
    "Cargo.lock",
    "Cargo.toml",
    "sim/Cargo.toml",
    "sim/check/Cargo.toml",
    "sim/check/src",
    "sim/clients/Cargo.toml",
    "sim/clients/src",
    "sim/judge/Cargo.toml",
    "sim/judge/src",
    "sim/members/Cargo.toml",
    "sim/members/src",
    "sim/src",
    "src",
];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    emit_commit();
}

fn emit_commit() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    // In a source copy without its own repository, git would report the commit of an enclosing one.
    if git(&root, &["rev-parse", "--show-prefix"]).is_none_or(|prefix| !prefix.is_empty()) {
        return;
    }
    let Some(commit) = git(&root, &["rev-parse", "--short", "HEAD"]) else {
        return; // The repository has no commits yet.
    };
    // Git's reflog records every move of HEAD. Git resolves the paths, because in a worktree `.git` is a file and both
    // are stored elsewhere.
    let head_files =
        ["HEAD", "logs/HEAD"].map(|name| git(&root, &["rev-parse", "--git-path", name]));
    let head_files = head_files.into_iter().flatten().map(PathBuf::from);
    for path in head_files.chain(SOURCES.map(PathBuf::from)) {
        let path = root.join(path);
        // Cargo treats a missing path as always changed.
        if path.exists() {
            println!("cargo::rerun-if-changed={}", path.display());
        }
    }
    let changed = [
        &["--no-optional-locks", "status", "--porcelain", "--"],
        &SOURCES[..],
    ]
    .concat();
    let dirty = match git(&root, &changed) {
        Some(changed) if changed.is_empty() => "",
        _ => "-dirty",
    };
    println!("cargo::rustc-env=GATEHOUSE_COMMIT={commit}{dirty}");
}

/// Runs git and returns its trimmed stdout, or `None` if git is missing or fails.
fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    let output = Command::new("git")
        .current_dir(root)
        .args(arguments)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
