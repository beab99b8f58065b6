//! Tests that the flag table, the clap arguments and `docs/flags.md` agree.

use super::*;
use crate::args::Args;
use clap::CommandFactory as _;
use std::collections::BTreeSet;
use std::path::Path;

/// Returns the name and help text of each clap argument.
fn arguments() -> Vec<(String, String)> {
    let mut command = Args::command();
    command.build();
    let arguments = command.get_arguments().filter_map(|argument| {
        let help = argument.get_help().map(ToString::to_string);
        Some((argument.get_long()?.to_owned(), help.unwrap_or_default()))
    });
    arguments.filter(|(name, _)| name != "help").collect()
}

#[test]
fn supported_flags_in_the_flag_table_match_the_clap_arguments() {
    let arguments: BTreeSet<String> = arguments().into_iter().map(|(name, _)| name).collect();
    let works = flags().filter(|flag| matches!(flag.support, FlagSupportLevel::Supported));
    let works: BTreeSet<String> = works.map(|flag| flag.name.to_owned()).collect();
    assert_eq!(works, arguments);
}

#[test]
fn every_flag_name_resolves_to_exactly_one_flag() {
    let mut names = BTreeSet::new();
    for flag in flags() {
        assert!(
            names.insert(flag.name),
            "flag {} is listed twice",
            flag.name
        );
        let found = find(flag.name).expect(flag.name);
        assert!(
            !matches!(found.support, FlagSupportLevel::AliasOf(_)),
            "{}",
            flag.name
        );
    }
    for feature in features::GATES {
        assert!(
            find_feature_gate(feature.name).is_some(),
            "{}",
            feature.name
        );
    }
}

#[test]
fn tolerated_values_of_unsupported_flags_have_valid_syntax() {
    for flag in flags().chain(features::GATES) {
        let (FlagSupportLevel::Ignored {
            neutral_values: same,
            ..
        }
        | FlagSupportLevel::Rejected {
            neutral_values: same,
            ..
        }) = flag.support
        else {
            continue;
        };
        for value in same {
            assert!(
                flag.value.normalise(value).is_ok(),
                "{} = '{value}'",
                flag.name
            );
        }
    }
}

/// Generates the Markdown tables of `docs/flags.md`.
fn tables() -> String {
    let arguments = arguments();
    let row = |flag: &FlagDefinition| {
        let help = arguments.iter().find(|(name, _)| name == flag.name);
        let here = match (&flag.support, help) {
            (FlagSupportLevel::Supported, Some((_, help))) => format!("works: {help}"),
            (here, _) => here.to_string(),
        };
        let releases = flag.releases;
        format!(
            "| `--{}` | {releases} | {} |\n",
            flag.name,
            here.replace('|', "\\|")
        )
    };
    let table = |(heading, flags): &(&str, &[FlagDefinition])| {
        let rows: String = flags.iter().map(row).collect();
        format!("## {heading}\n\n| flag | etcd | here |\n|---|---|---|\n{rows}")
    };
    TABLES.iter().map(table).collect::<Vec<_>>().join("\n")
}

#[test]
fn generated_flag_documentation_is_up_to_date() {
    let project = Path::new(env!("CARGO_MANIFEST_DIR"));
    let document = std::fs::read_to_string(project.join("docs/flags.md")).unwrap_or_default();
    let tables = tables();
    if !document.ends_with(&tables) {
        let made = project.join("target/flags.md");
        std::fs::write(&made, tables).unwrap();
        panic!(
            "docs/flags.md is out of date: it must end with the contents of {}",
            made.display()
        );
    }
}
