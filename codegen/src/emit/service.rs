//! Generates the module that `cmsl_runtime::include!` adds to a *service*, a Rust program that
//! embeds a CMSL program. The module contains the functions that start a host, a typed client and
//! an error enum for each server class, and a struct for each class whose objects the clients send
//! or receive.
//!
//! The CMSL program itself is in a hidden submodule, so that its names cannot clash with these.

mod client;
mod errors;
mod functions;
mod raises;
mod types;

use std::collections::{BTreeMap, BTreeSet};

use cmsl_parser::Sources;
use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::client::unique;
use super::embed::begin;
use super::external::elsewhere;
use super::literal::documentation;
use super::name::{camel, ident, snake};
use super::print::InvalidRust;
use super::{Emitter, on_large_stack};
use crate::ir::{CallTarget, ClassId, EnumId, FunctionId, Program, Type};
pub(super) use raises::Raises;
pub use raises::raised_by_servers;

/// The names of the functions that a module has or imports, whatever its program.
const FUNCTIONS: [&str; 5] = ["host", "cluster", "host_if_asked", "gateway", "openapi"];

/// The traits that the generated structs and enums derive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Derives {
    /// Only traits of the standard library.
    #[default]
    Standard,
    /// Also `Serialize` and `Deserialize`.
    Serde,
    /// Like `Serde`, with times and bytes as text.
    SerdeForApi,
}

