//! Interruption of long-lived response streams on shutdown or loss of the leader.

use super::call_metrics::ResponseStream;
use super::status::status;
use crate::api::service::Api;
use futures_util::stream::{StreamExt as _, try_unfold};
use std::sync::Arc;

/// Wraps a long-lived response stream so that it ends with an error when the member shuts down. If `needs_leader` is
/// set, the stream also ends once the member has had no leader for several election timeouts.
pub(super) fn interruptible_stream<R: Send + 'static>(
    api: &Arc<Api>,
    needs_leader: bool,
    answers: ResponseStream<R>,
) -> ResponseStream<R> {
    let api = Arc::clone(api);
    let interrupted = Box::pin(async move { api.interrupted(needs_leader).await });
    let answers = try_unfold(
        (answers, interrupted),
        |(mut answers, mut interrupted)| async move {
            tokio::select! {
                biased;
                why = &mut interrupted => Err(status(&why.into(), "")),
                answer = answers.next() => match answer {
                    Some(answer) => Ok(Some((answer?, (answers, interrupted)))),
                    None => Ok(None),
                },
            }
        },
    );
    Box::pin(answers)
}
