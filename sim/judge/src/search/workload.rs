//! Generates random histories of a correct fake cluster, for the tests and benchmarks of the search.
//!
//! Each call takes effect according to the model at one point between its request and its response, unless the response
//! is lost. The histories contain only client observations.

#[expect(deprecated, reason = "earlier releases had these paths")]
pub use crate::deprecated::{make, make_with_order};

use crate::history_file::FORMAT;
use crate::model::{Caller, ReferenceModel, Refusal};
use crate::random::Rng;
use crate::record::{
    Compare, Event, FORMAT_VERSION, Grant, GrantKind, Header, History, Op, Operand, Outcome, Reply,
    What,
};
use crate::text::Text;
use std::collections::BTreeMap;

pub use crate::deprecated::search_workload_aliases::*;

/// Parameters of a generated history.
#[derive(Clone, Copy, Debug)]
pub struct WorkloadParams {
    /// Number of concurrent clients. Every fourth client, starting with the first, is an administrator.
    pub clients: u64,
    /// Total number of calls, excluding the setup.
    pub calls: u64,
    /// Percentage of responses that are lost.
    pub unknown_percent: u64,
    /// Whether to include one violation: a put in the second half of the history that succeeds but should have been
    /// rejected.
    pub wrong: bool,
}

/// A scheduled step of the generator.
#[derive(Clone, Copy, Debug)]
enum ScheduledStep {
    /// The client sends its next call.
    Send,
    /// The call with this number takes effect.
    Decide(u64),
    /// The call with this number returns to its client.
    End(u64),
}

/// A call that has been sent and is not finished yet.
struct InFlightCall {
    client: usize,
    token: Option<u64>,
    op: Op,
    answer: Option<Result<Reply, Refusal>>,
    is_lost: bool,
}

#[derive(Default)]
struct WorkloadClient {
    token: Option<u64>,
    user: &'static str,
    password: String,
}

/// Users that are not administrators.
const USERS: [&str; 6] = ["alice", "bob", "carol", "dave", "erin", "frank"];
const ROLES: [&str; 4] = ["app", "ops", "log", "web"];
const KEYS: [&str; 8] = [
    "/app/a", "/app/b", "/app/c", "/ops/a", "/ops/b", "/log/a", "/web/a", "/web/b",
];

struct WorkloadGenerator {
    rng: Rng,
    model: ReferenceModel,
    /// Number of log entries so far.
    index: u64,
    now_us: u64,
    queue: BTreeMap<(u64, u64), (ScheduledStep, usize)>,
    queued: u64,
    open: BTreeMap<u64, InFlightCall>,
    calls: u64,
    clients: Vec<WorkloadClient>,
    events: Vec<Event>,
    values: u64,
    order: Vec<u64>,
    params: WorkloadParams,
}

/// Generates the history for a seed.
pub fn generate(seed: u64, params: WorkloadParams) -> History {
    generate_with_order(seed, params).0
}

/// Generates the history for a seed, and also returns the order in which the calls were decided. The order contains all
/// answered calls, and the lost calls that took effect.
pub fn generate_with_order(seed: u64, params: WorkloadParams) -> (History, Vec<u64>) {
    let mut generator = WorkloadGenerator {
        rng: Rng(seed),
        model: ReferenceModel::new(),
        index: 0,
        now_us: 0,
        queue: BTreeMap::new(),
        queued: 0,
        open: BTreeMap::new(),
        calls: 0,
        clients: Vec::new(),
        events: Vec::new(),
        values: 0,
        order: Vec::new(),
        params,
    };
    generator.set_up();
    generator.run();
    let header = Header {
        format: FORMAT.into(),
        version: FORMAT_VERSION,
        scenario: "make-believe".into(),
        seed,
        members: 3,
        ..Header::default()
    };
    let events = generator.events;
    (History { header, events }, generator.order)
}

impl WorkloadGenerator {
    fn set_up(&mut self) {
        let mut ops = vec![user_add("root", "r"), grant_role("root", "root")];
        for role in ROLES {
            ops.push(Op::RoleAdd { role: role.into() });
            let (key, end) = (format!("/{role}/"), format!("/{role}0"));
            ops.push(grant_permission(role, GrantKind::Readwrite, &key, &end));
        }
        for (number, user) in USERS.iter().enumerate() {
            ops.push(user_add(user, "p"));
            ops.push(grant_role(user, ROLES[number % ROLES.len()]));
        }
        ops.push(Op::AuthEnable {});
        self.clients.push(WorkloadClient::default());
        for op in ops {
            let call = self.send(0, None, op, false);
            self.decide(call);
            self.end(call);
        }
        self.clients.clear();
        for number in 0..self.params.clients {
            let user = if number % 4 == 0 {
                "root"
            } else {
                let index = self.rng.below(USERS.len() as u64);
                USERS[usize::try_from(index).unwrap_or(0)]
            };
            self.clients.push(WorkloadClient {
                token: None,
                user,
                password: if user == "root" { "r" } else { "p" }.into(),
            });
        }
    }

