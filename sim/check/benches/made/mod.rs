//! Generates key-value histories of any size from a seed. Each call lasts for some time and takes effect at one point
//! within it.

use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Parameters that set the size and the contents of a generated history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HistoryGeneratorParams {
    pub(crate) clients: u64,
    pub(crate) calls: u64,
    pub(crate) keys: u64,
    /// Percentage of responses that are lost.
    pub(crate) lost: u64,
    /// Whether to make the history non-linearizable: one get near the end then returns a value that was never written.
    pub(crate) is_wrong: bool,
}

/// Seeded xorshift random number generator.
struct XorshiftRng(u64);

impl XorshiftRng {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) % bound
    }
}

/// A generated key-value call that has been sent and has not returned yet.
struct CallInProgress {
    function: &'static str,
    key: u64,
    value: String,
}

/// The next action of a client in a generated history: it sends a call, the call takes effect, or the call returns.
enum NextClientAction {
    Invoke,
    TakeEffect(CallInProgress),
    Return(CallInProgress),
}

/// Generates a history in Jepsen's EDN format, one event per line.
pub(crate) fn history(seed: u64, size: HistoryGeneratorParams) -> String {
    let mut rng = XorshiftRng(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let mut text = String::new();
    let (mut store, mut before): (BTreeMap<u64, String>, BTreeMap<u64, String>) =
        Default::default();
    // Pending steps by time and client. A client that loses a response continues under a new id.
    let mut next: BTreeMap<(u64, u64), NextClientAction> = BTreeMap::new();
    for client in 0..size.clients {
        next.insert((rng.below(100), client), NextClientAction::Invoke);
    }
    let (mut calls, mut next_client, mut is_wrong) = (0, size.clients, size.is_wrong);
    while let Some(((time, client), step)) = next.pop_first() {
        let later = time + 1 + rng.below(100);
        match step {
            NextClientAction::Invoke if calls == size.calls => {}
            NextClientAction::Invoke => {
                let function = match rng.below(4) {
                    0 => "put",
                    1 => "append",
                    _ => "get",
                };
                let (key, value) = (rng.below(size.keys), format!("{calls} "));
                calls += 1;
                let value = if function == "get" {
                    String::new()
                } else {
                    value
                };
                let call = CallInProgress {
                    function,
                    key,
                    value,
                };
                write_event(&mut text, client, "invoke", &call);
                next.insert((later, client), NextClientAction::TakeEffect(call));
            }
            NextClientAction::TakeEffect(mut call) => {
                let current = store.entry(call.key).or_default();
                match call.function {
                    "put" => {
                        before.insert(call.key, std::mem::replace(current, call.value.clone()))
                    }
                    "append" => {
                        before.insert(call.key, current.clone());
                        current.push_str(&call.value);
                        None
                    }
                    _ => {
                        call.value.clone_from(current);
                        None
                    }
                };
                next.insert((later, client), NextClientAction::Return(call));
            }
            NextClientAction::Return(_) if rng.below(100) < size.lost => {
                next.insert((later, next_client), NextClientAction::Invoke);
                next_client += 1;
            }
            NextClientAction::Return(mut call) => {
                if is_wrong && call.function == "get" && calls > size.calls * 9 / 10 {
                    call.value = format!(
                        "{}x",
                        before
                            .get(&call.key)
                            .map_or("", |value_before| value_before)
                    );
                    is_wrong = false;
                }
                write_event(&mut text, client, "ok", &call);
                next.insert((later, client), NextClientAction::Invoke);
            }
        }
    }
    text
}

fn write_event(text: &mut String, client: u64, stage: &str, call: &CallInProgress) {
    let CallInProgress {
        function,
        key,
        value,
    } = call;
    let value = match (*function, stage) {
        ("get", "invoke") => "nil".to_owned(),
        _ => format!("\"{value}\""),
    };
    writeln!(
        text,
        "{{:process {client}, :type :{stage}, :f :{function}, :key \"{key}\", :value {value}}}"
    )
    .expect("writing to a String cannot fail");
}
