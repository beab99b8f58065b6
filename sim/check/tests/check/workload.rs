//! Generates valid histories of concurrent calls to a [`Store`].

use crate::store::{Request, Response, Store};
use fastrand::Rng;
use std::collections::BTreeMap;

#[derive(Clone, Copy)]
pub(crate) struct Shape {
    pub(crate) calls: usize,
    pub(crate) clients: usize,
    /// Number of users, of roles and of resources.
    pub(crate) names: usize,
    pub(crate) change_percent: u8,
    pub(crate) unknown_percent: u8,
}

pub(crate) struct Call {
    pub(crate) request: Request,
    pub(crate) sent: usize,
    /// The time and the content of the response, unless the outcome is unknown.
    pub(crate) returned: Option<(usize, Response)>,
}

/// The first calls of every history, so that even a short one has allowed calls.
const SETUP: [(&str, &str); 5] = [
    ("create-user", "user u0 password p0"),
    ("give-role", "user u0 role r0"),
    ("grant", "role r0 action read prefix k"),
    ("grant", "user u0 action write resource k0"),
    ("login", "user u0 password p0 token t"),
];

pub(crate) fn generate(shape: Shape, rng: &mut Rng) -> Vec<Call> {
    let (mut store, mut calls, mut tokens) = (Store::default(), Vec::<Call>::new(), Vec::new());
    let mut clients: Vec<Option<(usize, Option<Response>)>> = vec![None; shape.clients];
    let (mut time, mut delayed) = (0, BTreeMap::<usize, usize>::new());
    while calls.len() < shape.calls || clients.iter().any(Option::is_some) {
        time += 1;
        let mut execute = |request| store.decide(request).inspect(|_| store.apply(request));
        if let Some(id) = delayed.remove(&time) {
            _ = execute(&calls[id].request);
        }
        let is_set_up = !tokens.is_empty();
        let client = &mut clients[if is_set_up {
            rng.usize(..shape.clients)
        } else {
            0
        }];
        match client.take() {
            None if calls.len() < shape.calls => {
                let request = match SETUP.get(calls.len()) {
                    Some((f, arguments)) => request(f, arguments),
                    None => random_request(shape, calls.len(), &tokens, rng),
                };
                *client = Some((calls.len(), None));
                calls.push(Call {
                    request,
                    sent: time,
                    returned: None,
                });
            }
            None => {}
            // A call that times out takes effect at once, later or never.
            Some((id, None)) if is_set_up && rng.u8(..100) < shape.unknown_percent => {
                let delay = [1, rng.usize(1..20 * shape.clients), usize::MAX / 2][rng.usize(..3)];
                delayed.insert(time + delay, id);
            }
            Some((id, None)) => *client = Some((id, Some(execute(&calls[id].request)))),
            Some((id, Some(response))) => {
                if calls[id].request.f == "login" && response.is_ok() {
                    tokens.push(calls[id].request.get("token"));
                }
                calls[id].returned = Some((time, response));
            }
        }
    }
    calls
}

fn random_request(shape: Shape, id: usize, tokens: &[String], rng: &mut Rng) -> Request {
    let [user, role, key] = ["user u", "role r", "resource k"]
        .map(|name| format!("{name}{}", rng.usize(..shape.names)));
    let token = format!(
        "token {}",
        tokens[rng.usize(tokens.len().saturating_sub(2 * shape.names)..tokens.len())]
    );
    let mut pick = |choices: &[&str]| choices[rng.usize(..choices.len())].to_owned();
    let (caller, grantee) = (pick(&[&user, &token]), pick(&[&user, &role]));
    let permission = pick(&["action read ", "action write "])
        + &pick(&[&key, &key, &key, "prefix k", "prefix k1"]);
    let password = format!("{user} password {}", pick(&["p0", "p1"]));
    match (rng.u8(..100) < shape.change_percent, rng.u8(..20)) {
        (true, 0..3) => request("grant", &format!("{grantee} {permission}")),
        (true, 3..9) => request("revoke", &format!("{grantee} {permission}")),
        (true, 9..11) => request("give-role", &format!("{user} {role}")),
        (true, 11..14) => request("take-role", &format!("{user} {role}")),
        (true, 14..17) => request("create-user", &password),
        (true, 17) => request("set-password", &password),
        (true, 18) => request("delete-user", &user),
        (true, _) => request("logout", &token),
        (false, 0..3) => request("login", &format!("{password} token t{id}")),
        (false, 3..6) => request("ask", &format!("{caller} {permission}")),
        (false, 6..12) => request("write", &format!("{caller} {key} value {id}")),
        (false, _) => request("read", &format!("{caller} {key}")),
    }
}

fn request(f: &'static str, arguments: &str) -> Request {
    let words = Vec::from_iter(arguments.split(' ').map(str::to_owned));
    let arguments = words
        .chunks(2)
        .map(|pair| (pair[0].clone(), pair[1].clone()))
        .collect();
    Request { f, arguments }
}

pub(crate) fn to_edn(calls: &[Call]) -> String {
    let mut lines = BTreeMap::new();
    for (process, call) in calls.iter().enumerate() {
        let Request { f, arguments } = &call.request;
        let arguments = String::from_iter(
            arguments
                .iter()
                .map(|(name, value)| format!(":{name} {value} ")),
        );
        let mut event = |time: usize, kind: &str, result: &str| {
            lines.insert(time, format!("{{:process {process} :time {time} :type {kind} :f :{f} :value {{{arguments}{result}}}}}\n"));
        };
        event(call.sent, ":invoke", "");
        match &call.returned {
            Some((time, Ok(Some(value)))) => event(*time, ":ok", &format!(":value {value}")),
            Some((time, Ok(None))) => event(*time, ":ok", ""),
            Some((time, Err(error))) => event(*time, &format!(":fail :error :{error}"), ""),
            None => {}
        }
    }
    lines.into_values().collect()
}
