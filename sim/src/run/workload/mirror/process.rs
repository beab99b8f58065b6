//! The machine that runs the mirror, and the recording of the mirror's output.

use super::auth::ROOT;
use super::context::{MirrorContext, QuietMoment, now};
use super::progress::note_interruption;
use bytes::Bytes;
use gatehouse::mirror::{
    Mirror, MirrorConnectionSettings, MirrorCredentials, MirrorPhase, MirrorReport, MirrorSettings,
};
use gatehouse_judge::record::FaultEvent;
use gatehouse_judge::record::workload::ZeroLagReport;
use gatehouse_judge::workloads::mirror_evidence::{POSITION_KEY, PREFIX};
use gatehouse_plans::plan::MirrorSide;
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
            note_quiet_moment(&context, false);
            let reason = mirror
                .run(&|report| record(&context, clients, report))
                .await;
            context.exit.get_or_init(|| reason);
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
            let address = cluster.members.client_address(member);
            (format!("http://{address}"), address)
        });
        MirrorConnectionSettings {
            members: members.collect(),
            login: context.spec.auth_ms.map(|_| MirrorCredentials {
                name: ROOT.to_owned(),
                password: Some(ROOT.to_owned()),
            }),
            tls: None,
        }
    };
    MirrorSettings {
        confirmed_auth_revision: None,
        from: connection(MirrorSide::Source),
        to: connection(MirrorSide::Destination),
        prefix: if context.spec.prefix { PREFIX } else { "" }.to_owned(),
        position_key: POSITION_KEY.to_owned(),
        overwrite: context.spec.overwrite,
        max_txn_ops: context.spec.max_txn_ops,
    }
}

/// Records the current moment, and returns the one that it replaces.
fn note_quiet_moment(context: &MirrorContext, is_comparing: bool) -> QuietMoment {
    let evidence = context.evidence();
    let moment = QuietMoment {
        time: now(),
        reached: evidence.destination.revision(),
        is_comparing,
    };
    std::mem::replace(&mut context.last_report(), moment)
}

fn note_write(context: &MirrorContext, position: &[u8], keys: &[Bytes]) {
    let mut evidence = context.evidence();
    let reached = context.last_report().reached;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    for key in keys {
        // If a transaction is repeated, the first one may be the one that is applied.
        let sent = evidence.prepared_after.entry((text(position), text(key)));
        sent.or_insert(reached);
    }
}

fn record(context: &Arc<MirrorContext>, clients: NodeId, report: MirrorReport) {
    let text = match &report {
        MirrorReport::Progress(progress) => progress.to_string(),
        MirrorReport::Conflict(key) => {
            let key = key.escape_ascii().to_string();
            context.evidence().conflicts.insert(key.clone());
            format!("conflict at {key}")
        }
        MirrorReport::Retry(error) => format!("{error}; trying again"),
        MirrorReport::TooSlow(reason) => format!("cannot catch up: {reason}"),
        MirrorReport::Write { position, keys } => return note_write(context, position, keys),
        _ => return,
    };
    context
        .recorder
        .fault(FaultEvent::MirrorReport { text: &text });
    let MirrorReport::Progress(progress) = report else {
        return;
    };
    let is_comparing = matches!(progress.phase, MirrorPhase::Copying(_));
    let previous = note_quiet_moment(context, is_comparing);
    if previous.is_comparing && !is_comparing {
        context.first_compared.get_or_init(|| previous.time);
    }
    note_interruption(context, progress.phase, previous.time);
    let mut zero_at = None;
    if let MirrorPhase::Following {
        behind: 0,
        measured,
    } = progress.phase
    {
        let mut evidence = context.evidence();
        zero_at = Some(evidence.zeros.len());
        let mut zero = ZeroLagReport::default();
        // The mirror cannot claim a measurement from before its previous report.
        zero.measured = now().saturating_sub(measured.elapsed()).max(previous.time);
        (zero.reported, zero.earliest) = (now(), evidence.destination.revision());
        (zero.conflicts, zero.expiring_leases) = (progress.conflicts, progress.expiring_leases);
        evidence.zeros.push(zero);
    }
    // Only a report of zero lag needs the result, but the timing of plans in `scenarios/found` depends on every read.
    let (clients, context) = (Handle::current().get_node(clients), Arc::clone(context));
    clients
        .expect("the clients' machine exists")
        .spawn(async move {
            let latest = context.revision(MirrorSide::Destination).await;
            if let Some(at) = zero_at {
                context.evidence().zeros[at].latest = Some(latest);
            }
        });
}
