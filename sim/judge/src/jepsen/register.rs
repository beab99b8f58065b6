//! Decodes `:read`, `:write` and `:cas` events as calls to registers.

use super::calls::{End, Language};
use super::edn::{Form, Kind};
use super::event::{Event, Stage, short};
use super::flaw::Flaw;
use super::format::Format;
use super::keys::key;
use crate::objects::{Register, RegisterAct, RegisterAnswer, RegisterCall};
use crate::text::Text;

/// Decodes the register events of a history in the given format.
pub(super) struct Registers(pub(super) Format);

impl Language<Register> for Registers {
    fn call(&self, event: &Event<'_>) -> Result<RegisterCall, Flaw> {
        let act = match event.f.as_ref() {
            "write" => RegisterAct::Write(value(event.told()?)),
            "cas" => {
                let Some((from, to)) = pair(event.value.as_ref()) else {
                    let at = event.value.as_ref().map_or(event.at, |value| value.at);
                    let what = "`:cas` needs what it expects and what it writes, such as [1 2]";
                    return Err(Flaw::new(at, what));
                };
                RegisterAct::Cas { from, to }
            }
            _ => RegisterAct::Read,
        };
        let key = key(event);
        Ok(RegisterCall { key, act })
    }

    fn end(&self, begun: &Event<'_>, ended: &Event<'_>) -> Result<End<RegisterAnswer>, Flaw> {
        if ended.stage == Stage::Fail {
            // In a log, a failed `:cas` with only its two values means that the comparison failed.
            let compared = self.0 == Format::Log && begun.f == "cas";
            return Ok(match pair(ended.value.as_ref()).filter(|_| compared) {
                Some(_) => End::Answer(RegisterAnswer::Other),
                None => End::Withdrawn,
            });
        }
        if begun.f == "read" {
            return Ok(End::Answer(RegisterAnswer::Value(value(ended.told()?))));
        }
        match (&begun.value, &ended.value) {
            (Some(asked), Some(done))
                if !done.is_nil() && asked.canonical() != done.canonical() =>
            {
                let what = format!(
                    "the call has begun with `{}` and ends with `{}`; what was written is what it begins with",
                    short(&asked.canonical()),
                    short(&done.canonical())
                );
                Err(Flaw::new(done.at, what))
            }
            _ => Ok(End::Answer(RegisterAnswer::Done)),
        }
    }
}

fn value(form: &Form<'_>) -> Text {
    form.canonical().as_ref().into()
}

fn pair(form: Option<&Form<'_>>) -> Option<(Text, Text)> {
    match &form?.kind {
        Kind::List(forms) => match forms.as_slice() {
            [from, to] => Some((value(from), value(to))),
            _ => None,
        },
        _ => None,
    }
}
