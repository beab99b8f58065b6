//! Compares what happened with the model. Every measurement covers the whole run and all members, so it also shows
//! that a fault does nothing before its start, after its end, or beyond its reach.

use crate::model::{CLIENTS, Effect::*, FOREVER, Model, failed_member, latest};
use crate::probes::{Call, ETCD, HEARTBEAT, JWT_TTL_S, LATENCY, Observations, READ_TIMEOUT};
use gatehouse_judge::record::{FaultEvent, HistoryEventKind as Event};
use gatehouse_sim::plan::Fault;
use std::collections::BTreeMap;

/// Longest sync of a healthy disk.
const SYNC: i64 = 5;
/// Longest boot with a healthy disk and network.
const BOOT: i64 = 50;

type Measured = Result<(), String>;

macro_rules! require {
    ($condition:expr, $($message:tt)*) => {
        $condition.then_some(()).ok_or_else(|| format!($($message)*))?
    };
}

/// Returns the first observation that contradicts `faults`.
pub(crate) fn compare(faults: &[Fault], seen: &Observations) -> Measured {
    let model = Model::new(faults, seen);
    let own: &[fn(&Model, &Observations) -> Measured] = match *ETCD {
        Some(_) => &[local_reads, rates, forwarded_writes, replication],
        None => &[
            local_reads,
            rates,
            raft_messages,
            boots,
            syncs,
            ticks,
            wall_clocks,
        ],
    };
    own.iter().try_for_each(|measure| measure(&model, seen))
}

/// A serializable read takes one round trip, and one more if it must connect. A refusal takes one.
fn local_reads(model: &Model, seen: &Observations) -> Measured {
    for (previous, call) in seen.calls("reader") {
        let Call {
            member,
            sent,
            returned,
            ..
        } = *call;
        let path = [CLIENTS, member, CLIENTS, member, CLIENTS];
        let [once, twice] = [3, 5].map(|length| model.arrival(&path[..length], sent));
        let deadline = sent + READ_TIMEOUT;
        let mut deaths = model.0.iter().filter(|it| it.effect == Down(member));
        if call.failed_with("connection lost") {
            let is_close =
                deaths.any(|it| model.arrival(&path[1..3], it.start).contains(&returned));
            let may_exit =
                [Unwritable(member), Destroyed(member)].map(|it| model.has(it, sent, returned));
            require!(
                is_close || may_exit.contains(&true),
                "no close is due: {call:?}"
            );
            continue;
        }
        let has_died = deaths.any(|it| (previous.sent..sent).contains(&it.start));
        let was_connected = previous.returned - previous.sent <= 2 * LATENCY + 1;
        let must_connect = has_died && was_connected && call.error.is_none();
        let earliest = *if must_connect { &twice } else { &once }.start();
        require!(
            returned >= deadline.min(earliest),
            "returned before {earliest}: {call:?}"
        );
        if model.wait(sent, |it| it == Down(member)) > *once.end() + 1 {
            // The end of another fault can boot a member whose disk still fails.
            let is_timely =
                returned <= *once.end() + 1 || model.has(Unwritable(member), sent, returned);
            require!(
                call.error.is_some() && is_timely,
                "not refused in {once:?}: {call:?}"
            );
        } else if model.is_up(member, previous.sent, returned) {
            let due = *if previous.error.is_some() {
                twice
            } else {
                once
            }
            .end();
            require!(
                returned <= due && (call.error.is_none() || returned >= deadline),
                "not served by {due}: {call:?}"
            );
        } else if model.during(sent - BOOT, returned).next().is_none() {
            require!(
                !call.failed_with("not sent"),
                "cannot connect after the boot: {call:?}"
            );
        }
    }
    Ok(())
}

/// Each raft message arrives on time, which includes that a backlog drains at once.
fn raft_messages(model: &Model, seen: &Observations) -> Measured {
    require!(!seen.messages.is_empty(), "no raft messages");
    for message in &seen.messages {
        let (link, sent) = (message.link, message.sent);
        let runs = model.wait(sent - 1, |it| it == Down(link[0]) || it == Paused(link[0]));
        require!(runs <= sent + 1, "the sender is not running: {message:?}");
        let (mut delay, mut may_be_lost) = (0, false);
        for effect in model.during(sent - 1, sent + 1) {
            if let Fates(fates) = effect {
                delay += fates.ms.high.cast_signed();
                may_be_lost |= fates.lost > 0.0;
            }
        }
        let written = model.wait(sent + delay + 1, |it| it == Paused(link[0]));
        let (earliest, due) = (
            *model.arrival(&link, sent).start(),
            *model.arrival(&link, written).end(),
        );
        let due = due.max(*model.arrival(&link, sent).end());
        // Followers may have no connection to each other yet.
        let is_connected = link.contains(&1) && link.iter().all(|it| model.is_up(*it, sent, due));
        let is_timely = message.arrived.map_or(may_be_lost, |at| at <= due) || !is_connected;
        require!(
            is_timely && message.arrived.is_none_or(|at| at >= earliest),
            "not within {earliest}..={due}: {message:?}"
        );
    }
    Ok(())
}

