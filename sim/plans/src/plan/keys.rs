//! The forms in which a plan writes keys and values: `prefix` for a range, and a list for bytes that are no text.
//!
//! They are converted in the TOML table, so they work in every call, transaction and permission.

use gatehouse_judge::record::key_bytes::{bytes_of, is_prefix, prefix_end, text_of};
use toml::{Table, Value};

const BYTE_FIELDS: [&str; 4] = ["key", "range_end", "prefix", "value"];

/// Calls `change` for `table` and all tables in it. The keys of the v2 API are paths, which have neither form.
fn for_each_table<E>(
    table: &mut Table,
    change: &impl Fn(&mut Table) -> Result<(), E>,
) -> Result<(), E> {
    change(table)?;
    for (_, field) in table.iter_mut().filter(|(name, _)| *name != "ask") {
        let values = match field {
            Value::Array(all) => &mut all[..],
            one => std::slice::from_mut(one),
        };
        for inner in values.iter_mut().filter_map(Value::as_table_mut) {
            for_each_table(inner, change)?;
        }
    }
    Ok(())
}

/// Replaces both forms by the fields that a history has.
pub(super) fn expand(table: &mut Table) -> Result<(), String> {
    for_each_table(table, &|table| {
        for name in BYTE_FIELDS {
            if let Some(field) = table.get_mut(name) {
                let bytes = bytes_in(field).ok_or_else(|| {
                    format!("{name}: expected a text, or a list of texts and bytes such as [\"a/\", 0xff]")
                })?;
                *field = text_of(&bytes).as_str().into();
            }
        }
        if table.get("range_end").and_then(Value::as_str) == Some("") {
            let problem = "range_end: an empty field cannot be sent; leave it out for a single key";
            return Err(problem.to_owned());
        }
        if let Some(Value::String(prefix)) = table.remove("prefix") {
            if table.contains_key("key") || table.contains_key("range_end") {
                return Err("prefix: cannot be combined with `key` or `range_end`".to_owned());
            }
            table.insert("range_end".to_owned(), prefix_end(&prefix).as_str().into());
            // etcd has no empty key, and takes a zero byte for the first one.
            let key = if prefix.is_empty() { "\0" } else { &prefix };
            table.insert("key".to_owned(), key.into());
        }
        Ok(())
    })
}

fn bytes_in(field: &Value) -> Option<Vec<u8>> {
    let part = |part: &Value| match part {
        Value::Integer(byte) => Some(vec![u8::try_from(*byte).ok()?]),
        part => Some(bytes_of(part.as_str()?).into_owned()),
    };
    match field {
        Value::Array(parts) => Some(parts.iter().map(part).collect::<Option<Vec<_>>>()?.concat()),
        Value::String(_) => part(field),
        _ => None,
    }
}

/// Reverses [`expand`].
pub(super) fn shorten(table: &mut Table) {
    let Ok(()) = for_each_table::<!>(table, &|table| {
        let text = |name| table.get(name).and_then(Value::as_str);
        if text("key")
            .zip(text("range_end"))
            .is_some_and(|(key, end)| is_prefix(key, end))
        {
            table.remove("range_end");
            let prefix = table.remove("key");
            table.extend(prefix.map(|it| ("prefix".to_owned(), it)));
        }
        for (_, field) in table
            .iter_mut()
            .filter(|(name, _)| BYTE_FIELDS.contains(&name.as_str()))
        {
            if let Some(text) = field.as_str()
                && let bytes = bytes_of(text)
                && *bytes != *text.as_bytes()
            {
                *field = list_of(&bytes);
            }
        }
        Ok(())
    });
}

fn list_of(bytes: &[u8]) -> Value {
    let valid = bytes.utf8_chunks().next().map_or("", |it| it.valid());
    let text = valid.split(char::MAX).next().filter(|it| !it.is_empty());
    let rest = bytes[text.map_or(0, str::len)..].iter().copied();
    Value::Array(
        text.map(Value::from)
            .into_iter()
            .chain(rest.map(Value::from))
            .collect(),
    )
}

/// Returns an escape such as `\xff` in the `source` of a plan, which looks like a byte but is a character of two bytes.
/// `written` is the same plan without comments and escapes.
pub(super) fn misleading_escape(source: &str, written: impl Fn() -> String) -> Option<&str> {
    let written = std::cell::LazyCell::new(written);
    let escapes = source
        .match_indices("\\x")
        .filter_map(|(at, _)| source.get(at..at + 4));
    let mut escapes = std::collections::BTreeSet::from_iter(escapes).into_iter();
    escapes.find(|escape| {
        u8::from_str_radix(&escape[2..], 16)
            .is_ok_and(|it| !it.is_ascii() && written.contains(char::from(it)))
    })
}
