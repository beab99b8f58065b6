//! Removes one field of a plan at a time. It works on the serialised form, so it also covers fields that are added later.

use crate::plan::{ClientSpec, Plan};
use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::Value;

/// Fields that are not removed. Most say what the plan is. Without `cluster` or its `members`, a cluster could
/// grow, and without `limit_ms`, a long plan would not finish after the fix.
const KEPT: [&str; 6] = ["why", "bug", "seeds", "cluster", "members", "limit_ms"];

/// Lists whose elements are removed one at a time, and that are no section of a plan.
const LISTS: [&str; 2] = ["checks", "compare"];

/// Returns copies of `plan` that lack one setting, or one table of settings.
pub(super) fn without_each_setting(plan: &Plan) -> Vec<Plan> {
    let mut settings = plan.clone();
    settings.setup.clear();
    settings.clients.clear();
    settings.faults.clear();
    settings.windows.clear();
    let mut plans = without_each_field(&settings);
    // Without these, the plan would test less after the fix, or be undecided.
    plans.retain(|it| {
        it.variation.order == plan.variation.order
            && it.expect.failing_steps == plan.expect.failing_steps
    });
    for smaller in &mut plans {
        (smaller.setup, smaller.clients) = (plan.setup.clone(), plan.clients.clone());
        (smaller.faults, smaller.windows) = (plan.faults.clone(), plan.windows.clone());
    }
    plans
}

/// Returns copies of `plan` that lack one option of a client, step, fault or window.
pub(super) fn without_each_option(plan: &Plan) -> Vec<Plan> {
    let mut plans = of_list(plan, &plan.setup, |plan| &mut plan.setup);
    for (at, client) in plan.clients.iter().enumerate() {
        let options = ClientSpec {
            steps: Vec::new(),
            ..client.clone()
        };
        plans.extend(without_each_field(&options).into_iter().map(|options| {
            let (mut plan, steps) = (plan.clone(), client.steps.clone());
            plan.clients[at] = ClientSpec { steps, ..options };
            plan
        }));
        plans.extend(of_list(plan, &client.steps, |plan| {
            &mut plan.clients[at].steps
        }));
    }
    plans.extend(of_list(plan, &plan.faults, |plan| &mut plan.faults));
    plans.extend(of_list(plan, &plan.windows, |plan| &mut plan.windows));
    plans
}

/// Returns copies of `plan` in which one element of `list` lacks a field. `in_copy` finds that list in a copy.
fn of_list<T: Serialize + DeserializeOwned + PartialEq>(
    plan: &Plan,
    list: &[T],
    in_copy: impl Fn(&mut Plan) -> &mut Vec<T>,
) -> Vec<Plan> {
    let mut plans = Vec::new();
    for (at, element) in list.iter().enumerate() {
        for smaller in without_each_field(element) {
            let mut plan = plan.clone();
            in_copy(&mut plan)[at] = smaller;
            plans.push(plan);
        }
    }
    plans
}

/// Returns the values that result if one optional field of `part`, at any depth, has its default.
fn without_each_field<T: Serialize + DeserializeOwned + PartialEq>(part: &T) -> Vec<T> {
    let value = Value::try_from(part).expect("every part of a plan can be represented in TOML");
    let parsed = smaller_values(&value, "")
        .into_iter()
        .filter_map(|it| it.try_into().ok());
    let mut parts = Vec::from_iter(parsed.filter(|it| it != part));
    parts.dedup();
    parts
}

/// `name` is that of the field that holds `value`.
fn smaller_values(value: &Value, name: &str) -> Vec<Value> {
    let mut values = Vec::new();
    let mut add = |change: &dyn Fn(&mut Value)| {
        let mut value = value.clone();
        change(&mut value);
        values.push(value);
    };
    for (key, field) in value.as_table().into_iter().flatten() {
        // Without its role, a member would be chosen at random, and the plan would depend on its seed.
        let is_role = key == "member" && field.is_str();
        if !KEPT.contains(&key.as_str()) && !is_role {
            add(&|it| drop(it.as_table_mut().and_then(|it| it.remove(key))));
        }
        for smaller in smaller_values(field, key) {
            add(&|it| it[key.as_str()] = smaller.clone());
        }
    }
    for (at, element) in value.as_array().into_iter().flatten().enumerate() {
        if LISTS.contains(&name) {
            add(&|it| drop(it.as_array_mut().map(|it| it.remove(at))));
        }
        for smaller in smaller_values(element, "") {
            add(&|it| it[at] = smaller.clone());
        }
    }
    values
}
