//! A built etcd with the user's settings, and the temporary directory in which its members run.

use super::build::{EtcdBinary, build, release_of};
use super::error::EtcdBuildError;
use gatehouse_judge::black_box::{CRASH, STUCK};
use gatehouse_judge::black_box::{covers, is_known_signature};
use gatehouse_judge::record::{RuleSet, SimulatedEtcd};
use gatehouse_plans::plan::EtcdLimit;
use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};

/// Flags that the simulator sets, or that would override those.
const RESERVED_FLAGS: [&str; 12] = [
    "log-format",
    "log-outputs",
    "name",
    "data-dir",
    "wal-dir",
    "config-file",
    "listen-client-urls",
    "listen-peer-urls",
    "advertise-client-urls",
    "initial-advertise-peer-urls",
    "initial-cluster",
    "initial-cluster-state",
];

/// Flags from which the checker's assumptions would differ, each with the field of a plan that sets it.
const PLAN_FLAGS: [(&str, &str); 2] = [
    ("auth-token", "cluster.signed_tokens"),
    ("auth-token-ttl", "tokens.ttl_ms"),
];

/// The user's choice of an etcd.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct EtcdSettings {
    /// A version, or the path of a checkout.
    pub source: String,
    /// Additional flags of every member.
    pub flags: Vec<String>,
    /// Signatures of the findings that do not count as failures, or their prefixes.
    pub ignored: Vec<String>,
    /// The rules by which runs are checked. The default is etcd's.
    pub rules: Option<RuleSet>,
    /// The release that the initial members run until the fault `restart` upgrades them.
    pub upgrade_from: Option<String>,
}

/// A build of etcd that runs can use as their server.
pub struct Etcd {
    pub(crate) settings: EtcdSettings,
    binary: EtcdBinary,
    /// The build of [`EtcdSettings::upgrade_from`].
    earlier: Option<Box<Etcd>>,
    directory: PathBuf,
    /// Process that removes `directory` when its standard input closes, which even SIGKILL of this process causes.
    cleaner: Child,
    runs: AtomicU64,
}

impl Etcd {
    /// Builds etcd in the directory `cache`, unless it has been built there before. `progress` receives messages for
    /// the user.
    ///
    /// # Errors
    /// Returns an error if the settings or the installed Go are unusable, or if etcd does not compile.
    pub fn build(
        settings: EtcdSettings,
        cache: &Path,
        progress: &dyn Fn(&str),
    ) -> Result<Etcd, EtcdBuildError> {
        settings
            .flags
            .iter()
            .try_for_each(|flag| check_flag(flag))?;
        (settings.ignored.iter()).try_for_each(|name| check_ignored(name))?;
        let earlier = Etcd::build_earlier(&settings, cache, progress)?;
        let binary = build(&settings.source, cache, progress)?;
        let unique = gatehouse::platform::random_u64();
        let directory = std::env::temp_dir().join(format!("gatehouse-etcd-{unique:016x}"));
        let directory = std::path::absolute(&directory).map_err(EtcdBuildError::at(&directory))?;
        let mut cleaner = command(&binary);
        cleaner
            .arg0("gatehouse-cleaner")
            .env("GATEHOUSE_REMOVE", &directory);
        let cleaner = cleaner
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let cleaner = cleaner.spawn().map_err(EtcdBuildError::at(cache))?;
        let etcd = Etcd {
            settings,
            binary,
            earlier,
            directory,
            cleaner,
            runs: AtomicU64::new(0),
        };
        let created = DirBuilder::new().mode(0o700).create(&etcd.directory);
        created.map_err(|error| {
            EtcdBuildError::Input(format!(
                "cannot create {}: {error}; TMPDIR selects another directory",
                etcd.directory.display()
            ))
        })?;
        Ok(etcd)
    }

