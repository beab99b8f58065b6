//! Generates valid histories of concurrent calls to a [`Store`].

use crate::store::{Request, Response, Store};
use fastrand::Rng;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy)]
pub(crate) struct Shape {
    /// Number of calls after the set-up.
    pub(crate) calls: usize,
    pub(crate) clients: usize,
    /// Number of users, of roles and of resources.
    pub(crate) names: usize,
    pub(crate) change_percent: u8,
    pub(crate) unknown_percent: u8,
    /// Concepts of which the history has many calls, beside users, roles and tokens.
    pub(crate) concepts: &'static [Concept],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Concept {
    Wildcards,
    NestedRoles,
    RoleDeletion,
    DenyRules,
    Expiry,
    Streams,
}

pub(crate) const CONCEPTS: &[Concept] = &[
    Concept::Wildcards,
    Concept::NestedRoles,
    Concept::RoleDeletion,
    Concept::DenyRules,
    Concept::Expiry,
    Concept::Streams,
];

/// Lifetime of the tokens that expire, in nanoseconds.
pub(crate) const TTL: usize = 12;

#[derive(Clone)]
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

/// Calls that precede `SETUP` if roles have roles. They create a cycle, and several paths to one permission.
const NESTED_SETUP: [(&str, &str); 5] = [
    ("grant", "role r1 action write prefix k"),
    ("grant", "role r1 action read prefix k"),
    ("grant", "role r1 action read resource k0"),
    ("give-role", "member-role r0 role r1"),
    ("give-role", "member-role r1 role r0"),
];

