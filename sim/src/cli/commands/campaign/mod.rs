//! A campaign: all runs whose results are in one directory or below it, from any number of commands and shards.

mod page;
mod results;

pub(super) use page::print_page_path;
pub(super) use results::{
    Campaign, StoredFailure, files_with_suffix, minimised_plan_path, result_folders,
};
