//! The page of the matrix: a grid of calls and states.

use super::results::Results;
use gatehouse_check::static_page;
use gatehouse_clients::matrix;
use serde_json::json;

/// Returns the page, with `verdict` as its heading.
pub(super) fn html(results: &Results, has_passed: bool, verdict: &str) -> String {
    let cells = results.cells.iter();
    let cells =
        cells.map(|it| json!({ "values": it.cell.values(), "result": it.word(), "page": it.page }));
    let data = json!({ "values": matrix::values(), "cells": Vec::from_iter(cells) }).to_string();
    let body = include_str!("page.html").replacen("{{data}}", &data.replace('<', "\\u003c"), 1);
    static_page::page(
        has_passed,
        verdict,
        &results.common().unwrap_or_default(),
        &body,
    )
}
