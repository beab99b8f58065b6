//! Converts the events of format version 1, which releases up to 0.8 wrote, to their current form.

use crate::record::words::numbers_after;
use crate::record::{Annotation, AnnotationKind, FORMAT_VERSION, History, HistoryEventKind};

pub(super) fn from_version_1(history: &mut History) {
    history.header.version = FORMAT_VERSION;
    for event in &mut history.events {
        if let HistoryEventKind::Annotations { annotations } = &mut event.what {
            annotations.iter_mut().for_each(annotation);
        }
    }
}

/// Only the description had the window and the index.
fn annotation(it: &mut Annotation) {
    match it.kind {
        AnnotationKind::ScheduledDelay
        | AnnotationKind::RandomDelay
        | AnnotationKind::RandomMemberDelay => {
            let window = it
                .description
                .strip_suffix(')')
                .and_then(|it| it.rsplit_once('('));
            it.window = window.map(|(_, name)| name.to_owned());
        }
        AnnotationKind::Inconsistency => it.index = numbers_after("index ", &it.description).next(),
        _ => {}
    }
}
