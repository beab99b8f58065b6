//! Tests that generated plans use the whole language of plans, and that the manual has it. The words of that language are read from the errors with
//! which its types reject an unknown name, so a new call, option, fault or setting needs no entry here.

use super::target::Target;
use super::tests::live_plans;
use super::{
    ETCD_PROFILES, FuzzProfile, SharedOrDisposableCluster, etcd_plan_with_range_stream, plan,
};
use crate::plan::{
    ClientSpec, ClusterSpec, DelayExplorationSettings, DelayWindow, EtcdLimit, ExpectedOutcome,
    ExternalJwt, ExtraCheck, FaultKind, FaultTime, GreedyClient, GreedyKind, GreedySpec, Hold,
    JwtConfig, JwtKeyRotationSchedule, LivenessCheck, MirrorFault, MirrorFaultKind, MirrorSpec,
    MovingClient, NetworkSpec, Plan, ProviderTokenFlaw, RunExpectations, SimpleTokenConfig, Stall,
    StepOptions, TokenForgery,
};
use gatehouse_judge::record::{
    Compare, GetOptions, HealthProbe, Op, PutOptions, SortBy, V2Ask, WatchOptions,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::BTreeSet;

type Words = BTreeSet<String>;

/// The words that no generated plan has, each for a reason.
const NEVER_DRAWN: [&str; 5] = [
    // The generators log in with steps, so that faults can hit the logins.
    "client.user",
    // The checker decides which outcome is right.
    "step.expect",
    // A generated plan need not test its removals.
    "step.ends_no_access",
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
    let mut calls = variants::<Op>("do");
    // Plans may use synonyms such as `put-with`, which are never written.
    calls.retain(|word| !word.contains("-with") && !word.contains("v2-extended"));
    let words = [
        calls,
        fields::<PutOptions>("put.options"),
        fields::<GetOptions>("get.options"),
        fields::<WatchOptions>("watch.options"),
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
        windows.collect(),
    ];
    words.into_iter().flatten().collect()
}

/// Removes the path of every field within `value` that differs from `default`, and of every string, from `unused`.
fn remove_used(path: &str, value: &Value, default: &Value, unused: &mut Words) {
    if value == default {
        return;
    }
    unused.remove(path);
    match value {
        Value::Array(items) => {
            (items.iter()).for_each(|it| remove_used(path, it, &Value::Null, unused));
        }
        Value::String(text) if text.len() < 40 => drop(unused.remove(&join(path, text))),
        Value::Object(fields) => {
            // A grant has a `kind` too.
            let tagged = (fields.get_key_value("do").or(fields.get_key_value("kind")))
                .filter(|_| !path.ends_with("grant"));
            let variant = tagged.and_then(|(tag, name)| Some((tag, name.as_str()?)));
            if let Some((tag, name)) = variant {
                unused.remove(&join(tag, name));
            }
            for (name, field) in fields {
                let own = match name.as_str() {
                    "steps" => "step".to_owned(),
                    _ => join(path, name),
                };
                remove_used(&own, field, &default[name], unused);
                if let Some((_, variant)) = variant {
                    let word = join(variant, name);
                    unused.remove(&word);
                    if field.is_object() || field.is_string() {
                        remove_used(&word, field, &Value::Null, unused);
                    }
                }
            }
        }
        _ => {}
    }
}

fn join(path: &str, name: &str) -> String {
    match path {
        "" => name.to_owned(),
        _ => format!("{path}.{name}"),
    }
}

/// Returns the words of `language` that `plans` use, and each plan that is the first to use one of them.
fn words_of<'p>(plans: &'p [Plan], language: &Words) -> (Words, Vec<&'p Plan>) {
    let empty: Plan = toml::from_str("version = 1\nname = 'a'").unwrap();
    let (empty, mut unused) = (json!(empty), language.clone());
    unused.remove("client.steps");
    let examples = Vec::from_iter(plans.iter().filter(|plan| {
        let before = unused.len();
        remove_used("", &json!(plan), &empty, &mut unused);
        unused.len() < before
    }));
    (language - &unused, examples)
}

#[test]
fn every_target_draws_every_call_option_fault_and_setting_that_it_supports() {
    let language = language();
    assert!(language.len() > 250, "{language:?}");
    let simulated = |generate: fn(FuzzProfile, u64) -> Plan, profiles: &[FuzzProfile]| {
        let plans = (profiles.iter()).flat_map(|it| (1..=350).map(|seed| generate(*it, seed)));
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
        let (own, own_examples) = words_of(plans, &language);
        examples.extend(own_examples);
        assert!(NEVER_DRAWN.iter().all(|word| !own.contains(*word)));
        drawn.extend(own.iter().cloned());
        own_words.push(own);
    }
    let mut missing = Vec::from_iter(language.difference(&drawn).cloned());
    for ((target, _), own) in targets.iter().zip(&own_words) {
        let mut adapted = Vec::from_iter(examples.iter().copied().cloned());
        adapted.iter_mut().for_each(|plan| target.adapt(plan));
        let (mut supported, _) = words_of(&adapted, &language);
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

#[test]
fn manual_names_every_word_of_the_language() {
    let pages = ["plans", "plan-reference", "explore", "testing-etcd"].map(|name| {
        std::fs::read_to_string(format!(
            "{}/../../docs/{name}.md",
            env!("CARGO_MANIFEST_DIR")
        ))
        .unwrap()
    });
    let manual = pages.concat();
    let code = manual.split('`').skip(1).step_by(2);
    let named = BTreeSet::from_iter(
        code.flat_map(|it| it.split(|c: char| !c.is_alphanumeric() && !"-_".contains(c))),
    );
    let requests = expected::<V2Ask>("ask", json!({ "?": {} }));
    let others = [
        Vec::from_iter(
            requests
                .iter()
                .flat_map(|it| expected::<V2Ask>(it, json!({ &it["ask.".len()..]: { "?": 1 } }))),
        ),
        requests,
        fields::<Plan>("plan"),
        fields::<Compare>("compare"),
        fields::<LivenessCheck>("liveness"),
        fields::<RunExpectations>("expect"),
        fields::<DelayExplorationSettings>("race"),
        fields::<Hold>("hold"),
        fields::<JwtKeyRotationSchedule>("key_files"),
        fields::<MirrorSpec>("mirror"),
        fields::<MovingClient>("mirror.clients"),
        fields::<MirrorFault>("mirror.faults"),
        fields::<GreedySpec>("greedy"),
        fields::<GreedyClient>("greedy.clients"),
        expected::<GreedyKind>("greedy.kind", json!("?")),
        expected::<MirrorFaultKind>("mirror.kind", json!("?")),
        expected::<ProviderTokenFlaw>("flaw", json!("?")),
        expected::<ExpectedOutcome>("step.expect", json!("?")),
        expected::<SortBy>("sort_by", json!("?")),
    ];
    let mut words = Vec::from_iter(language().into_iter().chain(others.concat()));
    // The manual lists the sequences without their common end.
    words.retain(|word| {
        !named.contains(
            word.rsplit('.')
                .next()
                .unwrap()
                .trim_end_matches("-sequence"),
        )
    });
    assert_eq!(words, [""; 0]);
}
