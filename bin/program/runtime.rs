//! A single-threaded tokio runtime for subcommands that run to completion.

use super::error::ProgramError;
use super::signals;
use gatehouse::server::ServerError;

/// Runs `work` on a new runtime and then shuts the runtime down, so that no background task still uses the store
/// afterwards.
pub(super) fn run_to_completion<T>(
    work: impl Future<Output = Result<T, ServerError>>,
) -> Result<T, ProgramError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(ProgramError::Runtime)?;
    runtime.block_on(async {
        signals::ignore_file_size_signal().map_err(ProgramError::Runtime)?;
        Ok(work.await?)
    })
}
