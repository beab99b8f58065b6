//! Lets a build script pass the git commit to its program.

#![expect(
    clippy::print_stdout,
    reason = "cargo reads the output of build scripts"
)]

use std::path::{Path, PathBuf};
use std::process::Command;

/// The files of the workspace that affect every program.
const COMMON_SOURCES: [&str; 4] = [
    ".cargo/config.toml",
    "Cargo.lock",
    "Cargo.toml",
    "build-support/commit",
];

/// Sets `GATEHOUSE_VERSION`, such as `0.6.0 (1a2b3c4d)`, and also `GATEHOUSE_COMMIT` if the commit is known.
///
/// `root` is the path of the workspace, and `packages` are the directories in it that the program is built from. If
/// their sources have uncommitted changes, the commit ends in `-dirty`.
///
/// A commit that leaves these sources unchanged causes no rebuild. The program then still names the earlier commit.
pub fn emit(root: &str, packages: &[&str]) {
    println!("cargo::rerun-if-changed=build.rs");
    let mut version = env!("CARGO_PKG_VERSION").to_owned();
    if let Some(commit) = commit(root, packages) {
        println!("cargo::rustc-env=GATEHOUSE_COMMIT={commit}");
        version = format!("{version} ({commit})");
    }
    println!("cargo::rustc-env=GATEHOUSE_VERSION={version}");
}

/// Makes cargo rebuild the program whenever HEAD moves.
pub fn follow_head(root: &str) {
    // Git's reflog records every move of HEAD. Git resolves the paths, because in a worktree `.git` is a file and both
    // are stored elsewhere.
    for name in ["HEAD", "logs/HEAD"] {
        if let Some(path) = git(root, &["rev-parse", "--git-path", name]) {
            rerun_if_changed(root, &path);
        }
    }
}

fn commit(root: &str, packages: &[&str]) -> Option<String> {
    let commit = git(root, &["rev-parse", "--short", "HEAD"])?;
    let own = packages.iter().flat_map(|package| {
        ["Cargo.toml", "build.rs", "bin", "src"].map(|name| format!("{package}/{name}"))
    });
    let sources = Vec::from_iter(own.chain(COMMON_SOURCES.map(str::to_owned)));
    let mut status = vec!["--no-optional-locks", "status", "--porcelain", "--"];
    for path in &sources {
        rerun_if_changed(root, path);
        status.push(path);
    }
    if git(root, &status).is_some_and(|changes| changes.is_empty()) {
        return Some(commit);
    }
    follow_head(root);
    Some(format!("{commit}-dirty"))
}

fn rerun_if_changed(root: &str, path: &str) {
    let path = PathBuf::from_iter([root, path]);
    // Cargo treats a missing path as always changed.
    if path.exists() {
        println!("cargo::rerun-if-changed={}", path.display());
    }
}

/// Runs git and returns its trimmed stdout, or `None` if git is missing or fails.
fn git(root: &str, arguments: &[&str]) -> Option<String> {
    // In a source copy without its own repository, git would report on an enclosing one. In a vendored package,
    // `root` can be another project.
    if ![".git", "build-support/commit"]
        .iter()
        .all(|name| Path::new(root).join(name).exists())
    {
        return None;
    }
    let output = Command::new("git")
        .current_dir(root)
        // A git hook that runs cargo sets these for its own repository.
        .env_remove("GIT_DIR")
        .env_remove("GIT_INDEX_FILE")
        .env_remove("GIT_WORK_TREE")
        .args(arguments)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn commit_is_dirty_only_if_the_programs_own_sources_have_changed() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().to_str().unwrap();
        for path in [
            ".git",
            "build-support/commit",
            "a",
            "copy/build-support/commit",
        ] {
            fs::create_dir_all(format!("{root}/{path}")).unwrap();
        }
        let run = |line: &str| git(root, &Vec::from_iter(line.split(' '))).unwrap();
        run("init");
        assert_eq!(commit(root, &["a"]), None);
        run("-c user.name=t -c user.email=t@localhost commit --no-gpg-sign --allow-empty -m t");
        let head = run("rev-parse --short HEAD");
        fs::write(format!("{root}/a/build.rs"), "").unwrap();
        assert_eq!(commit(root, &["a"]), Some(format!("{head}-dirty")));
        assert_eq!(commit(root, &["b"]), Some(head));
        assert_eq!(commit(&format!("{root}/copy"), &["a"]), None);
    }
}
