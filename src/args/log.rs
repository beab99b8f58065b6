//! Flags for the log level, format and outputs.

use clap::ValueEnum;
use std::path::PathBuf;
use std::str::FromStr;

/// Flags that configure logging.
#[derive(clap::Args, Debug)]
pub(super) struct LogArgs {
    /// Least severe messages to log.
    #[arg(
        long,
        env = "ETCD_LOG_LEVEL",
        default_value = "info",
        ignore_case = true
    )]
    log_level: LogLevel,

    /// Same as --log-level=debug.
    #[arg(long, env = "ETCD_DEBUG", value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_value_t = false, default_missing_value = "true", action = clap::ArgAction::Set)]
    debug: bool,

    /// Log levels for parts of the server, by etcd's package names: `auth=DEBUG,raft=WARNING`, or `*` for all.
    #[arg(
        long,
        env = "ETCD_LOG_PACKAGE_LEVELS",
        value_name = "LEVELS",
        value_delimiter = ','
    )]
    log_package_levels: Vec<LogLevelForPackage>,

    /// Where the log goes, comma-separated: `stderr`, `stdout`, or files, which are appended to; `default` is standard error.
    #[arg(
        long,
        env = "ETCD_LOG_OUTPUTS",
        value_name = "OUTPUTS",
        value_delimiter = ',',
        default_value = "default"
    )]
    log_outputs: Vec<LogOutput>,

    /// Format of log lines [default: console, and json with --logger=zap].
    #[arg(long, env = "ETCD_LOG_FORMAT")]
    log_format: Option<LogFormat>,

    /// Log format, given as the name of one of etcd's logging libraries: `zap` means json, `capnslog` means console.
    #[arg(long, env = "ETCD_LOGGER", default_value = "capnslog")]
    logger: EtcdLoggingLibrary,
}

/// Minimum severity of the messages that are logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogLevel {
    Trace,
    Debug,
    #[value(alias = "notice")]
    Info,
    #[value(alias = "warning")]
    Warn,
    #[value(aliases = ["critical", "dpanic", "panic", "fatal"])]
    Error,
}

/// Format of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    /// Human-readable text.
    Console,
    /// One JSON object per line, with etcd's field names.
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum EtcdLoggingLibrary {
    Zap,
    Capnslog,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogOutput {
    Stderr,
    Stdout,
    /// A file, to which lines are appended.
    File(PathBuf),
}

/// One item of `--log-package-levels`, such as `auth=DEBUG`. It sets the log level for the code that corresponds to one
/// etcd package.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LogLevelForPackage {
    /// Path of the Gatehouse module that corresponds to the named etcd package. It is `None` if no module corresponds
    /// to that package.
    target: Option<&'static str>,
    level: LogLevel,
}

#[derive(Debug, PartialEq, Eq)]
pub struct LogSettings {
    /// Minimum severity of the messages that are logged.
    pub level: LogLevel,
    /// Log levels that apply to individual modules. Each item pairs a prefix of a module path with a level. If several
    /// prefixes match a module, the longest one applies.
    pub targets: Vec<(&'static str, LogLevel)>,
    /// Destinations of the log, without duplicates.
    pub outputs: Vec<LogOutput>,
    pub format: LogFormat,
}

/// Prefix of the `tracing` target of every message that Gatehouse's own code logs.
pub const SERVER_TARGET: &str = "gatehouse";

/// Maps each etcd package name that `--log-package-levels` accepts to the Gatehouse module that does the same job.
const PACKAGES: [(&str, &str); 11] = [
    ("*", SERVER_TARGET),
    ("etcdmain", "gatehouse::program"),
    ("embed", "gatehouse::server"),
    ("etcdserver", "gatehouse::node"),
    ("raft", "gatehouse::node"),
    ("rafthttp", "gatehouse::node::peer"),
    ("snap", "gatehouse::node::snapshot"),
    ("etcdserver/api/v3rpc", "gatehouse::api"),
    ("auth", "gatehouse::credential"),
    ("mvcc", "gatehouse::storage"),
    ("wal", "gatehouse::storage"),
];

impl LogArgs {
    pub(super) fn log(&self) -> LogSettings {
        let mut outputs = self.log_outputs.clone();
        outputs.sort_unstable();
        outputs.dedup();
        let levels = self.log_package_levels.iter();
        let by_logger = match self.logger {
            EtcdLoggingLibrary::Zap => LogFormat::Json,
            EtcdLoggingLibrary::Capnslog => LogFormat::Console,
        };
        LogSettings {
            level: if self.debug {
                LogLevel::Debug
            } else {
                self.log_level
            },
            targets: levels
                .filter_map(|package| Some((package.target?, package.level)))
                .collect(),
            outputs,
            format: self.log_format.unwrap_or(by_logger),
        }
    }
}

impl FromStr for LogOutput {
    type Err = !;

