//! The table of all etcd flags and how Gatehouse handles each. The parser, `--help` and `docs/flags-and-metrics.md` are all based
//! on it. A supported flag also has an argument of the same name in [`super::Args`]. For all other flags, the table row
//! is the only definition.

mod features;
mod flag;
mod member;
mod monitoring;
mod operation;
mod retired;
mod security;
#[cfg(test)]
mod tests;
mod value;

pub use flag::{FlagDefinition, FlagSupportLevel};
pub use value::FlagValueType;

/// All flags, in groups. Each group has the heading under which it appears in `docs/flags-and-metrics.md`, and the groups are in
/// the same order as in that file.
const TABLES: [(&str, &[FlagDefinition]); 6] = [
    ("Members and their cluster", member::FLAGS),
    ("Running", operation::FLAGS),
    ("Security", security::FLAGS),
    ("Logs, metrics and traces", monitoring::FLAGS),
    ("Features", features::FLAGS),
    ("Retired", retired::FLAGS),
];

fn flags() -> impl Iterator<Item = &'static FlagDefinition> {
    TABLES.iter().flat_map(|(_, flags)| flags.iter())
}

/// Looks up a flag by name. If `name` is an alias, the definition of the flag that it stands for is returned.
pub fn find(name: &str) -> Option<&'static FlagDefinition> {
    let flag = flags().find(|flag| flag.name == name)?;
    resolve_alias(flag)
}

pub fn flag_names() -> impl Iterator<Item = &'static str> {
    flags().map(|flag| flag.name)
}

/// Returns the names of the flags for TLS and auth.
pub fn security_flag_names() -> impl Iterator<Item = &'static str> {
    security::FLAGS.iter().map(|flag| flag.name)
}

/// Looks up the flag that corresponds to a feature name in `--feature-gates`.
pub fn find_feature_gate(name: &str) -> Option<&'static FlagDefinition> {
    let flag = features::GATES.iter().find(|flag| flag.name == name)?;
    resolve_alias(flag)
}

fn resolve_alias(flag: &'static FlagDefinition) -> Option<&'static FlagDefinition> {
    match flag.support {
        FlagSupportLevel::AliasOf(newer) => find(newer),
        _ => Some(flag),
    }
}

/// Returns the section of `--help` that lists the flag aliases and the unsupported flags. clap cannot generate this
/// section, because these flags are not declared as clap arguments.
pub fn other_flags_help() -> String {
    let others = flags().filter(|flag| !matches!(flag.support, FlagSupportLevel::Supported));
    let line = |flag: &FlagDefinition| {
        format!("  --{} [{}]: {}\n", flag.name, flag.releases, flag.support)
    };
    let lines: String = others.map(line).collect();
    format!("Other flags, with the etcd releases (from 3.4 on) that have them:\n{lines}")
}