impl Derives {
    pub(super) fn attribute(self) -> Option<TokenStream> {
        (self != Self::Standard).then(|| quote!(#[derive(serde::Serialize, serde::Deserialize)]))
    }
}

/// The state for generating the service module.
struct Service<'a> {
    emitter: &'a Emitter<'a>,
    program: &'a Program,
    raises: Raises,
    enums: Vec<Ident>,
    /// The name of the struct for each class, or of the client for a server class.
    classes: Vec<Ident>,
    /// The name of the error enum for each server class.
    errors: BTreeMap<ClassId, Ident>,
    /// The atomic functions, each with its name and that of its error enum.
    functions: Vec<(FunctionId, Ident, Ident)>,
}

/// Generates the program as the module `name`, which must be included at the root of a crate.
///
/// # Errors
/// Fails only if the compiler has a bug.
pub fn service(
    program: &Program,
    sources: &Sources,
    name: &str,
    derives: Derives,
) -> Result<String, InvalidRust> {
    on_large_stack(|| module_text(program, sources, name, derives))
}

fn module_text(
    program: &Program,
    sources: &Sources,
    name: &str,
    derives: Derives,
) -> Result<String, InvalidRust> {
    let module = ident(name);
    let emitter = Emitter {
        module: Some(quote!(#module::program)),
        derives,
        ..Emitter::new(program, sources, name, &|_| false)
    };
    let service = Service::of(&emitter);
    let mut printer = begin(name, service.about(name));
    printer.begin_module(quote!(#[doc(hidden)] pub mod program));
    emitter.included(&mut printer);
    emitter.data_module(emitter.external_data(), &mut printer);
    printer.items(quote! {
        pub mod client {
            use cmsl_runtime::prelude::*;

            pub static PROGRAM: &Program = &super::PROGRAM;
            pub static CODE: &Code = &super::CODE;
        }
    });
    printer.end_module();
    printer.items(service.imports());
    for name in &service.enums {
        printer.items(quote!(impl generated::Same for #name {}));
    }
    printer.items(entries(program));
    let mut passed = BTreeSet::new();
    for id in emitter.server_classes() {
        printer.items(service.client(id));
        printer.items(service.error_enum(id));
        service.passed_by(id, &mut passed);
    }
    for (id, name, errors) in service.functions.iter().filter(|it| service.can_call(it.0)) {
        printer.items(service.function(*id, name, errors));
        let target = CallTarget::Function(*id);
        let types = program.parameters_of(target).map(|it| it.1);
        let types = types.chain(service.raises.of_target(target).map(Type::Class));
        service.add_passed(
            types.chain([program.function(*id).result]).collect(),
            &mut passed,
        );
    }
    for id in passed {
        printer.items(service.structure(id));
    }
    printer.end_module();
    Ok(printer.finish()?.text)
}

/// Generates the functions that start a host or connect to a cluster.
fn entries(program: &Program) -> TokenStream {
    let offer = program
        .gateway
        .as_ref()
        .map(|_| quote!(cmsl_gateway::offer(&program::API);));
    let gateway = program.gateway.as_ref().map(|_| {
        quote! {
            /// Returns the routes of the HTTP gateway, to serve or to nest in an axum router.
            pub fn gateway(node: &embed::Node) -> cmsl_gateway::Router {
                cmsl_gateway::router(&program::API, node)
            }

            /// Returns the OpenAPI document of the gateway.
            pub fn openapi() -> &'static str {
                program::API.openapi
            }
        }
    });
    quote! {
        /// Returns a builder for a host that runs in this process. Configure it, then call
        /// `.spawn().await`.
        pub fn host(name: impl std::convert::Into<String>) -> embed::HostBuilder {
            embed::HostBuilder::new(program::client::PROGRAM, program::client::CODE, name.into())
        }

        /// Connects to hosts in other processes, at the addresses given by `.at(…)` or
        /// `CMSL_CLUSTER`.
        pub fn cluster() -> embed::Connect {
            embed::Connect::new(program::client::PROGRAM, program::client::CODE)
        }

        /// Runs the host command if this process was started as `BIN kernel …`, for example for a
        /// backup or a status, and in that case does not return. Call this at the start of `main`.
        pub fn host_if_asked() {
            #offer
            embed::host_if_asked(program::client::PROGRAM);
        }

        #gateway

        cmsl_runtime::testing_module!();
    }
}

impl<'a> Service<'a> {
    /// Chooses the names. The program's own names take precedence over derived ones such as
    /// `StoreClient`.
    fn of(emitter: &'a Emitter<'a>) -> Self {
        let (program, names) = (emitter.program, &emitter.names);
        let mut taken = Vec::new();
        let mut take = |name: &str| ident(&unique(name, &mut taken));
        let all = (0..program.classes.len()).map(ClassId::at);
        let mut classes: Vec<Ident> = all.map(|id| take(&names.plain(id).to_string())).collect();
        let enums = names
            .enums
            .iter()
            .map(|name| take(&name.to_string()))
            .collect();
        let mut errors = BTreeMap::new();
        for id in emitter.server_classes() {
            let name = names.plain(id);
            classes[id.index()] = take(&format!("{name}Client"));
            errors.insert(id, take(&format!("{name}Error")));
        }
        let mut functions = FUNCTIONS.map(str::to_owned).to_vec();
        let functions = Vec::from_iter(functions::atomic_functions(program).map(|id| {
            let own = &program.function(id).name;
            let name = ident(&unique(&snake(own), &mut functions));
            (id, name, take(&format!("{}Error", camel(own))))
        }));
        Self {
            functions,
            emitter,
            program,
            raises: Raises::of(program),
            enums,
            classes,
            errors,
        }
    }

    fn about(&self, name: &str) -> TokenStream {
        let mut text = format!("Hosts and clients for the program `{name}`.");
        if let Some(&id) = self.errors.keys().next() {
            let found = self.example_of_finding(id);
            text += &format!(
                "\n\nEach instance of a service is a host of the cluster:\n\n```ignore\n\
                 let peers = \"a=10.0.0.1:4000,b=10.0.0.2:4000,c=10.0.0.3:4000\";\n\
                 let host = {name}::host(\"a\").listen(\"10.0.0.1:4000\").peers(peers).data(\"state\");\n\
                 let cluster = host.spawn().await?;\n{found}\n```\n\n\
                 With the feature `sim` of `cmsl-runtime`, tests can use simulated hosts:\n\n```ignore\n\
                 let cluster = {name}::testing::cluster(3).await;\n{found}\n\
                 cluster.kill(\"host1\");\n```"
            );
        }
        documentation(text.lines())
    }

    fn imports(&self) -> TokenStream {
        let enums = self.enums.iter().enumerate().map(|(index, name)| {
            let path = self.emitter.enum_path(EnumId::at(index), elsewhere());
            quote!(#[doc(inline)] pub use #path as #name;)
        });
        let enums: TokenStream = enums.collect();
        let data = self.program.has_externals().then(|| {
            quote!(
                #[doc(inline)]
                pub use program::data;
            )
        });
        quote! {
            use cmsl_runtime::embed;
            pub use cmsl_runtime::embed::Call;
            pub use cmsl_runtime::embed::common::*;
            use cmsl_runtime::embed::generated;
            use cmsl_runtime::prelude::*;
            #data
            #enums
        }
    }
}
