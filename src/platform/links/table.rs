//! The table of links of the simulation on the current thread.

use super::conditions::{Conditions, LinkFault, LinkFaultId};
use super::pipe::{Pipe, SharedPipe, lock};
use crate::platform::random_streams;
use crate::platform::seeded_rng::SeededRng;
use madsim::net::NetSim;
use madsim::task::NodeId;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

struct Table {
    conditions: Conditions,
    hosts: BTreeMap<IpAddr, NodeId>,
    pipes: Vec<Weak<Mutex<Pipe>>>,
}

thread_local! {
    static TABLE: RefCell<Option<Table>> = const { RefCell::new(None) };
}

fn with_table<T>(access: impl FnOnce(&mut Table) -> T) -> T {
    TABLE.with_borrow_mut(|table| access(table.as_mut().expect("the links are installed")))
}

impl Table {
    fn update_pipes(&mut self, powered_off: Option<NodeId>) {
        for pipe in self.pipes.iter().filter_map(Weak::upgrade) {
            let mut pipe = lock(&pipe);
            pipe.update(&mut self.conditions);
            if powered_off == Some(pipe.link.0) {
                pipe.discard_waiting();
            }
        }
    }
}

/// Takes over the timing of the current simulation's network. `loss` must be below 1. Each connection gets a random
/// stream of its own, and so do the timers of each machine. The thread must not run another simulation afterwards.
pub fn install(latency: Range<Duration>, loss: f64) {
    random_streams::install();
    let no_latency = Duration::ZERO..Duration::from_nanos(1);
    NetSim::current().update_config(|config| config.send_latency = no_latency);
    TABLE.set(Some(Table {
        conditions: Conditions {
            latency,
            loss,
            faults: Vec::new(),
            hits: Vec::new(),
        },
        hosts: BTreeMap::new(),
        pipes: Vec::new(),
    }));
}

/// Registers a machine that accepts connections.
pub fn add_host(address: IpAddr, node: NodeId) {
    with_table(|table| table.hosts.insert(address, node));
}

/// Puts `fault` in force until [`end`].
pub fn begin(fault: LinkFault) -> LinkFaultId {
    let powered_off = match fault {
        LinkFault::PowerOff(node) => Some(node),
        _ => None,
    };
    with_table(|table| {
        let id = LinkFaultId(table.conditions.hits.len());
        table.conditions.hits.push(false);
        table.conditions.faults.push((id, fault));
        table.update_pipes(powered_off);
        id
    })
}

/// Ends a fault. The segments that it held back leave now, unless another fault holds them too.
pub fn end(id: LinkFaultId) {
    with_table(|table| {
        table.conditions.faults.retain(|(other, _)| *other != id);
        table.update_pipes(None);
    });
}

/// Returns whether a fault has affected any traffic.
pub fn has_hit(id: LinkFaultId) -> bool {
    with_table(|table| table.conditions.hits[id.0])
}

/// Returns the pipes to and from `address` for a new connection, or `None` if the table does not have that host.
pub(super) fn open(address: SocketAddr, name: &str) -> Option<[SharedPipe; 2]> {
    TABLE.with_borrow_mut(|table| {
        let table = table.as_mut()?;
        let (client, server) = (madsim::plugin::node(), *table.hosts.get(&address.ip())?);
        let mut rng = random_streams::next(format_args!("connection {name} to {address}"))?;
        table.pipes.retain(|pipe| pipe.strong_count() > 0);
        Some([(client, server), (server, client)].map(|link| {
            let pipe = Pipe::new(link, SeededRng::new(rng.next()), &table.conditions);
            let pipe = Arc::new(Mutex::new(pipe));
            table.pipes.push(Arc::downgrade(&pipe));
            pipe
        }))
    })
}

pub(super) fn send(pipe: &SharedPipe, data: &[u8]) {
    with_table(|table| lock(pipe).send(data, &mut table.conditions));
}

pub(super) fn is_open(pipe: &SharedPipe) -> bool {
    with_table(|table| table.conditions.is_open(lock(pipe).link))
}
