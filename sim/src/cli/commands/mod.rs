//! The commands of the simulator, one module each.

mod baseline;
mod batch_status;
pub(crate) mod bugs;
mod campaign;
pub(crate) mod check;
pub(crate) mod explore;
pub(crate) mod fuzz;
mod history_page;
pub(crate) mod history_plan;
pub(crate) mod matrix;
pub(crate) mod mutant_worker;
mod plan_notes;
pub(crate) mod replay;
pub(crate) mod report;
mod reporter;
mod result_handler;
pub(crate) mod run;
pub(crate) mod scenarios;
mod search_record;
mod selection;
pub(crate) mod shrink;
pub(crate) mod signatures;
pub(crate) mod twice;
pub(crate) mod why;

use crate::cli::error::CommandError;
pub(crate) use gatehouse_check::ExitStatus;
