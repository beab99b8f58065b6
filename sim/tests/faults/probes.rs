//! Runs faults against probing clients, on a network with a fixed latency whose leader is n1, and reads the history.

use crate::table::name_of;
use gatehouse_judge::record::{
    FaultEvent, History, HistoryEventKind as Event, Outcome, RaftMessageDeliveryOutcome,
    RaftMessageGroup,
};
use gatehouse_sim::etcd::{Etcd, EtcdSettings};
use gatehouse_sim::fuzz::unsupported_on_etcd;
use gatehouse_sim::plan::{Fault, Plan};
use gatehouse_sim::run::{RunOptions, run};
use std::collections::BTreeMap;
use std::env;
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};

pub(crate) const LATENCY: i64 = 2;
pub(crate) const HEARTBEAT: i64 = 20;
pub(crate) const READ_TIMEOUT: i64 = 120;
pub(crate) const JWT_TTL_S: i64 = 3600;
/// Time that a member may take after a boot to reconnect and catch up.
pub(crate) const RECOVERY: i64 = 500;

pub(crate) static ETCD: LazyLock<Option<Arc<Etcd>>> = LazyLock::new(|| {
    let mut settings = EtcdSettings::default();
    settings.source = env::var("GATEHOUSE_SIMULATED_ETCD").ok()?;
    let below = |name, path| Some(PathBuf::from(env::var_os(name)?).join(path));
    let cache = below("GATEHOUSE_CACHE", "etcd")
        .or_else(|| below("XDG_CACHE_HOME", "gatehouse/etcd"))
        .or_else(|| below("HOME", ".cache/gatehouse/etcd"));
    Some(Arc::new(
        Etcd::build(settings, &cache.unwrap(), &|_| ()).unwrap(),
    ))
});

/// Returns a plan with `faults` and the probes that they need, or `None` if they are not measured on this server.
pub(crate) fn plan(faults: &[Fault]) -> Option<Plan> {
    let count = |name| {
        faults
            .iter()
            .filter(|it| name_of(&it.kind).starts_with(name))
            .count()
    };
    let only_with = |name, text| if count(name) > 0 { text } else { "" };
    let members = 1 + 2 * (count("disk-rot") + count("disk-loss")).max(1);
    let (spares, add) = (count("join"), only_with("join", "{do='member-add',new=4},"));
    let auth = "{do='user-add',user='root',password='p'},{do='grant-role',user='root',role='root'},
        {do='auth-enable'}";
    let (auth, login) = (
        only_with("clock-jump", auth),
        "do='login',user='root',password='p'",
    );
    let mut text = format!(
        "version=1\nname='faults'\nnetwork.latency_ms={LATENCY}
        setup=[{{do='put',key='k',value='0'}},{{do='move-leader',to=1,member='leader'}},
            {add}{{do='get',key='k',member=1}},{auth}]
        [cluster]\nmembers={members}\nspares={spares}\nheartbeat_ms={HEARTBEAT}\nmax_staleness_ms='off'\n"
    );
    let mut first = "do='get',key='k',serializable=true";
    if !auth.is_empty() {
        text += &format!(
            "signed_tokens={{method='HS256',ttl_s={JWT_TTL_S}}}\n[liveness]\nuser='root'\npassword='p'\n"
        );
        first = login;
    }
    let ends = faults
        .iter()
        .map(|it| it.when.at_ms.low + it.when.for_ms.map_or(0, |ms| ms.low));
    let length = ends.max().unwrap_or(0).cast_signed() + RECOVERY;
    let mut client = |name, member, step: &str, pause| {
        let steps = format!(
            "{{{first}}},{{{step},after_ms={pause},repeat={}}}",
            length / (pause + 2 * LATENCY)
        );
        text += &format!("[[client]]\nname='{name}{member}'\nmember={member}\nsteps=[{steps}]\n");
    };
    // On a full disk, each write must need a new block.
    let value = "v".repeat(1 + 4096 * count("disk-full"));
    let put = format!("do='put',key='w',value='{value}'");
    let read = format!("do='get',key='k',serializable=true,timeout_ms={READ_TIMEOUT}");
    for member in 1..=3 + spares {
        let is_dense = member >= 3 || count("loss") > 0;
        client("reader", member, &read, if is_dense { 23 } else { 97 });
        if member == 1 || member == 3 + spares && ETCD.is_some() {
            client("writer", member, &put, 47);
        }
        if member > 1 && !auth.is_empty() {
            client("signer", member, login, 40);
        }
    }
    let mut plan: Plan = toml::from_str(&text).unwrap();
    plan.faults = faults.to_vec();
    (ETCD.is_none() || count("clock") == 0 && unsupported_on_etcd(&plan).is_empty()).then_some(plan)
}

