//! The machine that runs the mirror, and the recording of the mirror's output.

use super::context::{MirrorContext, now};
use super::evidence::{POSITION_KEY, PREFIX, QuietMoment, ZeroLagReport};
use gatehouse::mirror::{
    Mirror, MirrorConnectionSettings, MirrorPhase, MirrorReport, MirrorSettings,
};
use gatehouse_clients::plan::MirrorSide;
use gatehouse_madsim::CLIENT_PORT;
use madsim::runtime::{Handle, NodeHandle};
use madsim::task::NodeId;
use std::sync::Arc;

/// Creates a machine that starts the mirror at every boot. The simulator's own calls run on `clients`.
pub(super) fn boot(context: &Arc<MirrorContext>, clients: &NodeHandle) -> NodeId {
    // The runtime never drops this closure, so it must not keep the clusters alive.
    let (context, clients) = (Arc::downgrade(context), clients.id());
    let run = move || {
        let context = context.upgrade();
        async move {
            let Some(context) = context else { return };
            let mirror = Mirror::new(settings(&context)).expect("there are no TLS files to load");
            note_start(&context);
            let reason = mirror
                .run(&|report| record(&context, clients, report))
                .await;
            context.evidence().exit = Some(reason);
        }
    };
    let handle = Handle::current();
    let node = handle.create_node().name("mirror").ip([10, 0, 1, 2].into());
    node.init(run).build().id()
}

fn settings(context: &MirrorContext) -> MirrorSettings {
    let connection = |side| {
        let cluster = context.cluster(side);
        let members = (1..).zip(&cluster.channels).map(|(member, _)| {
            let address = format!("{}:{CLIENT_PORT}", cluster.members.address(member));
            (format!("http://{address}"), address)
        });
        MirrorConnectionSettings {
            members: members.collect(),
            login: None,
            tls: None,
        }
    };
    MirrorSettings {
        from: connection(MirrorSide::Source),
        to: connection(MirrorSide::Destination),
        prefix: if context.spec.prefix { PREFIX } else { "" }.to_owned(),
        position_key: POSITION_KEY.to_owned(),
        overwrite: context.spec.overwrite,
        max_txn_ops: context.spec.max_txn_ops,
    }
}

fn note_start(context: &MirrorContext) {
    let mut evidence = context.evidence();
    let seen = evidence.destination.revision();
    evidence.reports.push(QuietMoment {
        time: now(),
        earliest: seen,
        latest: Some(seen),
    });
}

fn record(context: &Arc<MirrorContext>, clients: NodeId, report: MirrorReport) {
    let text = match &report {
        MirrorReport::Progress(progress) => progress.to_string(),
        MirrorReport::Conflict(key) => format!("conflict at {}", key.escape_ascii()),
        MirrorReport::Retry(error) => format!("{error}; trying again"),
        _ => return,
    };
    context.recorder.fault(format!("mirror: {text}"));
    let MirrorReport::Progress(progress) = report else {
        return;
    };
    let mut evidence = context.evidence();
    let earliest = evidence.destination.revision();
    let (report_at, mut zero_at) = (evidence.reports.len(), None);
    if let MirrorPhase::Following {
        behind: 0,
        measured,
    } = progress.phase
    {
        // The mirror cannot claim a measurement from before its previous report.
        let previous = evidence.reports.last().map(|report| report.time);
        zero_at = Some(evidence.zeros.len());
        evidence.zeros.push(ZeroLagReport {
            measured: now()
                .saturating_sub(measured.elapsed())
                .max(previous.unwrap_or_default()),
            reported: now(),
            conflicts: progress.conflicts,
            earliest,
            latest: None,
        });
    }
    evidence.reports.push(QuietMoment {
        time: now(),
        earliest,
        latest: None,
    });
    let (clients, context) = (Handle::current().get_node(clients), Arc::clone(context));
    clients
        .expect("the clients' machine exists")
        .spawn(async move {
            let latest = Some(context.revision(MirrorSide::Destination).await);
            let mut evidence = context.evidence();
            evidence.reports[report_at].latest = latest;
            if let Some(at) = zero_at {
                evidence.zeros[at].latest = latest;
            }
        });
}
