//! Sets up logging with the levels, format and outputs that the flags select.

mod json;
mod outputs;

use gatehouse::internal::platform::protocol_error_layer;
use gatehouse_args::log::{LogFormat, LogLevel, LogSettings, SERVER_TARGET};
use json::JsonLogFormat;
use outputs::LogSinks;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{Layer as _, fmt};

/// Installs the global logger. Third-party libraries may log only warnings and errors. At more verbose levels, some of
/// them would log the data that they handle, including passwords.
///
/// # Errors
/// Returns a message that names the log file that cannot be opened.
pub(super) fn start(log: &LogSettings) -> Result<(), String> {
    let level = filter(log.level);
    let own = log
        .targets
        .iter()
        .map(|(target, level)| (*target, filter(*level)));
    let targets = Targets::new()
        .with_default(level.min(LevelFilter::WARN))
        .with_target(SERVER_TARGET, level)
        .with_targets(own);
    let lines = fmt::layer()
        .with_writer(LogSinks::open(&log.outputs)?)
        .with_ansi(false);
    let lines = match log.format {
        LogFormat::Console => lines.boxed(),
        LogFormat::Json => lines.event_format(JsonLogFormat).boxed(),
    };
    tracing_subscriber::registry()
        .with(lines.with_filter(targets))
        .with(protocol_error_layer())
        .init();
    Ok(())
}

fn filter(level: LogLevel) -> LevelFilter {
    match level {
        LogLevel::Trace => LevelFilter::TRACE,
        LogLevel::Debug => LevelFilter::DEBUG,
        LogLevel::Info => LevelFilter::INFO,
        LogLevel::Warn => LevelFilter::WARN,
        LogLevel::Error => LevelFilter::ERROR,
    }
}
