//! A campaign: all runs whose results are in one directory, from any number of `fuzz` commands and shards.

mod page;
mod results;
mod session;

pub(super) use page::print_page_path;
pub(super) use results::{Campaign, StoredFailure, files_with_suffix, minimised_plan_path};
pub(super) use session::SessionRecord;
