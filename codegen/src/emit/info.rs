//! Generates the `ClassInfo` of a class: the parts of its declaration that the runtime compares
//! with stored data, and with the calls of clients that were built from another version of the
//! program.

use std::collections::BTreeSet;

use proc_macro2::TokenStream;
use quote::quote;

use super::Emitter;
use super::literal::{number, string};
use crate::ir::{Body, CallTarget, ClassId, ClassKind};

impl Emitter<'_> {
    /// Generates the expression that builds the `ClassInfo`. Empty lists are omitted.
    pub(super) fn info(&self, id: ClassId) -> TokenStream {
        let program = self.program;
        let class = program.class(id);
        let pair = |first: &str, second: &str| {
            let (first, second) = (string(first), string(second));
            quote!((#first, #second))
        };
        let attributes = program.stored_attributes(class);
        let attributes = attributes.iter().map(|[_, name, ty]| pair(name, ty));
        let former = program.former_attributes(class);
        let former = former.iter().map(|[_, was, is]| pair(was, is));
        let fields = program.stored_fields(class);
        let fields = || fields.iter().copied().zip(0_usize..);
        let initial = fields().filter(|&(id, _)| program.has_initial_value(id));
        let inverses = fields().filter_map(|(id, place)| {
            let other = string(&program.relation_name(program.field(id).inverse?));
            let own = string(&program.relation_name(id));
            let place = number(place);
            Some(quote!((#place, #own, #other)))
        });
        let invariants = program.invariants(id).map(|(_, condition, hash)| {
            let (hash, text) = (number(hash), string(&condition.text));
            quote!((#hash, #text))
        });
        let lists: [(&str, Vec<TokenStream>); 15] = [
            ("with", attributes.collect()),
            ("formerly", former.collect()),
            (
                "with_migrations",
                class
                    .migrations
                    .iter()
                    .map(|it| self.migration_info(it))
                    .collect(),
            ),
            ("renamed", self.former_names(id)),
            ("initialised", initial.map(|(_, at)| number(at)).collect()),
            ("with_inverses", inverses.collect()),
            ("with_invariants", invariants.collect()),
            ("with_parameters", self.parameter_names(id)),
            ("with_calls", self.call_names(id)),
            ("with_waiting", self.waiting_calls(id)),
            ("with_targets", self.call_targets(id)),
            ("with_constructors", self.key_constructors(id)),
            ("with_enumerations", self.enumerated_parameters(id)),
            ("with_callees", self.callees(id)),
            (
                "with_host_functions",
                class.host_function.iter().map(|it| string(it)).collect(),
            ),
        ];
        let lists = lists.into_iter().filter(|(_, items)| !items.is_empty());
        let lists = lists.map(|(method, items)| {
            let method = super::name::ident(method);
            quote!(.#method(&[#(#items),*]))
        });
        let lists: TokenStream = lists.collect();
        let source = string(&program.class_name(id));
        let table = self.in_table(Some(id));
        let obstacle = class.key_obstacle.iter().map(|why| string(why));
        let exemption = class
            .waits_for_no_lock
            .then(|| quote!(.waiting_for_no_lock()));
        let check = self
            .has_invariants(class)
            .then(|| quote!(.checked_by(|object| object.check(Self::check_invariants))));
        quote!(ClassInfo::of::<Self>(#source)#table #lists #check #(.without_keys(#obstacle))* #exemption)
    }

    /// Returns the former names of a class, declared with `was`, as string literals.
    pub(super) fn former_names(&self, id: ClassId) -> Vec<TokenStream> {
        let names = self.program.class(id).was.iter();
        names.map(|name| string(name)).collect()
    }

    /// Returns the name and call number of each constructor and public method of a server class.
    /// The call number is the hash of the signature that identifies the callee in a remote call.
    fn call_names(&self, id: ClassId) -> Vec<TokenStream> {
        let program = self.program;
        let class = program.class(id);
        if class.kind != ClassKind::Server {
            return Vec::new();
        }
        let entry = |name: &str, owner: ClassId, call| {
            let (name, path) = (string(name), self.table_path(owner));
            quote!((#name, #path::#call))
        };
        let constructors = class.constructors.iter();
        let constructors =
            constructors.map(|&made| entry(&class.name, id, self.constructor_call(made)));
        let methods = program.public_methods(id).into_iter().map(|method| {
            let declared = program.method(method);
            entry(&declared.name, declared.class, self.method_call(method))
        });
        constructors.chain(methods).collect()
    }

    /// Returns the constructors that a keyed server can store, whose arguments a dump shows.
    fn key_constructors(&self, id: ClassId) -> Vec<TokenStream> {
        let class = self.program.class(id);
        let is_predefined = class.is_blob_store || class.is_turns;
        if class.kind != ClassKind::Server || is_predefined || class.key_obstacle.is_some() {
            return Vec::new();
        }
        let entry = |&made| {
            let signature = string(&self.constructor_signature(made));
            let parameters = self.program.parameters_of(CallTarget::Constructor(made));
            let names = parameters.map(|(name, _)| string(name));
            quote!(cmsl_runtime::object::CallTarget::public(#signature, &[#(#names),*]))
        };
        class.constructors.iter().map(entry).collect()
    }

    /// Returns the parameter types of stored calls that contain enumerations, without and with their values.
    fn enumerated_parameters(&self, id: ClassId) -> Vec<TokenStream> {
        let (program, class) = (self.program, self.program.class(id));
        if class.kind != ClassKind::Server {
            return Vec::new();
        }
        let methods = program.stored_targets(id).into_iter();
        let methods = methods.map(|it| CallTarget::Method(it.method));
        let constructors = class.constructors.iter().copied();
        let targets = methods.chain(constructors.map(CallTarget::Constructor));
        let parameters = targets.flat_map(|target| program.parameters_of(target));
        let types =
            parameters.map(|(_, ty)| (program.called_type(ty), program.stored_type(ty, None)));
        let pair = |(called, stored): (String, String)| {
            let (called, stored) = (string(&called), string(&stored));
            quote!((#called, #stored))
        };
        let types = BTreeSet::from_iter(types.filter(|(called, stored)| called != stored));
        types.into_iter().map(pair).collect()
    }

    /// Returns the call numbers of the methods that a server of this class may call on other servers.
    fn callees(&self, id: ClassId) -> Vec<TokenStream> {
        let (program, class) = (self.program, self.program.class(id));
        let declarations = class.callees.iter().filter_map(|&callee| {
            let owner = program.method(callee).class;
            let mut methods = program.public_methods(owner).into_iter();
            let declared = methods.find(|&it| program.overrides(callee, it));
            declared.filter(|_| !program.class(owner).is_blob_store)
        });
        let number = |method| {
            let path = self.class_path(program.method(method).class, class.module);
            let call = self.method_call(method);
            quote!(#path::#call)
        };
        BTreeSet::from_iter(declarations)
            .into_iter()
            .map(number)
            .collect()
    }

    /// Returns the call numbers of the methods that have `when`.
    fn waiting_calls(&self, id: ClassId) -> Vec<TokenStream> {
        let program = self.program;
        let methods = program.public_methods(id).into_iter();
        let waiting =
            methods.filter(|&method| program.method(program.implementation(method, id)).waits);
        let number = |method| {
            let (path, call) = (
                self.table_path(program.method(method).class),
                self.method_call(method),
            );
            quote!(#path::#call)
        };
        waiting.map(number).collect()
    }

    /// Returns the parameter names of a server class's constructors and public methods. The runtime
    /// uses them to detect that a client passes arguments in an outdated order, so callees with
    /// fewer than two parameters are omitted. The names come from the override that runs, and may
    /// differ from those of the original declaration.
    fn parameter_names(&self, id: ClassId) -> Vec<TokenStream> {
        let program = self.program;
        let class = program.class(id);
        if class.kind != ClassKind::Server {
            return Vec::new();
        }
        let entry = |owner: ClassId, call, body: &Body| {
            let path = self.table_path(owner);
            let names = body.locals.iter().take(body.parameters);
            let names = names.map(|local| string(&local.name));
            (body.parameters > 1).then(|| quote!((#path::#call, &[#(#names),*])))
        };
        let constructors = class.constructors.iter().filter_map(|&made| {
            let body = &program.constructor(made).body;
            entry(id, self.constructor_call(made), body)
        });
        let methods = program.public_methods(id).into_iter().filter_map(|method| {
            let body = &program.method(program.implementation(method, id)).body;
            entry(program.method(method).class, self.method_call(method), body)
        });
        constructors.chain(methods).collect()
    }
}
