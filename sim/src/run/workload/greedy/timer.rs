//! Makes calls with a time limit, and records them for the checker.

use crate::run::recorder::HistoryRecorder;
use gatehouse_judge::record::workload::{TimedCall, WorkloadRecord};
use madsim::time::TimeHandle;
use std::time::Duration;
use tonic::Status;

/// The workload cannot go on. The recorder has the reason.
pub(super) struct Abandoned;

pub(super) struct CallTimer {
    recorder: HistoryRecorder,
    /// The fields that all calls of this caller share.
    pub(super) caller: TimedCall,
}

impl CallTimer {
    pub(super) fn new(recorder: &HistoryRecorder, limit: Duration, is_alone: bool) -> CallTimer {
        let (recorder, mut caller) = (recorder.clone(), TimedCall::default());
        (caller.limit, caller.is_alone) = (limit, is_alone);
        CallTimer { recorder, caller }
    }

    pub(super) async fn call<T>(
        &self,
        name: &str,
        call: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Abandoned> {
        self.recorder.count_call();
        let mut record = self.caller.clone();
        (record.name, record.sent) = (name.to_owned(), TimeHandle::current().elapsed());
        let result = tokio::time::timeout(record.limit, call).await.ok();
        let message = |status: &Status| status.message().to_owned();
        record.result = result
            .as_ref()
            .map(|it| it.as_ref().map(|_| ()).map_err(message));
        self.recorder
            .add_records([WorkloadRecord::TimedCall(record)]);
        result.and_then(Result::ok).ok_or(Abandoned)
    }
}
