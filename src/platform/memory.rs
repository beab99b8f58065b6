//! Finds out how much memory the process may use, and frees large amounts of it.

use std::fs;
use std::path::Path;
use std::sync::OnceLock;

static ALLOCATOR_RELEASE: OnceLock<fn()> = OnceLock::new();

/// The memory of a simulated machine, and of a real one that does not report its own.
const ASSUMED_BYTES: usize = 10 << 30;

/// Returns the memory that this process may use now: the machine's, or a lower limit of the process or its cgroups.
pub(crate) fn memory_limit() -> usize {
    use procfs::Current as _;
    use rlimit::Resource;
    if cfg!(simulated) {
        return ASSUMED_BYTES;
    }
    let machine = procfs::Meminfo::current().map_or(ASSUMED_BYTES as u64, |it| it.mem_total);
    let own = [Resource::DATA, Resource::AS].map(Resource::get_soft);
    let groups = procfs::process::Process::myself().and_then(|process| process.cgroups());
    let groups = groups.map(|groups| groups.0).unwrap_or_default();
    let of_groups = groups.iter().filter_map(|group| {
        let (root, file) = match &group.controllers[..] {
            [] => ("/sys/fs/cgroup", "memory.max"),
            [only] if only == "memory" => ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
            _ => return None,
        };
        cgroup_limit(Path::new(root), &group.pathname, file)
    });
    let limits = own.into_iter().flatten().chain(of_groups);
    usize::try_from(limits.fold(machine, u64::min)).unwrap_or(usize::MAX)
}

/// Returns the lowest number in the `file` of `group` and of its parents. A container may see its own group as `root`.
fn cgroup_limit(root: &Path, group: &str, file: &str) -> Option<u64> {
    let groups = Path::new(group.trim_start_matches('/')).ancestors();
    let texts = groups.filter_map(|group| fs::read_to_string(root.join(group).join(file)).ok());
    texts.filter_map(|text| text.trim().parse().ok()).min()
}

/// Sets the function that makes the program's own allocator give its free memory back. Only the first call has an effect.
pub fn set_allocator_release(release: fn()) {
    ALLOCATOR_RELEASE.get_or_init(|| release);
}

/// Gives freed heap memory back to the operating system. The server's binary has an allocator of its own, and a program that
/// embeds the server usually allocates with glibc. Without this call, glibc keeps all free heap memory at addresses below the
/// highest allocation that is still in use.
pub(crate) fn release_memory() {
    if let Some(release) = ALLOCATOR_RELEASE.get() {
        release();
    }
    #[cfg(all(not(simulated), target_os = "linux", target_env = "gnu"))]
    #[expect(
        unsafe_code,
        reason = "the standard library has no wrapper for malloc_trim"
    )]
    // SAFETY: the function has no preconditions, and takes the allocator's locks itself.
    unsafe {
        libc::malloc_trim(0);
    }
}

/// Frees `value` on another thread, because that takes too long for the caller. Needs a tokio runtime.
pub(crate) fn drop_in_background(value: impl Send + 'static) {
    #[cfg(not(simulated))]
    drop(tokio::task::spawn_blocking(move || drop(value)));
    #[cfg(simulated)]
    drop(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowest_limit_of_a_cgroup_and_its_parents_applies() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("a/b/c")).unwrap();
        for (group, limit) in [
            ("", "900\n"),
            ("a", "500\n"),
            ("a/b", "700\n"),
            ("a/b/c", "max\n"),
        ] {
            fs::write(root.path().join(group).join("limit"), limit).unwrap();
        }
        let limits = ["/a/b/c", "/", "/hidden"].map(|it| cgroup_limit(root.path(), it, "limit"));
        assert_eq!(limits, [500, 900, 900].map(Some));
    }
}
