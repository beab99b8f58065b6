//! Generates key-value histories of any size from a seed. Each call lasts for some time and takes effect at one point
//! within it.

use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Size and contents of a generated history.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Size {
    pub(crate) clients: u64,
    pub(crate) calls: u64,
    pub(crate) keys: u64,
    /// Percentage of responses that are lost.
    pub(crate) lost: u64,
    /// Whether one get near the end returns a wrong value, derived from the key's previous value.
    pub(crate) is_wrong: bool,
}

/// Seeded xorshift random number generator.
struct Numbers(u64);

impl Numbers {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) % bound
    }
}

/// A call in progress.
struct Call {
    function: &'static str,
    key: u64,
    value: String,
}

/// Next step of a client.
enum Next {
    Invoke,
    TakeEffect(Call),
    Return(Call),
}

/// Generates a history as EDN, one event per line.
pub(crate) fn history(seed: u64, size: Size) -> String {
    let mut numbers = Numbers(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let mut text = String::new();
    let (mut store, mut before): (BTreeMap<u64, String>, BTreeMap<u64, String>) =
        Default::default();
    // Pending steps by time and client. A client that loses a response continues under a new id.
    let mut next: BTreeMap<(u64, u64), Next> = BTreeMap::new();
    for client in 0..size.clients {
        next.insert((numbers.below(100), client), Next::Invoke);
    }
    let (mut calls, mut names, mut is_wrong) = (0, size.clients, size.is_wrong);
    while let Some(((time, client), what)) = next.pop_first() {
        let later = time + 1 + numbers.below(100);
        match what {
            Next::Invoke if calls == size.calls => {}
            Next::Invoke => {
                let function = match numbers.below(4) {
                    0 => "put",
                    1 => "append",
                    _ => "get",
                };
                let (key, value) = (numbers.below(size.keys), format!("{calls} "));
                calls += 1;
                let value = if function == "get" {
                    String::new()
                } else {
                    value
                };
                let call = Call {
                    function,
                    key,
                    value,
                };
                line(&mut text, client, "invoke", &call);
                next.insert((later, client), Next::TakeEffect(call));
            }
            Next::TakeEffect(mut call) => {
                let held = store.entry(call.key).or_default();
                match call.function {
                    "put" => before.insert(call.key, std::mem::replace(held, call.value.clone())),
                    "append" => {
                        before.insert(call.key, held.clone());
                        held.push_str(&call.value);
                        None
                    }
                    _ => {
                        call.value.clone_from(held);
                        None
                    }
                };
                next.insert((later, client), Next::Return(call));
            }
            Next::Return(_) if numbers.below(100) < size.lost => {
                next.insert((later, names), Next::Invoke);
                names += 1;
            }
            Next::Return(mut call) => {
                if is_wrong && call.function == "get" && calls > size.calls * 9 / 10 {
                    call.value = format!("{}x", before.get(&call.key).map_or("", |it| it));
                    is_wrong = false;
                }
                line(&mut text, client, "ok", &call);
                next.insert((later, client), Next::Invoke);
            }
        }
    }
    text
}

fn line(text: &mut String, client: u64, stage: &str, call: &Call) {
    let Call {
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
    .expect("a String takes everything");
}
