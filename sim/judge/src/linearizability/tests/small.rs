//! Compares the search with brute force on thousands of small random histories, both valid and invalid.

use super::super::history::{History, Pending};
use super::super::{check, model::Model};
use super::brute::has_order;
use crate::objects::{
    Content, KeyValue, KeyValueAct, KeyValueAnswer, KeyValueCall, Register, RegisterAct,
    RegisterAnswer, RegisterCall,
};
use crate::random::{Random, thorough};
use crate::text::Text;
use crate::verdict::VerdictKind;

/// A model for which random calls and plausible responses can be generated.
trait Draw: Model {
    fn call(random: &mut Random) -> Self::Call;
    fn answer(call: &Self::Call, random: &mut Random) -> Self::Answer;
}

fn value(random: &mut Random) -> Text {
    Text::from(random.pick(&["1", "2", "nil"]))
}

impl Draw for Register {
    fn call(random: &mut Random) -> RegisterCall {
        let act = match random.below(3) {
            0 => RegisterAct::Read,
            1 => RegisterAct::Write(value(random)),
            _ => RegisterAct::Cas {
                from: value(random),
                to: value(random),
            },
        };
        let key = Text::from(random.pick(&["a", "a", "b"]));
        RegisterCall { key, act }
    }

    fn answer(call: &RegisterCall, random: &mut Random) -> RegisterAnswer {
        match call.act {
            RegisterAct::Read => RegisterAnswer::Value(value(random)),
            RegisterAct::Cas { .. } if random.chance(50) => RegisterAnswer::Other,
            _ => RegisterAnswer::Done,
        }
    }
}

impl Draw for KeyValue {
    fn call(random: &mut Random) -> KeyValueCall {
        let letter = |random: &mut Random| Content::from(random.pick(&["x", "y"]));
        let act = match random.below(5) {
            0 | 1 => KeyValueAct::Get,
            2 => KeyValueAct::Put(letter(random)),
            _ => KeyValueAct::Append(letter(random)),
        };
        let key = Text::default();
        KeyValueCall { key, act }
    }

    fn answer(call: &KeyValueCall, random: &mut Random) -> KeyValueAnswer {
        match call.act {
            KeyValueAct::Get => {
                let values = ["", "x", "y", "xy", "yx", "xx", "xyx"];
                KeyValueAnswer::Value(Content::from(random.pick(&values)))
            }
            _ => KeyValueAnswer::Done,
        }
    }
}

/// Generates a history of up to seven calls from three clients.
fn history<M: Draw>(random: &mut Random) -> History<M> {
    let mut history = History::new();
    let mut waiting: [Option<(Pending, M::Answer)>; 3] = [None, None, None];
    for _ in 0..14 {
        let client = usize::try_from(random.below(3)).unwrap();
        match waiting[client].take() {
            None if history.len() < 7 => {
                let call = M::call(random);
                let answer = M::answer(&call, random);
                let pending = history.invoke(format!("client {client}"), call);
                waiting[client] = Some((pending, answer));
            }
            Some((pending, _)) if random.chance(10) => history.withdraw(pending),
            // The response is lost, and the client continues.
            Some(_) if random.chance(15) => {}
            Some((pending, answer)) => history.answer(pending, answer),
            None => {}
        }
    }
    history
}

fn compare<M: Draw + Default>() {
    let model = M::default();
    let (mut right, mut wrong) = (0, 0);
    for seed in 0..thorough(4_000, 400_000) {
        let history = history::<M>(&mut Random(seed));
        let kind = check(&model, &history).kind;
        if kind == VerdictKind::Undecided {
            continue; // No call has a response.
        }
        let expected = has_order(&model, &history);
        assert_eq!(kind == VerdictKind::Ok, expected, "seed {seed}");
        if expected { right += 1 } else { wrong += 1 }
    }
    assert!(right > 300 && wrong > 300, "{right} right, {wrong} wrong");
}

#[test]
fn registers_are_judged_as_by_brute_force() {
    compare::<Register>();
}

#[test]
fn key_value_stores_are_judged_as_by_brute_force() {
    compare::<KeyValue>();
}
