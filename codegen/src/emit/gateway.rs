//! Generates the description that the HTTP gateway follows when it converts between JSON and calls.
//! It consists of tables, so a gateway adds no code for the program's types.

mod interface;
mod json;
mod openapi;
mod schemas;

use std::collections::BTreeSet;

use proc_macro2::TokenStream;
use quote::quote;

use super::Emitter;
use super::literal::{number, string};
use super::service::Raises;
use crate::ir::{CallTarget, ClassId, ClassKind, Exposed, FunctionId, Gateway, Program, Type};
pub use interface::{HttpItem, HttpValue, generator_warnings, http_interface};
use json::Json;
pub use openapi::openapi;

/// The name, the type and the default value of a parameter.
type Parameter<'a> = (&'a str, Type, Option<Json>);

fn parameters(program: &Program, target: CallTarget) -> Vec<Parameter<'_>> {
    let defaults = match target {
        CallTarget::Method(id) => program.default_values(id),
        CallTarget::Function(id) => &program.function(id).defaults,
        CallTarget::Constructor(_) => &[],
    };
    let required = program
        .body_of(target)
        .parameters
        .saturating_sub(defaults.len());
    let default = |place: usize, ty| match (place.checked_sub(required), ty) {
        (Some(place), _) => json::constant(program, defaults.get(place)?),
        (None, Type::Optional(_)) => Some(Json::word("null")),
        (None, _) => None,
    };
    let parameters = program.parameters_of(target).enumerate();
    Vec::from_iter(parameters.map(|(place, (name, ty))| (name, ty, default(place, ty))))
}

/// An exposed method, with the facts that the description and the OpenAPI document share.
struct Operation<'a> {
    exposed: Exposed,
    parameters: Vec<Parameter<'a>>,
    exceptions: Vec<ClassId>,
    waits: bool,
    allows_get: bool,
}

fn operations<'a>(program: &'a Program, gateway: &Gateway) -> Vec<Operation<'a>> {
    let raises = Raises::of(program);
    let operation = |&exposed: &Exposed| {
        let own = program.implementation(exposed.method, exposed.class);
        let mut family = program.family(exposed.class).into_iter();
        Operation {
            exposed,
            parameters: parameters(program, CallTarget::Method(own)),
            exceptions: raises.by(exposed.method).collect(),
            waits: family.any(|id| {
                program
                    .method(program.implementation(exposed.method, id))
                    .waits
            }),
            allows_get: program.method(exposed.method).is_const
                && program.method(exposed.method).reads_only()
                && program
                    .parameters(own)
                    .all(|it| json::in_query(program, it.1).is_some()),
        }
    };
    gateway.methods.iter().map(operation).collect()
}

/// Whether the JSON form of an object can contain the object itself.
fn is_cyclic(program: &Program, id: ClassId) -> bool {
    let fields = program.json_fields(id).into_iter();
    program
        .json_classes(fields.map(|it| program.field(it).ty))
        .contains(&id)
}

/// Whether the JSON form of an object names its class.
fn is_tagged(program: &Program, id: ClassId) -> bool {
    program.class(id).base.is_some() || !program.class(id).derived.is_empty()
}