    fn run(&mut self) {
        self.calls = 0;
        for client in 0..self.clients.len() {
            self.schedule_within(10_000, ScheduledStep::Send, client);
        }
        while let Some(((at, _), (step, client))) = self.queue.pop_first() {
            self.now_us = at;
            match step {
                ScheduledStep::Send if self.calls >= self.params.calls => {}
                ScheduledStep::Send => {
                    let (token, op) = self.next_call(client);
                    let is_lost = self.rng.chance(self.params.unknown_percent);
                    let call = self.send(client, token, op, is_lost);
                    let first = self.random_latency();
                    // A lost call takes effect before its client times out, afterwards, or never.
                    if !is_lost || self.rng.chance(70) {
                        let late = if is_lost && self.rng.chance(30) {
                            20
                        } else {
                            1
                        };
                        self.schedule_after(first * late, ScheduledStep::Decide(call), client);
                    }
                    let back = self.random_latency();
                    self.schedule_after(first + back + 1, ScheduledStep::End(call), client);
                }
                ScheduledStep::Decide(call) => self.decide(call),
                ScheduledStep::End(call) => {
                    self.end(call);
                    self.schedule_within(4_000, ScheduledStep::Send, client);
                }
            }
        }
    }

    /// Returns a random one-way latency in microseconds: usually up to about 2 ms, sometimes much longer.
    fn random_latency(&mut self) -> u64 {
        let most = if self.rng.chance(10) { 20_000 } else { 2_000 };
        200 + self.rng.below(most)
    }

    fn schedule_within(&mut self, most_us: u64, step: ScheduledStep, client: usize) {
        let wait = self.rng.below(most_us);
        self.schedule_after(wait, step, client);
    }

    fn schedule_after(&mut self, wait_us: u64, step: ScheduledStep, client: usize) {
        self.queued += 1;
        let key = (self.now_us + wait_us, self.queued);
        self.queue.insert(key, (step, client));
    }

    fn push(&mut self, what: What) {
        let at_us = self.now_us;
        self.events.push(Event { at_us, what });
    }

    fn send(&mut self, client: usize, token: Option<u64>, op: Op, is_lost: bool) -> u64 {
        self.calls += 1;
        let call = self.events.len() as u64 + 1; // Unique across the setup and the workload.
        let member = 1 + self.rng.below(3);
        self.push(What::Invoke {
            call,
            client: format!("c{client}").into(),
            member,
            token,
            op: Box::new(op.clone()),
        });
        self.open.insert(
            call,
            InFlightCall {
                client,
                token,
                op,
                answer: None,
                is_lost,
            },
        );
        call
    }

    /// Decides a call against the model, and applies it if it is accepted.
    fn decide(&mut self, call: u64) {
        let Some(mut in_flight) = self.open.remove(&call) else {
            return;
        };
        self.index += 1;
        let answer = match &in_flight.op {
            Op::Login { user, password } => self.log_in(call, user, password),
            op => {
                let caller = in_flight
                    .token
                    .map_or(Caller::Anonymous, |login| Caller::Bearer { login });
                match self.model.apply(self.index, caller, op) {
                    Err(_) if self.should_inject_violation(&in_flight) => {
                        self.params.wrong = false;
                        Ok(self.model.perform(self.index, op))
                    }
                    answer => answer,
                }
            }
        };
        if answer.is_ok() || !in_flight.is_lost {
            self.order.push(call);
        }
        in_flight.answer = Some(answer);
        self.open.insert(call, in_flight);
    }

    fn should_inject_violation(&self, in_flight: &InFlightCall) -> bool {
        let is_put = matches!(in_flight.op, Op::Put { .. });
        self.params.wrong && is_put && !in_flight.is_lost && 2 * self.calls > self.params.calls
    }

    fn log_in(&mut self, call: u64, user: &str, password: &str) -> Result<Reply, Refusal> {
        if !self.model.accounts().is_enabled() {
            return Err(Refusal::NotEnabled);
        }
        if !self.model.accounts().is_password(user, password) {
            return Err(Refusal::AuthFailed);
        }
        self.model
            .issue(self.index, call, user, password, self.index);
        Ok(Reply::default())
    }

