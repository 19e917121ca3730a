//! Reads the calls in a dump: those of timers, and the constructors of keys.

use super::from_json::{Encoded, FromJson, Scope, Section, within};
use super::json::{Field, Json, shown};
use super::layout::parameter_types;
use crate::agenda::{Entry, targets};
use crate::{CallTarget, ClassInfo, parameters};
use cmsl_client::call::method;
use std::collections::HashMap;

/// An encoded call.
pub(super) struct StoredCall {
    pub bytes: Vec<u8>,
    /// As in [`Encoded`].
    pub new_servers: Vec<usize>,
}

/// Finds the method for a timer as a host would, so its parameters may have become wider.
pub(super) fn timer_target(
    class: &ClassInfo,
    signature: &str,
) -> Result<&'static CallTarget, String> {
    let timer = Entry {
        name: signature.into(),
        bytes: method(signature).to_le_bytes().into(),
        ..Entry::default()
    };
    let target = (timer.resolve(class, true)).and_then(|it| targets::with_number(class, it.number));
    target.ok_or_else(|| format!("class `{}` has no method {}", class.name, shown(signature)))
}

pub(super) fn constructor_target(
    class: &ClassInfo,
    signature: &str,
) -> Result<&'static CallTarget, String> {
    let target = (class.constructors.iter()).find(|it| it.signature == signature);
    target.ok_or_else(|| {
        let all = Vec::from_iter(class.constructors.iter().map(|it| it.signature));
        let (class, signature) = (class.name, shown(signature));
        format!("class `{class}` has no constructor {signature}, only {all:?}")
    })
}

/// Encodes a call from the members "arguments" and "objects" of a line.
pub(super) fn encode(
    class: &ClassInfo,
    target: &CallTarget,
    key: Option<&str>,
    [arguments, objects]: [Field<'_, '_>; 2],
    scope: &mut Scope<'_>,
    line: u64,
) -> Result<StoredCall, String> {
    let mut encoded = Encoded::default();
    encoded.bytes.u64(target.number);
    let mut values = FromJson {
        scope,
        to: &mut encoded,
        defined: &mut Vec::new(),
        section: Section::Arguments,
        line,
    };
    let (arguments, types) = (
        arguments.read(Json::members)?,
        parameter_types(target.signature, class.enumerations)?,
    );
    let names = target.parameters.get(..types.len()).unwrap_or_default();
    let mismatch = || format!("\"arguments\" must have exactly the members {names:?}");
    if arguments.len() != types.len() {
        return Err(mismatch());
    }
    for (name, ty) in names.iter().zip(&types) {
        let (_, value) = (arguments.iter().find(|it| it.0 == *name)).ok_or_else(mismatch)?;
        (values.value(ty, value)).map_err(|why| within(&format!(".arguments.{name}"), &why))?;
    }
    values.section = Section::ObjectsOfCall;
    encode_objects(
        objects.optional(Json::items)?.unwrap_or_default(),
        &mut values,
    )?;
    let mut bytes = encoded.bytes.into_bytes();
    parameters::append_own_trailer(&mut bytes, target.parameters, key);
    Ok(StoredCall {
        bytes,
        new_servers: encoded.new_servers,
    })
}

/// Appends the objects in the order of their first references.
fn encode_objects(objects: &[Json<'_>], values: &mut FromJson<'_, '_>) -> Result<(), String> {
    let mut places = HashMap::new();
    for (object, place) in objects.iter().zip(0_u32..) {
        let [id, _, _] = object.fields(["id", "class", "attributes"])?;
        let number = id.read(Json::id)?;
        if places.insert(number, place).is_some() {
            return Err(format!("\"objects\" has two objects with the id {number}"));
        }
    }
    let mut classes = Vec::new();
    while let Some(&number) = values.to.numbers.get(classes.len()) {
        let place = places.get(&number);
        let place = place.ok_or_else(|| format!("\"objects\" has no object {number}"))?;
        let [_, class, attributes] =
            objects[*place as usize].fields(["id", "class", "attributes"])?;
        let class = values.scope.class(class.read(Json::text)?)?;
        (values.object(&class, attributes.read(Json::members)?))
            .map_err(|why| within(&format!(".objects[{place}]"), &why))?;
        classes.push(class);
    }
    for &(index, declared) in &values.to.references {
        let (number, class) = (values.to.numbers[index as usize], &classes[index as usize]);
        if !class.derives_from(declared) {
            let declared = values.scope.classes.at(declared).map_or("", |it| it.name);
            let class = class.info.name;
            return Err(format!(
                "expected a `{declared}`, but object {number} is a `{class}`"
            ));
        }
    }
    Ok(())
}
