//! Generates the Rust client API of release 0.1.0, for programs that were written against it. The
//! `service` module generates the current API.
//!
//! A client method takes and returns ordinary Rust types: strings, vectors, numbers, other clients,
//! and *plain copies*, which are Rust structs that hold the attributes of an object. It runs the
//! generated method of the class on a *session thread*, a thread that the `Cluster` handle keeps
//! for making blocking calls. Hosts, futures and `extern` objects have no Rust equivalent, so
//! methods that use them are omitted and listed in the client's documentation.

use std::collections::BTreeSet;

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Emitter;
use super::arguments::values;
use super::external::elsewhere;
use super::literal::documentation;
use super::name::{ident, snake};
use super::print::Printer;
use crate::ir::{Body, ClassId, ClassKind, ConstructorId, MethodId, Type};

/// Names of the functions that every client has.
const OWN: &[&str] = &["create", "find", "delete", "clone", "of"];
/// Names that the generated bodies use for their own variables.
const LOCALS: &[&str] = &["cluster", "options", "cx", "this", "value"];

/// The parameters of a client function.
#[derive(Default)]
struct Parameters {
    /// The declarations in the signature.
    declared: Vec<TokenStream>,
    /// Statements that turn the arguments into owned values that can be sent to the session thread.
    before: TokenStream,
    /// Statements that convert those values to the program's types on the session thread.
    converted: TokenStream,
    names: Vec<Ident>,
}