impl Emitter<'_> {
    /// Generates the static `API`, if the program has a gateway. `openapi` is an expression for the text
    /// of its document.
    pub(super) fn gateway(&self, openapi: &TokenStream) -> Option<TokenStream> {
        let (program, gateway) = (self.program, self.program.gateway.as_ref()?);
        let operations = operations(program, gateway);
        let types = operations.iter().flat_map(|it| {
            let classes = it.exceptions.iter().map(|&id| Type::Class(id));
            let own = [
                Type::Class(it.exposed.class),
                program.method(it.exposed.method).result,
            ];
            it.parameters
                .iter()
                .map(|it| it.1)
                .chain(classes)
                .chain(own)
        });
        let raises = Raises::of(program);
        let types = types.chain(gateway.functions.iter().flat_map(|&(id, _)| {
            let target = CallTarget::Function(id);
            let parameters = program.parameters_of(target).map(|it| it.1);
            let classes = raises.of_target(target).map(Type::Class);
            parameters
                .chain(classes)
                .chain([program.function(id).result])
        }));
        let functions = gateway
            .functions
            .iter()
            .map(|it| self.exposed_function(it.0, it.1));
        let stores = program
            .own_classes()
            .filter(|&id| program.class(id).is_blob_store);
        let classes: BTreeSet<ClassId> = program.json_classes(types.chain(stores.map(Type::Class)));
        let classes = classes.into_iter().map(|id| self.exposed_class(id));
        let methods = operations.iter().map(|it| self.exposed_method(it));
        let settings = &gateway.settings;
        let stores = gateway.stores.iter().map(|it| string(it));
        let origins = settings.origins.iter().map(|it| string(it));
        let (docs, blob_mib) = (settings.docs, number(settings.blob_mib));
        let root = self.root();
        Some(quote! {
            /// The exposed methods and the classes of their values, for the HTTP gateway.
            pub(crate) static API: cmsl_gateway::Api = cmsl_gateway::Api {
                program: &#root PROGRAM,
                code: &#root CODE,
                methods: &[#(#methods),*],
                functions: &[#(#functions),*],
                classes: &[#(#classes),*],
                stores: &[#(#stores),*],
                origins: &[#(#origins),*],
                docs: #docs,
                blob_mib: #blob_mib,
                openapi: #openapi,
            };
        })
    }

    fn exposed_parameters(&self, parameters: &[Parameter<'_>]) -> Vec<TokenStream> {
        Vec::from_iter(parameters.iter().map(|(name, ty, default)| {
            let (name, ty) = (string(name), string(&self.program.stored_type(*ty, None)));
            let default = default.as_ref().map(|it| string(&it.to_string()));
            let default = default.map_or(quote!(None), |it| quote!(Some(#it)));
            quote!((#name, #ty, #default))
        }))
    }

    fn exposed_method(&self, operation: &Operation<'_>) -> TokenStream {
        let (
            program,
            Operation {
                exposed,
                waits,
                allows_get,
                ..
            },
        ) = (self.program, operation);
        let method = program.method(exposed.method);
        let (class, name) = (
            string(&program.class_name(exposed.class)),
            string(&method.name),
        );
        let (call, is_anonymous) = (self.call_path(exposed.method), exposed.is_anonymous);
        let result = string(&program.stored_type(method.result, None));
        let parameters = self.exposed_parameters(&operation.parameters);
        quote! {
            cmsl_gateway::Method {
                class: #class,
                name: #name,
                number: #call,
                parameters: &[#(#parameters),*],
                result: #result,
                waits: #waits,
                allows_get: #allows_get,
                is_anonymous: #is_anonymous,
            }
        }
    }

    fn exposed_function(&self, id: FunctionId, is_anonymous: bool) -> TokenStream {
        let (program, function) = (self.program, self.program.function(id));
        let name = string(&program.qualified(&function.name, function.module));
        let result = string(&program.stored_type(function.result, None));
        let parameters = self.exposed_parameters(&parameters(program, CallTarget::Function(id)));
        let description = self.atomic_description(id);
        quote! {(
            cmsl_gateway::Method {
                class: "",
                name: #name,
                number: 0,
                parameters: &[#(#parameters),*],
                result: #result,
                waits: false,
                allows_get: false,
                is_anonymous: #is_anonymous,
            },
            #description,
        )}
    }

    fn exposed_class(&self, id: ClassId) -> TokenStream {
        let program = self.program;
        let name = string(&program.class_name(id));
        let bases = program
            .ancestry(id)
            .skip(1)
            .map(|it| string(&program.class_name(it)));
        let is_server = program.class(id).kind == ClassKind::Server;
        let (is_tagged, is_cyclic) = (is_tagged(program, id), is_cyclic(program, id));
        let place = |field| {
            let fields = program.stored_fields(program.class(program.field(field).class));
            number(
                fields
                    .iter()
                    .position(|it| *it == field)
                    .unwrap_or_default(),
            )
        };
        let members = program.json_fields(id).into_iter().map(|field| {
            let (own, inverse) = (place(field), program.field(field).inverse.map(place));
            inverse.map_or(quote!((#own, None)), |it| quote!((#own, Some(#it))))
        });
        let initial = program.json_fields(id).into_iter();
        let initial = initial
            .filter(|&it| program.field(it).init.is_some())
            .map(|field| {
                let (own, value) = (place(field), json::initial(program, field));
                value
                    .map(|it| string(&it.to_string()))
                    .map_or(quote!((#own, None)), |it| quote!((#own, Some(#it))))
            });
        quote! {
            cmsl_gateway::Class {
                name: #name,
                bases: &[#(#bases),*],
                is_server: #is_server,
                is_tagged: #is_tagged,
                is_cyclic: #is_cyclic,
                members: &[#(#members),*],
                initial: &[#(#initial),*],
            }
        }
    }
}