/// The shares of lost and late messages are plausible in each period with the same effects.
fn rates(model: &Model, seen: &Observations) -> Measured {
    let mut samples = BTreeMap::new();
    let mut count = |name, at, rate: f64, hits: i64, trials: i64| {
        let period = model
            .0
            .iter()
            .flat_map(|it| [it.start, it.end])
            .filter(|it| *it <= at)
            .max();
        let sample = samples.entry((name, period)).or_insert((rate, 0.0, 0.0));
        *sample = (rate, sample.1 + hits as f64, sample.2 + trials as f64);
    };
    for (previous, call) in seen.calls("reader") {
        let (sent, returned) = (call.sent, call.returned);
        let is_plain = previous.error.is_none()
            && call.error.is_none()
            && model.is_up(call.member, sent, returned);
        if let Some(rate) = latest!(model, sent, Loss(rate) => rate)
            && is_plain
            && model.is_steady(sent, returned)
        {
            let round_trip = 2 * latest!(model, sent, Latency(ms) => ms).unwrap_or(LATENCY);
            let losses = (returned - sent + 1) / round_trip - 1;
            count("retransmitted", sent, rate, losses, losses + 2);
        }
    }
    for message in &seen.messages {
        let (sent, due) = (
            message.sent,
            *model.arrival(&message.link, message.sent).end(),
        );
        let (kept, punctual) = model
            .during(sent, sent)
            .fold((1.0, 1.0), |shares, it| match it {
                Fates(fates) => (shares.0 * (1.0 - fates.lost), shares.1 * (1.0 - fates.late)),
                _ => shares,
            });
        if kept * punctual < 1.0
            && model.is_steady(sent, due + 30)
            && message
                .link
                .iter()
                .all(|it| model.is_up(*it, sent, due + 30))
        {
            count(
                "lost",
                sent,
                1.0 - kept,
                message.arrived.is_none().into(),
                1,
            );
            if let Some(at) = message.arrived {
                count("late", sent, 1.0 - punctual, (at > due + 20).into(), 1);
            }
        }
    }
    for ((name, period), (rate, hits, trials)) in samples {
        // By the Chernoff bound, a correct rate fails this with a probability below one in a million.
        let term = |n: f64, p: f64| {
            if n > 0.0 {
                n * (n / trials / p).ln()
            } else {
                0.0
            }
        };
        let surprise = term(hits, rate) + term(trials - hits, 1.0 - rate);
        require!(
            surprise < 15.0,
            "{hits} of {trials} {name} from {period:?} on, at a rate of {rate}"
        );
    }
    Ok(())
}

/// A member boots when its last outage ends, and at no other time.
fn boots(model: &Model, seen: &Observations) -> Measured {
    for member in 1..=5 {
        let outages = model
            .0
            .iter()
            .filter(|it| it.effect == Down(member) && it.end < FOREVER);
        let due = Vec::from_iter(outages.map(|it| {
            let boot = model.wait(it.end, |it| it == Down(member));
            let delays = |it| !matches!(it, Alone(_) | Destroyed(_));
            boot - 1..=model.wait(boot + BOOT, delays) + BOOT
        }));
        let mut attempts = Vec::new();
        for (at, event) in &seen.events {
            if matches!(event, Event::Started { member: it, .. } if *it == member) {
                require!(
                    due.iter().any(|it| it.contains(at)) && !model.has(Destroyed(member), *at, *at),
                    "n{member} started at {at}"
                );
                attempts.push(*at);
            } else if FaultEvent::of(event).and_then(failed_member) == Some(member) {
                let has_cause =
                    |it| [Destroyed(member), Unwritable(member), Alone(1)].contains(&it);
                require!(
                    model.during(at - BOOT, *at).any(has_cause),
                    "at {at}: {event:?}"
                );
                attempts.push(*at);
            }
        }
        // A lost member "may never start again", so it needs no second attempt after its disk has failed.
        let is_given_up =
            model.is_lost(member, FOREVER - 1) && model.has(Unwritable(member), 0, FOREVER);
        for boot in due.iter().filter(|_| !is_given_up) {
            require!(
                attempts.iter().any(|at| boot.contains(at)),
                "n{member} did not boot in {boot:?}"
            );
        }
    }
    Ok(())
}

