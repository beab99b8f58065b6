//! Tests that generated plans use the whole language of plans. The words of that language are read from the errors with
//! which its types reject an unknown name, so a new call, option, fault or setting needs no entry here.

use super::target::Target;
use super::tests::live_plans;
use super::{
    ETCD_PROFILES, FuzzProfile, SharedOrDisposableCluster, etcd_plan_with_range_stream, plan,
};
use crate::plan::{
    ClientSpec, ClusterSpec, DelayWindow, EtcdLimit, ExternalJwt, ExtraCheck, FaultKind, FaultTime,
    JwtConfig, NetworkSpec, Plan, SimpleTokenConfig, Stall, StepOptions, TokenForgery,
};
use gatehouse_judge::record::{GetOptions, HealthProbe, Op, PutOptions, WatchOptions};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;

type Words = BTreeSet<String>;

/// The words that no generated plan has, each for a reason.
const NEVER_DRAWN: [&str; 3] = [
    // The checker decides which outcome is right.
    "step.expect",
    // A share of all sites covers the named ones.
    "stall.site",
    // The client fills it in. A `resign` with a wrong one is drawn.
    "proclaim.elected",
];

/// The beginnings of the words that no plan for a real cluster has.
const NEVER_DRAWN_FOR_CLUSTERS: [&str; 5] = [
    // The generator does not know the cluster's CA, size or kind of tokens.
    "client.certificate",
    "cluster.members",
    "step.forge_token",
    // It abbreviates equal clients, and the generator writes each of them out.
    "client.copies",
    // The watch would take seconds of real time to catch up.
    "step.unread_ms",
];

/// Returns the names that `T` expects in place of the unknown one in `value`, each after `prefix` and a dot.
fn expected<T: DeserializeOwned>(prefix: &str, value: Value) -> Vec<String> {
    let error = serde_json::from_value::<T>(value)
        .err()
        .unwrap()
        .to_string();
    assert!(error.starts_with("unknown "), "{prefix}: {error}");
    let names = error.split('`').skip(3).step_by(2);
    names.map(|name| format!("{prefix}.{name}")).collect()
}

fn fields<T: DeserializeOwned>(prefix: &str) -> Vec<String> {
    expected::<T>(prefix, json!({ "?": 1 }))
}

/// Returns the variants of an enum with the given `tag`, and their fields.
fn variants<T: DeserializeOwned>(tag: &str) -> Vec<String> {
    let mut words = expected::<T>(tag, json!({ tag: "?" }));
    for word in words.clone() {
        let name = &word[tag.len() + 1..];
        words.extend(expected::<T>(name, json!({ tag: name, "?": 1 })));
    }
    words
}

fn language() -> Words {
    let windows = DelayWindow::names().map(|name| format!("window.name.{name}"));
    let words = [
        variants::<Op>("do"),
        fields::<PutOptions>("put-with.options"),
        fields::<GetOptions>("get-with.options"),
        fields::<WatchOptions>("watch-with.options"),
        expected::<HealthProbe>("health.probe", json!("?")),
        fields::<StepOptions>("step"),
        fields::<ExternalJwt>("step.issue"),
        expected::<TokenForgery>("step.forge_token", json!("?")),
        variants::<FaultKind>("kind"),
        fields::<FaultTime>("fault"),
        fields::<ClientSpec>("client"),
        fields::<ClusterSpec>("cluster"),
        fields::<JwtConfig>("cluster.signed_tokens"),
        fields::<SimpleTokenConfig>("tokens"),
        fields::<NetworkSpec>("network"),
        fields::<DelayWindow>("window"),
        fields::<Stall>("stall"),
        expected::<EtcdLimit>("etcd", json!("?")),
        expected::<ExtraCheck>("checks", json!("?")),
        windows.into(),
    ];
    words.into_iter().flatten().collect()
}

