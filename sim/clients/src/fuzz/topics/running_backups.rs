//! A workload in which a user with the role `gatehouse:backup` takes slow backups. During each backup, root makes an
//! auth change that must end it, or one that must not. Only focused plans have this workload.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::ops::{add_user, grant_role, login_as, password, revoke_role};
use crate::fuzz::steps::{after, login_step, new_client, set_delay};
use crate::plan::{PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse::window::ServerDelayPoint;
use gatehouse_judge::record::Op;

const USER: &str = "archivist";
const ROLE: &str = "gatehouse:backup";
const BACKUPS: u64 = 4;

/// Delay before each chunk of a backup, in milliseconds. Even the smallest backup then outlasts the checker's margin.
const CHUNK_DELAY_MS: RandomRange = RandomRange {
    low: 700,
    high: 950,
};

const BACKUP_TIMEOUT_MS: u64 = 20_000;

/// Adds the user, its client and root's client.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    for op in [add_user(USER), role_add(ROLE), grant_role(USER, ROLE)] {
        builder.add_setup_step(op);
    }
    let name = ServerDelayPoint::BackupChunkToNext.name();
    set_delay(&mut builder.plan.windows, name, None, CHUNK_DELAY_MS);
    // A second login then evicts the token of the backup.
    builder.plan.tokens.per_user_max = 1;
    let (mut backups, mut changes) = (Vec::new(), vec![login_step("root")]);
    for round in 0..BACKUPS {
        let (started, undone) = (format!("backup-{round}"), format!("undone-{round}"));
        let (mut login, mut backup) = (login_step(USER), PlanStep::plain(Op::Snapshot {}));
        login.when.wait_for = round.checked_sub(1).map(|last| format!("undone-{last}"));
        backup.when.label = Some(started.clone());
        backup.when.timeout_ms = Some(BACKUP_TIMEOUT_MS);
        backups.extend([login, backup]);

        let (change, mut undo) = change_and_undo(round, rng);
        let mut change = after(0, 600, change);
        change.when.wait_for_start = Some(started.clone());
        change.when.session = matches!(change.op, Op::Login { .. }).then(|| "other".to_owned());
        undo.push(login_as("root"));
        let mut undo: Vec<PlanStep> = undo.into_iter().map(PlanStep::plain).collect();
        undo[0].when.wait_for = Some(started);
        let last = undo.len() - 1;
        undo[last].when.label = Some(undone);
        changes.push(change);
        changes.extend(undo);
    }
    let client = new_client(USER, builder.random_member(rng), backups);
    builder.plan.clients.push(client);
    builder
        .add_client("root", builder.up_to_date_members(), Vec::new())
        .steps = changes;
}

/// Returns a random auth change, and the calls that restore the user's access afterwards.
fn change_and_undo(round: u64, rng: &mut Rng) -> (Op, Vec<Op>) {
    let (user, grant) = (USER.into(), grant_role(USER, ROLE));
    match rng.between(1, 9) {
        1 => (revoke_role(USER, ROLE), vec![grant]),
        2 => (
            Op::RoleDelete { role: ROLE.into() },
            vec![role_add(ROLE), grant],
        ),
        3 => (Op::UserDelete { user }, vec![add_user(USER), grant]),
        4 | 5 => {
            let password = password(USER, 1).into();
            (Op::ChangePassword { user, password }, Vec::new())
        }
        6 | 7 => (role_add(&format!("unrelated-{round}")), Vec::new()),
        _ => (login_as(USER), Vec::new()),
    }
}

fn role_add(role: &str) -> Op {
    Op::RoleAdd { role: role.into() }
}
