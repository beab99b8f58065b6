//! Tests that need many seeds or many plans. They run at night, or with `cargo test --test sweeps`.

#![expect(clippy::unwrap_used, reason = "tests panic on unexpected errors")]

#[path = "../bugs/mod.rs"]
mod bugs;
mod clients_alone;
mod deadlines;
mod generated_plans;
mod live_plans;
mod own_scenarios;
#[path = "../program/mod.rs"]
mod program;
mod recovery_table;
mod searches;
#[path = "../size/mod.rs"]
mod size;
#[path = "../tutorial/mod.rs"]
mod tutorial;
mod user_plans;
