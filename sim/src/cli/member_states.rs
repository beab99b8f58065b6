//! Formats the members' states that `replay --until` prints.

use gatehouse_judge::abbreviate::one_line;
use gatehouse_plans::plan::Plan;
use gatehouse_sim::run::{FinishedRun, MemberState};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

/// Summary of a member's state that `replay --until` prints: its raft role and term, applied index, users and auth
/// tokens.
#[derive(Default, Serialize)]
pub(crate) struct MemberSummary {
    member: u64,
    role: &'static str,
    term: u64,
    applied_index: u64,
    auth_enabled: bool,
    auth_revision: u64,
    /// The roles of each user.
    users: BTreeMap<String, Vec<String>>,
    tokens: Vec<AuthTokenSummary>,
}

/// An auth token of etcd's `simple` type, as `replay --until` prints it. The token is identified by the raft log index
/// of the login that created it.
#[derive(Serialize)]
struct AuthTokenSummary {
    user: String,
    login_index: u64,
}

/// Returns a summary of each member's state at the time given by `replay --until`. The list is empty if `run` was
/// executed without that option.
pub(crate) fn summaries(run: &FinishedRun) -> Vec<MemberSummary> {
    let members = run.notes.members.iter();
    members
        .map(|(number, member)| summary(*number, member))
        .collect()
}

fn summary(number: u64, member: &MemberState) -> MemberSummary {
    let role = match member {
        MemberState {
            is_stopped: true, ..
        } => "down or paused",
        MemberState { state: None, .. } => "starting",
        MemberState {
            is_leader: true, ..
        } => "leader",
        _ => "follower",
    };
    let mut summary = MemberSummary {
        member: number,
        role,
        term: member.term,
        ..MemberSummary::default()
    };
    if let Some(state) = &member.state {
        let (meta, image) = (state.meta(), state.image());
        summary.applied_index = meta.applied_index;
        (summary.auth_enabled, summary.auth_revision) = (meta.auth_enabled, meta.auth_revision);
        for (name, user) in &image.users {
            let roles = user.roles.iter().map(|role| role.as_str().to_owned());
            summary
                .users
                .insert(name.as_str().to_owned(), roles.collect());
        }
        summary
            .tokens
            .extend(image.tokens.iter().map(|(key, token)| AuthTokenSummary {
                user: token.user.as_str().to_owned(),
                login_index: key.index,
            }));
    }
    summary
}

/// Formats the members' states for the text output of `replay --until`. `at` is the virtual time at which `run`
/// captured the states.
pub(crate) fn text(plan: &Plan, run: &FinishedRun, at: Duration) -> String {
    if plan.mirror.is_some() || plan.greedy.is_some() {
        return "a plan with [mirror] or [greedy] does not record the states of its members"
            .to_owned();
    }
    let mut text = format!("members at {:.3} s", at.as_secs_f64());
    if at > run.virtual_time {
        let _ = write!(
            text,
            " (the run ends at {:.3} s)",
            run.virtual_time.as_secs_f64()
        );
    }
    if run.notes.members.is_empty() {
        text.push_str(": none has started yet");
    }
    let list = |items: Vec<String>| {
        if items.is_empty() {
            "none".to_owned()
        } else {
            Vec::from_iter(items.iter().map(|it| one_line(it))).join(", ")
        }
    };
    for member in summaries(run) {
        let users = member
            .users
            .iter()
            .map(|(name, roles)| format!("{name} [{}]", roles.join(" ")));
        let tokens = member.tokens.iter();
        let tokens = tokens.map(|token| format!("{} (index {})", token.user, token.login_index));
        let _ = write!(
            text,
            "\n    n{}: {} in term {}, applied index {}, auth {} at auth revision {}\n        users: {}\n        tokens: {}",
            member.member,
            member.role,
            member.term,
            member.applied_index,
            if member.auth_enabled { "on" } else { "off" },
            member.auth_revision,
            list(users.collect()),
            list(tokens.collect()),
        );
    }
    text
}
