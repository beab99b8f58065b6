//! Builds a release or a checkout of etcd for the simulator, in a cache directory.

use super::error::EtcdBuildError;
use super::overlay::{GO_RELEASE, GOARCH, Overlay};
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use xxhash_rust::xxh3::xxh3_64;

const SERVER_MODULE: &str = "go.etcd.io/etcd/server/v3";

const RANGE_STREAM_METHOD: &[u8] = b"/etcdserverpb.KV/RangeStream";

/// etcd 3.5 has only this name for the flag, 3.6 also has it without the prefix, and 3.7 has only that.
const EXPERIMENTAL_FLAG: &[u8] = b"experimental-compaction-batch-limit";

/// The oldest minor release of etcd 3 that has [`SERVER_MODULE`].
const OLDEST_MINOR: u64 = 5;

/// `faketime` is Go's virtual clock. Stack traces do not need the debug information that the other flags omit.
const BUILD_FLAGS: [&str; 5] = [
    "-tags=faketime",
    "-trimpath",
    "-gcflags=all=-dwarf=false",
    "-ldflags=-s -w",
    "-v",
];

/// End of the version of a checkout that no commit identifies. A hash of the binary follows it.
const MODIFIED: &str = "dirty";

/// Number of compiled packages between two progress messages.
const PROGRESS_PACKAGES: usize = 100;

/// Number of Go's last messages that an error shows.
const ERROR_LINES_MAX: usize = 20;

/// A build of etcd for the simulator.
pub(super) struct EtcdBinary {
    /// The open executable. Another command may rebuild a checkout, which replaces the file at its path.
    pub(super) file: File,
    pub(super) hash: u64,
    /// The directory of this build in the cache.
    pub(super) directory: PathBuf,
    /// The release, or the commit of the checkout.
    pub(super) version: String,
    /// The release of Go, such as `go1.27.5`.
    pub(super) go: String,
    pub(super) is_checkout: bool,
    pub(super) has_range_stream: bool,
    pub(super) has_experimental_flags: bool,
}

/// Builds `source`, a version or the path of a checkout, unless `cache` has the build already.
pub(super) fn build(
    source: &str,
    cache: &Path,
    progress: &dyn Fn(&str),
) -> Result<EtcdBinary, EtcdBuildError> {
    let release = release_of(source)?;
    let checkout = match release {
        Some(_) => None,
        None => Some(server_directory(source)?),
    };
    let (goroot, go) = installed_go()?;
    let cache = std::path::absolute(cache).map_err(EtcdBuildError::at(cache))?;
    // Go's own cache decides by content what to compile again in a checkout.
    let (name, mut version) = match &checkout {
        Some(server) => {
            let hash = xxh3_64(server.as_os_str().as_encoded_bytes());
            (format!("checkout-{hash:016x}"), commit_of(server))
        }
        None => {
            let (release, overlay) = (release.unwrap_or(source), Overlay::new(&goroot, &cache)?);
            let hash = overlay.hash() ^ xxh3_64(BUILD_FLAGS.concat().as_bytes());
            (format!("{release}-{go}-{hash:016x}"), release.to_owned())
        }
    };
    let directory = cache.join(name);
    let lock = lock(&directory, progress)?;
    // Go looks the files of the overlay up under the real path of its working directory.
    let directory = directory
        .canonicalize()
        .map_err(EtcdBuildError::at(&directory))?;
    let (program, finished) = (directory.join("etcd"), directory.join("finished"));
    if checkout.is_some() || !finished.exists() || !program.exists() {
        let package = checkout.as_deref().unwrap_or(&directory);
        let mut command = go_command();
        command.arg("build").args(BUILD_FLAGS).current_dir(package);
        let overlay = Overlay::new(&goroot, package)?.write(&directory)?;
        // An interrupted build leaves Go's temporary files behind.
        let temporary = directory.join("temporary");
        let _ = fs::remove_dir_all(&temporary);
        fs::create_dir_all(&temporary).map_err(EtcdBuildError::at(&temporary))?;
        command.env("GOTMPDIR", temporary);
        // Go then holds the lock too, even if this process is killed.
        command.stdin(lock.try_clone().map_err(EtcdBuildError::at(&directory))?);
        command.arg("-overlay").arg(overlay).arg("-o").arg(&program);
        if checkout.is_none() {
            let module = directory.join("go.mod");
            let text =
                format!("module simulated\ngo {GO_RELEASE}\nrequire {SERVER_MODULE} v{version}\n");
            fs::write(&module, text).map_err(EtcdBuildError::at(&module))?;
            command.arg("-mod=mod").env("GOWORK", "off");
        } else {
            // The go.mod of an old checkout selects a language that is too old for the simulator's main package.
            command.arg(format!("-gcflags=-dwarf=false -lang=go{GO_RELEASE}"));
            command.env("GOWORK", workspace_of(package).unwrap_or("off".into()));
        }
        compile(command, &version, progress).map_err(|messages| match checkout {
            Some(_) => EtcdBuildError::Checkout(format!("{source} does not compile:\n{messages}")),
            None => EtcdBuildError::Input(format!(
                "cannot build etcd {version}; check that this release exists and that Go can download modules:\n{messages}"
            )),
        })?;
        File::create(&finished).map_err(EtcdBuildError::at(&finished))?;
    }
    let binary = fs::read(&program).map_err(EtcdBuildError::at(&program))?;
    let hash = xxh3_64(&binary);
    if version.ends_with(MODIFIED) {
        version = format!("{version}-{:08x}", hash >> 32);
    }
    Ok(EtcdBinary {
        file: File::open(&program).map_err(EtcdBuildError::at(&program))?,
        hash,
        directory,
        version,
        go,
        is_checkout: checkout.is_some(),
        // A checkout has no release that would tell.
        has_range_stream: memchr::memmem::find(&binary, RANGE_STREAM_METHOD).is_some(),
        has_experimental_flags: memchr::memmem::find(&binary, EXPERIMENTAL_FLAG).is_some(),
    })
}

