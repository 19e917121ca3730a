//! Generates the expressions that communicate with servers: `server`, which creates one; `find`,
//! which looks one up by name; `invoke`, which sends a call and returns a future; `accept`, which
//! waits for the next reply among several futures; and `->result` of a future.

use proc_macro2::TokenStream;
use quote::quote;

use super::arguments::{types, values};
use super::body::BodyEmitter;
use super::code::{Code, Cx};
use super::print::marker;
use crate::ir::{
    Accept, Conversion, Expr, ExprKind, FaultModel, Literal, MethodId, Protocol, ServerCreation,
    Type,
};

impl BodyEmitter<'_> {
    pub(super) fn communication(&mut self, expr: &Expr) -> Code {
        match &expr.kind {
            ExprKind::Server(creation) => self.server(creation),
            ExprKind::Find(class, name) => {
                let class = self.emitter.class_path(*class, self.here);
                let name = self.borrowed_from_outside(name).value();
                let find = match expr.ty {
                    Type::Keyed(_) => quote!(cmsl_runtime::object::find_keyed),
                    _ => quote!(find_server),
                };
                Code::fallible(quote!(#find::<#class>(#name, cx)), Cx::Writes)
            }
            ExprKind::Invoke {
                object,
                method,
                arguments,
            } => self.invoke(object, *method, arguments),
            ExprKind::Accept(accept) => self.accept(accept),
            ExprKind::FutureResult(future) => {
                let future = self.borrowed_from_outside(future).value();
                Code::traced(quote!(result(#future, cx)))
            }
            _ => Code::atom(TokenStream::new(), Cx::Unused),
        }
    }

    fn server(&mut self, creation: &ServerCreation) -> Code {
        let class = self.emitter.class_path(creation.class, self.here);
        let call = self.emitter.constructor_call(creation.constructor);
        let (arguments, _) = self.arguments(&creation.arguments);
        let mut options: Vec<TokenStream> = Vec::new();
        let mut option = |name: &str, value: TokenStream| {
            let name = super::name::ident(name);
            options.push(quote!(#name: #value));
        };
        if let Some(size) = &creation.size {
            let size = self.owned(size).value();
            option("size", quote!(Some(#size)));
        }
        if let Some(partitions) = &creation.partitions {
            let partitions = self.owned(partitions).value();
            option("partitions", quote!(Some(#partitions)));
        }
        if let Some(replicas) = &creation.replicas {
            option("replicas", self.owned(replicas).value());
        }
        if let Some(tolerance) = &creation.tolerance {
            option("tolerance", self.owned(tolerance).value());
        }
        match creation.model {
            FaultModel::Correct => {}
            FaultModel::Crash => option("model", quote!(Model::Crash)),
            FaultModel::Byzantine => option("model", quote!(Model::Byzantine)),
        }
        if !creation.hosts.is_empty() {
            let (hosts, _) = self.arguments(&creation.hosts);
            option("hosts", quote!(vec![#(#hosts),*]));
        }
        if creation.disjoint {
            option("disjoint", quote!(true));
        }
        if let Some(priority) = &creation.priority {
            option("priority", self.owned(priority).value());
        }
        match creation.protocol {
            // `model byzantine` implies `bft`.
            None | Some(Protocol::Executive | Protocol::Bft) => {}
            // The full path lets programs have their own type named `Replication`.
            Some(Protocol::Logical) => {
                option(
                    "protocol",
                    quote!(cmsl_runtime::embed::Replication::Logical),
                );
            }
            Some(Protocol::Timed) => {
                option("protocol", quote!(cmsl_runtime::embed::Replication::Timed));
            }
            Some(Protocol::Backoff) => {
                option(
                    "protocol",
                    quote!(cmsl_runtime::embed::Replication::Backoff),
                );
            }
            Some(Protocol::Register) => {
                option(
                    "protocol",
                    quote!(cmsl_runtime::embed::Replication::Register),
                );
            }
        }
        if creation.reads_any {
            option("reads", quote!(cmsl_runtime::embed::Reads::Any));
        }
        if let Some(name) = &creation.name {
            let name = self.owned(name).value();
            option("name", quote!(Some(#name)));
        }
        if creation.finds_first {
            option("finds_first", quote!(true));
        }
        if let Some(durable) = &creation.durable {
            let durable = self.owned(durable).value();
            option("durable", quote!(Some(#durable)));
        }
        let arguments = values(&arguments);
        let options = if options.is_empty() {
            quote!(ServerOptions::default())
        } else {
            quote!(ServerOptions { #(#options,)* ..ServerOptions::default() })
        };
        let types = self.argument_types(creation);
        let start = match creation.partitions {
            Some(_) => quote!(cmsl_runtime::object::start_keyed),
            None => quote!(start_server),
        };
        Code::traced(quote!(#start::<#class, #types>(#class::#call, #arguments, #options, cx)))
    }

    /// Generates the types of the constructor's arguments, or `_` if rustc can infer them.
    fn argument_types(&self, creation: &ServerCreation) -> TokenStream {
        if !creation.arguments.iter().any(needs_type) {
            return quote!(_);
        }
        let body = &self.program().constructor(creation.constructor).body;
        let parameters = body.locals.iter().take(body.parameters);
        types(parameters.map(|parameter| self.ty(parameter.ty)))
    }

    fn invoke(&mut self, object: &Expr, method: MethodId, arguments: &[Expr]) -> Code {
        let declared = self.program().method(method);
        let class = self.emitter.class_path(declared.class, self.here);
        self.emitter.invoked.borrow_mut().insert(method);
        let name = self.emitter.names.invocation(method);
        let object = self.object_for(object, declared.class).value();
        let (arguments, _) = self.arguments(arguments);
        Code::fallible(
            quote!(#class::#name(#object, #(#arguments,)* cx)),
            Cx::Writes,
        )
    }

    fn accept(&mut self, accept: &Accept) -> Code {
        let futures = self.borrowed_from_outside(&accept.futures).value();
        let count = self.owned(&accept.count).value();
        let Some(timeout) = &accept.timeout else {
            return Code::fallible(quote!(accept(#futures, #count, cx)), Cx::Writes);
        };
        let seconds = self.owned(&timeout.seconds).value();
        let within = quote!(accept_within(#futures, #count, #seconds, cx));
        match &timeout.block {
            None => Code::fallible(quote!(or_timeout(#within)), Cx::Writes),
            Some(block) => {
                let nobody = (!self.block_diverges(block)).then(|| quote!(-1));
                // The enclosing expression may hold references in temporaries.
                let (collector, block) = self.with_collector(|this| this.block(block));
                // This source map marker attributes the lines after the block to the enclosing
                // expression again.
                let position = marker(accept.count.span);
                Code::new(
                    quote!(match #within? {
                        Some(index) => index,
                        None => {
                            #collector
                            #block
                            #position
                            #nobody
                        }
                    }),
                    super::code::Level::Block,
                    Cx::Writes,
                )
            }
        }
    }
}

/// Whether the generated value has no type of its own, like `null`, so that rustc must infer its
/// type from where it is used.
pub(super) fn needs_type(value: &Expr) -> bool {
    match &value.kind {
        ExprKind::Literal(Literal::Null) | ExprKind::Convert(Conversion::ArrayUpcast, _) => true,
        ExprKind::Conditional(_, then, otherwise) => needs_type(then) && needs_type(otherwise),
        _ => false,
    }
}