    fn end(&mut self, call: u64) {
        let Some(in_flight) = self.open.get(&call) else {
            return;
        };
        let outcome = match &in_flight.answer {
            Some(answer) if !in_flight.is_lost => outcome(answer),
            _ => Outcome::Unknown {
                code: "DeadlineExceeded".into(),
                message: "deadline".into(),
            },
        };
        let client = &mut self.clients[in_flight.client];
        match (&in_flight.op, &outcome) {
            (Op::Login { .. }, Outcome::Ok(_)) => client.token = Some(call),
            (_, Outcome::Refused { message, .. }) if message.contains("invalid auth token") => {
                client.token = None;
            }
            _ => {}
        }
        if in_flight.answer.is_some() {
            self.open.remove(&call);
        }
        self.push(What::Return { call, outcome });
    }

    fn next_call(&mut self, client: usize) -> (Option<u64>, Op) {
        let WorkloadClient {
            token,
            user,
            ref password,
        } = self.clients[client];
        let login = Op::Login {
            user: user.into(),
            password: password.as_str().into(),
        };
        match token {
            None if user != "root" && self.rng.chance(30) => {
                // The password may have been changed, so guess one of the three possible values.
                let password = self.rng.pick(&["p", "q", "s"]).to_owned();
                self.clients[client].password.clone_from(&password);
                let (user, password) = (user.into(), password.into());
                (None, Op::Login { user, password })
            }
            None => (None, login),
            Some(_) if self.rng.chance(2) => (None, login),
            Some(_) if self.rng.chance(3) => (token, Op::AuthStatus {}),
            Some(_) if user == "root" && self.rng.chance(30) => (token, self.admin_call()),
            Some(_) => (token, self.data_call()),
        }
    }

    fn admin_call(&mut self) -> Op {
        let user = self.rng.pick(&USERS);
        let role = self.rng.pick(&ROLES);
        let password = self.rng.pick(&["p", "q", "s"]);
        let kinds = [GrantKind::Read, GrantKind::Write, GrantKind::Readwrite];
        let kind = kinds[usize::try_from(self.rng.below(3)).unwrap_or(0)];
        let key = self.rng.pick(&KEYS);
        match self.rng.below(100) {
            0..22 => grant_role(user, role),
            22..40 => Op::RevokeRole {
                user: user.into(),
                role: role.into(),
            },
            40..50 => Op::ChangePassword {
                user: user.into(),
                password: password.into(),
            },
            50..56 => Op::UserDelete { user: user.into() },
            56..66 => user_add(user, password),
            66..76 => grant_permission(role, kind, key, ""),
            76..82 => Op::RevokePermission {
                role: role.into(),
                key: key.into(),
                range_end: Text::default(),
            },
            82..84 => Op::RoleDelete { role: role.into() },
            84..88 => Op::RoleAdd { role: role.into() },
            88..94 => Op::UserGet { user: user.into() },
            94..97 => Op::RoleGet { role: role.into() },
            97..99 => Op::UserList {},
            _ => Op::AuthEnable {},
        }
    }

    fn data_call(&mut self) -> Op {
        let key = self.rng.pick(&KEYS);
        self.values += 1;
        let value = self.values.to_string();
        match self.rng.below(20) {
            0 => Op::Delete {
                key: key.into(),
                range_end: Text::default(),
                prev_kv: self.rng.chance(50),
            },
            1 => Op::Txn {
                compare: vec![Compare {
                    key: key.into(),
                    equals: Operand::Version(1),
                }],
                success: vec![put(key, &value)],
                failure: vec![get(key, "")],
            },
            2 => get("/app/", "/app0"),
            3..12 => get(key, ""),
            _ => put(key, &value),
        }
    }
}

fn outcome(answer: &Result<Reply, Refusal>) -> Outcome {
    match answer {
        Ok(reply) => Outcome::Ok(Box::new(reply.clone())),
        Err(refusal) => Outcome::Refused {
            code: "FailedPrecondition".into(),
            message: format!("etcdserver: {}", refusal.text()).into(),
        },
    }
}

fn put(key: &str, value: &str) -> Op {
    Op::Put {
        key: key.into(),
        value: value.into(),
        prev_kv: false,
        lease: 0,
    }
}

fn get(key: &str, range_end: &str) -> Op {
    Op::Get {
        key: key.into(),
        range_end: range_end.into(),
        serializable: false,
        limit: 0,
        revision: 0,
        count_only: false,
        in_parts: false,
    }
}

fn user_add(user: &str, password: &str) -> Op {
    Op::UserAdd {
        user: user.into(),
        password: password.into(),
    }
}

fn grant_role(user: &str, role: &str) -> Op {
    Op::GrantRole {
        user: user.into(),
        role: role.into(),
    }
}

fn grant_permission(role: &str, kind: GrantKind, key: &str, range_end: &str) -> Op {
    Op::GrantPermission {
        role: role.into(),
        grant: Grant {
            kind,
            key: key.into(),
            range_end: range_end.into(),
        },
    }
}