/// Returns the release that `source` names, without a leading `v`, or `None` if it is a path.
pub(super) fn release_of(source: &str) -> Result<Option<&str>, EtcdBuildError> {
    let release = source.strip_prefix('v').unwrap_or(source);
    let is_version_text = |c: char| c.is_ascii_alphanumeric() || ".-".contains(c);
    if !release.starts_with(|c: char| c.is_ascii_digit()) || !release.chars().all(is_version_text) {
        return Ok(None);
    }
    let numbers = release.split('-').next().unwrap_or_default().split('.');
    match numbers.map(str::parse).collect::<Vec<Result<u64, _>>>()[..] {
        [Ok(3), Ok(OLDEST_MINOR..), Ok(_)] => Ok(Some(release)),
        _ if Path::new(source).is_dir() => Ok(None),
        _ => Err(EtcdBuildError::Input(format!(
            "--etcd {source}: expected a complete version of etcd 3.{OLDEST_MINOR} or later, such as 3.7.4, or the path \
             of a checkout"
        ))),
    }
}

/// Returns the absolute path of the server's module in the checkout at `source`.
fn server_directory(source: &str) -> Result<PathBuf, EtcdBuildError> {
    let is_server = |directory: &PathBuf| {
        let module = fs::read_to_string(directory.join("go.mod")).unwrap_or_default();
        let mut lines = module.lines();
        lines.any(|line| {
            line.split_whitespace()
                .take(2)
                .eq(["module", SERVER_MODULE])
        })
    };
    let candidates = [Path::new(source).join("server"), source.into()];
    let server = candidates.into_iter().find(is_server).ok_or_else(|| {
        // A bisection can reach a commit from before the server had its own module.
        let is_old = Path::new(source).join("etcdmain").is_dir();
        let error = if is_old { EtcdBuildError::Checkout } else { EtcdBuildError::Input };
        error(format!(
            "--etcd {source}: neither a version, such as 3.7.4, nor a checkout of etcd 3.{OLDEST_MINOR} or later, which \
             has the file server/go.mod"
        ))
    })?;
    server.canonicalize().map_err(EtcdBuildError::at(&server))
}

/// Returns the commit of a checkout, followed or replaced by [`MODIFIED`] if it has changes or no commit.
fn commit_of(server: &Path) -> String {
    let git = |arguments: &[&str]| {
        let mut git = Command::new("git");
        let git = git.arg("--no-optional-locks").args(arguments);
        let output = git.current_dir(server).output().ok()?;
        let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        output.status.success().then_some(text)
    };
    // A copy of etcd may lie in the repository of another project.
    let is_tracked = git(&["ls-files", "--error-unmatch", "go.mod"]).is_some();
    let is_dirty = git(&["status", "--porcelain"]).is_some_and(|changes| !changes.is_empty());
    match git(&["rev-parse", "--short=10", "HEAD"]).filter(|_| is_tracked) {
        Some(commit) if is_dirty => format!("{commit}-{MODIFIED}"),
        Some(commit) => commit,
        None => MODIFIED.to_owned(),
    }
}

/// Returns the workspace file for building the module `server`: the one that Go selects, or else the nearest. A file that
/// does not use the module belongs to another project.
fn workspace_of(server: &Path) -> Option<PathBuf> {
    let mut command = go_command();
    let output = command.args(["env", "GOWORK"]).current_dir(server).output();
    let selected = PathBuf::from(String::from_utf8_lossy(&output.ok()?.stdout).trim());
    if selected == Path::new("off") {
        return None;
    }
    let mut above = server.ancestors().map(|it| it.join("go.work"));
    let mut files = [selected].into_iter().chain(above.find(|it| it.is_file()));
    files.find(|file| uses_module(file, server))
}

/// Whether the workspace file `workspace` uses the module in `directory`. Go cannot tell if it rejects the file, for
/// example because that asks for a later Go.
fn uses_module(workspace: &Path, directory: &Path) -> bool {
    let text = fs::read_to_string(workspace).unwrap_or_default();
    text.lines().any(|line| {
        let line = line.split("//").next().unwrap_or_default().trim();
        let after_keyword = line.strip_prefix("use");
        let path = after_keyword.filter(|it| it.starts_with([' ', '\t', '(']));
        let path = path
            .unwrap_or(line)
            .trim_matches([' ', '\t', '(', ')', '"', '`']);
        let module = workspace.with_file_name(path).canonicalize();
        !path.is_empty() && module.is_ok_and(|module| module == directory)
    })
}

