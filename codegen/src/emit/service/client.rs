//! Generates the typed client through which Rust code calls a server class, with its documentation.

use proc_macro2::{Ident, TokenStream};
use quote::quote;

use super::Service;
use crate::emit::client::unique;
use crate::emit::external::elsewhere;
use crate::emit::literal::{documentation, string};
use crate::emit::name::{ident, snake};
use crate::ir::{Body, ClassId, ConstructorId, MethodId, Type};

/// Names of the functions that every client has, apart from those that create a server.
const OWN: [&str; 3] = ["find", "delete", "clone"];
/// Names that the generated functions use for their own variables.
const LOCALS: [&str; 3] = ["cluster", "server_name", "arguments"];

/// The parameters of a client function.
#[derive(Default)]
pub(super) struct Parameters {
    /// The lifetime parameter for borrowed objects, if there are any.
    pub generics: TokenStream,
    pub declared: Vec<TokenStream>,
    /// The closure that encodes the arguments.
    pub write: TokenStream,
    /// The arguments as written in the documentation example.
    pub shown: Vec<String>,
}

impl Service<'_> {
    /// Returns the public methods whose parameter and result types all have a Rust equivalent.
    pub(super) fn methods(&self, class: ClassId) -> Vec<MethodId> {
        let mut methods = self.program.public_methods(class);
        methods.retain(|&id| {
            let method = self.program.method(id);
            self.is_passed(method.result) && self.takes_plain(&method.body)
        });
        methods
    }

    /// Returns the public constructors whose parameter types all have a Rust equivalent.
    pub(super) fn constructors(&self, class: ClassId) -> Vec<ConstructorId> {
        let mut constructors = self.program.class(class).constructors.clone();
        constructors.retain(|&id| {
            let constructor = self.program.constructor(id);
            constructor.is_public && self.takes_plain(&constructor.body)
        });
        constructors
    }

    pub(super) fn takes_plain(&self, body: &Body) -> bool {
        let mut parameters = body.locals.iter().take(body.parameters);
        parameters.all(|local| self.is_passed(local.ty))
    }

    /// Whether a parameter or result of this type has a Rust equivalent.
    pub(super) fn is_passed(&self, ty: Type) -> bool {
        let at = |id| self.program.types.at(id);
        match ty {
            Type::Blob | Type::Keyed(_) => true,
            Type::List(id) => self.is_passed(at(id)),
            Type::Map(key, value) => self.emitter.is_plain_key(key) && self.is_passed(at(value)),
            Type::Optional(_) | Type::Tuple(_) => {
                (self.program.types.parts(ty).into_iter()).all(|it| self.is_passed(it))
            }
            _ => self.emitter.is_plain(ty),
        }
    }

    pub(super) fn client(&self, id: ClassId) -> TokenStream {
        let (name, about) = (&self.classes[id.index()], self.about_client(id));
        let path = &self.emitter.class_path(id, elsewhere());
        let mut taken = OWN.map(str::to_owned).to_vec();
        let constructors = self.constructors(id).into_iter();
        let created: TokenStream = constructors.map(|id| self.create(id, &mut taken)).collect();
        let (methods, variants) = (self.methods(id).into_iter(), self.variants(id));
        let methods: TokenStream = methods
            .map(|method| self.method(id, method, &variants, &mut taken))
            .collect();
        // A method of the class keeps the name `refresh`.
        let (refresh, errors) = (ident(&unique("refresh", &mut taken)), &self.errors[&id]);
        quote! {
            #about
            #[derive(Clone, Debug)]
            pub struct #name {
                remote: generated::Remote<#path>,
            }

            impl #name {
                #created

                /// Finds the server with this name.
                pub async fn find(cluster: &embed::Cluster, server_name: &str) -> Result<Option<Self>, embed::Failure> {
                    embed::find(cluster, server_name).await
                }

                /// Deletes the server and all its state. The client of a key deletes only that key.
                pub async fn delete(self) -> Result<(), embed::Failure> {
                    self.remote.delete().await
                }

                /// Makes later reads see every change that has been answered so far. Only a server with `Reads::Any` needs it.
                pub fn #refresh(&self) -> Call<(), #errors> {
                    self.remote.refresh()
                }

                #methods
            }

            #[doc(hidden)]
            impl embed::Client for #name {
                type Class = #path;

                fn of(cluster: embed::Cluster, server: Ref<#path>) -> Self {
                    let remote = generated::Remote { cluster, server };
                    Self { remote }
                }
            }

            impl generated::Copied for #name {
                type Class = #path;

                fn copy(server: &Ref<#path>, from: &mut generated::Copying<'_>) -> Outcome<Self> {
                    let remote = generated::Remote::of(server, from)?;
                    Ok(Self { remote })
                }

                fn make(&self, _: &mut Context) -> Outcome<Ref<#path>> {
                    Ok(self.remote.server.clone())
                }
            }
        }
    }

    /// Returns the line of a documentation example that obtains a client.
    pub(super) fn example_of_finding(&self, class: ClassId) -> String {
        let (client, name) = (
            &self.classes[class.index()],
            &self.program.class(class).name,
        );
        let Some(&id) = self.constructors(class).first() else {
            return format!("let client = {client}::find(&cluster, \"{name}\").await?.unwrap();");
        };
        let mut arguments = vec![format!("&cluster, \"{name}\"")];
        arguments.extend(self.parameters(&self.program.constructor(id).body).shown);
        let (create, arguments) = (self.emitter.create_name(id), arguments.join(", "));
        format!("let client = {client}::find_or_{create}({arguments}).tolerance(1).await?;")
    }

    fn about_client(&self, id: ClassId) -> TokenStream {
        let class = self.program.class(id);
        let (own, name, example) = (
            class.documentation.join("\n"),
            &class.name,
            self.example_of_finding(id),
        );
        let mut text = format!(
            "{own}\n\nA client for a server of class `{name}`. Cloning it is \
             cheap.\n\n```ignore\n{example}\n```"
        );
        let methods = self.methods(id);
        let missing = self
            .program
            .public_methods(id)
            .into_iter()
            .filter(|id| !methods.contains(id));
        let missing: Vec<&str> = missing
            .map(|id| self.program.method(id).name.as_str())
            .collect();
        if !missing.is_empty() {
            let missing = missing.join("`, `");
            text += &format!(
                "\n\nThese methods are omitted because they use types without a Rust equivalent: \
                 `{missing}`."
            );
        }
        documentation(text.trim_start().lines())
    }

    fn create(&self, id: ConstructorId, taken: &mut Vec<String>) -> TokenStream {
        let constructor = self.program.constructor(id);
        let Parameters {
            generics,
            declared,
            write,
            ..
        } = &self.parameters(&constructor.body);
        let path = &self.emitter.class_path(constructor.class, elsewhere());
        let call = &self.emitter.constructor_call(id);
        let name = self.emitter.create_name(id);
        let create = ident(&unique(&name, taken));
        let find_or_create = ident(&unique(&format!("find_or_{name}"), taken));
        let docs = &documentation(&constructor.documentation);
        quote! {
            /// Finds the server with this name, or creates it with the properties set before
            /// `.await`. Waits up to a minute for the cluster and for enough hosts.
            #docs
            pub fn #find_or_create #generics(cluster: &embed::Cluster, server_name: &str #(, #declared)*) -> embed::Creation<Self> {
                embed::Creation::with(cluster, Some(server_name), #path::#call, #write)
            }

            /// Creates a server. Set its properties on the result before `.await`.
            #docs
            pub fn #create #generics(cluster: &embed::Cluster #(, #declared)*) -> embed::Creation<Self> {
                embed::Creation::with(cluster, None, #path::#call, #write)
            }
        }
    }

    fn method(
        &self,
        class: ClassId,
        id: MethodId,
        variants: &[(ClassId, Ident)],
        taken: &mut Vec<String>,
    ) -> TokenStream {
        let method = self.program.method(id);
        let Parameters {
            generics,
            declared,
            write,
            shown,
        } = self.parameters(&method.body);
        let name = match method.overload {
            0 => snake(&method.name),
            other => format!("{}_{}", snake(&method.name), other + 1),
        };
        let (name, errors) = (ident(&unique(&name, taken)), &self.errors[&class]);
        let example = format!("client.{name}({})", shown.join(", "));
        let about = self.about_method(id, &example, errors, variants);
        let value = self.emitter.ty(method.result, elsewhere());
        let result = self.result(method.result);
        let owner = self.emitter.class_path(method.class, elsewhere());
        let (call, source) = (self.emitter.method_call(id), string(&method.name));
        quote! {
            #about
            pub fn #name #generics(&self #(, #declared)*) -> Call<#result, #errors> {
                self.remote.call::<#value, _, _>(#source, #owner::#call, #write)
            }
        }
    }

    pub(super) fn result(&self, ty: Type) -> TokenStream {
        let owned = self.owned(ty);
        match ty {
            Type::Class(_) | Type::Keyed(_) => quote!(Option<#owned>),
            _ => owned,
        }
    }

    fn about_method(
        &self,
        id: MethodId,
        call: &str,
        errors: &Ident,
        variants: &[(ClassId, Ident)],
    ) -> TokenStream {
        let method = self.program.method(id);
        let mut text = method.documentation.join("\n");
        let raised = variants
            .iter()
            .filter(|(class, _)| self.raises.by(id).any(|other| other == *class));
        let raised = raised.map(|(_, name)| format!("\n- [`{errors}::{name}`]"));
        let conditions = method.pre.iter().map(|pre| {
            let condition = pre.text.split_whitespace().collect::<Vec<_>>().join(" ");
            format!("\n- [`{errors}::PreconditionFailed`] unless `{condition}`")
        });
        let raised: String = raised.chain(conditions).collect();
        if !raised.is_empty() {
            text += &format!(
                "\n\n# Errors\nIn addition to the errors that any call can \
                              return:{raised}"
            );
        }
        let result = if method.result == Type::Void {
            ""
        } else {
            "let result = "
        };
        let once = if method.reads_only() {
            ""
        } else {
            ".request_id(key)"
        };
        text += &format!("\n\n# Example\n```ignore\n{result}{call}{once}.await?;\n```");
        documentation(text.trim_start().lines())
    }

    pub(super) fn parameters(&self, body: &Body) -> Parameters {
        let (mut all, mut pushed) = (Parameters::default(), TokenStream::new());
        let mut taken = LOCALS.map(str::to_owned).to_vec();
        for local in body.locals.iter().take(body.parameters) {
            let name = ident(&unique(&snake(&local.name), &mut taken));
            let owned = self.owned(local.ty);
            let (ty, passed, borrow) = match local.ty {
                Type::String => (quote!(impl std::convert::AsRef<str>), quote!(&#name), ""),
                Type::Bytes => (quote!(impl std::convert::AsRef<[u8]>), quote!(&#name), ""),
                Type::Optional(id) if self.program.types.at(id) == Type::String => {
                    (quote!(Option<&str>), quote!(&#name), "")
                }
                Type::Blob | Type::Keyed(_) => (quote!(&#owned), quote!(#name), "&"),
                Type::List(id) | Type::Bag(id) => {
                    let item = self.owned(self.program.types.at(id));
                    (quote!(&[#item]), quote!(#name), "&")
                }
                Type::Set(_) | Type::Map(..) => (quote!(&#owned), quote!(#name), "&"),
                Type::Class(_) => {
                    all.generics = quote!(<'a>);
                    (
                        quote!(impl std::convert::Into<Option<&'a #owned>>),
                        quote!(&#name.into()),
                        "&",
                    )
                }
                _ => (owned, quote!(&#name), ""),
            };
            let value = self.emitter.ty(local.ty, elsewhere());
            pushed.extend(quote!(arguments.push::<#value>(#passed)?;));
            all.declared.push(quote!(#name: #ty));
            all.shown.push(format!("{borrow}{name}"));
        }
        all.write = if pushed.is_empty() {
            quote!(|_| Ok(()))
        } else {
            quote!(|arguments| { #pushed Ok(()) })
        };
        all
    }
}