pub(crate) fn generate(shape: Shape, rng: &mut Rng) -> Vec<Call> {
    let (mut store, mut calls, mut tokens) = (Store::default(), Vec::<Call>::new(), Vec::new());
    let mut clients: Vec<Option<(usize, Option<Response>)>> = vec![None; shape.clients];
    let (mut time, mut delayed) = (0, BTreeMap::<usize, usize>::new());
    let mut expiries = BTreeMap::<usize, Vec<Request>>::new();
    let nested = NESTED_SETUP
        .iter()
        .filter(|_| shape.concepts.contains(&Concept::NestedRoles));
    let setup = Vec::from_iter(nested.chain(&SETUP).copied());
    let count = setup.len() + shape.calls;
    while calls.len() < count || clients.iter().any(Option::is_some) {
        time += 1;
        for expiry in expiries.remove(&time).unwrap_or_default() {
            store.apply(&expiry);
        }
        let mut execute = |request: &mut Request| {
            if request.f == "event" {
                let value = store.value(&request.get("resource")).to_owned();
                request.arguments.insert("value".to_owned(), value);
            }
            let response = store.decide(request)?;
            store.apply(request);
            expiries
                .entry(time + TTL)
                .or_default()
                .extend(expiry(request));
            Ok(response)
        };
        if let Some(id) = delayed.remove(&time) {
            _ = execute(&mut calls[id].request);
        }
        let is_set_up = !tokens.is_empty();
        let client = &mut clients[if is_set_up {
            rng.usize(..shape.clients)
        } else {
            0
        }];
        match client.take() {
            None if calls.len() < count => {
                let request = match setup.get(calls.len()) {
                    Some(("login", arguments)) if shape.concepts.contains(&Concept::Expiry) => {
                        request("login", &format!("{arguments} ttl {TTL}e-9"))
                    }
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
                let request = &calls[id].request;
                tokens.extend((request.f == "login").then(|| request.get("token")));
            }
            Some((id, None)) => *client = Some((id, Some(execute(&mut calls[id].request)))),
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

/// Ends a valid history with the calls that it needs to pass: a counterpart of each removal, and a test of each
/// kind of change for each user and role. The calls are so far apart that rounding keeps their order.
pub(crate) fn add_evidence(calls: &mut Vec<Call>) {
    let counterparts = calls.iter().filter_map(|Call { request: it, .. }| {
        let arguments = it.arguments.clone();
        Some(match it.f {
            "revoke" => Request {
                f: "grant",
                arguments,
            },
            "take-role" => Request {
                f: "give-role",
                arguments,
            },
            "delete-role" => request("give-role", &format!("user u0 role {}", it.get("role"))),
            "delete-user" | "set-password" => request(
                "create-user",
                &format!("user {} password p0", it.get("user")),
            ),
            _ => return None,
        })
    });
    let mut added = Vec::from_iter(counterparts.map(|it| (it, Ok(None))));
    // An expiry needs one denial of any kind.
    let mut subjects = BTreeSet::from([("revoke", "user last".to_owned())]);
    let requests = calls.iter().map(|it| &it.request);
    let requests = requests.chain(added.iter().map(|(it, _)| it));
    subjects.extend(requests.filter_map(|it| subject(it, calls)));
    added.push((
        request("grant", "user writer action write prefix z"),
        Ok(None),
    ));
    for (number, (f, grantee)) in subjects.iter().enumerate() {
        added.extend(test_change(f, grantee, &format!("z{number}")));
    }
    let times = calls
        .iter()
        .map(|it| it.returned.as_ref().map_or(it.sent, |it| it.0));
    let times = (times.max().unwrap() + 100..).step_by(100);
    calls.extend(times.zip(added).map(|(sent, (request, response))| Call {
        request,
        sent,
        returned: Some((sent + 1, response)),
    }));
}

/// Returns the function of a change that may end access, and the arguments that name its user or role.
fn subject(change: &Request, calls: &[Call]) -> Option<(&'static str, String)> {
    let (f, named) = match change.f {
        "read" | "write" | "ask" | "event" | "login" => return None,
        "grant" if !change.arguments.contains_key("deny") => return None,
        "create-user" => ("set-password", change),
        "logout" => {
            let mut requests = calls.iter().map(|it| &it.request);
            let is_login =
                |it: &&Request| it.f == "login" && it.get("token") == change.get("token");
            ("logout", requests.find(is_login)?)
        }
        f => (f, change),
    };
    let mut names = ["user", "everyone", "member-role", "role"].into_iter();
    let name = names.find(|it| named.arguments.contains_key(*it))?;
    Some((
        f,
        format!("{} {}", name.trim_start_matches("member-"), named.get(name)),
    ))
}

/// Returns calls in which the change `f` for `grantee` ends an access. Each new resource, token, role and user is `name`.
fn test_change(f: &'static str, grantee: &str, name: &str) -> Vec<(Request, Response)> {
    let user = format!("user {}", grantee.strip_prefix("user ").unwrap_or(name));
    let (rule, token) = (
        format!("action read resource {name}"),
        format!("token {name}"),
    );
    let membership = format!("{} role {name}", grantee.replace("role ", "member-role "));
    let mut calls = vec![
        ("create-user", format!("{user} password p0")),
        ("login", format!("{user} password p0 {token}")),
    ];
    calls.extend(
        grantee
            .starts_with("role ")
            .then(|| ("give-role", format!("{user} {grantee}"))),
    );
    calls.extend(match f {
        "take-role" => vec![
            ("grant", format!("role {name} {rule}")),
            ("give-role", membership.clone()),
        ],
        "give-role" => vec![
            ("grant", format!("role {name} {rule} deny true")),
            ("grant", format!("{grantee} {rule}")),
        ],
        _ => vec![("grant", format!("{grantee} {rule}"))],
    });
    let change = match f {
        "revoke" => format!("{grantee} {rule}"),
        "grant" => format!("{grantee} {rule} deny true"),
        "take-role" | "give-role" => membership,
        "set-password" => format!("{user} password p1"),
        "logout" => token.clone(),
        _ => grantee.to_owned(),
    };
    let ask = format!("{token} {rule}");
    let write = |value| {
        (
            "write",
            format!("user writer resource {name} value {value}"),
        )
    };
    let event = ("event", format!("{token} resource {name} value 1"));
    calls.extend([("ask", ask.clone()), write(1), event, (f, change), write(2)]);
    let allowed = calls.iter().map(|(f, it)| (request(f, it), Ok(None)));
    // The history must go on for long enough that the second write could have arrived.
    let denied = [(); 3].map(|()| (request("ask", &ask), Err("denied")));
    Vec::from_iter(allowed.chain(denied))
}

pub(crate) fn expiry(login: &Request) -> Option<Request> {
    let expire = |_| request("expire", &format!("token {}", login.get("token")));
    login.arguments.get("ttl").map(expire)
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
    let (grant, give) = [("grant", "give-role"), ("revoke", "take-role")][rng.usize(..5) / 3];
    let [one, other] = [(); 2].map(|()| format!("role r{}", rng.usize(..=shape.names.min(3))));
    if !shape.concepts.is_empty() && rng.u8(..3) == 0 {
        let (f, arguments) = match (rng.choice(shape.concepts).unwrap(), rng.u8(..3)) {
            (Concept::Wildcards, 0) => (grant, format!("{grantee} any-action true prefix k")),
            (Concept::Wildcards, 1) => (grant, format!("everyone true {permission}")),
            (Concept::Wildcards, _) => (give, format!("everyone true {role}")),
            (Concept::NestedRoles, 0) => (give, format!("{user} {one}")),
            (Concept::NestedRoles, _) => (give, format!("member-{one} {other}")),
            (Concept::RoleDeletion, _) => ("delete-role", one),
            (Concept::DenyRules, _) => (grant, format!("{grantee} {permission} deny true")),
            (Concept::Expiry, _) => ("login", format!("{password} token t{id} ttl {TTL}e-9")),
            (Concept::Streams, _) => ("event", format!("{caller} {key} value nil")),
        };
        return request(f, &arguments);
    }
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

pub(crate) fn request(f: &'static str, arguments: &str) -> Request {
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
