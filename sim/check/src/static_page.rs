//! Builds HTML pages that have no scripts.

const TEMPLATE: &str = include_str!("static_page.html");

/// Returns a page with `verdict` and `subtitle` in a green or red header, followed by the HTML in `body`.
pub fn page(has_passed: bool, verdict: &str, subtitle: &str, body: &str) -> String {
    let class = if has_passed { "good" } else { "bad" };
    let (verdict, subtitle) = (tag("h1", verdict), tag("p", subtitle));
    let body = format!("<header class=\"{class}\">{verdict}{subtitle}</header>\n{body}");
    TEMPLATE.replacen("{{body}}", &body, 1)
}

/// Returns a heading and a table, or nothing if there are no rows.
pub fn table<const N: usize>(
    heading: &str,
    head: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let rows = rows.map(|row| format!("<tr>{}</tr>\n", row.map(|cell| tag("td", &cell)).concat()));
    match String::from_iter(rows) {
        rows if rows.is_empty() => rows,
        rows => format!(
            "{}<table><tr>{}</tr>\n{rows}</table>\n",
            tag("h2", heading),
            head.map(|cell| tag("th", cell)).concat()
        ),
    }
}

/// Returns the element `name` with `text` as its escaped content.
pub fn tag(name: &str, text: &str) -> String {
    format!("<{name}>{}</{name}>", escaped(text))
}

/// Escapes `text` for the content or an attribute of an element.
pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('"', "&quot;")
}
