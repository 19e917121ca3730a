//! The part of a schema that describes what HTTP callers rely on.

use super::file::{is_true, items, ty, word};
use crate::json::Json;
use serde_json::Value;

/// A route of the gateway, or a class whose objects are in requests or responses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpItem {
    /// A path such as `/stock/sell` without the name of a server, or the stored name of a class.
    pub name: String,
    pub allows_get: bool,
    pub needs_key: bool,
    pub needs_token: bool,
    /// The parameters, or the attributes if requests contain the class.
    pub inputs: Vec<HttpValue>,
    /// The result, or the attributes if responses contain the class.
    pub outputs: Vec<HttpValue>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpValue {
    pub name: String,
    /// The type, as it would be stored.
    pub ty: String,
    pub is_required: bool,
}

impl HttpItem {
    pub(super) fn read(value: &Value) -> Option<Self> {
        let read = |it: &Value| {
            Some(HttpValue {
                name: word(it, "name")?,
                ty: ty(it, "type")?,
                is_required: is_true(it, "required"),
            })
        };
        Some(Self {
            name: word(value, "name")?,
            allows_get: is_true(value, "get"),
            needs_key: is_true(value, "key"),
            needs_token: is_true(value, "token"),
            inputs: items(value, "inputs", read)?,
            outputs: items(value, "outputs", read)?,
        })
    }

    pub(super) fn to_json(&self) -> Json {
        let value = |it: &HttpValue| {
            let required = it.is_required.then(|| ("required", true.into()));
            let fields = [
                ("name", it.name.as_str().into()),
                ("type", it.ty.as_str().into()),
            ];
            Json::Object(fields.into_iter().chain(required).collect()).on_one_line()
        };
        let mut fields = vec![("name", self.name.as_str().into())];
        let flags = [
            ("get", self.allows_get),
            ("key", self.needs_key),
            ("token", self.needs_token),
        ];
        fields.extend(
            flags
                .into_iter()
                .filter(|it| it.1)
                .map(|it| (it.0, true.into())),
        );
        let lists = [("inputs", &self.inputs), ("outputs", &self.outputs)];
        fields.extend(
            lists
                .into_iter()
                .filter(|it| !it.1.is_empty())
                .map(|it| (it.0, Json::array(it.1.iter().map(value)))),
        );
        Json::Object(fields)
    }
}
