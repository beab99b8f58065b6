//! Tests that the flag table, the clap arguments and `docs/flags-and-metrics.md` agree.

use super::*;
use crate::Args;
use clap::CommandFactory as _;
use std::collections::BTreeSet;
use std::path::Path;

/// Returns the name of each clap argument.
fn arguments() -> BTreeSet<String> {
    let mut command = Args::command();
    command.build();
    let names = command.get_arguments().filter_map(clap::Arg::get_long);
    let names = names.filter(|name| *name != "help");
    names.map(str::to_owned).collect()
}

#[test]
fn supported_flags_in_the_flag_table_match_the_clap_arguments() {
    let works = flags().filter(|flag| matches!(flag.support, FlagSupportLevel::Supported));
    let works: BTreeSet<String> = works.map(|flag| flag.name.to_owned()).collect();
    assert_eq!(works, arguments());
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

/// Generates the rows of the table of flags in `docs/flags-and-metrics.md`.
fn documented_rows() -> String {
    let row = |(topic, flags): &(&str, &[FlagDefinition])| {
        let names = |is_listed: fn(&FlagDefinition) -> bool| {
            let listed = flags.iter().filter(|flag| is_listed(flag));
            let names: Vec<_> = listed.map(|flag| format!("`--{}`", flag.name)).collect();
            names.join(", ")
        };
        let own = names(|flag| flag.releases.to_string() == "none");
        let refused = names(|flag| matches!(flag.support, FlagSupportLevel::Rejected { .. }));
        let ignored = names(|flag| matches!(flag.support, FlagSupportLevel::Ignored { .. }));
        format!("| {topic} | {own} | {refused} | {ignored} |")
    };
    TABLES.iter().map(row).collect::<Vec<_>>().join("\n")
}

#[test]
fn generated_flag_documentation_is_up_to_date() {
    let project = Path::new(env!("CARGO_MANIFEST_DIR"));
    let document =
        std::fs::read_to_string(project.join("../../docs/flags-and-metrics.md")).unwrap();
    let rows = documented_rows();
    assert!(
        document.contains(&rows),
        "docs/flags-and-metrics.md is out of date: its table of flags must have these rows:\n{rows}"
    );
}
