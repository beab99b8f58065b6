//! Schedules the calls of concurrent clients, their processing in the fake cluster, and faults, in virtual time. Each
//! client waits for one call at a time, but a call that timed out may still take effect later.

use super::call::{CallProcessingStage, FakeCall};
use super::client::FakeClients;
use super::cluster::FakeCluster;
use super::operations::choose_weighted;
use super::options::HistoryGeneratorOptions;
use super::recorder::MEMBERS;
use crate::record::{History, HistoryEventKind, Op};
use crate::support::random::Rng;
use std::collections::BTreeMap;

/// Factor by which the processing of a call may be slowed down if the call's response is lost. The slowdown lets such a
/// call take effect after its client has timed out.
const LATE_FACTOR: u64 = 20;

/// An action that the history generator has scheduled for a point in virtual time.
#[derive(Clone, Copy)]
enum ScheduledSyntheticAction {
    /// The client with this index sends its next call.
    Send(usize),
    /// The call with this number moves to its next processing stage, such as from proposed to committed.
    Advance(u64),
    /// The call with this number returns to its client as soon as its response is ready. If the response is lost, the
    /// call times out instead.
    Return(u64),
    Fault,
}

#[derive(Clone, Copy)]
enum SyntheticFaultKind {
    TogglePause,
    Restart,
    TokenEntry,
}

const FAULT_WEIGHTS: &[(u64, SyntheticFaultKind)] = &[
    (4, SyntheticFaultKind::TogglePause),
    (1, SyntheticFaultKind::Restart),
    (6, SyntheticFaultKind::TokenEntry),
];

struct CallScheduler<'a> {
    options: &'a HistoryGeneratorOptions,
    rng: Rng,
    cluster: FakeCluster<'a>,
    clients: FakeClients<'a>,
    /// Scheduled actions, ordered by time in microseconds and then by order of insertion.
    queue: BTreeMap<(u64, u64), ScheduledSyntheticAction>,
    steps_queued: u64,
    /// The calls that are still in progress, keyed by call number. A call stays here until it has returned to its
    /// client and can no longer take effect.
    calls: BTreeMap<u64, FakeCall>,
    /// The index of the client that is waiting for each call to return, keyed by call number.
    waiting: BTreeMap<u64, usize>,
    last_call: u64,
    /// Number of calls that the clients have sent so far. The setup calls, which create the initial users and roles,
    /// are not counted.
    calls_sent: u64,
}

/// Generates the history for `seed`. Also returns the call numbers in the order in which the fake cluster executed the
/// calls. That list includes the calls that took effect although their responses were lost.
pub(crate) fn generate_with(seed: u64, options: &HistoryGeneratorOptions) -> (History, Vec<u64>) {
    let mut scheduler = CallScheduler {
        options,
        rng: Rng(seed),
        cluster: FakeCluster::start(options, Rng(!seed)),
        clients: FakeClients::new(options),
        queue: BTreeMap::new(),
        steps_queued: 0,
        calls: BTreeMap::new(),
        waiting: BTreeMap::new(),
        last_call: 0,
        calls_sent: 0,
    };
    scheduler.set_up();
    scheduler.run();
    scheduler
        .cluster
        .stop()
        .finish(seed, options.token_rules.unwrap_or_default())
}