    fn build_earlier(
        settings: &EtcdSettings,
        cache: &Path,
        progress: &dyn Fn(&str),
    ) -> Result<Option<Box<Etcd>>, EtcdBuildError> {
        let mut settings = settings.clone();
        let Some(source) = settings.upgrade_from.take() else {
            return Ok(None);
        };
        // Stored histories and cached results name it only by this text.
        let Ok(Some(earlier)) = release_of(&source) else {
            return Err(EtcdBuildError::Input(format!(
                "--upgrade-from {source}: expected a complete version of etcd 3.5 or later, such as 3.6.8"
            )));
        };
        let minor = |release: &str| release.split('.').nth(1)?.parse::<u64>().ok();
        if let Some(tested) = release_of(&settings.source)?
            && let Some((from, to)) = minor(earlier).zip(minor(tested))
            && !matches!(to.checked_sub(from), Some(0 | 1))
        {
            return Err(EtcdBuildError::Input(format!(
                "--upgrade-from {source}: etcd cannot be upgraded from 3.{from} to 3.{to}, only within a minor version or \
                 to the next one"
            )));
        }
        settings.source = source;
        Ok(Some(Box::new(Etcd::build(settings, cache, progress)?)))
    }

    /// Returns the etcd with which the initial members start.
    pub fn initial(&self) -> &Etcd {
        self.earlier.as_deref().unwrap_or(self)
    }

    /// Whether this etcd was built from a checkout instead of a release.
    pub fn is_checkout(&self) -> bool {
        self.binary.is_checkout
    }

    /// Returns a hash of the executable.
    pub fn binary_hash(&self) -> u64 {
        self.binary.hash
    }

    /// Returns the directory of this build in the cache.
    pub fn build_directory(&self) -> &Path {
        &self.binary.directory
    }

    /// Whether this etcd has the call RangeStream.
    pub fn has_range_stream(&self) -> bool {
        self.binary.has_range_stream
    }

    /// Whether the user has given the flag `name`, with or without the prefix `experimental-`.
    pub(crate) fn has_user_flag(&self, name: &str) -> bool {
        let mut names = self.settings.flags.iter().map(|flag| flag_name(flag));
        names.any(|given| given.trim_start_matches("experimental-") == name)
    }

    /// Passes `limits` to a member. A flag of the user takes precedence.
    pub(crate) fn set_limits(&self, limits: &BTreeMap<EtcdLimit, u64>, command: &mut Command) {
        // etcd 3.6 rejects the two names of such a flag together.
        let renamed = |name: &str, value: String| match self.binary.has_experimental_flags {
            _ if self.has_user_flag(name) => None,
            true => Some(format!("--experimental-{name}={value}")),
            false => Some(format!("--{name}={value}")),
        };
        for (limit, value) in limits {
            match limit {
                EtcdLimit::BackendBatch => command.arg(format!("--backend-batch-limit={value}")),
                EtcdLimit::BackendBatchMs => {
                    command.arg(format!("--backend-batch-interval={value}ms"))
                }
                EtcdLimit::CompactionBatch => {
                    command.args(renamed("compaction-batch-limit", value.to_string()))
                }
                EtcdLimit::ProgressNotifyMs => command.args(renamed(
                    "watch-progress-notify-interval",
                    format!("{value}ms"),
                )),
                EtcdLimit::WatchBuffer => command.env("GATEHOUSE_WATCH_BUFFER", value.to_string()),
                EtcdLimit::WatchBatch => command.env("GATEHOUSE_WATCH_BATCH", value.to_string()),
                EtcdLimit::RequestBytes => command.arg(format!("--max-request-bytes={value}")),
                EtcdLimit::QuotaKib => {
                    command.arg(format!("--quota-backend-bytes={}", value << 10))
                }
                EtcdLimit::LeaseCheckpointMs => self
                    .enable_checkpoints(command)
                    .env("GATEHOUSE_LEASE_CHECKPOINT", format!("{value}ms")),
                _ => unreachable!("every limit is listed above"),
            };
        }
    }