impl Emitter<'_> {
    /// Prints the `client` module.
    pub(super) fn client_module(&self, printer: &mut Printer) {
        printer.begin_module(quote! {
            /// Asynchronous clients of the server classes.
            pub mod client
        });
        let root = &self.root();
        printer.items(quote! {
            use cmsl_runtime::embed;
            use cmsl_runtime::embed::Client;
            pub use cmsl_runtime::embed::Cluster;
            use cmsl_runtime::embed::Connect;
            use cmsl_runtime::embed::Creation;
            pub use cmsl_runtime::embed::Failure;
            pub use cmsl_runtime::embed::Model;
            use cmsl_runtime::prelude::*;

            /// Runs this process as a host if it was started as `BIN kernel …`, and in that case
            /// does not return. Call this at the start of `main`, because the hosts run the same
            /// executable.
            pub fn host_if_asked() {
                embed::host_if_asked(&#root PROGRAM);
            }

            /// Connects to the cluster in `CMSL_CLUSTER`. If that variable is not set, starts a
            /// cluster on loopback addresses that stops with this process. Set options on the
            /// result before `.await`.
            pub fn cluster() -> Connect {
                Connect::new(&#root PROGRAM, &#root CODE)
            }
        });
        for id in self.server_classes() {
            printer.items(self.client(id));
        }
        printer.end_module();
    }

    /// Adds the classes whose objects clients pass as plain copies.
    pub(super) fn want_of_clients(&self, wanted: &mut BTreeSet<ClassId>) {
        for id in self.server_classes() {
            for method in self.client_methods(id) {
                let method = self.program.method(method);
                self.want_native(method.result, wanted);
                self.want_parameters(&method.body, wanted);
            }
            for constructor in self.client_constructors(id) {
                self.want_parameters(&self.program.constructor(constructor).body, wanted);
            }
        }
    }

    fn want_parameters(&self, body: &Body, wanted: &mut BTreeSet<ClassId>) {
        for local in body.locals.iter().take(body.parameters) {
            self.want_native(local.ty, wanted);
        }
    }

    fn want_native(&self, ty: Type, wanted: &mut BTreeSet<ClassId>) {
        if self.served_class(ty).is_none() {
            self.want(ty, wanted);
        }
    }

    pub(super) fn server_classes(&self) -> Vec<ClassId> {
        let all = (0..self.program.classes.len()).map(ClassId::at);
        all.filter(|&id| self.program.class(id).kind == ClassKind::Server)
            .collect()
    }

    fn client_constructors(&self, id: ClassId) -> Vec<ConstructorId> {
        let all = self.program.class(id).constructors.iter().copied();
        all.filter(|&id| {
            let constructor = self.program.constructor(id);
            constructor.is_public && self.has_native_parameters(&constructor.body)
        })
        .collect()
    }

    fn client_methods(&self, id: ClassId) -> Vec<MethodId> {
        let mut methods = self.program.public_methods(id);
        methods.retain(|&id| self.is_client_method(id));
        methods
    }

    fn is_client_method(&self, id: MethodId) -> bool {
        let method = self.program.method(id);
        self.is_native(method.result) && self.has_native_parameters(&method.body)
    }

    fn has_native_parameters(&self, body: &Body) -> bool {
        let mut parameters = body.locals.iter().take(body.parameters);
        parameters.all(|local| self.is_native(local.ty))
    }

    /// Whether a type has a Rust equivalent in client signatures.
    fn is_native(&self, ty: Type) -> bool {
        self.served_class(ty).is_some() || (self.is_plain(ty) && !self.holds_server(ty))
    }

    /// Whether a type is a server class, or has one among its parts.
    pub(super) fn holds_server(&self, ty: Type) -> bool {
        let mut parts = self.copied_parts(ty).into_iter();
        self.served_class(ty).is_some() || parts.any(|part| self.holds_server(part))
    }

    /// Returns the class if the type is a server class.
    fn served_class(&self, ty: Type) -> Option<ClassId> {
        match ty {
            Type::Class(id) if self.program.class(id).kind == ClassKind::Server => Some(id),
            _ => None,
        }
    }

    fn client_name(&self, id: ClassId) -> Ident {
        ident(&format!("{}Client", self.names.plain(id)))
    }

    fn client(&self, id: ClassId) -> TokenStream {
        let class = self.program.class(id);
        let path = &self.class_path(id, elsewhere());
        let name = &self.client_name(id);
        let about = self.about_client(id);
        let created: TokenStream = self
            .client_constructors(id)
            .into_iter()
            .map(|constructor| self.client_create(path, constructor))
            .collect();
        let mut taken: Vec<String> = OWN.iter().map(|&name| name.to_owned()).collect();
        taken.extend(class.constructors.iter().map(|&id| self.create_name(id)));
        let methods: TokenStream = self
            .client_methods(id)
            .into_iter()
            .map(|method| self.client_method(id, method, &mut taken))
            .collect();
        quote! {
            #about
            #[derive(Clone, Debug)]
            pub struct #name {
                cluster: Cluster,
                server: Ref<#path>,
            }

            impl Client for #name {
                type Class = #path;

                fn of(cluster: Cluster, server: Ref<#path>) -> Self {
                    Self { cluster, server }
                }
            }

            impl #name {
                #created

                /// Finds the running server that was created with this name.
                pub async fn find(cluster: &Cluster, name: impl AsRef<str>) -> Result<Option<Self>, Failure> {
                    embed::find(cluster, name.as_ref()).await
                }

                /// Deletes the server. Later calls to it fail.
                pub async fn delete(self) -> Result<(), Failure> {
                    self.cluster.run(move |cx| delete(&self.server, cx)).await
                }

                #methods
            }
        }
    }

    /// Generates the doc comment of a client.
    fn about_client(&self, id: ClassId) -> TokenStream {
        let class = self.program.class(id);
        let mut lines = class.documentation.clone();
        if !lines.is_empty() {
            lines.push(String::new());
        }
        lines.push(format!("A client for a server of class `{}`.", class.name));
        let missing: Vec<String> = self
            .program
            .public_methods(id)
            .into_iter()
            .filter(|&id| !self.is_client_method(id))
            .map(|id| format!("`{}`", self.program.method(id).name))
            .collect();
        if !missing.is_empty() {
            lines.push(String::new());
            lines.push(format!(
                "These methods are omitted because they use types without a Rust equivalent: {}.",
                missing.join(", ")
            ));
        }
        documentation(lines)
    }

    pub(super) fn create_name(&self, id: ConstructorId) -> String {
        match self.program.constructor(id).overload {
            0 => "create".to_owned(),
            other => format!("create_{}", other + 1),
        }
    }

    fn client_create(&self, path: &TokenStream, id: ConstructorId) -> TokenStream {
        let constructor = self.program.constructor(id);
        let Parameters {
            declared,
            before,
            converted,
            names,
        } = self.client_parameters(&constructor.body);
        let call = self.constructor_call(id);
        let name = ident(&self.create_name(id));
        let docs = documentation(&constructor.documentation);
        let arguments = values(&names);
        quote! {
            /// Creates a server. Set its properties on the result before `.await`.
            #docs
            pub fn #name(cluster: &Cluster #(, #declared)*) -> Creation<Self> {
                #before
                Creation::new(cluster, move |options, cx| {
                    #converted
                    start_server(#path::#call, #arguments, options, cx)
                })
            }
        }
    }

    fn client_method(&self, class: ClassId, id: MethodId, taken: &mut Vec<String>) -> TokenStream {
        let method = self.program.method(id);
        let Parameters {
            declared,
            before,
            converted,
            names,
        } = self.client_parameters(&method.body);
        let number = self.method_call(id);
        let name = match method.overload {
            0 => snake(&method.name),
            other => format!("{}_{}", snake(&method.name), other + 1),
        };
        let name = ident(&unique(&name, taken));
        let owner = &self.class_path(method.class, elsewhere());
        let docs = documentation(&method.documentation);
        let this = if method.class == class {
            quote!(self.server.clone())
        } else {
            quote!(self.server.upcast::<#owner>())
        };
        let (arguments, result) = (values(&names), self.ty(method.result, elsewhere()));
        let call = quote!(cmsl_runtime::object::call_at::<#result>(&this, #owner::#number, #arguments, cx));
        let (cluster, result, answer) = self.client_answer(method.result, call);
        quote! {
            #docs
            pub async fn #name(&self #(, #declared)*) -> Result<#result, Failure> {
                let this = #this;
                #cluster
                #before
                self.cluster.run(move |cx| { #converted #answer }).await
            }
        }
    }

    /// Returns three parts of a client method with result type `ty`: the statements before the
    /// closure that runs on the session thread, the Rust result type, and the end of that closure,
    /// which makes the call and converts its result.
    fn client_answer(
        &self,
        ty: Type,
        call: TokenStream,
    ) -> (TokenStream, TokenStream, TokenStream) {
        match ty {
            Type::Void => (TokenStream::new(), quote!(()), call),
            Type::Class(id) if self.served_class(ty).is_some() => {
                let client = self.client_name(id);
                let answer = quote!(let value = #call?; embed::client(&cluster, &value));
                let before = quote!(let cluster = self.cluster.clone(););
                (before, quote!(Option<#client>), answer)
            }
            Type::Class(_) => {
                let data = self.data_type(ty);
                let copied = self.to_data(ty, quote!(value), quote!(0), 0);
                let answer = quote! {
                    let value = #call?;
                    if value.is_null() {
                        return Ok(None);
                    }
                    Ok(Some(#copied))
                };
                (TokenStream::new(), quote!(Option<#data>), answer)
            }
            _ if self.is_same_in_rust(ty) => (TokenStream::new(), self.data_type(ty), call),
            _ => {
                let copied = self.to_data(ty, quote!(value), quote!(0), 0);
                let answer = quote!(let value = #call?; Ok(#copied));
                (TokenStream::new(), self.data_type(ty), answer)
            }
        }
    }

    /// Whether values of the type need no conversion.
    fn is_same_in_rust(&self, ty: Type) -> bool {
        ty.is_number() || matches!(ty, Type::Boolean | Type::Char | Type::Enum(_))
    }

    fn client_parameters(&self, body: &Body) -> Parameters {
        let mut parameters = Parameters::default();
        let mut taken: Vec<String> = LOCALS.iter().map(|&name| name.to_owned()).collect();
        for local in body.locals.iter().take(body.parameters) {
            let name = ident(&unique(&snake(&local.name), &mut taken));
            self.client_parameter(&name, local.ty, &mut parameters);
            parameters.names.push(name);
        }
        parameters
    }

    fn client_parameter(&self, name: &Ident, ty: Type, parameters: &mut Parameters) {
        let data = self.data_type(ty);
        match ty {
            Type::Class(id) if self.served_class(ty).is_some() => {
                let client = self.client_name(id);
                parameters.declared.push(quote!(#name: &#client));
                let before = quote!(let #name = #name.server.clone(););
                parameters.before.extend(before);
            }
            Type::Class(_) => {
                let declared = quote!(#name: impl Into<Option<#data>>);
                parameters.declared.push(declared);
                let data = self.data_type(ty);
                let before = quote!(let #name: Option<#data> = #name.into(););
                parameters.before.extend(before);
                parameters.converted.extend(quote! {
                    let #name = match #name {
                        Some(data) => data.make(cx)?,
                        None => Ref::null(),
                    };
                });
            }
            Type::String => {
                parameters.declared.push(quote!(#name: impl Into<String>));
                let before = quote!(let #name: String = #name.into(););
                parameters.before.extend(before);
                let converted = quote!(let #name = Text::from(#name););
                parameters.converted.extend(converted);
            }
            _ => {
                parameters.declared.push(quote!(#name: #data));
                if !self.is_same_in_rust(ty) {
                    let value = self.of_data(ty, quote!(#name));
                    parameters.converted.extend(quote!(let #name = #value;));
                }
            }
        }
    }
}

/// Appends underscores to `name` until it is not in `taken`, and adds the result to `taken`.
pub(super) fn unique(name: &str, taken: &mut Vec<String>) -> String {
    let mut name = name.to_owned();
    while taken.contains(&name) {
        name.push('_');
    }
    taken.push(name.clone());
    name
}
