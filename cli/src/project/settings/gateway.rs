//! Parses the `[gateway]` section of `cmsl.toml`.

use super::{Item, Place};
use crate::failure::Failure;
use cmsl_codegen::gateway::BadSetting;
use cmsl_codegen::ir::GatewaySettings;
use std::collections::BTreeMap;

const KEYS: [&str; 5] = ["expose", "anonymous", "origins", "docs", "blob_mib"];

/// The settings of the HTTP gateway.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Gateway {
    pub settings: GatewaySettings,
    /// The file and the line of each entry of each list.
    places: BTreeMap<(String, String), String>,
}

impl Gateway {
    /// Returns the error for an entry that the compiler has refused.
    pub fn error(&self, bad: &BadSetting) -> Failure {
        let place = self.places.get(&(bad.key.to_owned(), bad.entry.clone()));
        Failure::ProgramError(format!(
            "{}: {bad}",
            place.map_or(super::MANIFEST, String::as_str)
        ))
    }
}

impl Place<'_> {
    pub(super) fn gateway(&self, section: &Item<'_>) -> Result<Gateway, Failure> {
        let needs_list = || {
            let what = "the section `[gateway]` needs a list of classes or methods, such as `expose = [\"stock\"]`";
            self.error(&section.span(), what)
        };
        let Gateway {
            mut settings,
            mut places,
        } = Gateway::default();
        for (key, item) in section.get_ref().as_table().ok_or_else(needs_list)? {
            let name = key.get_ref().as_ref();
            let mut list = || self.list(name, item, &mut places);
            match name {
                "expose" => settings.expose = list()?,
                "anonymous" => settings.anonymous = list()?,
                "origins" => settings.origins = list()?,
                "docs" => settings.docs = self.boolean(name, item)?,
                "blob_mib" => {
                    let number = item.get_ref().as_integer();
                    let number =
                        number.and_then(|it| u32::from_str_radix(it.as_str(), it.radix()).ok());
                    let wrong = || self.error(&item.span(), "`blob_mib` must be a number above 0");
                    settings.blob_mib = number.filter(|it| *it > 0).ok_or_else(wrong)?;
                }
                _ if super::KEYS.contains(&name) => {
                    return Err(self.error(
                        &key.span(),
                        format_args!("`{name}` must come before `[gateway]`"),
                    ));
                }
                _ => return Err(self.unknown_key(name, &key.span(), &KEYS)),
            }
        }
        match settings.expose.is_empty() {
            true => Err(needs_list()),
            false => Ok(Gateway { settings, places }),
        }
    }

    fn list(
        &self,
        key: &str,
        list: &Item<'_>,
        places: &mut BTreeMap<(String, String), String>,
    ) -> Result<Vec<String>, Failure> {
        let wrong = |item: &Item<'_>| {
            self.error(
                &item.span(),
                format_args!("`{key}` must be a list of strings in [ ]"),
            )
        };
        let mut entries = Vec::new();
        for item in list.get_ref().as_array().ok_or_else(|| wrong(list))?.iter() {
            let entry = item.get_ref().as_str().ok_or_else(|| wrong(item))?;
            places.insert((key.to_owned(), entry.to_owned()), self.line(&item.span()));
            entries.push(entry.to_owned());
        }
        Ok(entries)
    }
}
