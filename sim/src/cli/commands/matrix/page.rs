//! The page of the matrix: a grid of calls and states.

use super::results::{Results, word};
use gatehouse_check::static_page;
use gatehouse_plans::matrix;
use serde_json::json;

/// Returns the page, with `verdict` as its heading.
pub(super) fn html(results: &Results, has_passed: bool, verdict: &str) -> String {
    let cells = results.cells.iter().flat_map(|it| {
        let own = json!({ "values": it.cell.values(), "result": it.word(), "page": it.page });
        let others = it.other_answers.iter().filter(|_| !it.has_failed());
        let others = others
            .map(|(cell, answer)| json!({ "values": cell.values(), "result": word(*answer) }));
        others.chain([own])
    });
    let data = json!({ "values": matrix::values(), "cells": Vec::from_iter(cells) }).to_string();
    let body = include_str!("page.html").replacen("{{data}}", &data.replace('<', "\\u003c"), 1);
    static_page::page(
        has_passed,
        verdict,
        &results.common().unwrap_or_default(),
        &body,
    )
}
