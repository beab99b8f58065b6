//! Deserialises one TOML table into two types. serde's `flatten` is not used because it cannot reject unknown fields,
//! so a misspelt field would silently change the meaning of a plan.

use serde::de::{DeserializeOwned, Deserializer, Error, MapAccess, Visitor};
use std::marker::PhantomData;

type AddDefaults = fn(&toml::Table, &mut toml::Table) -> Result<(), String>;

/// Deserialises one table into two values. The fields whose names are listed in `own` become the value of type `Own`.
/// All other fields become the value of type `Rest`. Both types must reject unknown fields.
pub(super) fn split<'de, D, Own, Rest>(
    deserializer: D,
    own: &'static [&'static str],
) -> Result<(Own, Rest), D::Error>
where
    D: Deserializer<'de>,
    Own: DeserializeOwned,
    Rest: DeserializeOwned,
{
    split_with_defaults(deserializer, own, |_, _| Ok(()))
}

/// Like [`split`], but `add_defaults` first gets the fields of `Own`, and may change those of `Rest`.
pub(super) fn split_with_defaults<'de, D, Own, Rest>(
    deserializer: D,
    own: &'static [&'static str],
    add_defaults: AddDefaults,
) -> Result<(Own, Rest), D::Error>
where
    D: Deserializer<'de>,
    Own: DeserializeOwned,
    Rest: DeserializeOwned,
{
    deserializer.deserialize_map(TomlTableSplitVisitor {
        own,
        add_defaults,
        types: PhantomData,
    })
}

/// The serde visitor with which the function `split` deserialises one TOML table into two types. The visitor does all
/// its work inside `visit_map`, because only errors raised there get the line number of the table.
struct TomlTableSplitVisitor<Own, Rest> {
    own: &'static [&'static str],
    add_defaults: AddDefaults,
    types: PhantomData<(Own, Rest)>,
}

impl<'de, Own: DeserializeOwned, Rest: DeserializeOwned> Visitor<'de>
    for TomlTableSplitVisitor<Own, Rest>
{
    type Value = (Own, Rest);

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a table")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(Own, Rest), A::Error> {
        let (mut mine, mut others) = (toml::Table::new(), toml::Table::new());
        while let Some((name, value)) = map.next_entry::<String, toml::Value>()? {
            let table = if self.own.contains(&name.as_str()) {
                &mut mine
            } else {
                &mut others
            };
            table.insert(name, value);
        }
        (self.add_defaults)(&mine, &mut others).map_err(A::Error::custom)?;
        let own = deserialize(&mine).map_err(A::Error::custom)?;
        let rest = deserialize(&others).map_err(|mut message| {
            if message.starts_with("unknown field") {
                message += &format!(
                    " (these fields are also accepted, except inside a transaction: {})",
                    self.own.join(", ")
                );
            }
            A::Error::custom(message)
        })?;
        Ok((own, rest))
    }
}

/// Deserialises `table`. An error names its field, which serde does not do for a wrong value in a tagged enum.
fn deserialize<T: DeserializeOwned>(table: &toml::Table) -> Result<T, String> {
    let parse = |table: toml::Table| T::deserialize(table).map_err(|it| it.message().to_owned());
    parse(table.clone()).map_err(|message| {
        // Only the removal of the wrong field or of the tag changes the error.
        let matters = |name: &&String| {
            let mut others = table.clone();
            others.remove(*name);
            parse(others).err().as_ref() != Some(&message)
        };
        let fields = table.keys().filter(matters);
        match fields.min_by_key(|name| ["do", "kind"].contains(&name.as_str())) {
            Some(name) if !message.contains(" field `") => format!("{name}: {message}"),
            _ => message,
        }
    })
}
