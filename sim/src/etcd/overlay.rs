//! Writes the overlay for `go build -overlay`: edited copies of a few files of the installed Go library, and the
//! simulator's own Go files. Neither Go's installation nor etcd's source is changed.

use super::error::EtcdBuildError;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

/// The oldest Go release whose library the edits fit.
pub(super) const GO_RELEASE: &str = "1.27";

/// Go's name for this machine's architecture, and the file with its system calls.
pub(super) const GOARCH: &str = ARCHITECTURE.0;
const SYSCALLS: &str = ARCHITECTURE.1;
const ARCHITECTURE: (&str, &str) = match cfg!(target_arch = "aarch64") {
    true => ("arm64", "syscall/zsyscall_linux_arm64.go"),
    false => ("amd64", "syscall/zsyscall_linux_amd64.go"),
};

/// An edit of the first line that begins with the first string, apart from indentation.
enum Edit {
    /// Inserts the second string after the line.
    After(&'static str, &'static str),
    /// Replaces the line by the second string.
    Replace(&'static str, &'static str),
}

use Edit::{After, Replace};

/// The hook that `go/stalls.go` sets, and its call.
const HOOK: &str = "var SimHook func()";
const CALL_HOOK: &str = "if SimHook != nil { SimHook() }";

/// Edits by file, below `GOROOT/src`.
#[rustfmt::skip]
const EDITS: &[(&str, &[Edit])] = &[
    // The process has a single thread. The monitor thread would preempt goroutines by real time, and the number of
    // threads that a locked goroutine causes depends on the host.
    ("runtime/proc.go", &[
        Replace("const haveSysmon =", "const haveSysmon = false"),
        After("func lockOSThread(", "return"),
        After("func unlockOSThread(", "return"),
    ]),
    // These functions serve `select`, maps and `math/rand`.
    ("runtime/rand.go", &[
        Replace("globalRand.state.Init(", "globalRand.state.Init([32]byte{})"),
        After("func rand(", "if simIsSeeded() { return simRandom() }"),
        After("func cheaprand(", "if simIsSeeded() { return uint32(simRandom()) }"),
    ]),
    ("crypto/internal/sysrand/rand.go", &[After("func Read(", "simRead(b); return")]),
    // The second edit removes the binary header that the virtual clock adds to the log.
    ("runtime/time_fake.go", &[
        After("func time_now(", "return simNow()"),
        After("func write(", "return write1(fd, p, n)"),
    ]),
    // Computation takes no time here, but etcd relies on a measured duration being positive.
    ("time/time.go", &[After("func Since(", "if t.Equal(Now()) { return Nanosecond }")]),
    // A thread that waits for signals counts as running, so the virtual clock would never advance.
    ("os/signal/signal.go", &[After("func Notify(", "return")]),
    // Syncs and preallocation only cost time, because a killed process loses no written data.
    (SYSCALLS, &[
        After("func Fsync(", "return nil"),
        After("func Fdatasync(", "return nil"),
        After("func Fallocate(", "return ENOTSUP"),
        After("func Fsync(", CALL_HOOK),
        After("func Fdatasync(", CALL_HOOK),
        After("import ", HOOK),
    ]),
    ("sync/mutex.go", &[After(")", HOOK), After("func (m *Mutex) Lock(", CALL_HOOK)]),
    ("sync/rwmutex.go", &[
        After("func (rw *RWMutex) Lock(", CALL_HOOK),
        After("func (rw *RWMutex) RLock(", CALL_HOOK),
    ]),
    // Without garbage collection, every allocation touches new memory. Huge pages save most of the page faults.
    ("runtime/mheap.go", &[After("sysMap(unsafe.Pointer(v), nBase-v,", "sysHugePage(unsafe.Pointer(v), nBase-v)")]),
    // No run may reach or depend on the host's network.
    ("syscall/syscall_unix.go", &[After("func Socket(", "return -1, EAFNOSUPPORT")]),
    ("net/dial.go", &[
        After("func (d *Dialer) DialContext(", "return SimDial(ctx, address)"),
        After("func (lc *ListenConfig) Listen(", "return SimListen(address)"),
    ]),
    ("net/fd_posix.go", &[
        After("type netFD struct", "sim Conn"),
        After("func (fd *netFD) Read(", "return fd.sim.Read(p)"),
        After("func (fd *netFD) Write(", "return fd.sim.Write(p)"),
        After("func (fd *netFD) Close(", "return fd.sim.Close()"),
        After("func (fd *netFD) SetDeadline(", "return fd.sim.SetDeadline(t)"),
        After("func (fd *netFD) SetReadDeadline(", "return fd.sim.SetReadDeadline(t)"),
        After("func (fd *netFD) SetWriteDeadline(", "return fd.sim.SetWriteDeadline(t)"),
    ]),
    ("net/tcpsock.go", &[
        After("func (c *TCPConn) SetKeepAlive(", "return nil"),
        After("func (c *TCPConn) SetKeepAlivePeriod(", "return nil"),
    ]),
];

