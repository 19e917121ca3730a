//! The tables in which the compiler describes what a program exposes. Types are in the syntax of
//! `cmsl_runtime::schema::Type`.

use cmsl_runtime::object::atomic::AtomicFunction;
use cmsl_runtime::object::{Code, Program};

pub struct Api {
    pub program: &'static Program,
    pub code: &'static Code,
    pub methods: &'static [Method],
    /// The exposed atomic functions. Each is described like a method without a class and a number.
    pub functions: &'static [(Method, &'static AtomicFunction)],
    /// The exposed classes, and all classes that occur in the JSON of their methods.
    pub classes: &'static [Class],
    /// The names of the blob stores under `/blobs`. `*` stands for all.
    pub stores: &'static [&'static str],
    /// The sites whose pages may call the gateway.
    pub origins: &'static [&'static str],
    /// Whether `/docs` is served beyond the loopback interface.
    pub docs: bool,
    pub blob_mib: u32,
    pub openapi: &'static str,
}

pub struct Method {
    /// The class in the path, which may have inherited the method.
    pub class: &'static str,
    pub name: &'static str,
    pub number: u64,
    /// The name, the type, and the default value as JSON.
    pub parameters: &'static [(&'static str, &'static str, Option<&'static str>)],
    pub result: &'static str,
    /// Whether the method or an override has `when`.
    pub waits: bool,
    pub allows_get: bool,
    pub is_anonymous: bool,
}

/// The facts about a class that its `ClassInfo` lacks.
pub struct Class {
    pub name: &'static str,
    pub bases: &'static [&'static str],
    pub is_server: bool,
    /// Whether its objects have the member `@class`.
    pub is_tagged: bool,
    /// Whether the JSON of an object can contain the object itself.
    pub is_cyclic: bool,
    /// The index of each public attribute, and that of its inverse in the related class.
    pub members: &'static [(usize, Option<usize>)],
    /// The index of each attribute with an initial value, and that value as JSON. An argument must have the
    /// attributes whose values are not constant.
    pub initial: &'static [(usize, Option<&'static str>)],
}