pub(crate) fn simulate(plan: &Plan) -> History {
    plan.check().unwrap();
    let seed = env::var("GATEHOUSE_SEED").map_or(1, |seed| seed.parse().unwrap());
    let options = RunOptions {
        etcd: ETCD.clone(),
        ..RunOptions::default()
    };
    run(&Arc::new(plan.clone()), seed, &options).history
}

#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) number: u64,
    pub(crate) member: u64,
    pub(crate) sent: i64,
    pub(crate) returned: i64,
    pub(crate) error: Option<String>,
}

impl Call {
    pub(crate) fn failed_with(&self, prefix: &str) -> bool {
        self.error.as_ref().is_some_and(|it| it.starts_with(prefix))
    }
}

#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) link: [u64; 2],
    pub(crate) kind: String,
    /// The last log index that the message carries or acknowledges.
    pub(crate) index: u64,
    pub(crate) sent: i64,
    pub(crate) arrived: Option<i64>,
}

/// The part of a history in which the clients run.
#[derive(Default)]
pub(crate) struct Observations {
    /// Time in the history at which the clients start.
    pub(crate) origin: i64,
    pub(crate) events: Vec<(i64, Event)>,
    pub(crate) messages: Vec<Message>,
    pub(crate) omitted: Vec<String>,
    calls: BTreeMap<String, Vec<Call>>,
}

impl Observations {
    pub(crate) fn of(plan: &Plan) -> Observations {
        let History { header, events } = simulate(plan);
        let ms = |us: u64| us.cast_signed() / 1000;
        let first = events.iter().find(
            |it| matches!(&it.what, Event::Invoke { client, .. } if client.starts_with("reader")),
        );
        let origin = ms(first
            .unwrap_or_else(|| panic!("the setup failed: {:?}", events.last()))
            .at_us);
        let end = ms(events
            .iter()
            .find(|it| it.what == Event::Healed)
            .unwrap()
            .at_us)
            - origin;
        let mut seen = Observations {
            origin,
            omitted: header.omitted,
            ..Observations::default()
        };
        let mut pending = BTreeMap::new();
        for event in events {
            let at = ms(event.at_us) - origin;
            match event.what {
                Event::Invoke {
                    call,
                    client,
                    member,
                    ..
                } => {
                    pending.insert(call, (client.to_string(), member, at));
                }
                Event::Return {
                    call: number,
                    outcome,
                } => {
                    let (client, member, sent) = pending.remove(&number).unwrap();
                    let error = match outcome {
                        Outcome::Ok(_) => None,
                        // A forced new cluster answers, but rejects the earlier tokens.
                        Outcome::Refused { code, .. } if code == "Unauthenticated" => None,
                        Outcome::Refused { message, .. } | Outcome::Unknown { message, .. } => {
                            Some(message.to_string())
                        }
                    };
                    seen.calls.entry(client).or_default().push(Call {
                        number,
                        member,
                        sent,
                        returned: at,
                        error,
                    });
                }
                Event::Messages { messages } => messages.iter().for_each(|group| seen.add(group)),
                what if (0..end).contains(&at) => seen.events.push((at, what)),
                _ => {}
            }
        }
        // The first messages of a new leader can wait for a connection. Only the lost heartbeat responses are recorded.
        seen.messages
            .retain(|it| (100..end - 50).contains(&it.sent) && it.kind != "heartbeat-resp");
        seen.messages.sort_by_key(|it| it.sent);
        seen
    }

    fn add(&mut self, group: &RaftMessageGroup) {
        self.messages
            .extend(group.sent.iter().map(|(sent, outcome)| Message {
                link: [group.from, group.to],
                kind: group.kind.to_string(),
                index: group.index + group.entries,
                sent: sent.cast_signed() - self.origin,
                arrived: match outcome {
                    RaftMessageDeliveryOutcome::Arrived(at) => Some(at.cast_signed() - self.origin),
                    _ => None,
                },
            }));
    }

    /// Returns the calls of the clients whose names begin with `prefix`, each after the call that preceded it.
    pub(crate) fn calls(&self, prefix: &str) -> impl Iterator<Item = (&Call, &Call)> {
        let clients = self
            .calls
            .iter()
            .filter(move |(name, _)| name.starts_with(prefix));
        clients.flat_map(|(_, calls)| calls.iter().zip(&calls[1..]))
    }

    pub(crate) fn sent(&self, kind: &str, link: [u64; 2]) -> impl Iterator<Item = &Message> {
        self.messages
            .iter()
            .filter(move |it| it.kind == kind && it.link == link)
    }

    pub(crate) fn faults(&self) -> impl Iterator<Item = (i64, FaultEvent<&str>)> {
        self.events
            .iter()
            .filter_map(|(at, event)| Some((*at, FaultEvent::of(event)?)))
    }
}