    /// Makes a member checkpoint its leases, and store the checkpoints if its release can.
    fn enable_checkpoints<'c>(&self, command: &'c mut Command) -> &'c mut Command {
        if !self.binary.has_experimental_flags {
            return command.arg("--feature-gates=LeaseCheckpoint=true,LeaseCheckpointPersist=true");
        }
        // The first releases of 3.5 lack this flag, but only warn about an unknown variable. Setting both is an error.
        if !self.has_user_flag("enable-lease-checkpoint-persist") {
            command.env("ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT_PERSIST", "true");
        }
        command.arg("--experimental-enable-lease-checkpoint")
    }

    /// Returns the election timeout in milliseconds, if one of the user's flags sets it.
    pub(crate) fn election_ms(&self) -> Option<u64> {
        let mut flags = self.settings.flags.iter();
        let flag = flags.rfind(|flag| flag_name(flag) == "election-timeout")?;
        flag.split_once('=')?.1.parse().ok()
    }

    /// Returns a temporary directory that is removed when this process ends, in whatever way.
    pub fn temporary_directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the description of this etcd for the header of a history.
    pub fn description(&self) -> SimulatedEtcd {
        let settings = &self.settings;
        let flags = settings
            .flags
            .iter()
            .map(|flag| format!("--etcd-flag={flag}"));
        let ignored = settings
            .ignored
            .iter()
            .map(|name| format!("--ignore={name}"));
        let source = ["--etcd".to_owned(), settings.source.clone()];
        let rules = settings.rules.map(|rules| format!("--rules={rules}"));
        let earlier =
            (self.earlier.iter()).map(|it| format!("--upgrade-from={}", it.binary.version));
        let arguments = source
            .into_iter()
            .chain(earlier)
            .chain(flags)
            .chain(ignored)
            .chain(rules)
            .collect();
        SimulatedEtcd::new(&self.binary.version, &self.binary.go, arguments)
    }

    pub(super) fn command(&self) -> Command {
        command(&self.binary)
    }

    pub(crate) fn run_directory(&self) -> io::Result<RunDirectory> {
        let run = self.runs.fetch_add(1, Ordering::Relaxed);
        let path = self.directory.join(run.to_string());
        std::fs::create_dir(&path)?;
        Ok(RunDirectory(path))
    }
}

impl std::fmt::Debug for Etcd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.settings.fmt(f)
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        // `wait` closes the cleaner's input first. It fails only if the cleaner has been waited for.
        let _ = self.cleaner.wait();
    }
}

fn command(binary: &EtcdBinary) -> Command {
    let mut command = Command::new(format!("/proc/self/fd/{}", binary.file.as_raw_fd()));
    // The garbage collector starts by the size of the heap, and works by real time.
    let environment = [("GOMAXPROCS", "1"), ("GOGC", "off"), ("TZ", "UTC")];
    // In its own process group, the process does not receive the terminal's Ctrl-C.
    command.env_clear().envs(environment).process_group(0);
    command
}

/// Returns the name of a flag such as `--name=n1`.
fn flag_name(flag: &str) -> &str {
    let flag = flag.trim_start_matches('-');
    flag.split_once('=').map_or(flag, |(name, _)| name)
}

fn check_ignored(name: &str) -> Result<(), EtcdBuildError> {
    // After these, the checks at the end of a run are missing.
    let ends_run = |signature: &&str| covers(name, signature) || covers(signature, name);
    let problem = if [CRASH, STUCK].iter().any(ends_run) {
        "this finding cannot be ignored, because it hides others"
    } else if !is_known_signature(name) {
        "no finding has this signature; the command `signatures` lists them"
    } else {
        return Ok(());
    };
    Err(EtcdBuildError::Input(format!("--ignore {name}: {problem}")))
}

fn check_flag(flag: &str) -> Result<(), EtcdBuildError> {
    let name = flag_name(flag);
    let problem = match PLAN_FLAGS.iter().find(|(flag, _)| *flag == name) {
        Some((_, field)) => format!("set `{field}` in the plan instead"),
        None if RESERVED_FLAGS.contains(&name) => {
            "the simulator sets the members' names, addresses, directories and log files".to_owned()
        }
        None if name.is_empty() || !flag.starts_with('-') || name.contains(' ') => {
            "expected one flag, as in --etcd-flag=--max-txn-ops=64".to_owned()
        }
        None => return Ok(()),
    };
    Err(EtcdBuildError::Input(format!(
        "--etcd-flag={flag}: {problem}"
    )))
}

/// The working directory of the members of one run. It is removed on drop.
pub(crate) struct RunDirectory(pub(crate) PathBuf);

impl Drop for RunDirectory {
    fn drop(&mut self) {
        // The cleaner removes what remains.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