/// A follower acknowledges a new entry one sync after it has received the entry and finished the previous sync.
fn syncs(model: &Model, seen: &Observations) -> Measured {
    for member in 2..=5 {
        let mut responses = seen.sent("app-resp", [member, 1]);
        let Some(mut previous) = responses.next() else {
            continue;
        };
        for response in responses {
            let appends = seen
                .sent("app", [1, member])
                .filter(|it| it.index >= response.index);
            let Some(received) = appends
                .filter_map(|it| it.arrived)
                .min()
                .filter(|_| response.index > previous.index)
            else {
                continue;
            };
            let sent = response.sent;
            let blocks = |it| [Stalled(member), Paused(member), Alone(1)].contains(&it);
            let sync = |at| latest!(model, at, SyncTime(it, ms) if it == member => ms);
            let fastest = (received - 1..=sent)
                .map(|at| sync(at).unwrap_or(0))
                .min()
                .unwrap_or(0);
            let slowest = (received - 30..=sent).filter_map(sync).fold(SYNC, i64::max);
            let writable = model.wait(received - 1, |it| it == Unwritable(member));
            let earliest = model.wait(writable, blocks).max(received + fastest) - 1;
            let synced = received.max(previous.sent) + slowest;
            let due = match model.is_steady(received, sent) {
                true => synced + 2,
                false => model.wait(synced + 2, blocks) + 2 * slowest,
            };
            // After a lost or late append, the follower rejects entries until the leader has sent them again.
            let has_gap = model
                .during(received - 100, sent)
                .any(|it| matches!(it, Fates(_)));
            let is_timely = sent <= due || has_gap || !model.is_up(member, received, sent);
            require!(
                sent >= earliest && is_timely,
                "not synced within {earliest}..={due}: {response:?}"
            );
            previous = response;
        }
    }
    Ok(())
}

/// The leader sends a heartbeat at each tick of its own clock.
fn ticks(model: &Model, seen: &Observations) -> Measured {
    // Logins cause additional heartbeats.
    if seen.calls("signer").next().is_some() {
        return Ok(());
    }
    for beats in Vec::from_iter(seen.sent("heartbeat", [1, 2]).map(|it| it.sent)).windows(9) {
        let rate = |at| 1_000_000 + latest!(model, at, Drift(1, ppm) => ppm).unwrap_or(0);
        let elapsed = (beats[0]..beats[8]).map(rate).sum::<i64>() / 1_000_000;
        // So does a member that catches up.
        let is_quiet = (1..=4).all(|it| model.is_up(it, beats[0], beats[8]));
        require!(
            (elapsed - 8 * HEARTBEAT).abs() <= SYNC + 2 || !is_quiet,
            "heartbeats at {beats:?}"
        );
    }
    Ok(())
}

/// A JWT expires one TTL after its login, in whole seconds of the signer's wall clock.
fn wall_clocks(model: &Model, seen: &Observations) -> Measured {
    for (_, event) in &seen.events {
        if let Event::Signed(jwt) = event
            && let Some((_, call)) = seen.calls("signer").find(|(_, it)| it.number == jwt.call)
        {
            let signed = jwt.expires_us / 1000 - JWT_TTL_S * 1000 - seen.origin;
            let clock = |at| {
                at + latest!(model, at, Offset(it, ms) if it == call.member => ms).unwrap_or(0)
            };
            require!(
                (call.sent..=call.returned).any(|at| (clock(at) - signed).abs() <= 1000),
                "signed at {signed}: {call:?}"
            );
        }
    }
    Ok(())
}

/// A write goes through the leader, which commits it with n2. This shows the links of etcd, whose messages are not recorded.
fn forwarded_writes(model: &Model, seen: &Observations) -> Measured {
    for (previous, call) in seen.calls("writer").filter(|(_, it)| it.sent > 100) {
        let mut path = vec![CLIENTS, call.member, 1, 2, 1, call.member, CLIENTS];
        path.dedup();
        let due = model.arrival(&path, call.sent);
        let is_connected =
            previous.error.is_none() && model.is_up(call.member, previous.sent, call.returned);
        require!(
            !is_connected || call.error.is_none() && due.contains(&call.returned),
            "not served in {due:?}: {call:?}"
        );
    }
    Ok(())
}

/// A follower of etcd applies an entry one message after the leader, which shows the direction of a fault.
fn replication(model: &Model, seen: &Observations) -> Measured {
    let mut committed = BTreeMap::new();
    for (at, event) in seen.events.iter().filter(|(at, _)| *at > 100) {
        match *event {
            Event::Reached {
                member: 1, index, ..
            } => _ = committed.insert(index, *at),
            Event::Reached { member, index, .. } if committed.contains_key(&index) => {
                let due = model.arrival(&[1, member], committed[&index]);
                require!(
                    due.contains(at) || !model.is_up(member, committed[&index], *at),
                    "n{member} applied {index} at {at}, not in {due:?}"
                );
            }
            _ => {}
        }
    }
    Ok(())
}
