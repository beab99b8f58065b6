//! Formats a plan as TOML in the style of the scenario files, with one step per line.

use super::{Plan, keys};
use std::fmt::Write as _;
use toml::Value;

/// Fields that are written first, because they identify the plan.
const LEADING_FIELDS: [&str; 4] = ["version", "name", "why", "seeds"];

/// Formats `plan` as TOML. `super::read` parses the result to the same plan.
pub fn text(plan: &Plan) -> String {
    let short = plan.with_declared_accounts();
    let mut table = toml::Table::try_from(short.as_ref().unwrap_or(plan))
        .expect("every value in a plan can be represented in TOML");
    let accounts = ["roles", "users"].map(|name| Some((name, table.remove(name)?)));
    let mut take = |name: &str| match table.remove(name) {
        Some(Value::Array(all)) => all,
        _ => Vec::new(),
    };
    let (setup, clients) = (take("setup"), take("client"));
    let (faults, windows, stalls) = (take("fault"), take("window"), take("stall"));
    let mut text = String::new();
    for name in LEADING_FIELDS {
        if let Some(value) = table.remove(name) {
            write_field(&mut text, name, &value);
        }
    }
    // Top-level fields must come before all sections, or TOML would assign them to a section.
    let (sections, plain): (Vec<_>, Vec<_>) =
        table.into_iter().partition(|(_, value)| value.is_table());
    for (name, value) in &plain {
        write_field(&mut text, name, value);
    }
    write_list(&mut text, "setup", &setup);
    for (name, all) in accounts.iter().flatten() {
        write_accounts(&mut text, name, all);
    }
    for (name, section) in &sections {
        write_section(&mut text, &format!("[{name}]"), section);
    }
    for client in &clients {
        write_section(&mut text, "[[client]]", client);
    }
    for (name, all) in [
        ("[[fault]]", &faults),
        ("[[window]]", &windows),
        ("[[stall]]", &stalls),
    ] {
        for one in all {
            write_section(&mut text, name, one);
        }
    }
    text
}

/// Appends a line for each user or role.
fn write_accounts(text: &mut String, name: &str, all: &Value) {
    if all.as_table().is_some_and(toml::Table::is_empty) {
        write_field(text, name, all);
    }
    for (account, list) in all.as_table().into_iter().flatten() {
        let items = list.as_array().into_iter().flatten().map(format_step);
        let key = toml_writer::ToTomlKey::to_toml_key(account);
        let _ = writeln!(
            text,
            "{name}.{key} = [{}]",
            Vec::from_iter(items).join(", ")
        );
    }
}

fn write_section(text: &mut String, heading: &str, section: &Value) {
    let fields = section.as_table().into_iter().flatten();
    // Omit a section that has only default values.
    if section.as_table().is_none_or(toml::Table::is_empty) {
        return;
    }
    let _ = writeln!(text, "\n{heading}");
    for (name, value) in fields {
        match value {
            Value::Array(steps)
                if ["steps", "clients", "faults", "holds"].contains(&name.as_str()) =>
            {
                write_list(text, name, steps)
            }
            value => write_field(text, name, value),
        }
    }
}

/// Appends the TOML array `name` to `text`, with one element per line. An empty `setup` array is omitted. An empty
/// `steps` array is still written, because a client must have that field.
fn write_list(text: &mut String, name: &str, all: &[Value]) {
    if all.is_empty() && name == "setup" {
        return;
    }
    let _ = writeln!(text, "{name} = [");
    for one in all {
        let _ = writeln!(text, "  {},", format_step(one));
    }
    let _ = writeln!(text, "]");
}

/// Formats a plan step as a TOML inline table. The field `do`, which names the operation, comes first.
fn format_step(step: &Value) -> String {
    let Some(mut fields) = step.as_table().cloned() else {
        return step.to_string();
    };
    keys::shorten(&mut fields);
    let (does, others): (Vec<_>, Vec<_>) = fields.iter().partition(|(name, _)| *name == "do");
    let fields = does.into_iter().chain(others);
    let fields: Vec<String> = fields
        .map(|(name, value)| format!("{name} = {value}"))
        .collect();
    format!("{{ {} }}", fields.join(", "))
}

fn write_field(text: &mut String, name: &str, value: &Value) {
    let _ = writeln!(text, "{name} = {value}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::scenarios;

    #[test]
    fn every_scenario_round_trips_through_the_plan_writer() {
        for scenario in scenarios::all().unwrap() {
            let text = text(&scenario.plan);
            let again: Plan =
                toml::from_str(&text).unwrap_or_else(|error| panic!("{error}\n{text}"));
            assert_eq!(again, *scenario.plan, "{text}");
            assert!(text.starts_with("version = 1\nname = "), "{text}");
        }
    }
}