/// Files that are added below `GOROOT/src`.
#[rustfmt::skip]
const LIBRARY_FILES: [(&str, &str); 3] = [
    ("runtime/gatehouse.go", include_str!("go/runtime_hooks.go")),
    ("net/gatehouse.go", include_str!("go/net_hooks.go")),
    ("crypto/internal/sysrand/gatehouse.go", include_str!("go/crypto_hooks.go")),
];

/// Files of the main package.
const MAIN_FILES: [(&str, &str); 4] = [
    ("main.go", include_str!("go/main.go")),
    ("gatehouse_network.go", include_str!("go/network.go")),
    ("gatehouse_stalls.go", include_str!("go/stalls.go")),
    ("gatehouse_variables.go", include_str!("go/variables.go")),
];

/// Contents of the files that replace or add to those on the disk, by the path at which Go sees them.
pub(super) struct Overlay(BTreeMap<PathBuf, String>);

impl Overlay {
    /// Returns the overlay for the Go installation `goroot`, and for a main package in the directory `package`.
    pub(super) fn new(goroot: &Path, package: &Path) -> Result<Overlay, EtcdBuildError> {
        let library = goroot.join("src");
        let mut files = BTreeMap::new();
        for (name, edits) in EDITS {
            let path = library.join(name);
            let text = fs::read_to_string(&path).map_err(EtcdBuildError::at(&path))?;
            let edited = edits.iter().try_fold(text, |text, edit| edit.apply(&text));
            let edited = edited.map_err(|line| {
                EtcdBuildError::Input(format!(
                    "this installation of Go is not supported: {} has no line that begins with `{line}`",
                    path.display()
                ))
            })?;
            files.insert(path, edited);
        }
        files.extend(LIBRARY_FILES.map(|(name, text)| (library.join(name), text.to_owned())));
        files.extend(MAIN_FILES.map(|(name, text)| (package.join(name), text.to_owned())));
        Ok(Overlay(files))
    }

    /// Returns a hash of the contents.
    pub(super) fn hash(&self) -> u64 {
        let contents: String = self.0.values().map(String::as_str).collect();
        xxhash_rust::xxh3::xxh3_64(contents.as_bytes())
    }

    /// Writes the files and their index to `directory`, and returns the path of the index.
    pub(super) fn write(&self, directory: &Path) -> Result<PathBuf, EtcdBuildError> {
        let mut copies = BTreeMap::new();
        for (number, (path, text)) in self.0.iter().enumerate() {
            let copy = directory.join(format!("overlay-{number}.txt"));
            fs::write(&copy, text).map_err(EtcdBuildError::at(&copy))?;
            copies.insert(path.to_string_lossy(), copy.to_string_lossy().into_owned());
        }
        let index = directory.join("overlay.json");
        let text = serde_json::json!({ "Replace": copies }).to_string();
        fs::write(&index, text).map_err(EtcdBuildError::at(&index))?;
        Ok(index)
    }
}

impl Edit {
    /// Returns the edited text, or the start of the line that it lacks.
    fn apply(&self, text: &str) -> Result<String, &'static str> {
        let (After(start, new) | Replace(start, new)) = *self;
        let mut lines: Vec<&str> = text.lines().collect();
        let at = lines
            .iter()
            .position(|line| line.trim_start().starts_with(start));
        match (self, at.ok_or(start)?) {
            (After(..), at) => lines.insert(at + 1, new),
            (Replace(..), at) => lines[at] = new,
        }
        Ok(lines.join("\n") + "\n")
    }
}