/// Returns a command for Go that ignores the user's settings that would change the build.
fn go_command() -> Command {
    let mut command = Command::new("go");
    command.stdin(Stdio::null()).envs([
        // An overlay cannot replace the files of a toolchain that Go has downloaded.
        ("GOTOOLCHAIN", "local"),
        ("GO111MODULE", "on"),
        ("GOFLAGS", "-buildvcs=false"),
        // An empty value would select the one from `go env -w`.
        ("GOEXPERIMENT", ","),
        ("GOFIPS140", "off"),
        ("CGO_ENABLED", "0"),
        ("GOOS", "linux"),
        ("GOARCH", GOARCH),
        ("GOAMD64", "v1"),
        ("GOARM64", "v8.0"),
    ]);
    command
}

/// Returns the directory and the version of the Go in `PATH`.
fn installed_go() -> Result<(PathBuf, String), EtcdBuildError> {
    let unusable = |problem: &str| {
        EtcdBuildError::Input(format!(
            "--etcd needs Go {GO_RELEASE} or later (https://go.dev/dl/), but {problem}"
        ))
    };
    let mut command = go_command();
    command
        .args(["env", "GOROOT", "GOVERSION"])
        .env("GOWORK", "off");
    let output = command.output().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => unusable("there is no `go` in PATH"),
        _ => unusable(&format!("`go` cannot be started: {error}")),
    })?;
    let text = String::from_utf8_lossy(&output.stdout);
    let Some((goroot, version)) = text.trim().split_once('\n') else {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(unusable(&format!("`go env` failed: {}", message.trim())));
    };
    let version = version.split(' ').next().unwrap_or_default();
    // The overlay rejects a later release whose library it does not fit.
    let minor = |release: &str| {
        let (_, rest) = release.split_once('.')?;
        rest.split(|c: char| !c.is_ascii_digit())
            .next()?
            .parse::<u32>()
            .ok()
    };
    if minor(version) < minor(GO_RELEASE) {
        return Err(unusable(&format!("the `go` in PATH is {version}")));
    }
    Ok((goroot.into(), version.to_owned()))
}

/// Creates `directory`, and locks it against other builds until the result is dropped.
fn lock(directory: &Path, progress: &dyn Fn(&str)) -> Result<File, EtcdBuildError> {
    let locked = fs::create_dir_all(directory).and_then(|()| {
        let file = File::open(directory)?;
        if file.try_lock().is_err() {
            progress("waiting for another command that builds this etcd");
            file.lock()?;
        }
        Ok(file)
    });
    locked.map_err(|error| {
        EtcdBuildError::Input(format!(
            "cannot build etcd in {}: {error}; GATEHOUSE_CACHE selects another directory",
            directory.display()
        ))
    })
}

/// Runs `go build -v`, which prints the name of each package that it compiles. Returns its other messages on failure.
fn compile(mut command: Command, version: &str, progress: &dyn Fn(&str)) -> Result<(), String> {
    let child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn();
    let mut child = child.map_err(|error| format!("cannot start go: {error}"))?;
    let output = BufReader::new(child.stderr.take().expect("stderr is a pipe"));
    let (mut packages, mut messages) = (0, Vec::new());
    for (number, line) in output.split(b'\n').map_while(Result::ok).enumerate() {
        if number == 0 {
            progress(&format!(
                "building etcd {version}; the first build takes a few minutes"
            ));
        }
        let line = String::from_utf8_lossy(&line);
        if !line.contains(' ') {
            packages += 1;
            if packages % PROGRESS_PACKAGES == 0 {
                progress(&format!("building etcd {version}: {packages} packages"));
            }
        } else if !line.starts_with("go: downloading") {
            messages.push(format!("    {line}"));
        }
    }
    match child.wait() {
        Ok(status) if status.success() => Ok(()),
        _ => Err(messages[messages.len().saturating_sub(ERROR_LINES_MAX)..].join("\n")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workspace_belongs_to_a_checkout_only_if_it_uses_its_server() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path().canonicalize().unwrap();
        let (workspace, server) = (root.join("go.work"), root.join("user etcd/server"));
        fs::create_dir_all(&server).unwrap();
        for (text, expected) in [
            ("go 1.99\nuse \"./user etcd/server\" // patched", true),
            ("use (\n\t./missing\n\t`user etcd/server/`\n)", true),
            (&format!("use \"{}\"", server.display()), true),
            ("use \"./user etcd\"\n// use \"./user etcd/server\"", false),
            ("replace a.test => \"./user etcd/server\"", false),
            ("not a workspace (", false),
        ] {
            fs::write(&workspace, text).unwrap();
            assert_eq!(uses_module(&workspace, &server), expected, "{text}");
        }
    }
}