/// Adds the path of every field within `value` that differs from `default`, and of every string.
fn collect(path: &str, value: &Value, default: &Value, words: &mut Words) {
    if value == default {
        return;
    }
    words.insert(path.to_owned());
    match value {
        Value::Array(items) => (items.iter()).for_each(|it| collect(path, it, &Value::Null, words)),
        Value::String(text) if text.len() < 40 => words.extend([format!("{path}.{text}")]),
        Value::Object(fields) => {
            let tag = ["do", "kind"]
                .into_iter()
                .find(|it| fields.contains_key(*it));
            // A grant has a `kind` too.
            let tag = tag.filter(|_| !path.ends_with("grant"));
            let variant = tag.and_then(|tag| Some((tag, fields[tag].as_str()?)));
            words.extend(variant.map(|(tag, name)| format!("{tag}.{name}")));
            for (name, field) in fields {
                let own = match name.as_str() {
                    "steps" => "step".to_owned(),
                    _ => format!("{path}.{name}"),
                };
                collect(own.trim_start_matches('.'), field, &default[name], words);
                if let Some((_, variant)) = variant.filter(|_| !field.is_array()) {
                    collect(&format!("{variant}.{name}"), field, &Value::Null, words);
                }
                words.extend(variant.map(|(_, variant)| format!("{variant}.{name}")));
            }
        }
        _ => {}
    }
}

fn words_of<'p>(plans: impl IntoIterator<Item = &'p Plan>, language: &Words) -> Words {
    let empty: Plan = toml::from_str("version = 1\nname = 'a'").unwrap();
    let (empty, mut words) = (json!(empty), Words::from(["client.steps".to_owned()]));
    for plan in plans {
        collect("", &json!(plan), &empty, &mut words);
    }
    &words & language
}

#[test]
fn every_target_draws_every_call_option_fault_and_setting_that_it_supports() {
    let language = language();
    assert!(language.len() > 250, "{language:?}");
    let simulated = |generate: fn(FuzzProfile, u64) -> Plan, profiles: &[FuzzProfile]| {
        let plans = (profiles.iter()).flat_map(|it| (1..=250).map(|seed| generate(*it, seed)));
        Vec::from_iter(plans)
    };
    let real = |usage| (Target::Cluster(usage), live_plans(usage).to_vec());
    let targets = [
        (Target::Gatehouse, simulated(plan, &FuzzProfile::ALL[..5])),
        (
            Target::Etcd,
            simulated(etcd_plan_with_range_stream, &ETCD_PROFILES),
        ),
        real(SharedOrDisposableCluster::Shared),
        real(SharedOrDisposableCluster::Disposable),
    ];
    let mut examples = Vec::new();
    let mut drawn = Words::from(NEVER_DRAWN.map(str::to_owned));
    let mut own_words = Vec::new();
    for (_, plans) in &targets {
        let mut own = Words::new();
        for plan in plans {
            let before = own.len();
            own.extend(words_of([plan], &language));
            examples.extend((own.len() > before).then_some(plan));
        }
        assert!(NEVER_DRAWN.iter().all(|word| !own.contains(*word)));
        drawn.extend(own.iter().cloned());
        own_words.push(own);
    }
    let mut missing = Vec::from_iter(language.difference(&drawn).cloned());
    for ((target, _), own) in targets.iter().zip(&own_words) {
        let mut adapted = Vec::from_iter(examples.iter().copied().cloned());
        adapted.iter_mut().for_each(|plan| target.adapt(plan));
        let mut supported = words_of(&adapted, &language);
        if matches!(target, Target::Cluster(_)) {
            supported.retain(|word| {
                !NEVER_DRAWN_FOR_CLUSTERS
                    .iter()
                    .any(|it| word.starts_with(it))
            });
        }
        missing.extend(
            supported
                .difference(own)
                .map(|word| format!("{target:?}: {word}")),
        );
    }
    assert_eq!(missing, [""; 0]);
}