    fn from_str(text: &str) -> Result<LogOutput, !> {
        Ok(match text {
            // The systemd journal captures the standard error of services.
            "default" | "stderr" | "systemd/journal" => LogOutput::Stderr,
            "stdout" => LogOutput::Stdout,
            path => LogOutput::File(path.into()),
        })
    }
}

impl FromStr for LogLevelForPackage {
    type Err = String;

    fn from_str(text: &str) -> Result<LogLevelForPackage, String> {
        let (package, level) = text.split_once('=').ok_or("must be PACKAGE=LEVEL")?;
        let level = LogLevel::from_str(level.trim(), true)?;
        let known = PACKAGES.iter().find(|(known, _)| *known == package.trim());
        let target = known.map(|(_, target)| *target);
        Ok(LogLevelForPackage { target, level })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser as _;

    #[derive(Debug, clap::Parser)]
    struct LogFlagsTestParser {
        #[command(flatten)]
        log: LogArgs,
    }

    fn log(line: &str) -> Result<LogSettings, String> {
        let words = std::iter::once("gatehouse").chain(line.split_whitespace());
        let line = LogFlagsTestParser::try_parse_from(words).map_err(|error| error.to_string())?;
        Ok(line.log.log())
    }

    #[test]
    fn log_level_flags_from_every_etcd_release_are_accepted() {
        for (line, level) in [
            ("", LogLevel::Info),
            ("--log-level=warn", LogLevel::Warn),
            ("--log-level=WARNING", LogLevel::Warn),
            ("--log-level=fatal", LogLevel::Error),
            ("--debug --log-level=warn", LogLevel::Debug),
            ("--debug=false", LogLevel::Info),
        ] {
            assert_eq!(log(line).unwrap().level, level, "{line}");
        }
        let by_part = log("--log-package-levels=*=WARNING,auth=DEBUG,pkg/flags=TRACE");
        let expected = [
            (SERVER_TARGET, LogLevel::Warn),
            ("gatehouse::credential", LogLevel::Debug),
        ];
        assert_eq!(by_part.unwrap().targets, expected);
        let wrong = log("--log-package-levels=auth").unwrap_err();
        assert!(
            wrong.contains("'auth' for '--log-package-levels <LEVELS>': must be PACKAGE=LEVEL"),
            "{wrong}"
        );
    }

    #[test]
    fn duplicate_log_outputs_are_merged() {
        let file = |path: &str| LogOutput::File(path.into());
        for (line, outputs) in [
            ("", vec![LogOutput::Stderr]),
            (
                "--log-outputs=default,stderr,systemd/journal",
                vec![LogOutput::Stderr],
            ),
            (
                "--log-outputs=a.log,stdout,a.log",
                vec![LogOutput::Stdout, file("a.log")],
            ),
        ] {
            assert_eq!(log(line).unwrap().outputs, outputs, "{line}");
        }
    }

    #[test]
    fn default_log_format_depends_on_the_logger_flag() {
        for (line, format) in [
            ("", LogFormat::Console),
            ("--logger=zap", LogFormat::Json),
            ("--logger=capnslog", LogFormat::Console),
            ("--log-format=json", LogFormat::Json),
            ("--logger=zap --log-format=console", LogFormat::Console),
        ] {
            assert_eq!(log(line).unwrap().format, format, "{line}");
        }
    }
}