impl CallScheduler<'_> {
    /// Executes the setup calls, which create the users and roles, one after another. Then schedules the first call of
    /// each client, and the first fault.
    fn set_up(&mut self) {
        for op in self.clients.setup_ops() {
            let mut call = self.invoke(0, None, op, false);
            while call.stage != CallProcessingStage::Answered {
                call.advance(&mut self.cluster);
            }
            self.respond(0, call);
        }
        self.cluster.resume_all();
        for client in 0..self.clients.start(&mut self.rng) {
            let wait_us = self.rng.below(10_000);
            self.schedule(wait_us, ScheduledSyntheticAction::Send(client));
        }
        self.schedule_fault();
    }

    fn run(&mut self) {
        while let Some(((at_us, _), step)) = self.queue.pop_first() {
            let has_sent_all = self.calls_sent >= self.options.calls;
            if has_sent_all && self.options.leaves_calls_open {
                return;
            }
            self.cluster.recorder.now_us = at_us;
            match step {
                ScheduledSyntheticAction::Send(_) if has_sent_all => {}
                ScheduledSyntheticAction::Send(client) => self.send(client),
                ScheduledSyntheticAction::Advance(number) => self.advance(number),
                ScheduledSyntheticAction::Return(number) => self.try_return(number),
                ScheduledSyntheticAction::Fault if has_sent_all => self.cluster.resume_all(),
                ScheduledSyntheticAction::Fault => self.inject_fault(),
            }
        }
    }

    fn schedule(&mut self, wait_us: u64, step: ScheduledSyntheticAction) {
        self.steps_queued += 1;
        let at_us = self.cluster.recorder.now_us + wait_us;
        self.queue.insert((at_us, self.steps_queued), step);
    }

    /// Returns a random one-way latency in microseconds: usually up to about 2 ms, sometimes much longer.
    fn latency_us(&mut self) -> u64 {
        let most = if self.rng.chance(10) { 20_000 } else { 2_000 };
        200 + self.rng.below(most)
    }

    /// Returns a random duration, in microseconds, that a call takes to pass through several processing stages.
    /// `stages` is the number of stages. Examples of stages are proposing the call and committing it.
    fn stages_us(&mut self, stages: u64) -> u64 {
        self.cluster.rng.between(0, stages * self.options.stage_us)
    }

    /// Starts a call from `client` to a randomly chosen member, and records the call's invoke event in the history. If
    /// `is_lost` is true, the client will never receive the response.
    fn invoke(&mut self, client: usize, token: Option<u64>, op: Op, is_lost: bool) -> FakeCall {
        self.last_call += 1;
        let member = self.rng.between(1, MEMBERS);
        self.cluster.recorder.push(HistoryEventKind::Invoke {
            call: self.last_call,
            client: format!("c{client}").into(),
            member,
            token,
            op: Box::new(op.clone()),
        });
        FakeCall {
            number: self.last_call,
            member,
            token,
            op,
            is_token_ignored: false,
            stage: CallProcessingStage::Sent,
            is_lost,
            response: None,
        }
    }

    /// Sends the next call of `client`. Also schedules the call's arrival at a member, and the call's return to the
    /// client.
    fn send(&mut self, client: usize) {
        self.calls_sent += 1;
        if self.calls_sent == self.options.calls / 2 + 1 {
            self.cluster.accepts_next_put = self.options.accepts_rejected_put;
        }
        let (model, rng) = (&self.cluster.model, &mut self.rng);
        let (token, op) = self.clients.next_call(client, model, rng);
        let (lost, out_of) = self.options.lost;
        let is_lost = self.rng.below(out_of) < lost;
        let call = self.invoke(client, token, op, is_lost);
        let number = call.number;
        self.calls.insert(number, call);
        self.waiting.insert(number, client);
        let request_us = self.latency_us();
        // If a call's response is lost, the call may take effect before its client times out, after that, or never.
        if !is_lost || self.rng.chance(70) {
            let is_late = is_lost && self.rng.chance(30);
            let factor = if is_late { LATE_FACTOR } else { 1 };
            self.schedule(
                request_us * factor,
                ScheduledSyntheticAction::Advance(number),
            );
        }
        // Delay the timeout by the duration of two processing stages, so that it can hit a call in any stage.
        let timeout_us = if is_lost { self.stages_us(2) } else { 0 };
        let return_us = request_us + self.latency_us() + timeout_us + 1;
        self.schedule(return_us, ScheduledSyntheticAction::Return(number));
    }

    /// Moves the call with this number to its next processing stage, for example from proposed to committed. If the
    /// option `stage_us` is 0, stages take no time, and the call passes through all of them at once.
    fn advance(&mut self, number: u64) {
        let Some(call) = self.calls.get_mut(&number) else {
            return;
        };
        let was_proposed = matches!(call.stage, CallProcessingStage::Proposed { .. });
        call.advance(&mut self.cluster);
        let is_abandoned = !self.waiting.contains_key(&number);
        if is_abandoned && (was_proposed || call.stage == CallProcessingStage::Answered) {
            self.calls.remove(&number);
        } else if call.stage != CallProcessingStage::Answered {
            if self.options.stage_us == 0 {
                return self.advance(number);
            }
            let is_proposed = matches!(call.stage, CallProcessingStage::Proposed { .. });
            let is_late = call.is_lost && is_proposed && self.cluster.rng.chance(50);
            let wait_us = 1 + self.stages_us(if is_late { LATE_FACTOR } else { 1 });
            self.schedule(wait_us, ScheduledSyntheticAction::Advance(number));
        }
    }

    /// Tries to complete the call with this number. If the call's response is ready or is lost, the call returns to its
    /// client, and the client's next call is scheduled. Otherwise this method schedules itself to run again later.
    fn try_return(&mut self, number: u64) {
        let Some(&client) = self.waiting.get(&number) else {
            return; // A restart has already ended the call.
        };
        let call = &self.calls[&number];
        if call.stage == CallProcessingStage::Answered {
            let call = self
                .calls
                .remove(&number)
                .expect("the scheduled call is still in progress");
            self.respond(client, call);
        } else if call.is_lost {
            self.cluster.recorder.push_return(number, None);
        } else {
            let wait_us = 1 + self.stages_us(1);
            return self.schedule(wait_us, ScheduledSyntheticAction::Return(number));
        }
        self.waiting.remove(&number);
        let wait_us = self.rng.below(4_000);
        self.schedule(wait_us, ScheduledSyntheticAction::Send(client));
    }

    /// Returns an executed call to `client`. If the call's response is lost, the client gets an unknown outcome instead
    /// of the response.
    fn respond(&mut self, client: usize, call: FakeCall) {
        let response = call.response.filter(|_| !call.is_lost);
        if let Some(response) = &response {
            self.clients
                .receive(client, call.number, &call.op, response);
        }
        self.cluster.recorder.push_return(call.number, response);
    }

    fn schedule_fault(&mut self) {
        if let Some(most_us) = self.options.fault_us {
            let wait_us = self.cluster.rng.between(1, most_us);
            self.schedule(wait_us, ScheduledSyntheticAction::Fault);
        }
    }

    fn inject_fault(&mut self) {
        let member = self.cluster.rng.between(1, MEMBERS);
        match choose_weighted(&mut self.cluster.rng, FAULT_WEIGHTS) {
            SyntheticFaultKind::TogglePause => self.cluster.toggle_pause(member),
            SyntheticFaultKind::Restart => self.restart(member),
            SyntheticFaultKind::TokenEntry => {
                if let Some(login) = self.clients.recent_token(&mut self.cluster.rng) {
                    self.cluster.commit_token_entry(login);
                }
            }
        }
        self.schedule_fault();
    }

    /// Restarts a member. All calls that the member was handling time out. A call that the member had already proposed
    /// can still take effect, but the other calls cannot.
    fn restart(&mut self, member: u64) {
        let mut numbers = Vec::new();
        for call in self.calls.values_mut().filter(|call| call.member == member) {
            call.is_lost = true;
            numbers.push((
                call.number,
                matches!(call.stage, CallProcessingStage::Proposed { .. }),
            ));
        }
        for (number, is_proposed) in numbers {
            self.try_return(number);
            if !is_proposed {
                self.calls.remove(&number);
            }
        }
        self.cluster.restart(member);
    }
}
